/*
 * dial.h - resolves a server address and connects to it, blocking.  Tested in t/system/ctl.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"

/*
 * Connects to place: HOST, HOST:PORT, [V6]:PORT, or a Unix socket path (contains "/").  port is the
 * default port.  Tries the addresses of the host 0.25 s apart, without waiting for earlier ones,
 * and then waits for at most timeout.  *ret is a blocking socket with TCP_NODELAY; the caller
 * closes it.
 */
MUST_CHECK err_t dial_connect(const char *address, int port, usec_t timeout, int *ret,
                              struct err_detail *d);
