#include "sim_protocol.h"
#include "../engine/sim_clock.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BINARY_HEADER 24u

/* -- requests: text and meta ------------------------------------------------------------------- */

static const char *const store_word[REQ_KINDS] = {
    [REQ_SET] = "set",       [REQ_ADD] = "add",         [REQ_REPLACE] = "replace",
    [REQ_APPEND] = "append", [REQ_PREPEND] = "prepend", [REQ_CAS] = "cas",
};
static const char store_mode[REQ_KINDS] = {
    [REQ_SET] = 'S',    [REQ_ADD] = 'E',     [REQ_REPLACE] = 'R',
    [REQ_APPEND] = 'A', [REQ_PREPEND] = 'P', [REQ_CAS] = 'S',
};

static void
write_value(const struct operation *o, uint32_t number, struct buf *out)
{
    sim_need(buf_reserve(out, o->length + 32));
    out->len += value_write(o, number, out->ptr + out->len);
}

static bool
write_flush(const struct operation *o, struct buf *out)
{
    return o->prefix > 0 ? buf_printf(out, "delete_prefix k%u\r\n", o->prefix)
                         : buf_printf(out, "flush_all\r\n");
}

static void
write_text(const struct operation *o, uint32_t number, struct buf *out, const char *tail)
{
    bool ok = true;

    switch (o->kind) {
    case REQ_GET:
        ok = buf_printf(out, "get k%u\r\n", o->key);
        break;
    case REQ_GETS:
        ok = buf_printf(out, "gets k%u\r\n", o->key);
        break;
    case REQ_GAT:
        ok = buf_printf(out, "gats 0 k%u\r\n", o->key);
        break;
    case REQ_TOUCH:
        ok = buf_printf(out, "touch k%u 0%s\r\n", o->key, tail);
        break;
    case REQ_FLUSH:
        ok = write_flush(o, out);
        break;
    case REQ_DELETE:
        ok = buf_printf(out, "delete k%u%s\r\n", o->key, tail);
        break;
    case REQ_INCR:
        ok = buf_printf(out, "incr k%u %" PRIu64 "%s\r\n", o->key, o->delta, tail);
        break;
    default:
        ok = buf_printf(out, "%s k%u 0 %u %u", store_word[o->kind], o->key, o->ttl, o->length);
        if (ok && o->kind == REQ_CAS) {
            ok = buf_printf(out, " %" PRIu64, o->token);
        }
        sim_need(ok && buf_printf(out, "%s\r\n", tail));
        write_value(o, number, out);
        ok = buf_add(out, "\r\n", 2);
        break;
    }
    sim_need(ok);
}

static void
write_meta(const struct operation *o, uint32_t number, struct buf *out, const char *tail)
{
    bool ok = true;

    switch (o->kind) {
    case REQ_GET:
        ok = buf_printf(out, "mg k%u v O%u%s\r\n", o->key, number, tail);
        break;
    case REQ_GETS:
        ok = buf_printf(out, "mg k%u v c O%u%s\r\n", o->key, number, tail);
        break;
    case REQ_GAT:
        ok = buf_printf(out, "mg k%u O%u c T0 v\r\n", o->key, number);
        break;
    case REQ_TOUCH:
        ok = buf_printf(out, "mg k%u T0 O%u\r\n", o->key, number);
        break;
    case REQ_FLUSH:
        ok = write_flush(o, out);
        break;
    case REQ_DELETE:
        ok = buf_printf(out, "md k%u O%u\r\n", o->key, number);
        break;
    case REQ_INCR:
        ok = buf_printf(out, "ma k%u v D%" PRIu64 " O%u\r\n", o->key, o->delta, number);
        break;
    default:
        ok = buf_printf(out, "ms k%u %u M%c O%u", o->key, o->length, store_mode[o->kind], number);
        if (ok && o->kind == REQ_CAS) {
            ok = buf_printf(out, " C%" PRIu64, o->token);
        }
        if (ok && o->ttl > 0) {
            ok = buf_printf(out, " T%u", o->ttl);
        }
        sim_need(ok && buf_add(out, "\r\n", 2));
        write_value(o, number, out);
        ok = buf_add(out, "\r\n", 2);
        break;
    }
    sim_need(ok);
}

