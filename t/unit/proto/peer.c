#include "proto/peer.h"
#include "proto/binary.h"
#include "proto/peer_reports.h"
#include "proto/resp.h"
#include "proto/text.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#define FILL 0xaa /* what is filled with before it is read */

/* A copy of exactly these bytes, so that a look behind them is seen. */
static char *
exactly(const void *bytes, size_t len)
{
    char *copy = malloc(len > 0 ? len : 1);

    memcpy(copy, bytes, len);
    return copy;
}

/* -- the greeting ---------------------------------------------------------------------------------
 */

static const struct peer_hello hello = {
    .purpose = PEER_SYNC,
    .verdict = PEER_BUSY,
    .version_min = 1,
    .version_max = 7,
    .label = 0x1234,
    .worker = 0x5678,
    .from = UINT64_C(0x1122334455667788),
    .nonce = UINT64_C(0x99aabbccddeeff00),
    .features = UINT64_C(0x0102030405060708),
};

Test(peer, a_greeting_is_read_as_it_was_written)
{
    [[gnu::nonstring]]
    static const char want[40] = "MAGPIE\0\1"
                                 "\2\3\1\7\x34\x12\x78\x56"
                                 "\x88\x77\x66\x55\x44\x33\x22\x11"
                                 "\x00\xff\xee\xdd\xcc\xbb\xaa\x99"
                                 "\x08\x07\x06\x05\x04\x03\x02\x01";
    static const char zero[PEER_HELLO - 40];
    struct peer_hello h;
    char out[PEER_HELLO];

    memset(out, FILL, sizeof out);
    peer_write_hello(&hello, out);
    cr_expect(eq(int, memcmp(out, want, 40), 0), "the bytes of the format");
    cr_expect(eq(int, memcmp(out + 40, zero, sizeof zero), 0), "spare bytes are zero");
    memset(&h, FILL, sizeof h);
    cr_assert(peer_read_hello(out, &h));
    cr_expect(eq(int, h.purpose, PEER_SYNC));
    cr_expect(eq(int, h.verdict, PEER_BUSY));
    cr_expect(eq(u8, h.version_min, 1));
    cr_expect(eq(u8, h.version_max, 7));
    cr_expect(eq(u16, h.label, 0x1234));
    cr_expect(eq(u16, h.worker, 0x5678));
    cr_expect(eq(u64, h.from, hello.from));
    cr_expect(eq(u64, h.nonce, hello.nonce));
    cr_expect(eq(u64, h.features, hello.features));
}

Test(peer, invalid_greeting_is_refused)
{
    static const struct {
        size_t at;
        char byte;
    } row[] = {
        { 0, 'm' }, { 5, 'F' }, { 6, 1 },  { 7, 0 }, { 7, 2 }, /* magic and format */
        { 8, 0 },   { 8, PEER_ECHO + 1 }, { 8, -1 },            /* purpose */
        { 9, PEER_TENANT + 1 }, { 9, -1 },                     /* verdict */
    };
    struct peer_hello h = hello;
    char out[PEER_HELLO];

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        peer_write_hello(&hello, out);
        out[row[i].at] = row[i].byte;
        cr_expect(not(peer_read_hello(out, &h)), "row %zu", i);
    }
    h = hello;
    h.from = 0; /* no sender */
    peer_write_hello(&h, out);
    cr_expect(not(peer_read_hello(out, &h)));
    memset(out, 0, sizeof out);
    cr_expect(not(peer_read_hello(out, &h)));
}

/* -- frames ---------------------------------------------------------------------------------------
 */

static const struct peer_frame frame = {
    .type = PEER_ANSWERS,
    .flags = 0x81,
    .body_len = 3,
    .id = UINT64_C(0x1122334455667788),
    .ring = UINT64_C(0x99aabbccddeeff00),
    .count = 0x1234,
    .first = 0x5678,
    .deadline_ms = 0xdeadbeef,
    .origin = 0x87654321,
};

Test(peer, a_header_is_read_as_it_was_written)
{
    struct peer_frame f;
    char out[PEER_HEADER + 3] = { 0 };

    peer_write_header(&frame, out);
    for (size_t n = 0; n < sizeof out; n++) {
        char *cut = exactly(out, n);

        cr_expect(eq(int, peer_read_frame(slice_of(cut, n), &f), PEER_MORE), "%zu bytes", n);
        free(cut);
    }
    memset(&f, FILL, sizeof f);
    cr_assert(eq(int, peer_read_frame(slice_of(out, sizeof out), &f), PEER_OK));
    cr_expect(eq(int, f.type, frame.type));
    cr_expect(eq(u8, f.flags, frame.flags));
    cr_expect(eq(u32, f.body_len, 3));
    cr_expect(eq(u64, f.id, frame.id));
    cr_expect(eq(u64, f.ring, frame.ring));
    cr_expect(eq(u16, f.count, frame.count));
    cr_expect(eq(u16, f.first, frame.first));
    cr_expect(eq(u32, f.deadline_ms, frame.deadline_ms));
    cr_expect(eq(u32, f.origin, frame.origin));
}

