/*
 * peer.c - fuzzes what nodes read from each other: what is understood is written again as it was
 * meant, and what is cut is not understood.
 *
 * The first byte says what the rest is: a greeting, a frame, commands, entries of answers, or what
 * stands in front of a question for copies, of records, of a page or an offer, and hashes, which
 * are also read as a hit report.  All memory handed over is exactly as long as it says, so that a
 * look behind the end is seen.
 *
 * parser: src/proto/peer.c src/proto/peer_entry.c
 */
#include "proto/peer.h"
#include "base/hash.h"
#include "proto/peer_reports.h"
#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* A copy of exactly these bytes. */
static char *
exactly(const void *bytes, size_t len)
{
    char *copy = malloc(len > 0 ? len : 1);

    assert(copy);
    if (len > 0) {
        memcpy(copy, bytes, len);
    }
    return copy;
}

static bool
inside(struct slice part, struct slice whole)
{
    return part.len == 0 || (part.ptr >= whole.ptr && part.ptr + part.len <= whole.ptr + whole.len);
}

static void
hello_run(const uint8_t *bytes, size_t len)
{
    struct peer_hello h, again;
    char in[PEER_HELLO] = { 0 }, out[PEER_HELLO];

    memcpy(in, bytes, len < PEER_HELLO ? len : PEER_HELLO);
    if (!peer_read_hello(in, &h)) {
        return;
    }
    peer_write_hello(&h, out);
    assert(peer_read_hello(out, &again));
    assert(h.purpose == again.purpose && h.verdict == again.verdict && h.from == again.from);
    assert(h.version_min == again.version_min && h.version_max == again.version_max);
    assert(h.label == again.label && h.worker == again.worker);
    assert(h.nonce == again.nonce && h.features == again.features && h.target == again.target);
    /* The rest is spare. */
    assert(memcmp(in, out, 40) == 0);
}

static void
frame_check(struct slice in)
{
    struct peer_frame f, again;
    char head[PEER_HEADER];

    if (peer_read_frame(in, &f) != PEER_OK) {
        return;
    }
    assert(f.body_len <= PEER_BODY_MAX && PEER_HEADER + f.body_len <= in.len);
    assert(f.type >= PEER_COMMANDS && f.type <= PEER_EVENTS);
    peer_write_header(&f, head);
    assert(peer_read_frame(slice_of(head, PEER_HEADER), &again) ==
           (f.body_len > 0 ? PEER_MORE : PEER_OK));
    assert(f.type == again.type && f.flags == again.flags && f.body_len == again.body_len);
    assert(f.id == again.id && f.ring == again.ring && f.count == again.count);
    assert(f.first == again.first && f.deadline_ms == again.deadline_ms);
    assert(f.origin == again.origin);
    /* Whatever is changed in it, it is no header any more: the check says so. */
    for (size_t i = 0; i < PEER_HEADER; i++) {
        head[i] ^= 0x40;
        assert(peer_read_frame(slice_of(head, PEER_HEADER), &again) == PEER_MALFORMED);
        head[i] ^= 0x40;
    }
}

/* As it is, and with the check that it should have. */
static void
frame_run(const uint8_t *bytes, size_t len)
{
    char *in = exactly(bytes, len);
    uint32_t check;

    frame_check(slice_of(in, len));
    if (len >= PEER_HEADER) {
        check = (uint32_t)hash_bytes(in, PEER_HEADER - sizeof check);
        memcpy(in + PEER_HEADER - sizeof check, &check, sizeof check);
        frame_check(slice_of(in, len));
    }
    free(in);
}

static bool
meta_same(const struct meta_args *a, const struct meta_args *b)
{
    return a->has == b->has && a->returned_count == b->returned_count &&
           memcmp(a->returned, b->returned, a->returned_count) == 0 && a->mode == b->mode &&
           a->at_t == b->at_t && a->at_T == b->at_T && a->at_N == b->at_N && a->at_R == b->at_R &&
           a->ttl == b->ttl && a->vivify_ttl == b->vivify_ttl && a->recache_ttl == b->recache_ttl &&
           a->new_cas == b->new_cas && slice_eq(a->opaque, b->opaque) &&
           slice_eq(a->key_sent, b->key_sent);
}