bool
sim_protocol_is_silent(const struct operation *o)
{
    return (o->kind >= REQ_SET && o->kind != REQ_FLUSH) || o->kind == REQ_TOUCH;
}

void
sim_protocol_write_silent(const struct history *h, uint32_t number, struct buf *out)
{
    write_text(&h->op[number], number, out, " noreply");
}

/* -- requests: binary -------------------------------------------------------------------------- */

enum {
    BIN_GET = 0,
    BIN_SET,
    BIN_ADD,
    BIN_REPLACE,
    BIN_DELETE,
    BIN_INCR,
    BIN_FLUSH = 0x08,
    BIN_NOOP = 0x0a,
    BIN_GETKQ = 0x0d,
    BIN_APPEND,
    BIN_PREPEND,
    BIN_TOUCH = 0x1c,
    BIN_GAT = 0x1d
};

static const uint8_t binary_opcode[REQ_KINDS] = {
    [REQ_GET] = BIN_GET,         [REQ_GETS] = BIN_GET,      [REQ_GAT] = BIN_GAT,
    [REQ_TOUCH] = BIN_TOUCH,     [REQ_SET] = BIN_SET,       [REQ_ADD] = BIN_ADD,
    [REQ_REPLACE] = BIN_REPLACE, [REQ_APPEND] = BIN_APPEND, [REQ_PREPEND] = BIN_PREPEND,
    [REQ_CAS] = BIN_SET,         [REQ_DELETE] = BIN_DELETE, [REQ_INCR] = BIN_INCR,
    [REQ_FLUSH] = BIN_FLUSH,
};

static void
put(struct buf *b, uint64_t n, int bytes)
{
    while (bytes-- > 0) {
        char c = (char)(n >> (8 * bytes));

        sim_need(buf_add(b, &c, 1));
    }
}

static uint64_t
take(const char *at, int bytes)
{
    uint64_t n = 0;

    while (bytes-- > 0) {
        n = n << 8 | (uint8_t)*at++;
    }
    return n;
}

static void
write_binary(const struct operation *o, uint32_t number, uint8_t opcode, struct buf *out)
{
    bool stores = store_word[o->kind] != NULL;
    size_t extras = o->kind == REQ_INCR                                        ? 20
                    : o->kind == REQ_GAT || o->kind == REQ_TOUCH                ? 4
                    : stores && o->kind != REQ_APPEND && o->kind != REQ_PREPEND ? 8
                                                                              : 0;
    char key[16];
    size_t key_len =
        opcode == BIN_NOOP || opcode == BIN_FLUSH ? 0 : (size_t)sprintf(key, "k%u", o->key);
    size_t value = stores ? o->length : 0;

    extras = opcode == BIN_NOOP ? 0 : extras;
    put(out, 0x80, 1);
    put(out, opcode, 1);
    put(out, key_len, 2);
    put(out, extras, 1);
    put(out, 0, 3);
    put(out, extras + key_len + value, 4);
    put(out, number, 4);
    put(out, o->kind == REQ_CAS ? o->token : 0, 8);
    if (o->kind == REQ_INCR) {
        put(out, o->delta, 8);
        put(out, 0, 8);
        put(out, UINT32_MAX, 4); /* do not create it */
    } else {
        put(out, o->ttl, (int)extras); /* the expiry comes last */
    }
    sim_need(buf_add(out, key, key_len));
    if (stores) {
        write_value(o, number, out);
    }
}

/* -- requests: all protocols ------------------------------------------------------------------- */

static void
write_many(enum user_speaks speaks, const struct history *h, const struct ask *a, struct buf *out)
{
    static const struct operation noop;

    if (speaks == USER_TEXT) {
        sim_need(buf_printf(out, "get"));
    }
    for (uint32_t i = a->first; i < a->first + a->count; i++) {
        if (speaks == USER_TEXT) {
            sim_need(buf_printf(out, " k%u", h->op[i].key));
        } else if (speaks == USER_META) {
            write_meta(&h->op[i], i, out, " q");
        } else {
            write_binary(&h->op[i], i, BIN_GETKQ, out);
        }
    }
    if (speaks == USER_TEXT) {
        sim_need(buf_printf(out, "\r\n"));
    } else if (speaks == USER_META) {
        sim_need(buf_printf(out, "mn\r\n"));
    } else {
        write_binary(&noop, 0, BIN_NOOP, out);
    }
}

