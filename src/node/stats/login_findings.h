/*
 * login_findings.h - reports logins that may have other rights than the operator intends.
 *
 * Any thread. Tested in t/cluster/login_rights.py.
 */
#pragma once
#include "findings/finding_list.h"

struct node;

void login_findings_add(struct finding_list *l, const struct node *n);