/* Two sides that lost count of bytes find out at the next header. */
Test(peer, a_header_with_any_wrong_bit_is_refused)
{
    struct peer_frame f;
    char out[PEER_HEADER + 3] = { 0 };

    peer_write_header(&frame, out);
    for (size_t bit = 0; bit < 8 * PEER_HEADER; bit++) {
        out[bit / 8] ^= (char)(1 << bit % 8);
        cr_expect(eq(int, peer_read_frame(slice_of(out, sizeof out), &f), PEER_MALFORMED),
                  "bit %zu", bit);
        out[bit / 8] ^= (char)(1 << bit % 8);
    }
    for (int byte = 0; byte < 256; byte++) {
        char first = (char)byte;

        cr_expect(eq(int, peer_read_frame(slice_of(&first, 1), &f),
                     byte == PEER_MAGIC ? PEER_MORE : PEER_MALFORMED));
    }
}

Test(peer, hit_report_is_written_little_endian)
{
    char out[PEER_HITS];

    peer_write_hits(&(struct hit_report){ .rate = 0x04030201, .copied = 10000 }, out);
    cr_expect(memcmp(out, "\1\2\3\4\x10\x27", PEER_HITS) == 0);
}

Test(peer, size_report_follows_the_hit_report)
{
    const struct size_report sent = { 0x04030201, { 0, 1, 2, 10000, SIZE_REPORT_UNKNOWN } };
    char body[PEER_HITS + PEER_SIZES] = "";
    struct size_report got;

    peer_write_sizes(&sent, body + PEER_HITS);
    cr_expect(memcmp(body + PEER_HITS, "\1\2\3\4\0\0\1\0\2\0\x10\x27\xff\xff", PEER_SIZES) == 0);
    cr_assert_eq(peer_read_sizes(slice_of(body, sizeof body), &got), PEER_OK);
    cr_expect(got.rate == sent.rate && memcmp(got.ratio, sent.ratio, sizeof got.ratio) == 0);
    cr_expect_eq(peer_read_sizes(slice_of(body, sizeof body - 1), &got), PEER_MALFORMED, "cut");
    body[PEER_HITS + 10]++;
    cr_expect_eq(peer_read_sizes(slice_of(body, sizeof body), &got), PEER_MALFORMED, "over 100 %%");
}