void
sim_protocol_write(enum user_speaks speaks, const struct history *h, const struct ask *a,
                   struct buf *out)
{
    const struct operation *o = &h->op[a->first];

    if (a->form != ASK_ONE) {
        write_many(speaks, h, a, out);
    } else if (speaks == USER_TEXT) {
        write_text(o, a->first, out, "");
    } else if (speaks == USER_META) {
        write_meta(o, a->first, out, "");
    } else {
        write_binary(o, a->first, binary_opcode[o->kind], out);
    }
}

/* -- replies ----------------------------------------------------------------------------------- */

static void __attribute__((noreturn, format(printf, 4, 5)))
reply_fail(const struct sim_protocol *s, uint32_t number, struct slice in, const char *fmt, ...)
{
    const struct operation *o = &s->history->op[number];
    char why[200];
    va_list args;

    va_start(args, fmt);
    vsnprintf(why, sizeof why, fmt, args);
    va_end(args);
    sim_fail(s->world, "client %u at node %u, operation %u (kind %d, key k%u): %s\nreceived: %.*s",
             s->user, o->host, number, (int)o->kind, o->key, why,
             (int)(in.len < 300 ? in.len : 300), in.ptr);
}

static void
reply_end(struct sim_protocol *s, uint32_t number, enum done done, struct slice in)
{
    struct operation *o = &s->history->op[number];

    if (o->done != DONE_PENDING) {
        reply_fail(s, number, in, "a second reply");
    }
    if (done == DONE_UNKNOWN) {
        s->errors++;
        o->failed_at = s->history->world->now;
        if (s->strict) {
            reply_fail(s, number, in, "an error reply");
        }
    }
    history_end(s->history, number, done);
}

/* Records the value of a read, with a cas unique or 0. */
static void
reply_got_value(struct sim_protocol *s, uint32_t number, struct slice value, uint64_t token,
                struct slice in)
{
    struct operation *o = &s->history->op[number];
    const char *why = NULL;

    if (!value_read(s->history, o->key, value, &o->got, &o->newest, &why)) {
        reply_fail(s, number, in, "%s", why);
    }
    o->token = token;
    if (token && key_class(o->key) != KEY_COUNTER) {
        s->known[o->key] = (struct known){ token, o->got };
    }
    reply_end(s, number, DONE_OK, in);
}

/* Finds the first line, without its terminator. Returns false if it is incomplete. */
static bool
line_read(struct slice in, struct slice *line)
{
    const char *end = in.len > 0 ? memchr(in.ptr, '\n', in.len) : NULL;

    if (!end || end == in.ptr || end[-1] != '\r') {
        return false;
    }
    *line = slice_of(in.ptr, (size_t)(end - in.ptr) - 1);
    return true;
}

static bool
line_starts(struct slice line, const char *word)
{
    return line.len >= strlen(word) && memcmp(line.ptr, word, strlen(word)) == 0;
}

/* The next word of a line, or an empty slice. */
static struct slice
word_take(struct slice *line)
{
    struct slice w;
    size_t n = 0;

    while (line->len > 0 && line->ptr[0] == ' ') {
        *line = slice_from(*line, 1);
    }
    while (n < line->len && line->ptr[n] != ' ') {
        n++;
    }
    w = slice_of(line->ptr, n);
    *line = slice_from(*line, n);
    return w;
}

static uint64_t
word_number(struct slice w)
{
    char room[32] = "";

    memcpy(room, w.ptr, w.len < 31 ? w.len : 31);
    return strtoull(room, NULL, 10);
}

static bool
line_is_error(struct slice line)
{
    return line_starts(line, "SERVER_ERROR");
}

/* Maps a reply without a value to an outcome. */
static bool
line_done(const struct operation *o, struct slice line, enum done *ret)
{
    static const struct {
        const char *word;
        enum done done;
    } table[] = {
        { "STORED", DONE_OK },      { "DELETED", DONE_OK },
        { "TOUCHED", DONE_OK },     { "HD", DONE_OK },
        { "NOT_FOUND", DONE_MISS }, { "NF", DONE_MISS },
        { "EN", DONE_MISS },        { "NOT_STORED", DONE_NOT_STORED },
        { "NS", DONE_NOT_STORED },  { "EXISTS", DONE_EXISTS },
        { "EX", DONE_EXISTS },
    };
    struct slice rest = line, word = word_take(&rest);

    if (line_is_error(line)) {
        *ret = DONE_UNKNOWN;
        return true;
    }
    if (o->kind == REQ_FLUSH) {
        *ret = DONE_OK;
        return o->prefix > 0 ? slice_is(word, "DELETED") : slice_is(line, "OK");
    }
    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        if (slice_is(word, table[i].word)) {
            *ret = table[i].done;
            return *ret != DONE_EXISTS || o->kind == REQ_CAS;
        }
    }
    return false;
}

