#include "bench/workload/client_proto.h"
#include "base/num.h"
#include "encoding/tokenize.h"
#include "proto/binary.h"
#include "proto/login_request.h"
#include "types/limits.h"
#include <arpa/inet.h>
#include <assert.h>

#define OP_GET_BIN    0x00
#define OP_SET_BIN    0x01
#define OP_DELETE_BIN 0x04
#define OP_INCR_BIN   0x05
#define OP_NOOP       0x0a
#define OP_GETKQ      0x0d

#define HEAD_MAX 96u /* bytes of a request beyond its key and value */

static const char *const names[] = {
    [CLIENT_PROTO_TEXT] = "text", [CLIENT_PROTO_META] = "meta", [CLIENT_PROTO_BINARY] = "binary",
    [CLIENT_PROTO_RESP] = "resp",
};
static const char *const verbs[] = {
    [VERB_GET] = "get", [VERB_SET] = "set", [VERB_DELETE] = "delete", [VERB_INCR] = "incr",
};

bool
client_proto_parse_name(const char *name, enum client_proto *ret)
{
    for (unsigned i = 0; i < DIALECTS; i++) {
        if (strcmp(name, names[i]) == 0) {
            *ret = (enum client_proto)i;
            return true;
        }
    }
    return false;
}

const char *
client_proto_name(enum client_proto d)
{
    return names[d];
}

connector_hello *
client_proto_hello(enum client_proto d)
{
    return d == CLIENT_PROTO_BINARY ? login_request_binary
           : d == CLIENT_PROTO_RESP ? login_request_resp
                                    : login_request_text;
}

bool
client_proto_parse_verb(struct slice name, enum load_op *ret)
{
    for (unsigned i = 0; i < VERBS; i++) {
        if (slice_is(name, verbs[i])) {
            *ret = (enum load_op)i;
            return true;
        }
    }
    return false;
}

const char *
client_proto_verb(enum load_op v)
{
    return verbs[v];
}

/* -- requests: space is reserved first, so the writers need no bounds checks ------------------- */

static inline char *
put(char *p, const void *bytes, size_t n)
{
    memcpy(p, bytes, n);
    return p + n;
}

#define PUT_TEXT(p, literal) put(p, literal, sizeof(literal) - 1)

static inline char *
put_slice(char *p, struct slice s)
{
    return put(p, s.ptr, s.len);
}

static char *
put_u32(char *p, uint32_t n)
{
    n = htonl(n);
    return put(p, &n, sizeof n);
}

/* Writes a binary protocol header. */
static char *
put_packet(char *p, unsigned opcode, size_t key_len, size_t extra_len, size_t value_len)
{
    char head[BINARY_HEADER] = { (char)BINARY_REQUEST, (char)opcode, (char)(key_len >> 8),
                                 (char)key_len, (char)extra_len };

    put_u32(head + 8, (uint32_t)(key_len + extra_len + value_len));
    return put(p, head, sizeof head);
}

/* Reserves len bytes. Returns NULL if out of memory. */
static char *
request_begin(struct buf *out, size_t len)
{
    return buf_reserve(out, len) ? out->ptr + out->len : NULL;
}

static bool
request_end(struct buf *out, const char *p)
{
    out->len = (size_t)(p - out->ptr);
    return true;
}

static char *
text_put_get(char *p, const struct slice *keys, unsigned count)
{
    p = PUT_TEXT(p, "get");
    for (unsigned i = 0; i < count; i++) {
        *p++ = ' ';
        p = put_slice(p, keys[i]);
    }
    return PUT_TEXT(p, "\r\n");
}

static char *
meta_put_get(char *p, const struct slice *keys, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        p = put_slice(PUT_TEXT(p, "mg "), keys[i]);
        p = count > 1 ? PUT_TEXT(p, " f k q v\r\n") : PUT_TEXT(p, " f v\r\n");
    }
    return count > 1 ? PUT_TEXT(p, "mn\r\n") : p;
}

