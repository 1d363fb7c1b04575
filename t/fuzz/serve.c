/*
 * serve.c - fuzzes the serving end of a link. However the input is split, the peer gets the same
 * replies, in frames that match its requests.
 *
 * The first byte sets the read size, the second how slowly the replies are read. If that is odd,
 * the peer is joining and may resync. Frames follow: a byte of type (0: bytes without a header),
 * flags, count, first, id, whether the ring is ours, two bytes of length, and the body. Those of
 * RECORDS, RESYNC, OFFER, REMOVALS, HOT and LOOKUP may be generated from the bytes instead. The
 * node is one of two, so it is the primary of only some keys. In the run with split input, its
 * items are compressed. A setup (fuzz_setup.h) may precede the frames.
 */
#include "base/hash.h"
#include "proto/block.h"
#include "frames.h"
#include "fuzz_setup.h"
#include "mesh.h"
#include "proto/peer_reports.h"
#include "proto/record_codec.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "types/record.h"
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* What came of one run. */
struct outcome {
    bool     has_held; /* a value was held for a PULL */
    uint64_t entries; /* a digest of the answers, in their order */
    uint64_t parts;   /* and one of parts, in any order */
    uint64_t part_bytes, promised;
    unsigned pongs, merged, later;
    bool closed;
    int64_t items, item_bytes, total;
};

#define MADE 128 /* a flag that no frame has: the body is made of sound records */

/* An offer of the other node; f->first says until when that one has missed no write. */
static void
offer_make(struct frames_in *in, const struct worker *w, const struct peer_frame *f,
           struct buf *ret)
{
    uint64_t version = store_last_version(w->ctx);
    struct peer_offer offer = {
        .page = { .now_ms = w->now / USEC_PER_MSEC, .as_of = version + 256u * f->first },
        .from = mesh_id(1),
        .clock = version,
    };
    char head[PEER_OFFER_HEAD];

    peer_write_offer(&offer, head);
    frames_add(ret, head, sizeof head);
    for (unsigned i = 0; i < f->count && in->left > 0; i++) {
        frames_record(in, version, w->now / USEC_PER_SEC, ret);
    }
}

/* The hashes of count keys, from number f->first on. */
static void
hashes_make(const struct peer_frame *f, struct buf *ret)
{
    for (unsigned i = 0; i < f->count; i++) {
        frames_add_hash(ret, f->first + i);
    }
}

/* A body that a node would send; false: it is as the fuzzer has it. */
static bool
body_made(struct frames_in *in, const struct worker *w, struct peer_frame *f, struct buf *ret)
{
    uint64_t version = store_last_version(w->ctx);
    struct peer_resync pull = { .goal = w->view->next_ring_id, .from = mesh_id(1) };
    char bytes[PEER_RESYNC_HEAD];

    if (!(f->flags & MADE) || (f->type != PEER_RECORDS && f->type != PEER_RESYNC &&
                               f->type != PEER_OFFER && f->type != PEER_REMOVALS &&
                               f->type != PEER_HOT && f->type != PEER_LOOKUP)) {
        return false;
    }
    f->flags &= (uint8_t)~MADE;
    if (f->type == PEER_RECORDS) {
        frames_records(in, f->count, true, version, w->now / USEC_PER_SEC, ret);
        return true;
    }
    if (f->type == PEER_OFFER) {
        offer_make(in, w, f, ret);
        return true;
    }
    if (f->type == PEER_REMOVALS) {
        f->word = f->flags & PEER_RELAYED ? mesh_id(f->first % 3) : f->ring;
        frames_removals(in, f->count, version, ret);
        return true;
    }
    if (f->type == PEER_HOT || f->type == PEER_LOOKUP) {
        f->word = f->type == PEER_HOT ? mesh_id((unsigned)f->id % 3) : f->ring;
        f->count = (uint16_t)(f->count + (f->flags & 64 ? 128 : 0)); /* beyond a LOOKUP's limit */
        hashes_make(f, ret);
        return true;
    }
    pull.goal += f->first > 250;
    pull.cursor = f->first == 250 ? UINT64_MAX : (uint64_t)f->first << (f->count % 64);
    pull.since = f->first % 3 == 0 ? version : 0;
    f->count %= 5; /* names of keys */
    peer_write_resync(&pull, bytes);
    frames_add(ret, bytes, sizeof bytes);
    hashes_make(f, ret);
    return true;
}

