/*
 * text.h - parses commands and writes replies of memcached's text protocol; see also meta.h.
 *
 * No sockets, no clock, no allocation.  A zeroed parser is ready to use.  Behaviour follows
 * memcached 1.6.45 (protocol.txt), except as listed in doc/compatibility.md.
 */
#pragma once
#include "base/slice.h"
#include "types/command.h"
#include "types/reply.h"

/* State between calls: a multi-get yields one command per key. */
struct text_parser {
    bool    in_keys; /* the input starts with the validated rest of a retrieval line */
    enum op op;
    int64_t exptime;
    size_t  line_seen; /* bytes of an unfinished line already searched for "\n" */
    size_t  keys_len;  /* in_keys: bytes before the line end */
};

enum text_result {
    TEXT_CMD,   /* *ret holds a command; *used bytes were consumed */
    TEXT_MORE,  /* not a whole line yet; call again with these bytes and more */
    TEXT_CLOSE, /* unrecoverable input: close without a reply */
};

/*
 * Parses at most one command from the start of in, which may hold GET_LINE_MAX bytes of one line.
 *
 * Sets *ret and *used only for TEXT_CMD.  An invalid line yields OP_ERROR with its reply; if
 * has_value is set, the caller discards value_len bytes and "\r\n".  A storage line without a valid
 * length sets close_after.  A retrieval line is validated before its first key is returned: one bad
 * key, or no key, fails the whole command.
 *
 * Sets all members of *ret before meta, unused ones to zero.  Sets meta only for PROTO_META, and
 * key_room only if key points there.
 */
enum text_result text_parse(struct text_parser *p, struct slice in, struct command *ret,
                            size_t *used);

/* After TEXT_CLOSE: true if in starts with an HTTP request line and a header.  *ret is then the
 * error RPL_HTTP, which closes.  A request line alone closes silently, as in memcached. */
bool text_parse_http(struct slice in, struct command *ret);

/* Writes the reply up to its value, or nothing for a quiet command.  Returns the length, at most
 * PROTO_HEAD_MAX.  For PROTO_TEXT only. */
size_t text_write_head(const struct command *c, const struct reply *r, char *out);

/* Writes the bytes after the value of an RPL_HIT: "\r\n", and "END\r\n" after the last key. */
size_t text_write_tail(const struct command *c, const struct reply *r, char *out);