static char *
packet_put_get(char *p, const struct slice *keys, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        p = put_packet(p, count > 1 ? OP_GETKQ : OP_GET_BIN, keys[i].len, 0, 0);
        p = put_slice(p, keys[i]);
    }
    return count > 1 ? put_packet(p, OP_NOOP, 0, 0, 0) : p;
}

/* Writes a bulk string: "$3\r\nGET\r\n". */
static char *
resp_put(char *p, struct slice arg)
{
    *p++ = '$';
    p += num_print_u64(p, arg.len);
    return PUT_TEXT(put_slice(PUT_TEXT(p, "\r\n"), arg), "\r\n");
}

static char *
resp_put_u32(char *p, uint32_t n)
{
    char digits[NUM_PRINT_MAX];

    return resp_put(p, slice_of(digits, num_print_u64(digits, n)));
}

static char *
resp_put_set(char *p, struct slice key, uint32_t exptime, struct slice value)
{
    p = exptime == 0 ? PUT_TEXT(p, "*3\r\n$3\r\nSET\r\n") : PUT_TEXT(p, "*5\r\n$3\r\nSET\r\n");
    p = resp_put(resp_put(p, key), value);
    if (exptime == 0) {
        return p;
    }
    return resp_put_u32(resp_put(p, exptime <= EXPTIME_REL_MAX ? SLICE("EX") : SLICE("EXAT")),
                        exptime);
}

bool
client_proto_write_get(enum client_proto d, struct buf *out, const struct slice *keys,
                       unsigned count)
{
    size_t len = HEAD_MAX;
    char *p;

    for (unsigned i = 0; i < count; i++) {
        len += keys[i].len + BINARY_HEADER;
    }
    p = request_begin(out, len);
    if (!p) {
        return false;
    }
    switch (d) {
    case CLIENT_PROTO_TEXT:
        return request_end(out, text_put_get(p, keys, count));
    case CLIENT_PROTO_META:
        return request_end(out, meta_put_get(p, keys, count));
    case CLIENT_PROTO_RESP:
        assert(count == 1);
        return request_end(out, resp_put(PUT_TEXT(p, "*2\r\n$3\r\nGET\r\n"), keys[0]));
    case CLIENT_PROTO_BINARY:
    case DIALECTS:
        break;
    }
    return request_end(out, packet_put_get(p, keys, count));
}

bool
client_proto_write_set(enum client_proto d, struct buf *out, struct slice key, uint32_t flags,
                       uint32_t exptime, struct slice value)
{
    char *p = request_begin(out, HEAD_MAX + key.len + value.len);

    if (!p) {
        return false;
    }
    switch (d) {
    case CLIENT_PROTO_BINARY:
        p = put_packet(p, OP_SET_BIN, key.len, 8, value.len);
        p = put_slice(put_u32(put_u32(p, flags), exptime), key);
        return request_end(out, put_slice(p, value));
    case CLIENT_PROTO_RESP:
        return request_end(out, resp_put_set(p, key, exptime, value));
    case CLIENT_PROTO_TEXT:
        p = PUT_TEXT(put_slice(PUT_TEXT(p, "set "), key), " ");
        p = PUT_TEXT(p + num_print_u64(p, flags), " ");
        p = PUT_TEXT(p + num_print_u64(p, exptime), " ");
        p += num_print_u64(p, value.len);
        break;
    case CLIENT_PROTO_META:
        p = PUT_TEXT(put_slice(PUT_TEXT(p, "ms "), key), " ");
        p += num_print_u64(p, value.len);
        if (flags != 0) {
            p = PUT_TEXT(p, " F");
            p += num_print_u64(p, flags);
        }
        if (exptime != 0) {
            p = PUT_TEXT(p, " T");
            p += num_print_u64(p, exptime);
        }
        break;
    case DIALECTS:
        break;
    }
    p = put_slice(PUT_TEXT(p, "\r\n"), value);
    return request_end(out, PUT_TEXT(p, "\r\n"));
}

