#include "proto/resp.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define NOW INT64_C(1750000000250) /* ms: a quarter of a second is over */

static const char *const op_names[OPS] = {
#define COMMAND(id, ...) [OP_##id] = #id,
#include "types/commands.def"
};

/* What was parsed, in words: a connection that gets its bytes in pieces. */
struct log {
    struct resp_parser parser;
    char room[4096];
    size_t room_size;
    char text[8192];
    size_t len;
    size_t word_max; /* 0: 100 */
    bool over;
};

#define SAY(l, ...) \
    ((l)->len += (size_t)snprintf((l)->text + (l)->len, sizeof(l)->text - (l)->len, __VA_ARGS__))

static void
log_slice(struct log *l, char before, struct slice s)
{
    SAY(l, "%c", before);
    for (size_t i = 0; i < s.len && i < 20; i++) {
        SAY(l, s.ptr[i] >= ' ' && s.ptr[i] <= '~' ? "%c" : "\\%02x", (unsigned char)s.ptr[i]);
    }
    if (s.len > 20) {
        SAY(l, "...%zu", s.len);
    }
}

static void
log_command(struct log *l, const struct command *c)
{
    char out[PROTO_HEAD_MAX];
    struct reply r = { .code = c->error };

    cr_assert_eq(c->protocol, PROTO_RESP);
    if (c->op == OP_ERROR) {
        size_t n = resp_write_head(c, &r, out);

        SAY(l, "%.*s", (int)(n > 2 ? n - 2 : n), out);
    } else {
        SAY(l, "%s/%d", op_names[c->op], c->opcode);
    }
    if (c->key.len > 0) {
        log_slice(l, ' ', c->key);
    }
    if (c->has_value) {
        cr_assert_eq(c->value.len, c->value_len);
        log_slice(l, '=', c->value);
    }
    if (c->exptime != 0) {
        SAY(l, " until %lld", (long long)c->exptime);
    }
    if (c->delta != 0) {
        SAY(l, " by %lld", (long long)c->delta);
    }
    if (c->opaque != 0 && c->op != OP_ERROR) {
        SAY(l, " opt %u", c->opaque);
    }
    l->over = c->close_after;
}

/* Parses what is there from *in on; goes behind what is used up. */
static void
log_parse(struct log *l, const char *bytes, size_t len, size_t *at)
{
    while (*at < len && !l->over) {
        struct resp_env world = { .now_ms = NOW, .word_max = l->word_max > 0 ? l->word_max : 100,
                                    .room = l->room_size > 0 ? l->room : NULL,
                                    .room_size = l->room_size };
        char *copy = malloc(len - *at); /* so that a look behind the end is seen */
        struct slice in = slice_of(memcpy(copy, bytes + *at, len - *at), len - *at);
        struct resp_words words;
        struct command c;
        size_t used = 0;
        uint64_t skip = 0;
        enum resp_result what;

        memset(&c, 0xaa, sizeof c);
        what = resp_parse(&l->parser, &world, in, &words, &c, &used, &skip);
        switch (what) {
        case RESP_CMD:
            log_command(l, &c);
            break;
        case RESP_OWN:
            SAY(l, "own %d of %u", c.opcode == REDIS_VERBS ? -1 : c.opcode, words.count);
            break;
        case RESP_SUM:
            SAY(l, "sum");
            break;
        case RESP_TOTAL:
            SAY(l, "total");
            break;
        case RESP_SKIP:
            SAY(l, "skip %llu", (unsigned long long)skip);
            used += skip; /* of what is there in the tests */
            break;
        case RESP_ROOM:
            l->room_size = used;
            break;
        case RESP_EMPTY:
        case RESP_MORE:
            break;
        }
        free(copy);
        if (what == RESP_MORE) {
            return;
        }
        if (what != RESP_ROOM && what != RESP_EMPTY) {
            SAY(l, "; ");
        }
        *at += what == RESP_ROOM ? 0 : used;
    }
}

