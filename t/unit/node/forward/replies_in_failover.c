/*
 * replies_in_failover.c - tests that every command gets exactly its replies when nodes fail.
 *
 * Each case has a client of node 0, a key of node 1 and another key of node 2. A marker command
 * follows it. A run sends all cases to one mesh, and injects one fault. The replies and the keys
 * are then compared with those of a run without a fault.
 */
#define _GNU_SOURCE /* memmem() */
#include "effort.h"
#include "encoding/base64.h"
#include "mesh.h"
#include "node/wal/wal_buffer.h"
#include "proto/binary.h"
#include "proto/resp.h"
#include "store/store.h"
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#define CHUNKED   70000u   /* bytes */
#define TOO_LARGE 1100000u /* bytes */
#define CASES_MAX 160

enum trait {
    MAY_MISS = 1,    /* a miss may stand for an error */
    MAY_BE_LOST = 2, /* the reply to an executed command cannot always be rebuilt */
    VARIES = 4,      /* numbers in the reply depend on the time or on the node */
    SILENT = 8,      /* noreply hides errors too */
    ATOMIC = 16,     /* one error may stand for the whole reply to EXEC */
};

/*
 * %k and %o are the keys, %b is %k in base64, %v the value and %l its length. %V and %L are those
 * of a value that is too large. A key that is present has the cas value 77.
 */
struct row {
    const char *text;
    unsigned traits;
};

/* "|" ends a line. */
static const struct row text_rows[] = {
    { "get %k", MAY_MISS },
    { "get %k %o %k", MAY_MISS },
    { "gets %k", 0 },
    { "gets %k %o %k", 0 },
    { "gat 100 %k", MAY_MISS },
    { "gat 100 %k %o", MAY_MISS },
    { "gats 100 %o %k", MAY_MISS },
    { "set %k 6 100 %l|%v", 0 },
    { "set %k 6 100 %L|%V", 0 },
    { "add %k 6 100 %l|%v", 0 },
    { "replace %k 6 100 %l|%v", 0 },
    { "replace %k 6 100 %l noreply|%v", SILENT },
    { "append %k 0 0 %l|%v", 0 },
    { "prepend %k 0 0 %l|%v", 0 },
    { "cas %k 6 100 %l 77|%v", 0 },
    { "cas %k 6 100 %l 78|%v", 0 },
    { "delete %k", 0 },
    { "incr %k 5", 0 },
    { "incr %k 5 noreply", SILENT },
    { "decr %k 5", 0 },
    { "touch %k 100", 0 },
    { "mg %k v f s k Oa", MAY_MISS },
    { "mg %k v q", MAY_MISS },
    { "mg %k v T100 t c", 0 },
    { "mg %k v N100", MAY_BE_LOST },
    { "mg %k R2000", MAY_BE_LOST },
    { "ms %k %l c s k Oa|%v", MAY_BE_LOST },
    { "ms %k %l MA N100 s|%v", MAY_BE_LOST },
    { "ms %k %l E99 c|%v", MAY_BE_LOST },
    { "ms %b %l b k|%v", 0 },
    { "ms %k %l MR q|%v", 0 },
    { "md %k k Oa", 0 },
    { "md %b b k", 0 },
    { "md %k I q", 0 },
    { "md %k x", 0 },
    { "ma %k", 0 },
    { "ma %k N100 J7 v t c", MAY_BE_LOST },
    { "ma %k t T100", MAY_BE_LOST },
    { "ma %b b k MD v", 0 },
    { "ma %k q", 0 },
    { "me %k", VARIES },
    { "mr %k MG", 0 },
    { "mw %k %l E9|%v", 0 },
    { "scan_keys 0 1000 %k", 0 },
    { "delete_prefix %k", VARIES },
};