bool
client_proto_write_delete(enum client_proto d, struct buf *out, struct slice key)
{
    char *p = request_begin(out, HEAD_MAX + key.len);

    if (!p) {
        return false;
    }
    if (d == CLIENT_PROTO_BINARY) {
        return request_end(out, put_slice(put_packet(p, OP_DELETE_BIN, key.len, 0, 0), key));
    }
    if (d == CLIENT_PROTO_RESP) {
        return request_end(out, resp_put(PUT_TEXT(p, "*2\r\n$3\r\nDEL\r\n"), key));
    }
    p = put_slice(d == CLIENT_PROTO_TEXT ? PUT_TEXT(p, "delete ") : PUT_TEXT(p, "md "), key);
    return request_end(out, PUT_TEXT(p, "\r\n"));
}

bool
client_proto_write_incr(enum client_proto d, struct buf *out, struct slice key)
{
    char *p = request_begin(out, HEAD_MAX + key.len);

    if (!p) {
        return false;
    }
    switch (d) {
    case CLIENT_PROTO_BINARY:
        p = put_packet(p, OP_INCR_BIN, key.len, 20, 0);
        p = put_u32(put_u32(p, 0), 1);            /* delta */
        p = put_u32(put_u32(p, 0), 0);            /* initial value */
        p = put_u32(p, UINT32_MAX);               /* exptime: do not create the counter */
        return request_end(out, put_slice(p, key));
    case CLIENT_PROTO_TEXT:
        p = put_slice(PUT_TEXT(p, "incr "), key);
        return request_end(out, PUT_TEXT(p, " 1\r\n"));
    case CLIENT_PROTO_RESP:
        return request_end(out, resp_put(PUT_TEXT(p, "*2\r\n$4\r\nINCR\r\n"), key));
    case CLIENT_PROTO_META:
    case DIALECTS:
        break;
    }
    p = put_slice(PUT_TEXT(p, "ma "), key);
    return request_end(out, PUT_TEXT(p, " v\r\n"));
}

/* -- replies ----------------------------------------------------------------------------------- */

/* "VALUE key flags bytes" */
static bool
text_read_value(struct slice line, struct answer *ret)
{
    ret->key = token_key(&line);
    ret->has_key = true;
    return ret->key.len > 0 && num_parse_u32(token_key(&line), &ret->flags) &&
           num_parse_u32(token_key(&line), &ret->value_len);
}

/* "VA bytes fFLAGS kKEY" */
static bool
meta_read_value(struct slice line, struct answer *ret)
{
    bool ok = num_parse_u32(token_key(&line), &ret->value_len);

    for (;;) {
        struct slice word = token_key(&line);

        if (word.len == 0) {
            return ok;
        }
        if (*word.ptr == 'f') {
            ok = ok && num_parse_u32(slice_from(word, 1), &ret->flags);
        } else if (*word.ptr == 'k') {
            ret->key = slice_from(word, 1);
            ret->has_key = true;
        }
    }
}

/* A line that begins a value. */
static enum client_proto_result
value_read(enum client_proto d, bool many, struct slice line, struct answer *ret)
{
    ret->kind = ANSWER_VALUE;
    ret->ends = d == CLIENT_PROTO_META && !many;
    ret->tail = 2;
    return (d == CLIENT_PROTO_META ? meta_read_value(line, ret) : text_read_value(line, ret))
               ? CLIENT_PROTO_ANSWER
               : CLIENT_PROTO_LOST;
}

/* "VA 2\r\n17\r\n": a counter's value is short, so it is read with its line. */
static enum client_proto_result
meta_read_number(struct slice line, struct slice in, struct answer *ret, size_t *used)
{
    const char *value = in.ptr + *used;
    size_t left = in.len - *used;

    if (!meta_read_value(line, ret) || ret->value_len > NUM_PRINT_MAX) {
        return CLIENT_PROTO_LOST;
    }
    if (left < ret->value_len + 2) {
        return CLIENT_PROTO_MORE;
    }
    *used += ret->value_len + 2;
    ret->kind = ANSWER_NUMBER;
    return num_parse_u64(slice_of(value, ret->value_len), &ret->number) &&
                   memcmp(value + ret->value_len, "\r\n", 2) == 0
               ? CLIENT_PROTO_ANSWER
               : CLIENT_PROTO_LOST;
}