static bool
command_same(const struct command *a, const struct command *b)
{
    return a->op == b->op && a->protocol == b->protocol && a->quiet == b->quiet &&
           a->last == b->last && a->has_value == b->has_value && !a->close_after &&
           !b->close_after && a->key_binary == b->key_binary && a->error == b->error &&
           a->opcode == b->opcode && a->opaque == b->opaque && a->client_flags == b->client_flags &&
           a->value_len == b->value_len && a->exptime == b->exptime &&
           a->has_exptime == b->has_exptime && a->cas == b->cas && a->delta == b->delta &&
           a->initial == b->initial && a->request == b->request && slice_eq(a->key, b->key) &&
           slice_eq(a->value, b->value) &&
           (a->protocol != PROTO_META || meta_same(&a->meta, &b->meta));
}

static void
command_check(const struct command *c, enum peer_value value, struct slice in)
{
    struct command again;
    enum peer_value how;
    char *out = malloc(PEER_COMMAND_MAX + c->value.len);
    size_t n;

    assert(out && (unsigned)c->op < OPS && inside(c->key, in) && c->key.len <= KEY_MAX);
    assert(inside(c->value, in) && c->error == RPL_HIT && c->args.len == 0);
    assert((value == PEER_VALUE_HERE) == (c->value.ptr != NULL));
    assert(c->value.len == (value == PEER_VALUE_HERE ? c->value_len : 0));
    if (c->protocol == PROTO_META) {
        assert(inside(c->meta.opaque, in) && inside(c->meta.key_sent, in));
        assert(c->meta.opaque.len <= OPAQUE_MAX && c->meta.key_sent.len <= KEY_MAX);
        assert(c->meta.returned_count <= META_FLAGS_MAX);
    }
    n = peer_write_command(c, value, out);
    assert(n <= PEER_COMMAND_MAX);
    if (c->value.len > 0) {
        memcpy(out + n, c->value.ptr, c->value.len);
        n += c->value.len;
    }
    memset(&again, 0x55, sizeof again);
    in = slice_of(out, n);
    assert(peer_read_command(&in, &again, &how) == PEER_OK && in.len == 0 && how == value);
    assert(command_same(c, &again));
    free(out);
}

static void
commands_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len);
    struct slice in = slice_of(copy, len), whole = in;
    struct command c;
    enum peer_value value;

    memset(&c, 0xaa, sizeof c);
    while (in.len > 0 && peer_read_command(&in, &c, &value) == PEER_OK) {
        assert(inside(in, whole) && in.len < whole.len);
        command_check(&c, value, whole);
        /* A byte less, and it is none. */
        if (whole.len - in.len < 600) {
            char *cut = exactly(whole.ptr, whole.len - in.len - 1);
            struct slice less = slice_of(cut, whole.len - in.len - 1);

            assert(peer_read_command(&less, &c, &value) == PEER_MALFORMED);
            free(cut);
        }
        whole = in;
        memset(&c, 0xaa, sizeof c);
    }
    free(copy);
}

static void
entries_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len), head[PEER_ENTRY + PEER_TAGGED];
    struct slice in = slice_of(copy, len), whole = in, content;
    struct peer_entry e, again;

    while (peer_read_entry(&in, &e, &content) == PEER_OK) {
        size_t tagged = e.has_tag ? PEER_TAGGED : 0;

        assert(inside(content, whole) && content.len + tagged == e.len && e.tail <= content.len);
        assert(!e.has_tag || e.kind != PEER_ANSWER || e.value.len <= content.len - e.tail);
        assert(in.len + PEER_ENTRY + e.len == whole.len);
        assert(e.kind != PEER_NOT_OWNER || e.len == sizeof(node_id));
        peer_write_entry(&e, head);
        assert(memcmp(head, whole.ptr, PEER_ENTRY + tagged) == 0);
        content = slice_of(head, PEER_ENTRY);
        assert(peer_read_entry(&content, &again, &content) == (e.len ? PEER_MALFORMED : PEER_OK));
        assert(again.len == e.len && again.tail == e.tail);
        whole = in;
    }
    assert(in.len == whole.len); /* what is malformed is not taken */
    free(copy);
}

