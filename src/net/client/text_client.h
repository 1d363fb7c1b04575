/*
 * text_client.h - asks a server in lines, one request at a time, and waits for the answer.
 *
 * For threads that may wait: never one with a loop.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>

#define TEXT_CLIENT_PORT     11211 /* where a place names none */
#define TEXT_CLIENT_LINE_MAX 65536 /* bytes; longer lines of an answer are an error */

/* Zeroed: closed. */
struct text_client {
    struct channel link; /* its fd is -1 or 0: closed */
    size_t     used; /* bytes of in that were handed out */
    struct buf in;
    const struct connector *way; /* kept; NULL: plainly */
    const char *place;           /* kept */
    usec_t timeout;
    bool heard;              /* something has come; of a connection that was taken it is supposed */
};

/* Connects, see connector.h and dial.h.  Nothing takes longer than timeout without a byte. */
MUST_CHECK err_t text_client_open(struct text_client *a, const struct connector *way,
                                  const char *place, usec_t timeout, struct err_detail *d);
/* The same over a connected socket, which is taken: it is then closed to the caller. */
void text_client_adopt(struct text_client *a, struct channel *link, const char *place,
                       usec_t timeout);
/* A closed one is fine. */
void text_client_close(struct text_client *a);
/* Connects anew to the same place; what was not read is lost. */
MUST_CHECK err_t text_client_reopen(struct text_client *a, struct err_detail *d);

MUST_CHECK err_t text_client_send(struct text_client *a, struct slice bytes, struct err_detail *d);
/* The next line, without its end; lent until the next call.  It takes twice the timeout at most. */
MUST_CHECK err_t text_client_line(struct text_client *a, struct slice *ret, struct err_detail *d);
/* The same for people to read: see encoding/sanitize.h. */
MUST_CHECK err_t text_client_text(struct text_client *a, struct slice *ret, struct err_detail *d);
/* Takes back the line that was handed out last: it is the next one again. */
void text_client_unread(struct text_client *a, struct slice line);
/* The next n bytes; lent until the next call. */
MUST_CHECK err_t text_client_bytes(struct text_client *a, size_t n, struct slice *ret,
                                   struct err_detail *d);
/* There are bytes that were not handed out and that poll() does not show. */
bool text_client_has_more(const struct text_client *a);
/* The next bytes that are there, 1 to max; lent until the next call. */
MUST_CHECK err_t text_client_some(struct text_client *a, size_t max, struct slice *ret,
                                  struct err_detail *d);
