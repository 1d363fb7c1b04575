/*
 * server_choice.h - chooses the server of a call, and the TLS options and login that it gets.
 *
 * Options win over the session, and that over the profile. Only the profile's servers get the
 * profile's login. Tested in t/system/ctl_profile.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"

/* Sets c->link, c->members and c->outsider, and connects if the use says so. Once for each call. */
MUST_CHECK err_t server_choice_open(struct subcommand_call *c, enum subcommand_use use,
                                    struct err_detail *d);
/* No-op if nothing was opened. */
void server_choice_close(struct subcommand_call *c);
