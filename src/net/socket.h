/*
 * socket.h - sets socket options and turns failed socket calls into errors.
 * Tested in t/unit/net/listener.c and t/unit/net/datagram.c.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>

#define SOCKET_INPUT_USUAL (64 << 10) /* bytes; the kernel's default before it tunes the buffer */

/* Returns the error for errno, and closes fd unless it is -1.  what names the failed call. */
err_t socket_fail(int fd, struct err_detail *d, const char *what);
/* Turns a boolean option on.  fd stays open on failure. */
MUST_CHECK err_t socket_enable(int fd, int level, int name, struct err_detail *d, const char *what);
/* Makes the kernel probe a TCP connection that is silent for so many seconds, and close it after as
 * many more without an answer.  Unacknowledged data has the same total time. */
MUST_CHECK err_t socket_keep_alive(int fd, int seconds, struct err_detail *d);
/* Sizes the kernel's receive buffer for about so many bytes.  may_grow: the kernel tunes it from
 * there.  Does nothing and returns false before Linux 5.15, which cannot undo a fixed size. */
bool socket_size_input(int fd, int bytes, bool may_grow);