/* "|" ends a command. */
static const struct row redis_rows[] = {
    { "get %k", MAY_MISS },
    { "set %k %v", 0 },
    { "set %k %v nx", 0 },
    { "set %k %v xx keepttl", 0 },
    { "set %k %v get", MAY_BE_LOST },
    { "setnx %k %v", 0 },
    { "setex %k 100 %v", 0 },
    { "psetex %k 100000 %v", 0 },
    { "getset %k %v", MAY_BE_LOST },
    { "mget %k %o %k", MAY_MISS },
    { "mset %k %v %o %v", 0 },
    { "del %k", 0 },
    { "del %o %k", 0 },
    { "unlink %k %o", 0 },
    { "exists %k %o %k", MAY_MISS | VARIES },
    { "append %k %v", MAY_BE_LOST },
    { "strlen %k", MAY_MISS },
    { "incr %k", 0 },
    { "decr %k", 0 },
    { "incrby %k 5", 0 },
    { "decrby %k 15", 0 },
    { "expire %k 100 lt", 0 },
    { "pexpire %k -1", 0 },
    { "expireat %k 1750000100", 0 },
    { "pexpireat %k 1750000100000", 0 },
    { "persist %k", 0 },
    { "ttl %k", MAY_MISS | VARIES },
    { "pttl %k", MAY_MISS | VARIES },
    { "scan 0 match %k count 1000", 0 },
    { "keys %k", 0 },
    { "multi|incr %k|mget %o %o|exec", MAY_MISS },
    { "multi|set %k %v nx|incr %k|persist %k|get %k|exec", MAY_BE_LOST | ATOMIC },
    { "multi|get %k|strlen %k|exec", ATOMIC },
    { "getex %k ex 100", MAY_MISS },
    { "getdel %k", MAY_BE_LOST },
    { "set %k %v ifeq %v", MAY_BE_LOST },
    { "delifeq %k %v", MAY_BE_LOST },
    { "delex %k ifne %v", MAY_BE_LOST },
    { "type %k", 0 },
    { "incr %k|time|reset", VARIES },
    { "hello 3|get %k", MAY_MISS | VARIES },
    { "incr %k|ping|echo a|select 0|dbsize|multi|discard|watch a|unwatch", VARIES },
    { "incr %k|info none|command count|config get save|client getname|auth a", 0 },
    { "incr %k|quit", 0 },
};

enum fault {
    NO_FAULT,
    PRIMARY_DIES_BEFORE_EXECUTING,
    PRIMARY_DIES_BEFORE_REPLICATING,
    PRIMARY_DIES_BEFORE_REPLYING,
    PRIMARY_REDIRECTS,
    LINK_BREAKS_BEFORE_REPLY,
    /* After the following faults, any command may fail. */
    PRIMARY_DIES_WITHOUT_FAILOVER,
    PRIMARY_REPLIES_TOO_LATE,
    REPLICA_DIES,
    REPLICAS_ARE_SILENT,
    REPLICAS_ARE_UNREACHABLE,
    FAULTS
};

struct run {
    const char *level, *peer_error; /* settings */
    size_t stored, sent;            /* bytes of the keys' values, 0: absent; bytes of %v */
    enum fault fault;
    unsigned next; /* takes over from node 1 */
};

struct key_state {
    uint32_t is_present, len, client_flags, expires, is_stale, start;
};

struct test_case {
    struct row row; /* binary: without text */
    enum protocol protocol;
    uint8_t opcode, extras; /* binary */
    bool has_value;
    char keys[3][2][64]; /* by run.next */
    struct drive client;
    struct buf request, want;
    size_t written; /* bytes of the request */
    struct key_state before[2], after[2];
};

static struct mesh m;
static struct test_case cases[CASES_MAX];
static unsigned case_count;
static char filler[TOO_LARGE];

static void
add(struct buf *b, const void *bytes, size_t len)
{
    if (!buf_add(b, bytes, len)) {
        cr_assert_fail("out of memory");
    }
}

static void
add_text(struct buf *b, const char *text)
{
    add(b, text, strlen(text));
}

static void
add_number(struct buf *b, const char *before, size_t number, const char *after)
{
    char text[64];

    snprintf(text, sizeof text, "%s%zu%s", before, number, after);
    add_text(b, text);
}

static bool
starts_with(struct slice s, const char *text)
{
    return s.len >= strlen(text) && memcmp(s.ptr, text, strlen(text)) == 0;
}