static const struct {
    const char *in, *want;
} rows[] = {
    /* with lengths */
    { "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "GET/0 k; " },
    { "*2\r\n$3\r\ngEt\r\n$3\r\n\r\n\x01\r\n*1\r\n$4\r\nPING\r\n", "GET/0 \\0d\\0a\\01; NOOP/9; " },
    { "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$0\r\n\r\n", "SET/1 k=; " },
    { "*0\r\n*-5\r\n\r\n  \r\n*1\r\n$4\r\nPING\r\n", "NOOP/9; " },
    /* many keys: each is a command */
    { "*3\r\n$4\r\nMGET\r\n$1\r\na\r\n$1\r\nb\r\n*1\r\n$4\r\nPING\r\n",
      "NOOP/8 by 2; GET/0 a; GET/0 b; NOOP/9; " },
    { "*3\r\n$3\r\nDEL\r\n$1\r\na\r\n$1\r\nb\r\n", "sum; DELETE/3 a; DELETE/3 b; total; " },
    { "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n", "DELETE/2 a; " },
    { "*5\r\n$4\r\nMSET\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$0\r\n\r\nPING\r\n",
      "sum; SET/3 a=1; SET/3 b=; total; NOOP/9; " },
    { "*4\r\n$4\r\nMSET\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n",
      "-ERR wrong number of arguments for 'mset' command; " },
    /* lines */
    { "GET k\n", "GET/0 k; " },
    { " set  k\tv \r\nPING\r\n", "SET/1 k=v; NOOP/9; " },
    { "SET k \"a b\\x41\\n\\\"\"\n", "SET/1 k=a bA\\0a\"; " },
    { "SET k 'a \\' \\n'\n", "SET/1 k=a ' \\n; " },
    { "SET \"\" a\n", "-ERR a key must not be empty; " },
    { "EXISTS a 'b c' d\nPING\n", "sum; LOOK/3 a; LOOK/3 b c; LOOK/3 d; total; NOOP/9; " },
    { "MSET a 'x y' b 2\n", "sum; SET/3 a=x y; SET/3 b=2; total; " },
    { "SET k \"open\nPING\n", "-ERR Protocol error: unbalanced quotes in request; " },
    { "SET k \"a\"b\nPING\n", "-ERR Protocol error: unbalanced quotes in request; " },
    { "POST / HTTP/1.1\r\nHost: a\r\n\r\nDEL victim\r\n",
      "-ERR Protocol error: this is no port for HTTP; " },
    { "host: a\r\n\r\nDEL victim\r\n", "-ERR Protocol error: this is no port for HTTP; " },
    /* options */
    { "SET k v EX 10\n", "SET/1 k=v until 11; " },
    { "SET k v px 500 NX\n", "ADD/1 k=v until 1; " },
    { "SET k v px 800 XX GET\n", "REPLACE/0 k=v until 2 opt 1; " },
    { "SET k v EX 2592000\n", "SET/1 k=v until 1752592001; " },
    { "SET k v EXAT 1750000010\n", "SET/1 k=v until 10; " },
    { "SET k v PXAT 5\n", "SET/1 k=v until -1; " },
    { "SET k v KEEPTTL\n", "SET/1 k=v opt 2; " },
    { "SET k v EX 1 PX 1\n", "-ERR syntax error; " },
    { "SET k v NX XX\n", "-ERR syntax error; " },
    { "SET k v EX\n", "-ERR syntax error; " },
    { "SET k v EX 0\n", "-ERR invalid expire time in 'set' command; " },
    { "SET k v EX 9223372036854775807\n", "-ERR invalid expire time in 'set' command; " },
    { "SET k v EX 1x\n", "-ERR value is not an integer or out of range; " },
    { "EXPIRE k 10 GT\n", "EXPIRE/2 k until 11 opt 16; " },
    { "EXPIRE k -1\n", "EXPIRE/2 k until -1; " },
    { "EXPIRE k 5 NX GT\n",
      "-ERR NX and XX, GT or LT options at the same time are not compatible; " },
    { "PERSIST k\n", "EXPIRE/2 k opt 8; " },
    /* numbers */
    { "INCR n\nDECRBY n 5\n", "COUNT/4 n by 1; COUNT/4 n by -5; " },
    { "INCRBY n 9223372036854775807\n", "COUNT/4 n by 9223372036854775807; " },
    { "INCRBY n 9223372036854775808\n", "-ERR value is not an integer or out of range; " },
    { "DECRBY n -9223372036854775808\n", "-ERR decrement would overflow; " },
    { "INCRBY n +1\nINCRBY n 01\nINCRBY n -0\nINCRBY n -\n",
      "-ERR value is not an integer or out of range; -ERR value is not an integer or out of range; "
      "-ERR value is not an integer or out of range; "
      "-ERR value is not an integer or out of range; " },
    /* for the connection */
    { "NOSUCH a\nPING x\n", "own -1 of 2; own 29 of 2; " },
    { "QUIT\nPING\n", "NOOP/1; " },
    /* what cannot be followed */
    { "*x\r\nPING\r\n", "-ERR Protocol error: invalid multibulk length; " },
    { "*1048577\r\n", "-ERR Protocol error: invalid multibulk length; " },
    { "*99999999999999999999999999999999999", "-ERR Protocol error: invalid multibulk length; " },
    { "*1\r\n$-1\r\n", "-ERR Protocol error: invalid bulk length; " },
    { "*1\r\n$536870913\r\n", "-ERR Protocol error: invalid bulk length; " },
    { "*1\r\n$99999999999999999999\r\n", "-ERR Protocol error: invalid bulk length; " },
    { "*1\r\n*1\r\n$4\r\nPING\r\n", "-ERR Protocol error: expected '$', got '*'; " },
    { "*3\r\n$3\r\nDEL\r\n$1\r\na\r\n:1\r\n",
      "sum; DELETE/3 a; -ERR Protocol error: expected '$', got ':'; " },
};

/* However the input is cut in two, the same is understood. */
Test(resp, commands_are_understood_in_any_pieces)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t len = strlen(rows[i].in);

        for (size_t cut = 0; cut <= len; cut++) {
            struct log l = { .over = false };
            size_t at = 0;

            log_parse(&l, rows[i].in, cut, &at);
            log_parse(&l, rows[i].in, len, &at);
            cr_assert_str_eq(l.text, rows[i].want, "%s, cut at %zu", rows[i].in, cut);
            cr_assert(l.over || at == len, "%s, cut at %zu: %zu are left", rows[i].in, cut,
                      len - at);
        }
    }
}

