#include "host_disk.h"
#include "../engine/sim_clock.h"
#include "node/wal/record_convert.h"
#include "proto/record_codec.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <assert.h>
#include <string.h>

struct writing {
    struct buf *out, *notes;
    struct store *store;
};

static void
write_record(void *arg, const struct store_record *r)
{
    const struct writing *w = arg;
    struct removal_note note;
    struct record out = {
        .key = r->key, .value = slice_of("", r->value.len), .client_flags = r->client_flags,
        .expires = r->expires == 0 ? 0 : store_epoch(w->store) + r->expires,
        .touches = (uint16_t)r->touches, .version = r->version, .cas = r->cas,
        .tombstone = r->tombstone, .stale = r->stale, .win_sent = r->win_sent,
        .key_binary = r->key_binary,
    };

    if (r->place != 0 && r->touches != 0) {
        struct store_record touch = record_convert_to_touch(r);

        out = record_convert_to_wire(w->store, &touch);
        sim_need(buf_reserve(w->out, RECORD_CODEC_HEAD_MAX));
        w->out->len += record_codec_write(&out, w->out->ptr + w->out->len);
    }
    if (r->place != 0) {
        sim_need(!store_removal_of(w->store, r, &note) || buf_add(w->notes, &note, sizeof note));
        return; /* the flash file keeps that one */
    }
    sim_need(buf_reserve(w->out, RECORD_CODEC_HEAD_MAX + r->value.len));
    w->out->len += record_codec_write(&out, w->out->ptr + w->out->len);
    if (r->pinned) {
        store_read_value(w->store, r->pinned, w->out->ptr + w->out->len);
    } else if (r->value.len > 0) {
        memcpy(w->out->ptr + w->out->len, r->value.ptr, r->value.len);
    }
    w->out->len += r->value.len;
}

void
host_disk_write(struct host_disk *d, struct store_ctx *c, usec_t now)
{
    struct writing w = { .out = &d->records, .notes = &d->removals, .store = store_of(c) };
    uint64_t cursor = 0, later;
    struct store_removals some;
    uint32_t at;

    store_flush_state(w.store, &d->flushed, &at, &later);
    d->records.len = d->removals.len = 0;
    d->until = now;
    while (!store_scan_kinds(c, &cursor, 1000, STORE_ANY, write_record, &w)) {
    }
    for (cursor = 0; store_read_removals(w.store, &cursor, &some);) {
        sim_need(some.count == 0 ||
                 buf_add(&d->removals, some.note, some.count * sizeof *some.note));
    }
}

void
host_disk_read(const struct host_disk *d, struct store_ctx *c)
{
    struct slice rest = slice_of(d->records.ptr, d->records.len);
    struct removal_note note;
    struct record r;

    if (d->flushed != 0) {
        store_flush_below(c, 0, d->flushed);
    }
    while (rest.len > 0) {
        enum peer_result read = record_codec_read(&rest, &r);

        assert(read == PEER_OK);
        struct store_record here = record_convert_to_store(store_of(c), &r, 0);
        if (record_is_touch(&r)) {
            (void)store_merge_touch(c, &here);
            continue;
        }
        if (r.tombstone) {
            here.expires = store_tombstone_over(c, r.key, r.version).expires;
        }
        here.as_of = UINT64_MAX;
        store_resume(c, here.version);
        (void)store_merge(c, &here); /* notes the removal of one that has expired */
    }
    for (size_t at = 0; at < d->removals.len; at += sizeof note) {
        memcpy(&note, d->removals.ptr + at, sizeof note);
        store_resume_removal(store_of(c), &note, d->until);
    }
}

void
host_disk_votes_begin(struct host_disk *d, struct slice votes, uint64_t number)
{
    d->next_votes.len = 0;
    sim_need(buf_add(&d->next_votes, votes.ptr, votes.len));
    d->votes_number = number;
}

uint64_t
host_disk_votes_sync(struct host_disk *d)
{
    d->votes.len = 0;
    sim_need(buf_add(&d->votes, d->next_votes.ptr, d->next_votes.len));
    return d->votes_number;
}

void
host_disk_ring_sync(struct host_disk *d)
{
    if (d->next_facts.len > 0) {
        d->facts.len = 0;
        sim_need(buf_add(&d->facts, d->next_facts.ptr, d->next_facts.len));
    }
}

/* A sync takes up to 5 ms. Now and then a busy disk takes longer, and rarely it hangs. */
usec_t
host_disk_sync_time(struct rng *rng, bool is_busy)
{
    uint64_t kind = is_busy ? rng_below(rng, 100) : UINT64_MAX;
    uint64_t msec = kind == 0 ? 4000 : kind < 10 ? 200 : 5;

    return 1 + (usec_t)rng_below(rng, msec * USEC_PER_MSEC);
}

void
host_disk_fini(struct host_disk *d)
{
    buf_free(&d->votes);
    buf_free(&d->next_votes);
    buf_free(&d->records);
    buf_free(&d->removals);
    buf_free(&d->facts);
    buf_free(&d->next_facts);
    *d = (struct host_disk){ 0 };
}