/* Classifies a reply line without a value. */
static enum answer_kind
line_kind(enum client_proto d, enum load_op verb, struct slice line, struct answer *ret)
{
    static const struct {
        enum client_proto d;
        struct slice      line;
        enum answer_kind  kind;
    } known[] = {
        { CLIENT_PROTO_TEXT, { "END", 3 }, ANSWER_END },
        { CLIENT_PROTO_TEXT, { "STORED", 6 }, ANSWER_DONE },
        { CLIENT_PROTO_TEXT, { "DELETED", 7 }, ANSWER_DONE },
        { CLIENT_PROTO_TEXT, { "NOT_FOUND", 9 }, ANSWER_MISS },
        { CLIENT_PROTO_META, { "HD", 2 }, ANSWER_DONE },
        { CLIENT_PROTO_META, { "EN", 2 }, ANSWER_MISS },
        { CLIENT_PROTO_META, { "MN", 2 }, ANSWER_END },
        { CLIENT_PROTO_META, { "NF", 2 }, ANSWER_MISS },
    };

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (d == known[i].d && slice_eq(line, known[i].line)) {
            return known[i].kind;
        }
    }
    return d == CLIENT_PROTO_TEXT && verb == VERB_INCR && num_parse_u64(line, &ret->number)
               ? ANSWER_NUMBER
               : ANSWER_ERROR;
}

/* Takes the first line. *ret excludes the line end; *used includes it. */
static enum client_proto_result
line_take(struct slice in, struct slice *ret, size_t *used)
{
    bool whole = in.len >= CLIENT_PROTO_LINE_MAX;
    const char *nl = memchr(in.ptr, '\n', whole ? CLIENT_PROTO_LINE_MAX : in.len);

    if (!nl) {
        return whole ? CLIENT_PROTO_LOST : CLIENT_PROTO_MORE;
    }
    *used = (size_t)(nl + 1 - in.ptr);
    *ret = slice_of(in.ptr, *used >= 2 && nl[-1] == '\r' ? *used - 2 : *used - 1);
    return CLIENT_PROTO_ANSWER;
}

static enum client_proto_result
line_read(enum client_proto d, enum load_op verb, bool many, struct slice in, struct answer *ret,
          size_t *used)
{
    struct slice line, rest, word;
    enum client_proto_result result = line_take(in, &line, used);

    if (result != CLIENT_PROTO_ANSWER) {
        return result;
    }
    rest = line;
    word = token_key(&rest);
    if (slice_eq(word, d == CLIENT_PROTO_TEXT ? SLICE("VALUE") : SLICE("VA"))) {
        if (verb == VERB_INCR && d == CLIENT_PROTO_META) {
            ret->ends = true;
            return meta_read_number(rest, in, ret, used);
        }
        return value_read(d, many, rest, ret);
    }
    ret->text = line;
    ret->kind = line_kind(d, verb, line, ret);
    /* After an error in a meta multi-get, "MN" still follows. */
    ret->ends = ret->kind != ANSWER_ERROR || d == CLIENT_PROTO_TEXT || !many;
    return CLIENT_PROTO_ANSWER;
}

/* Parses ":17": a counter's new value or the number of deleted keys. */
static bool
resp_read_number(enum load_op verb, struct slice digits, struct answer *ret)
{
    uint64_t n;

    if ((verb != VERB_INCR && verb != VERB_DELETE) || !num_parse_u64(digits, &n)) {
        return false;
    }
    if (verb == VERB_INCR) {
        ret->kind = ANSWER_NUMBER;
        ret->number = n;
    } else {
        ret->kind = n > 0 ? ANSWER_DONE : ANSWER_MISS;
    }
    return true;
}