Test(peer, hit_report_is_validated)
{
    static const struct {
        const char *why, *bytes;
        size_t      len;
        int         copied; /* negative: refused */
    } rows[] = {
        { "all", "\1\2\3\4\x10\x27", 6, HIT_REPORT_ALL },
        { "unknown", "\1\2\3\4\xff\xff", 6, HIT_REPORT_UNKNOWN },
        { "a later release may add bytes", "\1\2\3\4\0\0more", 10, 0 },
        { "more than all", "\1\2\3\4\x11\x27", 6, -1 },
        { "cut", "\1\2\3\4\0", 5, -1 },
        { "an older release sends none", "", 0, -1 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *in = exactly(rows[i].bytes, rows[i].len);
        struct hit_report got = { 0 };
        bool ok = peer_read_hits(slice_of(in, rows[i].len), &got) == PEER_OK;

        cr_expect(eq(int, ok ? got.copied : -1, rows[i].copied), "%s", rows[i].why);
        cr_expect(eq(u32, got.rate, ok ? 0x04030201u : 0), "%s", rows[i].why);
        free(in);
    }
}

Test(peer, unknown_or_oversized_frames_are_refused)
{
    struct peer_frame f = frame, got;
    char out[PEER_HEADER];

    for (int type = 0; type < 256; type++) {
        bool good = type >= PEER_COMMANDS && type <= PEER_AWAIT;

        f.type = (enum peer_type)type;
        f.body_len = 0;
        peer_write_header(&f, out);
        cr_expect(eq(int, peer_read_frame(slice_of(out, PEER_HEADER), &got),
                     good ? PEER_OK : PEER_MALFORMED));
    }
    f = frame;
    f.body_len = PEER_BODY_MAX;
    peer_write_header(&f, out);
    cr_expect(eq(int, peer_read_frame(slice_of(out, PEER_HEADER), &got), PEER_MORE));
}

/* -- commands -------------------------------------------------------------------------------------
 */

static void
same_meta(const struct meta_args *a, const struct meta_args *b, const char *what)
{
    cr_expect(eq(u64, a->has, b->has), "%s", what);
    cr_expect(eq(u8, a->returned_count, b->returned_count), "%s", what);
    cr_expect(eq(int, memcmp(a->returned, b->returned, a->returned_count), 0), "%s", what);
    cr_expect(eq(chr, a->mode, b->mode), "%s", what);
    cr_expect(eq(u8, a->at_t, b->at_t), "%s", what);
    cr_expect(eq(u8, a->at_T, b->at_T), "%s", what);
    cr_expect(eq(u8, a->at_N, b->at_N), "%s", what);
    cr_expect(eq(u8, a->at_R, b->at_R), "%s", what);
    cr_expect(eq(i32, a->ttl, b->ttl), "%s", what);
    cr_expect(eq(i32, a->vivify_ttl, b->vivify_ttl), "%s", what);
    cr_expect(eq(i32, a->recache_ttl, b->recache_ttl), "%s", what);
    cr_expect(eq(u64, a->new_cas, b->new_cas), "%s", what);
    cr_expect(slice_eq(a->opaque, b->opaque), "%s", what);
    cr_expect(slice_eq(a->key_sent, b->key_sent), "%s", what);
}

static void
same_command(const struct command *a, const struct command *b, const char *what)
{
    cr_expect(eq(int, a->op, b->op), "%s", what);
    cr_expect(eq(int, a->protocol, b->protocol), "%s", what);
    cr_expect(eq(int, a->quiet, b->quiet), "%s", what);
    cr_expect(eq(int, a->last, b->last), "%s", what);
    cr_expect(eq(int, a->has_value, b->has_value), "%s", what);
    cr_expect(eq(int, a->close_after, b->close_after), "%s", what);
    cr_expect(eq(int, a->key_binary, b->key_binary), "%s", what);
    cr_expect(eq(int, a->error, b->error), "%s", what);
    cr_expect(eq(u8, a->opcode, b->opcode), "%s", what);
    cr_expect(eq(u32, a->opaque, b->opaque), "%s", what);
    cr_expect(eq(u32, a->client_flags, b->client_flags), "%s", what);
    cr_expect(eq(u32, a->value_len, b->value_len), "%s", what);
    cr_expect(eq(i64, a->exptime, b->exptime), "%s", what);
    cr_expect(eq(int, a->has_exptime, b->has_exptime), "%s", what);
    cr_expect(eq(u64, a->cas, b->cas), "%s", what);
    cr_expect(eq(u64, a->delta, b->delta), "%s", what);
    cr_expect(eq(u64, a->initial, b->initial), "%s", what);
    cr_expect(eq(u64, a->request, b->request), "%s", what);
    cr_expect(slice_eq(a->key, b->key), "%s", what);
    if (a->protocol == PROTO_META) {
        same_meta(&a->meta, &b->meta, what);
    }
}

/* Writes the command with its value in this way, reads it, and refuses each of its parts. */
static void
cross(const struct command *c, enum peer_value value, const char *what)
{
    static char out[PEER_COMMAND_MAX + 8];
    struct command got;
    enum peer_value how;
    size_t n = peer_write_command(c, value, out),
           tail = value == PEER_VALUE_HERE ? c->value_len : 0;
    char *copy;
    struct slice body;

    cr_assert(le(sz, n, PEER_COMMAND_MAX));
    cr_assert(le(sz, tail, 8));
    memcpy(out + n, "12345678", tail);
    n += tail;
    copy = exactly(out, n);
    body = slice_of(copy, n);
    memset(&got, FILL, sizeof got);
    cr_assert(eq(int, peer_read_command(&body, &got, &how), PEER_OK), "%s", what);
    cr_expect(eq(sz, body.len, 0), "%s", what);
    cr_expect(eq(int, how, value), "%s", what);
    same_command(c, &got, what);
    cr_expect(eq(sz, got.value.len, tail), "%s", what);
    cr_expect(memcmp(tail ? got.value.ptr : "", "12345678", tail) == 0, "%s", what);
    cr_expect(tail > 0 || value == PEER_VALUE_HERE || got.value.ptr == NULL, "%s", what);
    free(copy);
    for (size_t cut = 0; cut < n; cut++) {
        copy = exactly(out, cut);
        body = slice_of(copy, cut);
        cr_expect(eq(int, peer_read_command(&body, &got, &how), PEER_MALFORMED), "%s, %zu of %zu",
                  what, cut, n);
        cr_expect(eq(sz, body.len, cut), "%s", what);
        free(copy);
    }
}

static void
cross_all(const struct command *c, const char *what)
{
    if (!c->has_value) {
        cross(c, PEER_VALUE_NONE, what);
        return;
    }
    cross(c, PEER_VALUE_PARTS, what);
    cross(c, PEER_VALUE_REFUSED, what);
    if (c->value_len <= 8) {
        cross(c, PEER_VALUE_HERE, what);
    }
}

/* The first time, and when it is sent again. */
static void
cross_twice(struct command *c, const char *what)
{
    cross_all(c, what);
    c->request = UINT64_C(0x1122334455667788);
    cross_all(c, what);
}

#define KEY_250                                                                                    \
    "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk" \
    "kkkkkkkk"                                                                                     \
    "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk" \
    "kkkkkkkk"                                                                                     \
    "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk"

/* What clients say in lines. */
Test(peer, text_commands_round_trip)
{
    static const char *const line[] = {
        "get k\r\n",
        "gets k\r\n",
        "get a b c\r\n",
        "gat 60 k\r\n",
        "gats -1 k\r\n",
        "get " KEY_250 "\r\n",
        "set k 4294967295 2147483647 8\r\n",
        "set k 0 -1 0 noreply\r\n",
        "add k 1 2 3\r\n",
        "replace k 1 2 3\r\n",
        "append k 1 2 3\r\n",
        "prepend k 1 2 3 noreply\r\n",
        "cas k 1 2 3 18446744073709551615\r\n",
        "set k 0 0 1000000\r\n",
        "delete k\r\n",
        "delete k noreply\r\n",
        "incr k 18446744073709551615\r\n",
        "decr k 1 noreply\r\n",
        "touch k 100\r\n",
        "touch k -5 noreply\r\n",
        "flush_all\r\n",
        "flush_all 30 noreply\r\n",
        "flush_all 0\r\n",
        "mg k\r\n",
        "mg k s v f t k Oabc q\r\n",
        "mg k N30 R10 T-1 v c h l\r\n",
        "mg k E18446744073709551615 v\r\n",
        "mg a2V5 b k v\r\n",
        "mg " KEY_250 " k O1234567890123456789012345678901\r\n",
        "ms k 5\r\n",
        "ms k 5 T2147483647 F4294967295 C9 E10 I Oxyz k q\r\n",
        "ms k 1 MA N30\r\n",
        "ms a2V5 1 b k MS\r\n",
        "ms k 100000 c\r\n",
        "md k q I T5 C3 x\r\n",
        "ma k N0 J18446744073709551615 D5 MI T1 v t c\r\n",
        "ma k MD q\r\n",
        "me k\r\n",
        "me a2V5 b\r\n",
    };

    for (size_t i = 0; i < sizeof line / sizeof line[0]; i++) {
        struct text_parser p = { 0 };
        struct slice in = slice_of(line[i], strlen(line[i]));
        struct command c;
        unsigned count = 0;
        size_t used;

        for (; in.len > 0; in = slice_from(in, used), count++) {
            memset(&c, FILL, sizeof c);
            cr_assert(eq(int, text_parse(&p, in, &c, &used), TEXT_CMD), "%s", line[i]);
            cr_assert(ne(int, c.op, OP_ERROR), "%s", line[i]);
            cross_twice(&c, line[i]);
        }
        cr_expect(eq(u32, count, i == 2 ? 3 : 1), "%s", line[i]);
    }
}

/* And in packets: every opcode of a command with a key, and flush. */
Test(peer, binary_commands_round_trip)
{
    static const struct {
        uint8_t from, to, extras;
    } row[] = {
        { 0x00, 0x00, 0 },  { 0x01, 0x03, 8 }, { 0x04, 0x04, 0 }, { 0x05, 0x06, 20 },
        { 0x09, 0x09, 0 },  { 0x0c, 0x0f, 0 }, { 0x11, 0x13, 8 }, { 0x14, 0x14, 0 },
        { 0x15, 0x16, 20 }, { 0x19, 0x1a, 0 }, { 0x1c, 0x1e, 4 }, { 0x23, 0x24, 4 },
        { 0x08, 0x08, 0 },  { 0x18, 0x18, 4 },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        for (unsigned opcode = row[i].from; opcode <= row[i].to; opcode++) {
            bool flush = opcode == 0x08 || opcode == 0x18;
            uint8_t packet[BINARY_HEADER + 20 + 3] = { BINARY_REQUEST, (uint8_t)opcode };
            size_t key = flush ? 0 : 3, used;
            bool value = row[i].extras == 8 || opcode == 0x0e || opcode == 0x0f || opcode == 0x19 ||
                         opcode == 0x1a;
            struct command c;
            char what[16];

            packet[3] = (uint8_t)key;
            packet[4] = row[i].extras;
            packet[11] = (uint8_t)(row[i].extras + key + (value ? 5 : 0));
            memcpy(packet + 12, "\xde\xad\xbe\xef", 4);
            memset(packet + 16, flush ? 0 : 0x11, 8);
            memset(packet + BINARY_HEADER, 0x2f, row[i].extras);
            memcpy(packet + BINARY_HEADER + row[i].extras, "k\0y", key);
            snprintf(what, sizeof what, "opcode %02x", opcode);
            memset(&c, FILL, sizeof c);
            cr_assert(
                eq(int, binary_parse(slice_of(packet, sizeof packet), &c, &used), BINARY_CMD));
            cr_assert(ne(int, c.op, OP_ERROR), "%s", what);
            cr_expect(eq(int, c.has_value, value), "%s", what);
            cross_twice(&c, what);
        }
    }
}

/* Likewise for Redis commands, which only that protocol may use. */
Test(peer, redis_commands_round_trip)
{
    static const char *const line[] = {
        "GET k\n",          "SET k v EX 5 GET\n", "SET k v KEEPTTL NX\n", "APPEND k v\n",
        "INCRBY k -5\n",    "EXPIRE k 9 GT\n",    "PERSIST k\n",          "TTL k\n",
        "DEL k\n",          "SETNX k v\n",        "FLUSHALL\n",
    };
    static const struct resp_env world = { .now_ms = 1, .word_max = 100 };
    static const enum op resp_only[] = { OP_COUNT, OP_EXPIRE, OP_LOOK };

    for (size_t i = 0; i < sizeof line / sizeof line[0]; i++) {
        struct resp_parser p = { .three = i % 2 == 0 };
        struct resp_words words;
        struct command c;
        size_t used;
        uint64_t skip;

        cr_assert(eq(int, resp_parse(&p, &world, slice_of(line[i], strlen(line[i])), &words, &c,
                                     &used, &skip), RESP_CMD), "%s", line[i]);
        cross_twice(&c, line[i]);
    }
    for (size_t i = 0; i < sizeof resp_only / sizeof resp_only[0]; i++) {
        struct command c = { .op = resp_only[i], .protocol = PROTO_TEXT, .key = SLICE("k") };
        char out[PEER_COMMAND_MAX];
        struct slice body = slice_of(out, peer_write_command(&c, PEER_VALUE_NONE, out));
        enum peer_value how;

        cr_expect(eq(int, peer_read_command(&body, &c, &how), PEER_MALFORMED));
    }
}

/* Released nodes use these numbers, so a row may only be added. */
Test(peer, wire_opcodes_are_those_of_released_nodes)
{
    static const enum op released[] = {
        [1] = OP_GET,          [2] = OP_GETS,        [3] = OP_GAT,         [4] = OP_GATS,
        [5] = OP_SET,          [6] = OP_ADD,         [7] = OP_REPLACE,     [8] = OP_APPEND,
        [9] = OP_PREPEND,      [10] = OP_CAS,        [11] = OP_DELETE,     [12] = OP_INCR,
        [13] = OP_DECR,        [14] = OP_TOUCH,      [15] = OP_META_GET,   [16] = OP_META_SET,
        [17] = OP_META_DELETE, [18] = OP_META_ARITH, [19] = OP_META_DEBUG, [20] = OP_FLUSH_ALL,
        [21] = OP_COUNT,       [22] = OP_EXPIRE,     [23] = OP_LOOK,
    };

    for (unsigned wire = 1; wire < sizeof released / sizeof released[0]; wire++) {
        enum op op = released[wire];
        struct command got, c = { .op = op,
                                  .protocol = op_kind(op) == KIND_META ? PROTO_META : PROTO_RESP,
                                  .has_value = op_has(op, CMD_VALUE),
                                  .key = op_has(op, CMD_KEY) ? SLICE("k") : SLICE("") };
        enum peer_value how = c.has_value ? PEER_VALUE_HERE : PEER_VALUE_NONE;
        char out[PEER_COMMAND_MAX];

        c.meta.key_sent = c.key;
        struct slice body = slice_of(out, peer_write_command(&c, how, out));

        cr_expect(eq(uint, (uint8_t)out[0], wire));
        cr_assert(eq(int, peer_read_command(&body, &got, &how), PEER_OK), "%u", wire);
        cr_expect(eq(int, got.op, op), "%u", wire);
    }
}

/* Commands lie behind each other. */
Test(peer, body_holds_several_commands)
{
    struct command c = { .op = OP_SET, .key = SLICE("one"), .has_value = true, .value_len = 4 };
    struct command d = { .op = OP_GET, .key = SLICE("two"), .last = true }, got;
    char out[200];
    size_t n = peer_write_command(&c, PEER_VALUE_HERE, out);
    enum peer_value how;
    struct slice body;

    memcpy(out + n, "four", 4);
    n += 4;
    n += peer_write_command(&d, PEER_VALUE_NONE, out + n);
    body = slice_of(out, n);
    cr_assert(eq(int, peer_read_command(&body, &got, &how), PEER_OK));
    cr_expect(slice_is(got.key, "one") && slice_is(got.value, "four"));
    cr_assert(eq(int, peer_read_command(&body, &got, &how), PEER_OK));
    cr_expect(slice_is(got.key, "two"));
    cr_expect(got.last);
    cr_expect(eq(int, how, PEER_VALUE_NONE));
    cr_expect(eq(sz, body.len, 0));
}

/* The offsets of the format: number, bits, length of the key, mask, then what the mask says. */
static enum peer_result
read_bytes(const char *bytes, size_t n)
{
    char *copy = exactly(bytes, n);
    struct slice body = slice_of(copy, n);
    struct command c;
    enum peer_value how;
    enum peer_result got = peer_read_command(&body, &c, &how);

    free(copy);
    return got;
}
#define READ(literal) read_bytes((literal), sizeof(literal) - 1)

Test(peer, invalid_commands_are_refused)
{
    cr_expect(eq(int, READ("\1\0\1\0k"), PEER_OK), "get");
    cr_expect(eq(int, READ("\0\0\1\0k"), PEER_MALFORMED), "no number of a command");
    cr_expect(eq(int, READ("\x15\0\1\0k"), PEER_MALFORMED), "the number behind the last");
    cr_expect(eq(int, READ("\xff\0\1\0k"), PEER_MALFORMED));
    cr_expect(eq(int, READ("\1\3\1\0k"), PEER_MALFORMED), "no protocol");
    cr_expect(eq(int, READ("\1\2\1\0k"), PEER_MALFORMED), "binary without its opcode");
    cr_expect(eq(int, READ("\1\2\1\x20\0\1\2\3\4k"), PEER_OK));
    cr_expect(eq(int, READ("\1\0\1\x20\0\1\2\3\4k"), PEER_MALFORMED), "text with an opcode");
    cr_expect(eq(int, READ("\xf\1\1\0k"), PEER_MALFORMED), "mg without its arguments");
    cr_expect(eq(int, READ("\xf\0\1\0k"), PEER_MALFORMED), "mg in text");
    cr_expect(eq(int, READ("\1\0\0\0"), PEER_MALFORMED), "no key");
    cr_expect(eq(int, READ("\x81\0\1\0" "12345678" "k"), PEER_OK), "get, sent again");
    cr_expect(eq(int, READ("\x80\0\1\0" "12345678" "k"), PEER_MALFORMED), "nothing, sent again");
    cr_expect(eq(int, READ("\x14\0\0\0"), PEER_OK), "flush_all");
    cr_expect(eq(int, READ("\x14\0\1\0k"), PEER_MALFORMED), "flush_all of a key");
    cr_expect(eq(int, READ("\5\0\1\0k"), PEER_MALFORMED), "set without a value");
    cr_expect(eq(int, READ("\5\x40\1\0k"), PEER_MALFORMED), "... without its length");
    cr_expect(eq(int, READ("\5\x40\1\x80\1\0\0\0kv"), PEER_OK));
    cr_expect(eq(int, READ("\5\x40\1\x80\2\0\0\0kv"), PEER_MALFORMED), "half a value");
    cr_expect(eq(int, READ("\5\x40\1\x80\xff\xff\xff\xffkv"), PEER_MALFORMED));
    cr_expect(eq(int, READ("\5\x80\1\x80\0\0\0\x40k"), PEER_OK), "as long as a value may be");
    cr_expect(eq(int, READ("\5\x80\1\x80\1\0\0\x40k"), PEER_MALFORMED), "and a byte more");
    cr_expect(eq(int, READ("\1\x40\1\x80\1\0\0\0kv"), PEER_MALFORMED), "get with a value");
    cr_expect(eq(int, READ("\1\0\1\x80\0\0\0\0k"), PEER_MALFORMED));
}

/* Keys are 250 bytes at most, although a byte can say 255. */
Test(peer, overlong_keys_are_refused)
{
    char bytes[4 + 255] = { 1 };

    for (unsigned n = 1; n < 256; n++) {
        bytes[2] = (char)n;
        memset(bytes + 4, 'k', n);
        cr_expect(eq(int, read_bytes(bytes, 4 + n), n <= KEY_MAX ? PEER_OK : PEER_MALFORMED));
    }
}

/* Where things are in a command of "mg k s v O.. k" with a key as it was sent. */
enum { META_COUNT = 4 + 8, META_LETTERS, META_REST = 1 + 4 + 12 + 8 };

static size_t
meta_bytes(char *out, const char *letters, size_t opaque, size_t key_sent)
{
    char *p = out;
    size_t count = strlen(letters);

    memcpy(p, "\xf\1\1\x40", 4);
    memset(p + 4, 0, 8);
    p[META_COUNT] = (char)count;
    memcpy(p + META_LETTERS, letters, count);
    p += META_LETTERS + count;
    memset(p, 0, META_REST);
    p += META_REST;
    *p++ = (char)opaque;
    memset(p, 'o', opaque);
    p += opaque;
    *p++ = (char)key_sent;
    memset(p, 's', key_sent);
    p += key_sent;
    *p++ = 'k';
    return (size_t)(p - out);
}

Test(peer, invalid_meta_arguments_are_refused)
{
    char out[1024];

    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "svk", 5, 0)), PEER_OK));
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "", 0, 0)), PEER_OK));
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "Az", 31, 250)), PEER_OK));
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "svs", 0, 0)), PEER_MALFORMED), "twice");
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "s@", 0, 0)), PEER_MALFORMED), "no letter");
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "s{", 0, 0)), PEER_MALFORMED));
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "s\xff", 0, 0)), PEER_MALFORMED));
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "s", 32, 0)), PEER_MALFORMED), "opaque");
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "s", 0, 251)), PEER_MALFORMED), "key sent");
    cr_expect(eq(int, read_bytes(out, meta_bytes(out, "ABCDEFGHIJKLMNOPQRST", 0, 0)), PEER_OK));
    cr_expect(
        eq(int, read_bytes(out, meta_bytes(out, "ABCDEFGHIJKLMNOPQRSTU", 0, 0)), PEER_MALFORMED),
        "too many");
}

