/*
 * text_reply.c - writes the replies of the text protocol.
 */
#ifdef HAVE_CONFIG_H
#include "config.h"
#endif
#include "proto/emit.h"
#include "proto/text.h"

#include <assert.h>

static __attribute__((noinline)) size_t
text_write_value(const struct command *c, const struct reply *r, char *out)
{
    char *p = EMIT(out, "VALUE ");

    p = emit_slice(p, c->key);
    *p++ = ' ';
    p = emit_u64(p, r->client_flags);
    *p++ = ' ';
    p = emit_u64(p, r->value_len);
    if (c->op == OP_GETS || c->op == OP_GATS) {
        *p++ = ' ';
        p = emit_u64(p, r->cas);
    }
    return (size_t)(EMIT(p, "\r\n") - out);
}

static __attribute__((noinline)) size_t
text_write_number(const struct reply *r, char *out)
{
    return (size_t)(EMIT(emit_u64(out, r->number), "\r\n") - out);
}

static __attribute__((noinline)) size_t
text_write_line(const struct command *c, const struct reply *r, char *out)
{
    char *p = out;

    if (r->code == RPL_BLOB || r->code == RPL_CLOSE || r->code == RPL_NOTHING) {
        return 0;
    }
    if (op_has(c->op, CMD_MULTIGET) && !c->last) {
        return 0; /* an error ends the reply to the whole line, so only the last key may send it */
    }
    if (r->code == RPL_HTTP && c->error == RPL_HTTP) {
        p = EMIT(p, "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain\r\n\r\n");
    }
    const char *text = r->code == RPL_VERSION ? "VERSION " MEMCACHED_VERSION : reply_text(r->code);

    assert(text);
    return (size_t)(emit_line(p, text) - out);
}

/* The functions above are not inlined, so that the frequent short replies need no stack frame. */
size_t
text_write_head(const struct command *c, const struct reply *r, char *out)
{
    assert(c->protocol == PROTO_TEXT);
    if (c->quiet) {
        return 0;
    }
    if (r->code == RPL_HIT) {
        return text_write_value(c, r, out);
    }
    if (r->code == RPL_MISS) {
        return c->last ? (size_t)(EMIT(out, "END\r\n") - out) : 0;
    }
    if (r->code == RPL_STORED) {
        return (size_t)(EMIT(out, "STORED\r\n") - out);
    }
    if (r->code == RPL_NUMBER) {
        return text_write_number(r, out);
    }
    if (r->code == RPL_DELETED) {
        return (size_t)(EMIT(out, "DELETED\r\n") - out);
    }
    if (r->code == RPL_TOUCHED) {
        return (size_t)(EMIT(out, "TOUCHED\r\n") - out);
    }
    return text_write_line(c, r, out);
}

size_t
text_write_tail(const struct command *c, const struct reply *r, char *out)
{
    char *p = EMIT(out, "\r\n");

    (void)r;
    if (c->last) {
        p = EMIT(p, "END\r\n");
    }
    return (size_t)(p - out);
}
