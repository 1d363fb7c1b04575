/*
 * text_client.h - sends text protocol requests and reads the replies, one at a time.
 *
 * Calls block: never use it in an event loop.  Tested in t/system/ctl.py.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>

#define TEXT_CLIENT_PORT     11211 /* default port */
#define TEXT_CLIENT_LINE_MAX 65536 /* bytes; a longer reply line is an error */

/* Zeroed: closed. */
struct text_client {
    struct channel link; /* its fd is -1 or 0: closed */
    size_t     used; /* bytes of in already returned */
    struct buf in;
    const struct connector *way; /* not owned; NULL: no TLS and no login */
    const char *address;         /* not owned */
    usec_t timeout;
    bool heard;              /* true if data was received, or the connection was adopted */
};

/* Connects; see connector.h and dial.h.  timeout is the idle timeout of all calls. */
MUST_CHECK err_t text_client_open(struct text_client *a, const struct connector *way,
                                  const char *address, usec_t timeout, struct err_detail *d);
/* The same for a connected channel.  Takes ownership and marks *link as closed. */
void text_client_adopt(struct text_client *a, struct channel *link, const char *address,
                       usec_t timeout);
/* No-op if closed. */
void text_client_close(struct text_client *a);
/* Reconnects to the same address and discards unread input. */
MUST_CHECK err_t text_client_reopen(struct text_client *a, struct err_detail *d);

MUST_CHECK err_t text_client_send(struct text_client *a, struct slice bytes, struct err_detail *d);
/* Reads a line, without its end, within twice the timeout.  Valid until the next call. */
MUST_CHECK err_t text_client_line(struct text_client *a, struct slice *ret, struct err_detail *d);
/* The same, sanitized for a terminal (encoding/sanitize.h). */
MUST_CHECK err_t text_client_text(struct text_client *a, struct slice *ret, struct err_detail *d);
/* Pushes back the line that was read last. */
void text_client_unread(struct text_client *a, struct slice line);
/* Reads n bytes.  Valid until the next call. */
MUST_CHECK err_t text_client_bytes(struct text_client *a, size_t n, struct slice *ret,
                                   struct err_detail *d);
/* True if input is buffered that poll() does not report. */
bool text_client_has_more(const struct text_client *a);
/* Reads 1 to max bytes.  Valid until the next call. */
MUST_CHECK err_t text_client_some(struct text_client *a, size_t max, struct slice *ret,
                                  struct err_detail *d);
