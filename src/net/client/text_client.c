#include "net/client/text_client.h"
#include "encoding/sanitize.h"
#include <errno.h>
#include <string.h>

#define CHUNK 65536 /* bytes per recv() */

void
text_client_adopt(struct text_client *a, struct channel *link, const char *address, usec_t timeout)
{
    *a = (struct text_client){ .link = *link, .address = address, .timeout = timeout,
                               .heard = true };
    *link = channel_of(-1);
    connector_limit(&a->link, timeout);
}

err_t
text_client_open(struct text_client *a, const struct connector *way, const char *address,
                 usec_t timeout, struct err_detail *d)
{
    *a = (struct text_client){
        .link = channel_of(-1), .way = way, .address = address, .timeout = timeout
    };
    return connector_connect(way, address, TEXT_CLIENT_PORT, timeout, &a->link, d);
}

void
text_client_close(struct text_client *a)
{
    if (a->link.fd > 0) {
        channel_close(&a->link);
    }
    buf_free(&a->in);
    a->link = channel_of(-1);
}

err_t
text_client_reopen(struct text_client *a, struct err_detail *d)
{
    text_client_close(a);
    return text_client_open(a, a->way, a->address, a->timeout, d);
}

static err_t
ask_fail(const struct text_client *a, const char *what, struct err_detail *d)
{
    char room[TLS_ERROR_TEXT];

    if (errno == EAGAIN || errno == EWOULDBLOCK) {
        return err_set(d, ERR_TIMEOUT, "%s: no answer in time", a->address);
    }
    return err_set(d, ERR_IO, "%s: %s: %s", a->address, what,
                   channel_error(&a->link, room));
}

err_t
text_client_send(struct text_client *a, struct slice bytes, struct err_detail *d)
{
    return channel_send_all(&a->link, bytes) < 0 ? ask_fail(a, "send()", d) : ERR_OK;
}

/* Returns the unread input. */
static struct slice
ask_rest(const struct text_client *a)
{
    return a->in.ptr ? slice_of(a->in.ptr + a->used, a->in.len - a->used) : SLICE("");
}

/* Receives more input.  The buffer is compacted only here, so short lines cost no copies. */
static err_t
ask_receive(struct text_client *a, struct err_detail *d)
{
    ssize_t n;

    buf_shift(&a->in, a->used);
    a->used = 0;
    if (!buf_reserve(&a->in, CHUNK)) {
        return err_set(d, ERR_NOMEM, "out of memory for the reply");
    }
    do {
        n = channel_recv(&a->link, a->in.ptr + a->in.len, CHUNK);
    } while (n < 0 && errno == EINTR);
    if (n < 0 && (errno != ECONNRESET || a->heard || a->link.tls != NULL)) {
        return ask_fail(a, "recv()", d);
    }
    if (n <= 0) {
        /* A TLS server closes plaintext connections; with unread input, that is a reset. */
        return err_set(d, ERR_IO, "%s: the server closed the connection%s", a->address,
                       a->heard || a->link.tls != NULL ? "" : "; does it want --tls?");
    }
    a->heard = true;
    a->in.len += (size_t)n;
    return ERR_OK;
}

err_t
text_client_line(struct text_client *a, struct slice *ret, struct err_detail *d)
{
    size_t searched = 0;
    usec_t until = 0; /* deadline, in case the server trickles bytes */

    for (;;) {
        struct slice rest = ask_rest(a);
        const char *nl = rest.len > searched
                             ? memchr(rest.ptr + searched, '\n', rest.len - searched)
                             : NULL;
        err_t e;

        if (nl) {
            *ret = slice_of(rest.ptr, (size_t)(nl - rest.ptr));
            a->used += ret->len + 1;
            ret->len -= ret->len > 0 && nl[-1] == '\r';
            return ERR_OK;
        }
        searched = rest.len;
        if (searched > TEXT_CLIENT_LINE_MAX) {
            return err_set(d, ERR_CORRUPT, "%s: unterminated line", a->address);
        }
        if (until != 0 && clock_now() > until) {
            return err_set(d, ERR_TIMEOUT, "%s: timed out in the middle of a line", a->address);
        }
        until = until != 0 ? until : clock_now() + 2 * a->timeout;
        e = ask_receive(a, d);
        if (e) {
            return e;
        }
    }
}

err_t
text_client_text(struct text_client *a, struct slice *ret, struct err_detail *d)
{
    err_t e = text_client_line(a, ret, d);

    if (!e) {
        sanitize_text(a->in.ptr + (ret->ptr - a->in.ptr), ret->len);
    }
    return e;
}

void
text_client_unread(struct text_client *a, struct slice line)
{
    a->used = (size_t)(line.ptr - a->in.ptr);
}

err_t
text_client_bytes(struct text_client *a, size_t n, struct slice *ret, struct err_detail *d)
{
    while (ask_rest(a).len < n) {
        err_t e = ask_receive(a, d);

        if (e) {
            return e;
        }
    }
    *ret = slice_of(ask_rest(a).ptr, n);
    a->used += n;
    return ERR_OK;
}

err_t
text_client_some(struct text_client *a, size_t max, struct slice *ret, struct err_detail *d)
{
    err_t e = ask_rest(a).len == 0 ? ask_receive(a, d) : ERR_OK;

    if (!e) {
        *ret = ask_rest(a);
        ret->len = ret->len < max ? ret->len : max;
        a->used += ret->len;
    }
    return e;
}

bool
text_client_has_more(const struct text_client *a)
{
    return a->used < a->in.len || channel_has_more(&a->link);
}