static void
pull_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len), out[PEER_RESYNC_HEAD];
    struct slice body = slice_of(copy, len);
    struct peer_resync q;

    if (peer_read_resync(&body, &q) == PEER_OK) {
        assert(body.len == len - PEER_RESYNC_HEAD && q.from != 0);
        peer_write_resync(&q, out);
        assert(memcmp(copy, out, PEER_RESYNC_HEAD) == 0);
    }
    free(copy);
}

static void
records_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len), out[PEER_RECORDS_HEAD];
    struct slice body = slice_of(copy, len);
    int64_t now_ms, fact;

    if (peer_read_records_head(&body, &now_ms, &fact) == PEER_OK) {
        assert(body.len == len - PEER_RECORDS_HEAD && now_ms >= 0 && fact >= 0);
        assert(peer_write_records_head(0, fact, out) == PEER_RECORDS_HEAD);
        peer_write_records_now(now_ms, out);
        assert(memcmp(copy, out, PEER_RECORDS_HEAD) == 0);
    }
    free(copy);
}

static void
page_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len), out[PEER_PAGE_HEAD];
    struct slice body = slice_of(copy, len);
    struct peer_page page;

    if (peer_read_page(&body, &page) == PEER_OK) {
        assert(body.len == len - PEER_PAGE_HEAD && page.now_ms >= 0 && page.flush_at >= 0);
        peer_write_page(&page, out);
        assert(memcmp(copy, out, PEER_PAGE_HEAD) == 0);
    }
    free(copy);
}

static void
offer_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len), out[PEER_OFFER_HEAD];
    struct slice body = slice_of(copy, len);
    struct peer_offer offer;

    if (peer_read_offer(&body, &offer) == PEER_OK) {
        assert(body.len == len - PEER_OFFER_HEAD && offer.clock <= INT64_MAX);
        peer_write_offer(&offer, out);
        assert(memcmp(copy, out, PEER_OFFER_HEAD) == 0);
    }
    free(copy);
}

static void
hits_check(struct slice body)
{
    struct hit_report hits;
    struct size_report sizes;
    char out[PEER_SIZES];

    if (peer_read_sizes(body, &sizes) == PEER_OK) {
        peer_write_sizes(&sizes, out);
        assert(memcmp(body.ptr + PEER_HITS, out, PEER_SIZES) == 0);
    }
    if (peer_read_hits(body, &hits) == PEER_OK) {
        assert(hits.copied <= HIT_REPORT_ALL || hits.copied == HIT_REPORT_UNKNOWN);
        peer_write_hits(&hits, out);
        assert(memcmp(body.ptr, out, PEER_HITS) == 0);
    }
}

static void
hashes_run(const uint8_t *bytes, size_t len)
{
    char *copy = exactly(bytes, len), out[PEER_HASH];
    struct slice body = slice_of(copy, len);
    uint64_t hash;

    hits_check(body);
    while (peer_read_hash(&body, &hash) == PEER_OK) {
        peer_write_hash(hash, out);
        assert(memcmp(body.ptr - PEER_HASH, out, PEER_HASH) == 0);
    }
    assert(body.len == len % PEER_HASH);
    free(copy);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static void (*const run[])(const uint8_t *, size_t) = {
        hello_run, frame_run, commands_run, entries_run, pull_run, records_run, page_run,
        hashes_run, offer_run
    };

    if (len > 0) {
        run[bytes[0] % (sizeof run / sizeof run[0])](bytes + 1, len - 1);
    }
    return 0;
}