/* More than word_max is not waited for, but thrown away; others are served. */
Test(resp, long_words_are_refused_and_skipped)
{
    static const char x150[] = "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"
                               "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"
                               "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx";
    static const struct {
        const char *front, *back, *want;
    } row[] = {
        { "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$150\r\n", "\r\n$2\r\nEX\r\n$1\r\n5\r\nPING\r\n",
          "skip 152; skip 4; skip 1; -ERR the value is larger than item_size_max; NOOP/9; " },
        { "*5\r\n$4\r\nMSET\r\n$1\r\na\r\n$150\r\n", "\r\n$1\r\nb\r\n$1\r\n2\r\nPING\r\n",
          "skip 3; skip 152; skip 3; skip 1; -ERR the value is larger than item_size_max; "
          "NOOP/9; " },
        { "*3\r\n$4\r\nMGET\r\n$1\r\na\r\n$150\r\n", "\r\nPING\r\n",
          "NOOP/8 by 2; GET/0 a; -ERR the value is larger than item_size_max; skip 150; NOOP/9; " },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct log l = { .over = false };
        char in[400];
        size_t at = 0, len = (size_t)snprintf(in, sizeof in, "%s%s%s", row[i].front, x150,
                                              row[i].back);

        log_parse(&l, in, len, &at);
        cr_expect_str_eq(l.text, row[i].want);
        cr_expect_eq(at, len);
    }
}

/* A command may have any number of words; those behind the first ones are thrown away. */
Test(resp, many_words_are_counted)
{
    struct log l = { .word_max = 1000 };
    char in[2000];
    size_t len = (size_t)snprintf(in, sizeof in, "*100\r\n"), at = 0;

    for (int i = 0; i < 100; i++) {
        len += (size_t)snprintf(in + len, sizeof in - len, "$3\r\nGET\r\n");
    }
    len += (size_t)snprintf(in + len, sizeof in - len, "PING\r\n");
    log_parse(&l, in, len, &at);
    cr_expect(strstr(l.text, "-ERR wrong number of arguments for 'get' command; skip 5") == l.text,
              "%s", l.text);
    cr_expect(l.len > 8 && strcmp(l.text + l.len - 8, "NOOP/9; ") == 0, "%s", l.text);
    cr_expect_eq(at, len);
}