/* Parses "VALUE key flags length[ cas]" and the value. Returns the bytes, or 0 if incomplete. */
static size_t
read_text_value(struct sim_protocol *s, uint32_t number, struct slice line, struct slice in)
{
    struct slice rest = slice_from(line, 5), key, length;
    char want[16];
    size_t n, head = line.len + 2;
    uint64_t token;

    key = word_take(&rest);
    (void)word_take(&rest);
    length = word_take(&rest);
    n = (size_t)word_number(length);
    token = word_number(word_take(&rest));
    snprintf(want, sizeof want, "k%u", s->history->op[number].key);
    if (!slice_is(key, want)) {
        reply_fail(s, number, in, "the value of another key");
    }
    if (in.len < head + n + 2) {
        return 0;
    }
    if (memcmp(in.ptr + head + n, "\r\n", 2) != 0) {
        size_t good = value_good(s->history, slice_of(in.ptr + head, in.len - head));

        reply_fail(s, number, slice_from(in, head + good),
                   "an unterminated value of %zu bytes, of which %zu are correct", n, good);
    }
    reply_got_value(s, number, slice_of(in.ptr + head, n), token, in);
    return head + n + 2;
}

static bool
line_is_key(struct slice line, unsigned key)
{
    char want[16];

    snprintf(want, sizeof want, "k%u", key);
    (void)word_take(&line);
    return slice_is(word_take(&line), want);
}

/* A text retrieval: values in the order of the keys, then END. */
static size_t
read_text_get(struct sim_protocol *s, struct ask *a, struct slice in)
{
    struct slice line, left = in;
    uint32_t end = a->first + a->count, at = a->first;
    enum done silence;

    /* First check that the reply is complete; only then end any operation. */
    for (bool over = false; !over;) {
        struct slice rest;
        size_t n;

        if (!line_read(left, &line)) {
            return 0;
        }
        over = !line_starts(line, "VALUE ");
        n = line.len + 2;
        if (!over) {
            rest = slice_from(line, 6);
            (void)word_take(&rest);
            (void)word_take(&rest);
            n += (size_t)word_number(word_take(&rest)) + 2;
        }
        if (left.len < n) {
            return 0;
        }
        left = slice_from(left, n);
    }
    /* An error is reported once, at the end, for any of the keys. */
    silence = line_is_error(line) ? DONE_UNKNOWN : DONE_MISS;
    for (left = in; line_read(left, &line) && line_starts(line, "VALUE ");) {
        while (at < end && !line_is_key(line, s->history->op[at].key)) {
            reply_end(s, at++, silence, in);
        }
        if (at == end) {
            reply_fail(s, a->first, in, "the value of another key");
        }
        left = slice_from(left, read_text_value(s, at++, line, left));
    }
    (void)line_read(left, &line);
    if (!slice_is(line, "END") && !line_is_error(line)) {
        reply_fail(s, a->first, in, "no END after the values");
    }
    for (; at < end; at++) {
        reply_end(s, at, silence, in);
    }
    return (size_t)(line.ptr - in.ptr) + line.len + 2;
}

static size_t
read_text(struct sim_protocol *s, struct ask *a, struct slice in)
{
    struct operation *o = &s->history->op[a->first];
    struct slice line;
    enum done done;

    if (o->kind <= REQ_GAT) {
        return read_text_get(s, a, in);
    }
    if (!line_read(in, &line)) {
        return 0;
    }
    if (o->kind == REQ_INCR && line.len > 0 && line.ptr[0] >= '0' && line.ptr[0] <= '9') {
        o->got = (struct content){ .exists = true, .value = word_number(line) };
        done = DONE_OK;
    } else if (!line_done(o, line, &done)) {
        reply_fail(s, a->first, in, "a reply of the wrong kind");
    }
    reply_end(s, a->first, done, in);
    return line.len + 2;
}