/* Removes and returns the bytes before the separator. */
static struct slice
take_until(struct slice *rest, char separator)
{
    const char *end = memchr(rest->ptr, separator, rest->len);
    struct slice part = slice_of(rest->ptr, end ? (size_t)(end - rest->ptr) : rest->len);

    *rest = slice_from(*rest, part.len + (end != NULL));
    return part;
}

/* -- requests ---------------------------------------------------------------------------------- */

static void
word_write(struct buf *out, struct slice word, const struct test_case *c, const struct run *run)
{
    const char *key = c->keys[run->next][slice_is(word, "%o")];
    char encoded[BASE64_TEXT_LEN(64)];
    size_t len;

    if (slice_is(word, "%k") || slice_is(word, "%o")) {
        add_text(out, key);
    } else if (slice_is(word, "%b") &&
               base64_encode(slice_of(key, strlen(key)), encoded, sizeof encoded, &len)) {
        add(out, encoded, len);
    } else if (slice_is(word, "%v") || slice_is(word, "%V")) {
        add(out, filler, word.ptr[1] == 'v' ? run->sent : TOO_LARGE);
    } else if (slice_is(word, "%l") || slice_is(word, "%L")) {
        add_number(out, "", word.ptr[1] == 'l' ? run->sent : TOO_LARGE, "");
    } else {
        add(out, word.ptr, word.len);
    }
}

static void
line_write(struct test_case *c, struct slice line, const struct run *run)
{
    struct buf word = { 0 };
    size_t count = 1;

    for (size_t i = 0; i < line.len; i++) {
        count += line.ptr[i] == ' ';
    }
    if (c->protocol == PROTO_RESP) {
        add_number(&c->request, "*", count, "\r\n");
    }
    while (line.len > 0) {
        word.len = 0;
        word_write(&word, take_until(&line, ' '), c, run);
        if (c->protocol == PROTO_RESP) {
            add_number(&c->request, "$", word.len, "\r\n");
        }
        add(&c->request, word.ptr, word.len);
        add_text(&c->request, c->protocol == PROTO_RESP || line.len == 0 ? "\r\n" : " ");
    }
    buf_free(&word);
}

/* All numbers in the extras are 100. */
static void
packet_write(struct buf *out, uint8_t opcode, uint8_t extras, const char *key, size_t value_len)
{
    uint8_t head[BINARY_HEADER + 20] = { BINARY_REQUEST, opcode, 0, (uint8_t)strlen(key), extras };
    uint32_t body = __builtin_bswap32((uint32_t)(extras + strlen(key) + value_len));

    memcpy(head + 8, &body, sizeof body);
    head[BINARY_HEADER + 3] = extras < 20 ? 100 : 0;
    head[BINARY_HEADER + 7] = head[BINARY_HEADER + 15] = head[BINARY_HEADER + 19] = 100;
    add(out, head, BINARY_HEADER + (size_t)extras);
    add_text(out, key);
    add(out, filler, value_len);
}

static void
request_write(struct test_case *c, const struct run *run)
{
    c->request.len = c->written = 0;
    if (c->protocol == PROTO_BINARY) {
        packet_write(&c->request, c->opcode, c->extras, c->keys[run->next][0],
                     c->has_value ? run->sent : 0);
        packet_write(&c->request, 0x0a, 0, "", 0);
        return;
    }
    for (struct slice rest = slice_of(c->row.text, strlen(c->row.text)); rest.len > 0;) {
        line_write(c, take_until(&rest, '|'), run);
    }
    add_text(&c->request, c->protocol == PROTO_RESP ? "echo MN\r\n" : "mn\r\n");
}

/* -- cases ------------------------------------------------------------------------------------- */

static void
case_add(struct test_case c)
{
    cr_assert(case_count < CASES_MAX);
    cases[case_count++] = c;
}

