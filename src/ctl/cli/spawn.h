/*
 * spawn.h - runs nodes as child processes that never outlive magpiectl.
 *
 * Tested in t/system/shell.py.
 */
#pragma once
#include "base/err.h"
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

/* A zeroed struct has no process. */
struct spawn {
    pid_t pid; /* 0 if not running */
    FILE *log; /* its output, in an unlinked file */
};

/* Finds magpied, beside this program or on the PATH. */
MUST_CHECK err_t spawn_find(char ret[PATH_MAX], struct err_detail *d);
/* True if the port is free on 127.0.0.1 for both TCP and UDP. */
bool spawn_port_is_free(uint16_t port);

/* Starts a program in a new session; words ends with NULL. Under root, the child switches to an
 * unprivileged user first. */
MUST_CHECK err_t spawn_start(struct spawn *s, const char *program, char *const *words,
                             struct err_detail *d);
/* Returns false if the process has exited, with an excerpt of its last output in d. */
bool spawn_is_alive(struct spawn *s, struct err_detail *d);
/* Sends the signal and waits for the exit. Sends SIGKILL after five seconds. */
void spawn_end(struct spawn *s, int signal);