/* -- answers --------------------------------------------------------------------------------------
 */

#define ENTRY(what, after, bytes) \
    { .kind = (enum peer_entry_kind)(what), .tail = (after), .len = (bytes) }

Test(peer, an_entry_is_read_as_it_was_written)
{
    static const struct peer_entry row[] = {
        ENTRY(PEER_ANSWER, 0, 0),        ENTRY(PEER_ANSWER, 0, 11),
        ENTRY(PEER_ANSWER_PARTS, 7, 11), ENTRY(PEER_ANSWER_PARTS, 11, 11),
        ENTRY(PEER_NOT_OWNER, 0, 8),     ENTRY(PEER_ANSWER_SAME, 2, 11),
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        char out[PEER_ENTRY + 12];
        struct peer_entry e;
        struct slice body = slice_of(out, PEER_ENTRY + row[i].len + 1), bytes;

        memset(out, 'x', sizeof out);
        peer_write_entry(&row[i], out);
        cr_assert(eq(int, peer_read_entry(&body, &e, &bytes), PEER_OK));
        cr_expect(eq(int, e.kind, row[i].kind));
        cr_expect(eq(u8, e.tail, row[i].tail));
        cr_expect(eq(u32, e.len, row[i].len));
        cr_expect(eq(sz, bytes.len, e.len));
        cr_expect(eq(sz, body.len, 1));
        cr_expect(bytes.ptr == out + PEER_ENTRY);
        for (size_t cut = 0; cut < PEER_ENTRY + row[i].len; cut++) {
            char *copy = exactly(out, cut);

            body = slice_of(copy, cut);
            cr_expect(eq(int, peer_read_entry(&body, &e, &bytes), PEER_MALFORMED));
            cr_expect(eq(sz, body.len, cut));
            free(copy);
        }
    }
}