/* Adds a case for each opcode with a key. The parser tells which extras it needs. */
static void
cases_add_binary(void)
{
    static const uint8_t extras[] = { 0, 4, 8, 20 };
    struct buf packet = { 0 };
    struct command c;
    size_t used;

    for (unsigned i = 0; i < 256 * sizeof extras; i++) {
        packet.len = 0;
        packet_write(&packet, (uint8_t)(i / 4), extras[i % 4], "k", 0);
        if (binary_parse(slice_of(packet.ptr, packet.len), &c, &used) == BINARY_CMD &&
            op_has(c.op, CMD_KEY)) {
            unsigned traits = op_has(c.op, CMD_READ) ? MAY_MISS : 0;

            case_add((struct test_case){ .row.traits = c.op == OP_TOUCH ? MAY_BE_LOST : traits,
                                         .protocol = PROTO_BINARY,
                                         .opcode = c.opcode,
                                         .extras = extras[i % 4],
                                         .has_value = c.has_value });
        }
    }
    buf_free(&packet);
}

static void
key_choose(unsigned i, unsigned next)
{
    char prefix[32];

    snprintf(prefix, sizeof prefix, "case%u-", i);
    mesh_key(&m, 2, prefix, 0, cases[i].keys[next][1]);
    for (unsigned n = 0;; n++) {
        snprintf(cases[i].keys[next][0], 64, "%s%03u.", prefix, n);
        if (mesh_owner(&m, 0, cases[i].keys[next][0]) == 1 &&
            mesh_owner(&m, 2, cases[i].keys[next][0]) == next) {
            return;
        }
    }
}

static void
setup(void)
{
    memset(filler, '1', sizeof filler);
    for (size_t i = 0; i < sizeof text_rows / sizeof text_rows[0]; i++) {
        case_add((struct test_case){ .row = text_rows[i], .protocol = PROTO_TEXT });
    }
    for (size_t i = 0; i < sizeof redis_rows / sizeof redis_rows[0]; i++) {
        case_add((struct test_case){ .row = redis_rows[i], .protocol = PROTO_RESP });
    }
    cases_add_binary();
    mesh_init(&m, 3, NULL);
    m.replicas = 3;
    mesh_settle(&m);
    m.place[1] = RING_SYNCING;
    mesh_view(&m, 2, (const bool[MESH_MAX]){ true, true, true });
    for (unsigned i = 0; i < case_count; i++) {
        key_choose(i, 0);
        key_choose(i, 2);
    }
    mesh_fini(&m);
}

static void
teardown(void)
{
    for (unsigned i = 0; i < case_count; i++) {
        buf_free(&cases[i].request);
        buf_free(&cases[i].want);
    }
}

TestSuite(replies_in_failover, .init = setup, .fini = teardown);

static bool
has_case(enum protocol protocol, const char *name)
{
    for (unsigned i = 0; i < case_count; i++) {
        const char *text = cases[i].protocol == protocol ? cases[i].row.text : "";

        for (struct slice rest = slice_of(text, strlen(text)); rest.len > 0;) {
            struct slice line = take_until(&rest, '|');

            if (slice_is(take_until(&line, ' '), name)) {
                return true;
            }
        }
    }
    return false;
}

/* A flush would remove the keys of the other cases. It is tested in flush_all.c. */
Test(replies_in_failover, every_row_of_the_command_tables_has_a_case)
{
    for (enum op op = 0; op < OPS; op++) {
        const char *word = op == OP_WALK_STEP ? op_word(OP_SCAN_KEYS) : op_word(op);

        if (op_rows[op].wire != 0 && op != OP_FLUSH_ALL && !op_has(op, CMD_RESP_ONLY)) {
            cr_expect(word && has_case(PROTO_TEXT, word), "%s", op_rows[op].help);
        }
    }
    for (enum redis_verb verb = 0; verb < REDIS_VERBS; verb++) {
        if (verb != REDIS_FLUSHALL && verb != REDIS_FLUSHDB) {
            cr_expect(has_case(PROTO_RESP, resp_row(verb)->name), "%s", resp_row(verb)->name);
        }
    }
}

/* -- replies ----------------------------------------------------------------------------------- */

