/*
 * auth_file.h - the file of users and passwords, and what the log says of those who are not let in.
 *
 * The file is read at the start, as whoever started the process, and again by SIGHUP, as the user
 * that it runs as.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "daemon/os/log_limit.h"
#include <stdint.h>

struct node;
struct worker;

/* Gives the node its logins, if the settings ask for any, before it has workers.  Main thread. */
MUST_CHECK err_t auth_file_open(struct node *n, struct err_detail *d);
/* Reads the file again and says so in the log; if it is wrong, what was true stays.  Main
 * thread. */
void auth_file_reload(struct node *n);

/* Logs who was not let in during the turn, some a second.  The worker's thread. */
void auth_file_turn(struct log_limit *l, struct worker *w);
