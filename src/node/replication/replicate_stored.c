/*
 * replicate_stored.c - sends a record of the store to its replicas, after reading it if it is on
 * flash.
 *
 * For the ring barrier, a record that is being read counts as in transit.
 * Tested in t/unit/node/flash/flash_cluster.c.
 */
#include "node/flash/flash_fetch.h"
#include "node/peer/link.h"
#include "node/peer/peers.h"
#include "node/replication/replica_wait.h"
#include "node/replication/replicate.h"
#include "proto/record_codec.h"

/* Replicas take a relay as current, however long its read has taken. */
static bool
record_is_current(struct worker *w, const struct store_record *r)
{
    struct store_hit hit;

    return store_get(w->ctx, r->key, store_hash(r->key), STORE_PEEK | STORE_NO_VALUE, &hit) ==
               STORE_HIT &&
           hit.version == r->version;
}

void
replicate_note_gap(struct worker *w, struct slice key)
{
    uint16_t replica[VIEW_REPLICAS_MAX];

    for (unsigned n = view_replicas(w->view, key, store_hash(key), replica); n-- > 0;) {
        struct link *l = peers_at(w->peers, replica[n]);

        if (l) {
            l->gap |= GAP_MISSED;
            w->peers->due = w->now;
        }
    }
}

/* Without the value, the replicas must at least lose their older ones, and fetch it later. */
static void
relay_on_read(struct worker *w, const struct flash_fetch_note *note, const struct store_record *r,
              enum flash_read_end how)
{
    if (how == FLASH_READ_DONE && record_is_current(w, r)) {
        replicate_relay(w, r, VIEW_NO_NODE);
    } else if (how != FLASH_READ_CANCELLED) {
        struct store_record absence = store_tombstone_for(w->ctx, r, STORE_EARLIER_VERSIONS);

        absence.only_over = true;
        replicate_relay(w, &absence, VIEW_NO_NODE);
        if (record_is_current(w, r)) {
            replicate_note_gap(w, r->key);
        }
    }
    if (note->arg) {
        peers_finish(w->peers);
        peers_relay_read(w->peers, note->ring_number);
    }
}

static void
relay_shown(void *arg, const struct store_record *r)
{
    struct worker *w = arg;
    struct flash_fetch_note note = { .arg = w, .ring_number = w->view->ring_number };

    if (r->place == 0) {
        replicate_relay(w, r, VIEW_NO_NODE);
    } else if (flash_fetch(w, r, relay_on_read, note)) {
        peers_relay_unread(w->peers);
    } else {
        relay_on_read(w, &(struct flash_fetch_note){ 0 }, r, FLASH_READ_LATE);
    }
}

void
replicate_relay_stored(struct worker *w, uint64_t hash)
{
    store_show(w->ctx, hash, STORE_VERIFIED, relay_shown, w);
}

static void
value_shown(void *arg, const struct store_record *r)
{
    struct link *l = arg;

    if (r->place != 0) {
        relay_shown(l->peers->worker, r);
    } else if (!replicate_to_link(l, r)) {
        l->gap |= GAP_MISSED;
    }
}

void
replicate_values_of(struct link *l, struct request *frame)
{
    struct worker *w = l->peers->worker;
    struct slice rest = request_records(frame);
    struct record r;

    for (uint16_t i = 0; i < frame->count && record_codec_read(&rest, &r) == PEER_OK; i++) {
        uint64_t hash = store_hash(r.key);

        if (r.known && worker_level_of(w, r.key) != WRITE_LEVEL_ONE &&
            view_primary(w->view, r.key, hash) == w->view->self) {
            store_show(w->ctx, hash, STORE_VERIFIED, value_shown, l);
        }
    }
    if (l->copying) {
        replica_wait_move(frame, l->copying);
    }
}