/* Removes and returns a packet, or a line with its value. */
static struct slice
part_take(const struct test_case *c, struct slice *rest)
{
    struct slice all = *rest, line = take_until(rest, '\n');
    size_t len = all.len - rest->len;
    uint32_t body;

    if (c->protocol == PROTO_BINARY && all.len >= BINARY_HEADER) {
        memcpy(&body, all.ptr + 8, sizeof body);
        len = BINARY_HEADER + __builtin_bswap32(body);
    } else if (starts_with(line, "VA") || (starts_with(line, "$") && !starts_with(line, "$-"))) {
        len += take_until(rest, '\n').len + 1;
    }
    len = len < all.len ? len : all.len;
    *rest = slice_from(all, len);
    return slice_of(all.ptr, len);
}

static bool
part_is_error(const struct test_case *c, struct slice part)
{
    if (c->protocol == PROTO_BINARY) {
        return part.len > BINARY_HEADER && (uint8_t)part.ptr[1] == c->opcode &&
               (uint8_t)part.ptr[7] >= 0x85;
    }
    return starts_with(part, c->protocol == PROTO_RESP ? "-" : "SERVER_ERROR ");
}

static bool
part_is_miss(const struct test_case *c, struct slice part)
{
    if (c->protocol == PROTO_BINARY) {
        return part.len > BINARY_HEADER && part.ptr[7] == 1;
    }
    return starts_with(part, "EN") || starts_with(part, "$-1") || starts_with(part, "_") ||
           starts_with(part, ":0") || starts_with(part, ":-");
}

/* True if a failure leaves the part out: it is a value in text, or the reply to a quiet read. */
static bool
part_is_optional(const struct test_case *c, struct slice part)
{
    struct command parsed;
    size_t used;

    if (c->protocol == PROTO_BINARY) {
        (void)binary_parse(slice_of(c->request.ptr, c->request.len), &parsed, &used);
        return parsed.quiet && (c->row.traits & MAY_MISS);
    }
    return starts_with(part, "VALUE ") || (starts_with(part, "VA ") && strstr(c->row.text, " q"));
}

/* True if got is one error, or the wanted reply with errors or misses in place of some parts. */
static bool
reply_is_failure(const struct test_case *c, struct slice got)
{
    struct slice want = slice_of(c->want.ptr, c->want.len), rest = got;
    bool is_pipeline = c->protocol == PROTO_RESP && strchr(c->row.text, '|');

    if (!is_pipeline && part_is_error(c, part_take(c, &rest)) && rest.len == 0) {
        return !(c->row.traits & SILENT);
    }
    while (want.len > 0) {
        rest = got;
        struct slice wanted = part_take(c, &want), part = part_take(c, &rest);
        bool has_failed =
            part_is_error(c, part) || ((c->row.traits & MAY_MISS) && part_is_miss(c, part));

        if ((c->row.traits & ATOMIC) && starts_with(wanted, "*") && has_failed) {
            return rest.len == 0;
        }
        if (slice_eq(wanted, part) ||
            (has_failed && !starts_with(wanted, "VALUE ") && !starts_with(wanted, "*"))) {
            got = rest;
        } else if (!part_is_optional(c, wanted)) {
            return false;
        }
    }
    return got.len == 0;
}

/* Returns the length of the marker's reply, or 0 if it has not come. QUIT closes instead. */
static size_t
marker_len(const struct test_case *c)
{
    static const char noop[BINARY_HEADER] = { (char)BINARY_RESPONSE, 0x0a };
    struct slice got = slice_of(c->client.got.ptr, c->client.got.len);
    struct slice marker = c->protocol == PROTO_BINARY ? slice_of(noop, sizeof noop)
                          : c->protocol == PROTO_TEXT ? SLICE("MN\r\n")
                          : c->client.session         ? SLICE("$2\r\nMN\r\n")
                                                      : SLICE("+OK\r\n");

    return got.len >= marker.len && slice_eq(slice_from(got, got.len - marker.len), marker)
               ? marker.len
               : 0;
}