/* Fails if the reply's opaque is not the operation's number. A missing opaque is allowed. */
static void
meta_check_flags(struct sim_protocol *s, uint32_t number, struct slice flags, uint64_t *token,
                 struct slice in)
{
    struct slice w;

    while ((w = word_take(&flags)).len > 0) {
        if (w.ptr[0] == 'O' && word_number(slice_from(w, 1)) != number) {
            reply_fail(s, number, in, "the reply to another request");
        }
        if (w.ptr[0] == 'c') {
            *token = word_number(slice_from(w, 1));
        }
    }
}

/* Parses one meta reply. Returns its bytes, or 0 if incomplete. */
static size_t
read_meta_one(struct sim_protocol *s, uint32_t number, struct slice in)
{
    struct operation *o = &s->history->op[number];
    struct slice line, flags, value;
    uint64_t token = 0;
    enum done done;
    size_t n;

    if (!line_read(in, &line)) {
        return 0;
    }
    if (line_starts(line, "VA ")) {
        flags = slice_from(line, 3);
        n = (size_t)word_number(word_take(&flags));
        if (in.len < line.len + 2 + n + 2) {
            return 0;
        }
        meta_check_flags(s, number, flags, &token, in);
        value = slice_of(in.ptr + line.len + 2, n);
        if (o->kind == REQ_INCR) {
            o->got = (struct content){ .exists = true, .value = word_number(value) };
            reply_end(s, number, DONE_OK, in);
        } else if (o->kind <= REQ_GAT) {
            reply_got_value(s, number, value, token, in);
        } else {
            reply_fail(s, number, in, "an unsolicited value");
        }
        return line.len + 2 + n + 2;
    }
    if (!line_done(o, line, &done) ||
        (done == DONE_OK && (o->kind <= REQ_GAT || o->kind == REQ_INCR))) {
        reply_fail(s, number, in, "a reply of the wrong kind");
    }
    if (done != DONE_UNKNOWN && o->kind != REQ_FLUSH) {
        meta_check_flags(s, number, line, &token, in);
    }
    reply_end(s, number, done, in);
    return line.len + 2;
}

/* Returns the operation in a reply's O flag; 0 for MN, UINT32_MAX if it has no such flag. */
static uint32_t
meta_operation(struct slice line)
{
    struct slice w;

    if (slice_is(line, "MN")) {
        return 0;
    }
    while ((w = word_take(&line)).len > 0) {
        if (w.ptr[0] == 'O' && w.len > 1) {
            return (uint32_t)word_number(slice_from(w, 1));
        }
    }
    return UINT32_MAX;
}

/* Ends the operations before `next`, which got no reply: misses, or unknown after an error. */
static void
meta_pass(struct sim_protocol *s, struct ask *a, uint32_t next, struct slice in)
{
    for (; a->first + a->seen < next; a->seen++) {
        reply_end(s, a->first + a->seen, a->is_doubtful ? DONE_UNKNOWN : DONE_MISS, in);
    }
    a->is_doubtful = false;
}

/* Parses the replies to quiet gets, up to MN. Gets without a reply are misses. */
static size_t
read_meta_many(struct sim_protocol *s, struct ask *a, struct slice in, bool *over)
{
    struct slice line, left = in;
    uint32_t end = a->first + a->count;

    while (line_read(left, &line)) {
        uint32_t answered = meta_operation(line);
        size_t n;

        if (answered == 0) {
            meta_pass(s, a, end, in);
            *over = true;
            return (size_t)(left.ptr - in.ptr) + line.len + 2;
        }
        if (answered == UINT32_MAX && line_is_error(line)) {
            a->is_doubtful = true;
            left = slice_from(left, line.len + 2);
            continue;
        }
        if (answered < a->first + a->seen || answered >= end) {
            reply_fail(s, a->first, left, "a reply out of order");
        }
        /* Wait for the complete value. */
        if (line_starts(line, "VA ")) {
            struct slice rest = slice_from(line, 3);

            if (left.len < line.len + 4 + word_number(word_take(&rest))) {
                break;
            }
        }
        meta_pass(s, a, answered, in);
        n = read_meta_one(s, answered, left);
        a->seen++;
        left = slice_from(left, n);
    }
    return (size_t)(left.ptr - in.ptr);
}