static struct buf
frames_of(struct frames_in in, const struct worker *w)
{
    uint64_t ring = w->view->ring_digest;
    struct buf ret = { 0 }, made = { 0 };

    while (in.left > 0) {
        unsigned type = frames_u8(&in);
        struct peer_frame f = {
            .type = (enum peer_type)(type <= PEER_PULL ? type : type % 11)
        };

        f.flags = (uint8_t)frames_u8(&in);
        f.count = (uint16_t)frames_u8(&in);
        f.first = (uint16_t)frames_u8(&in);
        f.id = frames_u8(&in);
        f.ring = frames_u8(&in) % 2 ? ring : 1;
        if (body_made(&in, w, &f, &made)) {
            frames_put(&ret, f, slice_of(made.ptr, made.len));
            made.len = 0;
            continue;
        }
        struct slice body = frames_bytes(&in, frames_u16(&in));

        if (f.type == 0) {
            frames_add(&ret, body.ptr, body.len);
        } else if (type < 128) {
            frames_put(&ret, f, body);
        } else { /* a long body, without as long an input */
            static char zero[PEER_BODY_MAX];

            frames_put(&ret, f, slice_of(zero, (body.len << 8) % PEER_BODY_MAX));
        }
    }
    buf_free(&made);
    return ret;
}

static uint64_t
mix(uint64_t sum, uint64_t value)
{
    return (sum ^ value) * UINT64_C(0x9e3779b97f4a7c15) ^ (sum >> 29);
}

/* One frame of answers. */
static void
answers_read(const struct peer_frame *f, struct slice body, struct outcome *ret)
{
    assert(f->count > 0 && f->first + f->count <= BATCH_MAX);
    for (unsigned i = 0; i < f->count; i++) {
        struct peer_entry e;
        struct slice bytes;
        bool ok = peer_read_entry(&body, &e, &bytes) == PEER_OK;

        assert(ok && (e.kind == PEER_ANSWER_PARTS || e.kind >= PEER_ANSWER_HELD || e.has_tag ||
                      e.tail == 0));
        ret->promised += e.kind == PEER_ANSWER_PARTS;
        ret->has_held |= e.kind == PEER_ANSWER_HELD;
        ret->entries = mix(mix(ret->entries, f->id << 8 | (f->first + i)), (uint64_t)e.kind);
        ret->entries = mix(ret->entries, hash_bytes(bytes.ptr, bytes.len));
    }
    assert(body.len == 0);
}

/* One frame of a page. */
static void
page_read(const struct peer_frame *f, struct slice body, struct outcome *ret)
{
    struct peer_page page;
    bool ok = peer_read_page(&body, &page) == PEER_OK;

    assert(ok);
    for (unsigned i = 0; i < f->count; i++) {
        struct record r;

        ok = record_codec_read(&body, &r) == PEER_OK;
        assert(ok);
        ret->promised += r.value.len > 0 && !r.value.ptr && !r.known;
        ret->entries = mix(mix(ret->entries, r.version), hash_bytes(r.key.ptr, r.key.len));
    }
    assert(body.len == 0);
    ret->entries = mix(ret->entries, f->ring);
}

/* VERDICTS, FLOORS or REMOVALS: count items of that size. */
static void
items_read(const struct peer_frame *f, struct slice body, size_t size, struct outcome *ret)
{
    assert(body.len == f->count * size);
    for (size_t i = 0; f->type == PEER_VERDICTS && i < body.len; i++) {
        assert((uint8_t)body.ptr[i] <= PEER_OFFER_GONE);
    }
    ret->entries = mix(mix(ret->entries, f->id << 8 | f->flags), hash_bytes(body.ptr, body.len));
}

static void
found_read(const struct peer_frame *f, struct slice body, struct outcome *ret)
{
    size_t size = f->flags & PEER_EACH ? PEER_HASH + 1 : 0;

    assert(f->first <= f->count && body.len == f->count * size);
    for (size_t at = PEER_HASH; at < body.len; at += size) {
        assert((uint8_t)body.ptr[at] <= 1 + RECORD_HEAT_MAX);
    }
    ret->entries = mix(ret->entries, (uint64_t)f->count << 16 | f->first);
    ret->entries = mix(ret->entries, hash_bytes(body.ptr, body.len));
}

