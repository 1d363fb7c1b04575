/*
 * spawn.h - nodes as children of this program: none of them outlives it, however it ends.
 */
#pragma once
#include "base/err.h"
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

/* Zeroed: none. */
struct spawn {
    pid_t pid; /* 0: it does not run */
    FILE *log; /* what it prints; the file has no name */
};

/* Finds magpied, beside this program or on the PATH. */
MUST_CHECK err_t spawn_find(char ret[PATH_MAX], struct err_detail *d);
/* True if nobody listens there, by TCP or UDP, on 127.0.0.1. */
bool spawn_port_is_free(uint16_t port);

/*
 * Starts a program in a session of its own; words ends with NULL.  As root it becomes nobody first.
 * It is killed when this process ends.
 */
MUST_CHECK err_t spawn_start(struct spawn *s, const char *program, char *const *words,
                             struct err_detail *d);
/* False: it has ended by itself, and its last words are in d. */
bool spawn_is_alive(struct spawn *s, struct err_detail *d);
/* Sends the signal and waits for its end; a process that takes too long is killed. */
void spawn_end(struct spawn *s, int signal);