/* Copies the reply without the marker's. Masks the key's new cas value and numbers that vary. */
static void
reply_read(const struct test_case *c, uint64_t cas, struct buf *out)
{
    uint64_t packed = __builtin_bswap64(cas);
    char digits[32];
    size_t len = (size_t)snprintf(digits, sizeof digits, " c%llu", (unsigned long long)cas);
    char *at;

    out->len = 0;
    add(out, c->client.got.len > 0 ? c->client.got.ptr : "", c->client.got.len - marker_len(c));
    if (c->protocol == PROTO_BINARY && out->len >= BINARY_HEADER &&
        memcmp(out->ptr + 16, &packed, sizeof packed) == 0 && cas != 0) {
        memset(out->ptr + 16, 'c', sizeof packed);
    } else if (out->len > 0 && (at = memmem(out->ptr, out->len, digits, len)) != NULL) {
        memset(at + 1, 'c', len - 1);
    }
    if (c->row.traits & VARIES) {
        len = 0;
        for (size_t i = 0; i < out->len; i++) {
            out->ptr[len] = out->ptr[i];
            len += out->ptr[i] < '0' || out->ptr[i] > '9';
        }
        out->len = len;
    }
}

/* -- runs -------------------------------------------------------------------------------------- */

static struct key_state
key_read(const char *key, uint64_t *ret_cas)
{
    struct store_ctx *ctx = m.node[mesh_owner(&m, 0, key)].worker->ctx;
    struct slice name = slice_of(key, strlen(key));
    struct key_state state = { 0 };
    struct store_hit h;

    *ret_cas = 0;
    if (store_get(ctx, name, store_hash(name), STORE_PEEK, &h) == STORE_HIT) {
        state = (struct key_state){ true, h.value_len, h.client_flags, h.expires, h.stale, 0 };
        *ret_cas = h.cas;
        if (h.pinned) {
            store_unpin(ctx, h.pinned);
        } else {
            memcpy(&state.start, h.value.ptr, h.value_len < 4 ? h.value_len : 4);
        }
    }
    return state;
}

static void
key_store(const char *key, size_t len)
{
    struct buf line = { 0 };
    struct drive d;

    add_text(&line, "ms ");
    add_text(&line, key);
    add_number(&line, " ", len, " E77 F5 T1000\r\n");
    add(&line, filler, len);
    add_text(&line, "\r\n");
    mesh_client(&m, mesh_owner(&m, 0, key), &d);
    mesh_say(&m, &d, line.ptr, line.len, DRIVE_ALL);
    drive_fini(&d);
    buf_free(&line);
}

/* After a long reply, node 0 offers its own copies with its reads (conditional_read.h). */
static void
reads_make_conditional(const char *key)
{
    char line[80];
    struct drive d;

    snprintf(line, sizeof line, "get %s\r\n", key);
    mesh_client(&m, 0, &d);
    mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
    drive_fini(&d);
}

static void
node_kill(unsigned dead)
{
    for (unsigned i = 0; i < m.count; i++) {
        m.cut[i][dead] = m.cut[dead][i] = true;
        mesh_break(&m, i, dead);
        mesh_break(&m, dead, i);
    }
}

static void
fault_begin(enum fault fault)
{
    m.held[0][1] = fault == PRIMARY_DIES_BEFORE_EXECUTING || fault == PRIMARY_REDIRECTS;
    m.mute[0][1] = fault != NO_FAULT && fault < REPLICA_DIES;
    m.held[1][0] = fault == PRIMARY_DIES_BEFORE_REPLICATING || fault == REPLICAS_ARE_SILENT;
    m.held[1][2] = m.held[1][0] || fault == REPLICA_DIES;
    for (unsigned i = 0; i < 3 && fault == REPLICAS_ARE_UNREACHABLE; i += 2) {
        m.cut[1][i] = true;
        mesh_break(&m, 1, i);
    }
}

static void
fault_continue(enum fault fault)
{
    unsigned node = fault == REPLICA_DIES ? 2 : 1;
    bool dies = fault >= PRIMARY_DIES_BEFORE_EXECUTING && fault <= PRIMARY_DIES_BEFORE_REPLYING;

    if (dies || fault == REPLICA_DIES || fault == PRIMARY_DIES_WITHOUT_FAILOVER) {
        node_kill(node);
    }
    if (dies || fault == REPLICA_DIES || fault == PRIMARY_REDIRECTS) {
        m.dead[node] = fault != PRIMARY_REDIRECTS;
        m.place[node] = RING_SYNCING;
        mesh_settle(&m);
    }
    if (fault == LINK_BREAKS_BEFORE_REPLY) {
        mesh_break(&m, 0, 1);
    }
    m.held[0][1] = false;
    m.mute[0][1] = fault == PRIMARY_REPLIES_TOO_LATE;
}