/* -- replies: binary --------------------------------------------------------------------------- */

static enum done
binary_done(const struct operation *o, unsigned status)
{
    switch (status) {
    case 0:
        return DONE_OK;
    case 1:
        return o->kind == REQ_REPLACE ? DONE_NOT_STORED : DONE_MISS;
    case 2:
        return o->kind == REQ_ADD ? DONE_NOT_STORED : DONE_EXISTS;
    case 5:
        return DONE_NOT_STORED;
    default:
        return DONE_UNKNOWN;
    }
}

/* Parses a complete reply to this operation. */
static void
read_binary_one(struct sim_protocol *s, uint32_t number, struct slice in)
{
    struct operation *o = &s->history->op[number];
    size_t key = (size_t)take(in.ptr + 2, 2), extras = (uint8_t)in.ptr[4];
    size_t body = (size_t)take(in.ptr + 8, 4);
    uint64_t cas = take(in.ptr + 16, 8);
    enum done done = binary_done(o, (unsigned)take(in.ptr + 6, 2));
    struct slice value;

    if (extras + key > body) {
        reply_fail(s, number, in, "inconsistent lengths");
    }
    value = slice_of(in.ptr + BINARY_HEADER + extras + key, body - extras - key);
    if (done == DONE_EXISTS && o->kind != REQ_CAS) {
        reply_fail(s, number, in, "a reply of the wrong kind");
    }
    if (done == DONE_OK && o->kind <= REQ_GAT) {
        reply_got_value(s, number, value, cas, in);
        return;
    }
    if (done == DONE_OK && o->kind == REQ_INCR) {
        if (value.len != 8) {
            reply_fail(s, number, in, "a number of %zu bytes", value.len);
        }
        o->got = (struct content){ .exists = true, .value = take(value.ptr, 8) };
    } else if (done == DONE_OK && o->kind >= REQ_SET && o->kind <= REQ_CAS &&
               key_class(o->key) == KEY_REGISTER) {
        s->known[o->key] = (struct known){ cas, { true, 1, number } };
    }
    reply_end(s, number, done, in);
}

static size_t
binary_whole(struct sim_protocol *s, const struct ask *a, struct slice in)
{
    size_t n;

    if (in.len < BINARY_HEADER) {
        return 0;
    }
    n = BINARY_HEADER + (size_t)take(in.ptr + 8, 4);
    if ((uint8_t)in.ptr[0] != 0x81 || n > (2u << 20)) {
        reply_fail(s, a->first, in, "a malformed binary reply");
    }
    return in.len < n ? 0 : n;
}

static size_t
read_binary(struct sim_protocol *s, struct ask *a, struct slice in, bool *over)
{
    struct slice left = in;
    size_t n;

    while ((n = binary_whole(s, a, left)) > 0) {
        uint32_t answered = (uint32_t)take(left.ptr + 12, 4);

        if (a->form != ASK_ONE && answered == 0) {
            for (; a->seen < a->count; a->seen++) {
                reply_end(s, a->first + a->seen, DONE_MISS, in);
            }
            *over = true;
            return (size_t)(left.ptr - in.ptr) + n;
        }
        if (answered < a->first + a->seen || answered >= a->first + a->count) {
            reply_fail(s, a->first, left, "the reply to another request (%u)", answered);
        }
        for (; a->first + a->seen < answered; a->seen++) {
            reply_end(s, a->first + a->seen, DONE_MISS, in);
        }
        read_binary_one(s, answered, left);
        a->seen++;
        left = slice_from(left, n);
        if (a->form == ASK_ONE) {
            *over = true;
            break;
        }
    }
    return (size_t)(left.ptr - in.ptr);
}

size_t
sim_protocol_read(struct sim_protocol *s, enum user_speaks speaks, struct ask *a, struct slice in,
                  bool *over)
{
    size_t used;

    *over = false;
    if (speaks == USER_BINARY) {
        return read_binary(s, a, in, over);
    }
    if (a->form == ASK_MULTI_QUIET) {
        return read_meta_many(s, a, in, over);
    }
    used = speaks == USER_TEXT ? read_text(s, a, in) : read_meta_one(s, a->first, in);
    *over = used > 0;
    return used;
}