static enum client_proto_result
resp_read(enum load_op verb, struct slice in, struct answer *ret, size_t *used)
{
    struct slice line, rest;
    enum client_proto_result result = line_take(in, &line, used);
    bool ok = true;

    if (result != CLIENT_PROTO_ANSWER) {
        return result;
    }
    if (line.len == 0) {
        return CLIENT_PROTO_LOST;
    }
    rest = slice_from(line, 1);
    ret->ends = true;
    switch (*line.ptr) {
    case '+':
        ret->text = rest;
        ret->kind = ANSWER_DONE;
        break;
    case '-':
        ret->text = rest;
        ret->kind = ANSWER_ERROR;
        break;
    case ':':
        ok = resp_read_number(verb, rest, ret);
        break;
    case '$':
        ret->kind = slice_is(rest, "-1") ? ANSWER_MISS : ANSWER_VALUE;
        ret->tail = ret->kind == ANSWER_VALUE ? 2 : 0;
        ok = ret->kind == ANSWER_MISS || num_parse_u32(rest, &ret->value_len);
        break;
    default:
        ok = false;
    }
    return ok ? CLIENT_PROTO_ANSWER : CLIENT_PROTO_LOST;
}

static uint32_t
u32_take(const char *p)
{
    uint32_t n;

    memcpy(&n, p, sizeof n);
    return ntohl(n);
}

/* Parses the flags and key that precede the value of a hit. */
static enum client_proto_result
packet_read_value(struct slice in, uint32_t body, struct answer *ret, size_t *used)
{
    size_t key_len = (size_t)((uint8_t)in.ptr[2] << 8 | (uint8_t)in.ptr[3]);
    size_t front = BINARY_HEADER + 4 + key_len;

    if (in.ptr[4] != 4 || body < 4 + key_len) {
        return CLIENT_PROTO_LOST;
    }
    if (in.len < front) {
        return CLIENT_PROTO_MORE;
    }
    ret->kind = ANSWER_VALUE;
    ret->flags = u32_take(in.ptr + BINARY_HEADER);
    ret->has_key = key_len > 0;
    ret->key = slice_of(in.ptr + BINARY_HEADER + 4, key_len);
    ret->value_len = body - 4 - (uint32_t)key_len;
    ret->ends = (uint8_t)in.ptr[1] == OP_GET_BIN;
    *used = front;
    return CLIENT_PROTO_ANSWER;
}

static enum client_proto_result
packet_read(enum load_op verb, struct slice in, struct answer *ret, size_t *used)
{
    uint32_t body, status;
    uint8_t opcode;

    if (in.len > 0 && (uint8_t)*in.ptr != BINARY_RESPONSE) {
        return CLIENT_PROTO_LOST;
    }
    if (in.len < BINARY_HEADER) {
        return CLIENT_PROTO_MORE;
    }
    opcode = (uint8_t)in.ptr[1];
    body = u32_take(in.ptr + 8);
    status = u32_take(in.ptr + 4) & 0xffff;
    ret->ends = opcode != OP_GETKQ; /* its noop is still to come */
    if (status == 0 && (opcode == OP_GET_BIN || opcode == OP_GETKQ)) {
        return packet_read_value(in, body, ret, used);
    }
    if (body > CLIENT_PROTO_LINE_MAX || (status == 0 && verb == VERB_INCR && body != 8)) {
        return CLIENT_PROTO_LOST;
    }
    if (in.len < BINARY_HEADER + body) {
        return CLIENT_PROTO_MORE;
    }
    ret->text = slice_of(in.ptr + BINARY_HEADER, body);
    *used = BINARY_HEADER + body;
    if (status == 0 && verb == VERB_INCR) {
        ret->kind = ANSWER_NUMBER;
        ret->number = (uint64_t)u32_take(ret->text.ptr) << 32 | u32_take(ret->text.ptr + 4);
    } else if (status == 0) {
        ret->kind = opcode == OP_NOOP ? ANSWER_END : ANSWER_DONE;
    } else {
        ret->kind = status == 1 && opcode != OP_GETKQ ? ANSWER_MISS : ANSWER_ERROR;
    }
    return CLIENT_PROTO_ANSWER;
}

enum client_proto_result
client_proto_read(enum client_proto d, enum load_op verb, bool many, struct slice in,
                  struct answer *ret, size_t *used)
{
    *ret = (struct answer){ 0 };
    return d == CLIENT_PROTO_BINARY ? packet_read(verb, in, ret, used)
           : d == CLIENT_PROTO_RESP ? resp_read(verb, in, ret, used)
                                    : line_read(d, verb, many, in, ret, used);
}