Test(peer, invalid_entries_are_refused)
{
    static const struct peer_entry row[] = {
        ENTRY(6, 0, 8),                    ENTRY(255, 0, 8),
        ENTRY(PEER_EXPIRED, 0, 8),         ENTRY(PEER_ANSWER_SAME, 9, 8),
        ENTRY(PEER_NOT_OWNER, 0, 7),       ENTRY(PEER_NOT_OWNER, 0, 9),
        ENTRY(PEER_NOT_OWNER, 0, 0),       ENTRY(PEER_ANSWER_PARTS, 9, 8),
        ENTRY(PEER_ANSWER, 0, UINT32_MAX), ENTRY(PEER_ANSWER, 0, UINT32_MAX - PEER_ENTRY + 1),
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        char out[PEER_ENTRY + 16] = { 0 };
        struct slice body = slice_of(out, sizeof out), bytes;
        struct peer_entry e;

        peer_write_entry(&row[i], out);
        cr_expect(eq(int, peer_read_entry(&body, &e, &bytes), PEER_MALFORMED), "row %zu", i);
    }
}

Test(peer, tag_of_an_entry_must_fit_its_kind_and_bytes)
{
    static const struct {
        enum peer_entry_kind kind;
        uint32_t len, value_len; /* the tail has 2 bytes */
        uint64_t tag;
        bool is_valid;
        const char *why;
    } rows[] = {
        { PEER_ANSWER, PEER_TAGGED + 10, 8, 2, true, "the value and the tail fill it" },
        { PEER_ANSWER, PEER_TAGGED + 10, 9, 2, false, "the value would begin before it" },
        { PEER_ANSWER, PEER_TAGGED + 10, UINT32_MAX, 2, false, "likewise" },
        { PEER_ANSWER, PEER_TAGGED + 10, 8, PEER_TAG_WANTED, false, "that is no tag" },
        { PEER_ANSWER_PARTS, PEER_TAGGED + 2, UINT32_MAX, 2, true, "the value comes later" },
        { PEER_ANSWER_HELD, PEER_TAGGED + 2, 99, 2, true, "likewise" },
        { PEER_ANSWER_HELD, PEER_TAGGED + 1, 99, 2, false, "the tail would overlap the tag" },
        { PEER_ANSWER_PARTS, PEER_TAGGED - 1, 99, 2, false, "the tag is cut off" },
        { PEER_ANSWER_SAME, PEER_TAGGED + 10, 0, 2, false, "the command had the tag" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char out[PEER_ENTRY + PEER_TAGGED + 10] = { 0 };
        struct peer_entry e = { .kind = rows[i].kind, .tail = 2, .len = rows[i].len,
                                .has_tag = true, .value = { rows[i].tag, 7, rows[i].value_len } };
        struct slice body = slice_of(out, sizeof out), bytes;

        peer_write_entry(&e, out);
        e = (struct peer_entry){ 0 };
        cr_assert(eq(int, peer_read_entry(&body, &e, &bytes) == PEER_OK, rows[i].is_valid), "%s",
                  rows[i].why);
        if (rows[i].is_valid) {
            cr_expect(e.kind == rows[i].kind && e.has_tag && e.value.tag == rows[i].tag &&
                      e.value.hash == 7 && e.value.len == rows[i].value_len);
            cr_expect(eq(sz, bytes.len, rows[i].len - PEER_TAGGED));
        }
    }
}

/* -- copies ---------------------------------------------------------------------------------------
 */

Test(peer, records_header_times_are_validated)
{
    static const int64_t row[] = { 0, 1, INT64_C(1795000000123), INT64_MAX };
    char out[PEER_RECORDS_HEAD + 1] = { 0 };
    struct slice body;
    int64_t ms = -7, fact = -7;

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        cr_expect(eq(sz, peer_write_records_head(row[i], row[3 - i], out), PEER_RECORDS_HEAD));
        body = slice_of(out, sizeof out);
        cr_expect(eq(int, peer_read_records_head(&body, &ms, &fact), PEER_OK));
        cr_expect(eq(i64, ms, row[i]));
        cr_expect(eq(i64, fact, row[3 - i]));
        cr_expect(eq(sz, body.len, 1));
        peer_write_records_now(row[3 - i], out); /* sent again */
        body = slice_of(out, sizeof out);
        cr_expect(eq(int, peer_read_records_head(&body, &ms, &fact), PEER_OK));
        cr_expect(eq(i64, ms, row[3 - i]));
        cr_expect(eq(i64, fact, row[3 - i]));
    }
    (void)peer_write_records_head(INT64_MAX, 0, out);
    ms = INT64_MAX;
    for (size_t cut = 0; cut < PEER_RECORDS_HEAD; cut++) {
        char *copy = exactly(out, cut);

        body = slice_of(copy, cut);
        cr_expect(eq(int, peer_read_records_head(&body, &ms, &fact), PEER_MALFORMED));
        cr_expect(eq(sz, body.len, cut));
        free(copy);
    }
    for (size_t at = 7; at < 16; at += 8) { /* the difference of two clocks must not overflow */
        char copy[PEER_RECORDS_HEAD];

        memcpy(copy, out, sizeof copy);
        copy[at] = (char)0x80;
        body = slice_of(copy, sizeof copy);
        cr_expect(eq(int, peer_read_records_head(&body, &ms, &fact), PEER_MALFORMED));
    }
    cr_expect(eq(i64, ms, INT64_MAX), "untouched");
}

