#include "host_disk.h"
#include "../engine/sim_clock.h"
#include "proto/record_codec.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <assert.h>
#include <string.h>

struct writing {
    struct buf *out;
    struct store *store;
};

static void
write_record(void *arg, const struct store_record *r, uint8_t class_id)
{
    const struct writing *w = arg;
    struct record out = {
        .key = r->key, .value = slice_of("", r->value.len), .client_flags = r->client_flags,
        .expires = r->expires == 0 ? 0 : store_epoch(w->store) + r->expires,
        .touches = (uint16_t)r->touches, .version = r->version, .cas = r->cas,
        .tombstone = r->tombstone, .stale = r->stale, .win_sent = r->win_sent,
        .key_binary = r->key_binary,
    };

    (void)class_id;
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
disk_write(struct disk *d, struct store_ctx *c, usec_t now)
{
    struct writing w = { .out = &d->records, .store = store_of(c) };
    uint64_t cursor = 0, later, floor[2];
    uint32_t at;

    store_flush_state(w.store, &d->flushed, &at, &later);
    d->records.len = d->floors.len = 0;
    d->until = now;
    while (!store_scan_kinds(c, &cursor, 1000, STORE_ANY, write_record, &w)) {
    }
    for (unsigned part = 0; store_next_purged(c, &part, &floor[0], &floor[1]);) {
        sim_need(buf_add(&d->floors, floor, sizeof floor));
    }
}

void
disk_read(const struct disk *d, struct store_ctx *c)
{
    struct slice rest = slice_of(d->records.ptr, d->records.len);
    int64_t epoch = store_epoch(store_of(c));
    struct record r;

    if (d->flushed != 0) {
        store_flush_below(c, 0, d->flushed);
    }
    while (rest.len > 0) {
        enum peer_result read = record_codec_read(&rest, &r);

        assert(read == PEER_OK);
        if (r.expires == 0 || r.expires > epoch) {
            (void)store_merge(c, &(struct store_record){
                .key = r.key, .value = r.value, .client_flags = r.client_flags,
                .expires = r.expires == 0 ? 0 : (uint32_t)(r.expires - epoch),
                .touches = r.touches, .version = r.version, .cas = r.cas,
                .tombstone = r.tombstone, .stale = r.stale, .win_sent = r.win_sent,
                .key_binary = r.key_binary,
            });
        }
    }
    for (uint64_t at = 0, floor[2]; at < d->floors.len; at += sizeof floor) {
        memcpy(floor, d->floors.ptr + at, sizeof floor);
        store_resume_purged(store_of(c), floor[0], floor[1]);
    }
}

void
disk_votes_begin(struct disk *d, struct slice votes, uint64_t number)
{
    d->next_votes.len = 0;
    sim_need(buf_add(&d->next_votes, votes.ptr, votes.len));
    d->votes_number = number;
}

uint64_t
disk_votes_sync(struct disk *d)
{
    d->votes.len = 0;
    sim_need(buf_add(&d->votes, d->next_votes.ptr, d->next_votes.len));
    return d->votes_number;
}

void
disk_fini(struct disk *d)
{
    buf_free(&d->votes);
    buf_free(&d->next_votes);
    buf_free(&d->records);
    buf_free(&d->floors);
    buf_free(&d->facts);
}