/* The answers are whole frames, of the kinds that a serving node sends. */
static void
answers_check(struct slice got, bool closed, struct outcome *ret)
{
    unsigned last = 0;

    while (got.len > 0) {
        struct peer_frame f;
        enum peer_result is = peer_read_frame(got, &f);
        struct hit_report hits;
        struct slice body;

        if (is == PEER_MORE && closed) {
            return;
        }
        assert(is == PEER_OK);
        body = slice_of(got.ptr + PEER_HEADER, f.body_len);
        if (f.type == PEER_ANSWERS) {
            answers_read(&f, body, ret);
        } else if (f.type == PEER_PART && (f.flags & PEER_REFUSED)) {
            assert(f.body_len == 0 && (f.flags & PEER_LAST));
        } else if (f.type == PEER_PART) {
            assert(f.body_len > 0 && f.body_len <= PEER_INLINE_MAX);
            last += (f.flags & PEER_LAST) != 0;
            assert(last <= ret->promised || ret->has_held);
            ret->parts += mix(mix(f.id << 8 | f.first, f.flags), hash_bytes(body.ptr, body.len));
            ret->part_bytes += f.body_len;
        } else if (f.type == PEER_RECORDS) {
            page_read(&f, body, ret);
        } else if (f.type == PEER_VERDICTS || f.type == PEER_FLOORS) {
            items_read(&f, body, f.type == PEER_FLOORS ? 2 * PEER_HASH : 1, ret);
        } else if (f.type == PEER_REMOVALS) {
            items_read(&f, body, BLOCK_NOTE, ret);
        } else if (f.type == PEER_FOUND) {
            found_read(&f, body, ret);
        } else if (f.type != PEER_VIEW && f.type != PEER_EVENTS) { /* gateway.c reads those */
            assert(body.len == 0 ||
                   (f.type == PEER_PONG && peer_read_hits(body, &hits) == PEER_OK));
            assert(f.type == PEER_PONG || f.type == PEER_MERGED || f.type == PEER_LATER);
            ret->pongs += f.type == PEER_PONG;
            ret->merged += f.type == PEER_MERGED;
            ret->later += f.type == PEER_LATER;
        }
        got = slice_from(got, PEER_HEADER + f.body_len);
    }
    assert(closed || last == ret->promised || (ret->has_held && last > ret->promised));
}

static void
run(const uint8_t *bytes, size_t len, size_t cut, size_t sent, bool joins, struct outcome *ret)
{
    struct frames_in input = { bytes, len };
    unsigned setup = fuzz_setup_read(&input);
    struct mesh m;
    struct drive d;
    struct buf in;
    size_t at = 0;

    fuzz_setup_init(&m, 2, setup, "memory_limit=16m");
    m.stops[0] = (setup & FUZZ_SETUP_STOPS) != 0;
    m.will_return = (setup & FUZZ_SETUP_RETURNS) != 0;
    m.replicas = 2;
    m.place[1] = joins ? RING_JOINING : RING_UP;
    mesh_settle(&m);
    drive_node_pack(&m.node[0], cut != DRIVE_ALL);
    fuzz_setup_fill(&m, setup);
    in = frames_of(input, m.node[0].worker);
    frames_add(&in, "", 1); /* so that the buffer is allocated */
    in.len--;
    drive_init(&d, &m.node[0], SESSION_PEER);
    for (unsigned idle = 0; d.session && idle < 100 && sent != DRIVE_ALL; idle++) {
        size_t n = drive_turn(&d, in.ptr + at, in.len - at, cut, sent);

        at += n;
        idle = n > 0 ? 0 : idle;
    }
    drive_say(&d, in.ptr + at, in.len - at, cut);
    memset(ret, 0, sizeof *ret);
    ret->closed = d.session == NULL;
    answers_check(slice_of(d.got.ptr, d.got.len), ret->closed, ret);
    ret->items = drive_metric(&m.node[0], M_CURR_ITEMS);
    ret->item_bytes = drive_metric(&m.node[0], M_CURR_BYTES) +
                      drive_metric(&m.node[0], M_COMPRESSION_SAVED);
    ret->total = drive_metric(&m.node[0], M_TOTAL_ITEMS);
    drive_fini(&d);
    if (setup != 0) {
        mesh_wait(&m, 20 * USEC_PER_MSEC); /* the node fetches the keys that it now wants */
    }
    buf_free(&in);
    mesh_fini(&m);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct outcome whole, parts;

    if (len < 2) {
        return 0;
    }
    run(bytes + 2, len - 2, bytes[0] == 0 ? 1 : bytes[0], bytes[1] ? bytes[1] * 16u : DRIVE_ALL,
        bytes[1] % 2, &parts);
    /* What a full node evicts depends on which values wait to be sent. */
    if (fuzz_setup_read(&(struct frames_in){ bytes + 2, len - 2 }) & FUZZ_SETUP_FULL) {
        return 0;
    }
    run(bytes + 2, len - 2, DRIVE_ALL, DRIVE_ALL, bytes[1] % 2, &whole);
    assert(whole.closed == parts.closed);
    assert(whole.entries == parts.entries && whole.pongs == parts.pongs);
    assert(whole.merged == parts.merged && whole.later == parts.later);
    /* A pull that overtakes the sending of the previous piece is refused. */
    assert(whole.closed || whole.has_held || whole.parts == parts.parts);
    assert(whole.closed || whole.has_held || whole.part_bytes == parts.part_bytes);
    assert(whole.items == parts.items && whole.item_bytes == parts.item_bytes);
    assert(whole.total == parts.total);
    return 0;
}