Test(peer, a_pull_is_read_as_it_was_written)
{
    static const struct peer_resync pull = { UINT64_C(0x1122334455667788),
                                           UINT64_C(0x99aabbccddeeff00), UINT64_C(77) << 50,
                                           UINT64_C(0x0123456789abcdef) };
    char out[PEER_RESYNC_HEAD + 1] = { 0 };
    struct peer_resync got;

    peer_write_resync(&pull, out);
    for (size_t n = 0; n <= sizeof out; n++) {
        char *copy = exactly(out, n);
        struct slice body = slice_of(copy, n);

        cr_expect(eq(int, peer_read_resync(&body, &got),
                     n < PEER_RESYNC_HEAD ? PEER_MALFORMED : PEER_OK), "%zu bytes", n);
        cr_expect(eq(sz, body.len, n < PEER_RESYNC_HEAD ? n : n - PEER_RESYNC_HEAD),
                  "names follow");
        free(copy);
    }
    cr_expect(eq(u64, got.goal, pull.goal));
    cr_expect(eq(u64, got.from, pull.from));
    cr_expect(eq(u64, got.cursor, pull.cursor));
    cr_expect(eq(u64, got.since, pull.since));
    memset(out + 8, 0, sizeof(node_id));
    cr_expect(eq(int, peer_read_resync(&(struct slice){ out, PEER_RESYNC_HEAD }, &got),
                 PEER_MALFORMED), "no requester");
}

Test(peer, hashes_of_hot_keys)
{
    char out[2 * PEER_HASH + 1] = { 0 };
    struct slice body = slice_of(out, sizeof out);
    uint64_t hash = 0;

    peer_write_hash(UINT64_MAX - 1, out);
    peer_write_hash(7, out + PEER_HASH);
    cr_expect(eq(int, peer_read_hash(&body, &hash), PEER_OK));
    cr_expect(eq(u64, hash, UINT64_MAX - 1));
    cr_expect(eq(int, peer_read_hash(&body, &hash), PEER_OK));
    cr_expect(eq(u64, hash, 7));
    cr_expect(eq(int, peer_read_hash(&body, &hash), PEER_MALFORMED));
    cr_expect(eq(sz, body.len, 1));
}