/* Sends as much as the node accepts. Returns true if all markers have their replies. */
static bool
clients_step(void)
{
    bool is_done = true;

    for (struct test_case *c = cases; c < cases + case_count; c++) {
        while (c->client.session &&
               (c->written < c->request.len || session_has_work(c->client.session))) {
            bool had_work = session_has_work(c->client.session);
            size_t used = drive_turn(&c->client, c->request.ptr + c->written,
                                     c->request.len - c->written, DRIVE_ALL, DRIVE_ALL);

            c->written += used;
            mesh_pump(&m);
            if (used == 0 && !had_work) {
                break;
            }
        }
        is_done = is_done && marker_len(c) > 0;
    }
    return is_done;
}

/* True if the fault may make the case fail with that reply. */
static bool
failure_is_allowed(const struct test_case *c, const struct run *run, struct slice got)
{
    bool is_quorum = strstr(run->level, "quorum") != NULL;

    return run->fault >= PRIMARY_DIES_WITHOUT_FAILOVER ||
           ((c->row.traits & MAY_BE_LOST) && memmem(got.ptr, got.len, "reply was lost", 14)) ||
           (is_quorum && memmem(got.ptr, got.len, "did not answer in time", 22));
}

static void
case_check(struct test_case *c, const struct run *run, struct buf *reply)
{
    const char *problem = NULL;
    struct key_state now[2];
    uint64_t cas;

    now[1] = key_read(c->keys[run->next][1], &cas);
    now[0] = key_read(c->keys[run->next][0], &cas);
    reply_read(c, cas, reply);
    if (run->fault == NO_FAULT) {
        reply_read(c, cas, &c->want);
        memcpy(c->after, now, sizeof now);
    }
    struct slice got = slice_of(reply->len > 0 ? reply->ptr : "", reply->len);
    bool is_exact = slice_eq(got, slice_of(c->want.ptr, c->want.len));

    for (unsigned i = 0; i < 2; i++) {
        if (memcmp(&now[i], &c->after[i], sizeof now[i]) != 0 &&
            ((is_exact && !(c->row.traits & (SILENT | MAY_MISS))) ||
             memcmp(&now[i], &c->before[i], sizeof now[i]) != 0)) {
            problem = "wrong effect";
        }
    }
    if (!is_exact && !(reply_is_failure(c, got) && failure_is_allowed(c, run, got))) {
        problem = reply_is_failure(c, got) ? "needless failure" : "wrong reply";
    }
    problem = marker_len(c) == 0 ? "no reply to the marker" : problem;
    if (problem) {
        cr_expect_fail(
            "%s: %s (opcode %#x), fault %u, next %u, stored %zu, sent %zu: '%.*s', not '%.*s'",
            problem, c->row.text ? c->row.text : "binary", c->opcode, run->fault, run->next,
            run->stored, run->sent, (int)(got.len < 90 ? got.len : 90), got.ptr,
            (int)(c->want.len < 90 ? c->want.len : 90), c->want.len > 0 ? c->want.ptr : "");
    }
}