/* A line without an end is not waited for for ever. */
Test(resp, long_lines_end_the_connection)
{
    char *in = malloc(RESP_INLINE_MAX);
    struct log l = { .over = false };
    size_t at = 0;

    memset(in, 'x', RESP_INLINE_MAX);
    log_parse(&l, in, RESP_INLINE_MAX - 1, &at);
    cr_expect_str_eq(l.text, "");
    log_parse(&l, in, RESP_INLINE_MAX, &at);
    cr_expect_str_eq(l.text, "-ERR Protocol error: too big inline request; ");
    free(in);
}

/* What a command is answered, by its shape. */
Test(resp, answers_have_their_shape)
{
    static const struct {
        int shape;
        struct reply r;
        const char *want;
    } row[] = {
        { RESP_VALUE, { .code = RPL_HIT, .value_len = 5 }, "$5\r\n" },
        { RESP_VALUE, { .code = RPL_MISS }, "$-1\r\n" },
        { RESP_VALUE | RESP_THREE, { .code = RPL_MISS }, "_\r\n" },
        { RESP_STATUS, { .code = RPL_STORED }, "+OK\r\n" },
        { RESP_STATUS, { .code = RPL_NOT_STORED }, "$-1\r\n" },
        { RESP_FLAG, { .code = RPL_DELETED }, ":1\r\n" },
        { RESP_FLAG, { .code = RPL_NOT_FOUND }, ":0\r\n" },
        { RESP_PART, { .code = RPL_DELETED }, "1" },
        { RESP_PART, { .code = RPL_PEER_DOWN }, "!" },
        { RESP_PART, { .code = RPL_NO_MEMORY }, "m" },
        { RESP_NUMBER, { .code = RPL_NUMBER, .number = (uint64_t)-5 }, ":-5\r\n" },
        { RESP_NUMBER, { .code = RPL_NON_NUMERIC },
          "-ERR value is not an integer or out of range\r\n" },
        { RESP_NUMBER, { .code = RPL_OVERFLOW }, "-ERR increment or decrement would overflow\r\n" },
        { RESP_LENGTH, { .code = RPL_STORED, .value_len = 7 }, ":7\r\n" },
        { RESP_LENGTH, { .code = RPL_MISS }, ":0\r\n" },
        { RESP_TTL, { .code = RPL_DONE, .ttl = 1999 }, ":1\r\n" },
        { RESP_TTL, { .code = RPL_DONE, .ttl = -1 }, ":-1\r\n" },
        { RESP_PTTL, { .code = RPL_DONE, .ttl = 1999 }, ":1999\r\n" },
        { RESP_PTTL, { .code = RPL_MISS }, ":-2\r\n" },
        { RESP_STATUS, { .code = RPL_NO_MEMORY }, "-OOM out of memory storing object\r\n" },
        { RESP_STATUS, { .code = RPL_RECOVERING },
          "-LOADING the node is still reading its data from the disk\r\n" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct command c = { .protocol = PROTO_RESP, .opcode = (uint8_t)row[i].shape };
        char out[PROTO_HEAD_MAX];
        size_t n = resp_write_head(&c, &row[i].r, out);

        cr_expect(n == strlen(row[i].want) && memcmp(out, row[i].want, n) == 0, "%zu: %.*s", i,
                  (int)n, out);
    }
}

/* The first failure is what all parts together are answered. */
Test(resp, parts_are_summed)
{
    static const struct {
        const char *parts, *del, *mset;
    } row[] = {
        { "", ":0\r\n", "+OK\r\n" },
        { "10110", ":3\r\n", "+OK\r\n" },
        { "1k!1", "-ERR a key must not be empty\r\n",
          "-ERR a key must not be empty\r\n" },
        { "1v", "-ERR the value is larger than item_size_max\r\n",
          "-ERR the value is larger than item_size_max\r\n" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct resp_sum sum = { .count = 0 };
        char out[PROTO_HEAD_MAX];

        resp_sum_add(&sum, slice_of(row[i].parts, strlen(row[i].parts)));
        cr_expect_eq(resp_write_sum(&sum, REDIS_DEL, out), strlen(row[i].del));
        cr_expect(memcmp(out, row[i].del, strlen(row[i].del)) == 0);
        cr_expect_eq(resp_write_sum(&sum, REDIS_MSET, out), strlen(row[i].mset));
        cr_expect(memcmp(out, row[i].mset, strlen(row[i].mset)) == 0);
    }
}