static void
run_cases(const struct run *run)
{
    struct buf reply = { 0 };
    uint64_t cas;

    mesh_init(&m, 3,
              (const char *const[]){ run->level, run->peer_error, "peer_timeout=100ms", NULL });
    m.replicas = 3;
    mesh_settle(&m);
    for (struct test_case *c = cases; c < cases + case_count; c++) {
        for (unsigned i = 0; i < 2; i++) {
            if (run->stored > 0 && (i == 0 || (c->row.text && strstr(c->row.text, "%o")))) {
                key_store(c->keys[run->next][i], run->stored);
            }
            c->before[i] = key_read(c->keys[run->next][i], &cas);
        }
        request_write(c, run);
        drive_init(&c->client, &m.node[0], c->protocol == PROTO_RESP ? SESSION_RESP : SESSION_AUTO);
        session_set_driver(c->client.session, &c->client);
    }
    if (strstr(run->level, "all")) {
        reads_make_conditional(cases[0].keys[run->next][0]);
    }
    fault_begin(run->fault);
    (void)clients_step();
    fault_continue(run->fault);
    for (unsigned i = 0; i < 100 && !clients_step(); i++) { /* a walk may take 7 s to fail */
        mesh_wait(&m, (i < 40 ? 20 : 500) * USEC_PER_MSEC);
    }
    m.mute[0][1] = m.held[1][0] = m.held[1][2] = false; /* late replies must be dropped */
    mesh_pump(&m);
    for (struct test_case *c = cases; c < cases + case_count; c++) {
        case_check(c, run, &reply);
        drive_fini(&c->client);
    }
    mesh_fini(&m);
    buf_free(&reply);
}

/* Runs all faults, with absent keys and with keys that have values of that size. */
static void
run_faults(const char *level, const char *peer_error, size_t size)
{
    for (unsigned i = 0; i < 4; i++) {
        struct run run = { level, peer_error, i / 2 * size, size, NO_FAULT, i % 2 * 2 };

        /* The next primary matters only in a failover. */
        for (; run.fault < (run.next == 0 ? FAULTS : LINK_BREAKS_BEFORE_REPLY); run.fault++) {
            run_cases(&run);
        }
    }
}

Test(replies_in_failover, every_command_gets_its_replies_at_every_level)
{
    run_faults("write_level=one", "peer_error=miss", 2);
    run_faults("write_level=all", "peer_error=error", 2);
    run_faults("write_level=quorum", "peer_error=miss", 2);
}

Test(replies_in_failover, every_command_gets_its_replies_with_chunked_values, LONG_ONLY)
{
    run_faults("write_level=one", "peer_error=error", CHUNKED);
    run_faults("write_level=all", "peer_error=miss", CHUNKED);
    run_faults("write_level=quorum", "peer_error=miss", CHUNKED);
}

Test(replies_in_failover, retry_does_not_describe_the_value_of_a_later_write)
{
    const char *key = cases[0].keys[0][0];
    char line[128];
    struct drive d;

    mesh_init(&m, 3, NULL);
    m.replicas = 3;
    mesh_settle(&m);
    mesh_client(&m, 0, &d);
    fault_begin(PRIMARY_DIES_BEFORE_REPLYING);
    snprintf(line, sizeof line, "ms %s 1 MA N0 s\r\n1\r\n", key);
    mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
    key_store(key, 5);
    fault_continue(PRIMARY_DIES_BEFORE_REPLYING);
    mesh_wait(&m, 20 * USEC_PER_MSEC);
    cr_expect(slice_is(slice_of(d.got.ptr, d.got.len),
                       "SERVER_ERROR executed, but the reply was lost\r\n"));
    drive_fini(&d);
    mesh_fini(&m);
}

Test(replies_in_failover, gat_with_refused_keys_gets_one_error)
{
    for (unsigned i = 0; i < 8; i++) { /* the primaries of two keys, and the failed disk */
        char first[64], second[64], line[160];
        unsigned failed = i >> 2, errors = 0;
        struct drive d;

        mesh_init_log(&m, 2, NULL, false);
        mesh_key(&m, i & 1, "a", 0, first);
        mesh_key(&m, i >> 1 & 1, "b", 0, second);
        wal_buffer_set_read_only(m.node[failed].node->wal, true);
        mesh_client(&m, 0, &d);
        snprintf(line, sizeof line, "gat 9 %s %s\r\nmn\r\n", first, second);
        mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
        struct slice got = slice_of(d.got.ptr, d.got.len);

        errors += starts_with(take_until(&got, '\n'), "SERVER_ERROR");
        cr_expect(errors == ((i & 1) == failed || (i >> 1 & 1) == failed) &&
                      slice_is(got, "MN\r\n"),
                  "%u: %.*s", i, (int)d.got.len, d.got.ptr);
        drive_fini(&d);
        mesh_fini(&m);
    }
}
