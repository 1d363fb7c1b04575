#include "node/replication/copies/key_lookup.h"
#include "node/core/reply_writer.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_fetch.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/copies/eviction_report.h"
#include "node/replication/record_drop.h"
#include "node/replication/replicate.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define BATCH_DUE  64u  /* hashes that are worth a frame at once */
#define BATCH_ROOM 256u /* and that one loop iteration may queue */
#define SEND_EVERY USEC_PER_SEC
#define KEPT_LOOK  (10 * USEC_PER_MSEC) /* for more questions, while there have been some */

static_assert(EVICTION_REPORT_BATCH <= BATCH_ROOM, "a longer frame is refused");

/* By kind. */
struct key_lookup {
    uint16_t count[PEER_LOOKUP_GONE];
    char hashes[PEER_LOOKUP_GONE][BATCH_ROOM * PEER_HASH];
};

/* -- requests ---------------------------------------------------------------------------------- */

void
key_lookup_add(struct link *l, enum peer_lookup_kind kind, uint64_t hash)
{
    struct key_lookup *k = l->lookups ? l->lookups : (l->lookups = calloc(1, sizeof *k));

    if (!k || k->count[kind] == BATCH_ROOM) {
        return;
    }
    peer_write_hash(hash, k->hashes[kind] + (size_t)k->count[kind] * PEER_HASH);
    if (++k->count[kind] == BATCH_DUE) {
        l->peers->due = l->peers->worker->now;
    }
}

static void
state_set(void *arg, const struct store_record *r)
{
    *(char *)arg = (char)(r->tombstone ? 0 : 1 + r->frequency);
}

/* True if this node may say that it lacks keys. */
static bool
absence_is_certain(const struct worker *w)
{
    return !w->view->lacks && !worker_is_blocked(w);
}

/* Says that a primary, under that ring, had no record of a key as of that version. */
struct absence {
    struct worker *w;
    uint64_t ring, as_of;
    uint32_t sender; /* the low half of its id */
};

/* No node may serve a key of which its replicas have no copy, and any replica may be the next
 * primary. So each drops the key. One that has taken over meanwhile sends it to the others again.
 * Under another ring a third node may be the primary by now, unless this one is about to be.
 * The present primary then decides. */
static void
absence_apply(void *arg, const struct store_record *r)
{
    const struct absence *a = arg;
    struct worker *w = a->w;
    const struct view *v = w->view;
    uint64_t hash = store_hash(r->key);
    uint16_t primary = view_primary(v, r->key, hash);

    if (r->tombstone || r->version > a->as_of || primary == VIEW_NO_NODE) {
        return;
    }
    if (primary == v->self) {
        replicate_relay_stored(w, hash);
        peers_finish(w->peers);
    } else if ((uint32_t)v->node[primary].info.id == a->sender &&
               (a->ring == v->ring_digest || copy_role_leads(v, v->self, r->key, hash))) {
        (void)record_drop(w, r, STORE_DROP_ENDED);
    } else if (peers_at(w->peers, primary) && member_can(&v->node[primary].info, CAN_COPIES)) {
        key_lookup_add(peers_at(w->peers, primary), PEER_LOOKUP_KEPT, hash);
        w->peers->due = w->now;
    }
}

static void
absence_note(struct absence a, uint64_t hash)
{
    store_show(a.w->ctx, hash, STORE_VERIFIED | STORE_NO_VALUES, absence_apply, &a);
}

/* A copy that was to stay may have gone since the question: flash rewrites only so much. */
static void
presence_note(struct link *primary, uint64_t hash, uint64_t as_of, unsigned frequency)
{
    struct store_ctx *ctx = primary->peers->worker->ctx;
    char state = 0;

    store_set_standing(ctx, hash, as_of, STORE_KEPT, frequency);
    store_show(ctx, hash, STORE_ANY | STORE_NO_VALUES, state_set, &state);
    if (state == 0 && copy_keep_room(primary->peers->worker->node->kept) != COPY_KEEP_NONE) {
        copy_fetch_want(primary, hash);
    }
}

/* A bad device must not cost the other nodes any key. */
static bool
room_is_wanted(const struct worker *w)
{
    return copy_keep_room(w->node->kept) != COPY_KEEP_ENOUGH && view_is_serving(w->view) &&
           atomic_load(&w->node->slow.device) == CLUSTER_DEVICE_OK;
}

static void
batch_send(struct link *l, enum peer_lookup_kind kind)
{
    struct worker *w = l->peers->worker;
    struct key_lookup *k = l->lookups;
    struct peer_lookup lookup = { .kind = kind,
                                  .count = k->count[kind],
                                  .from = w->view->node[w->view->self].info.id,
                                  .ring = w->view->ring_digest,
                                  .evicts = kind == PEER_LOOKUP_KEPT && room_is_wanted(w) };
    struct peer_frame f = peer_control_write_lookup(&lookup);

    k->count[kind] = 0;
    if (f.count > 0 && l->state == LINK_UP &&
        l->out.unsent < (kind == PEER_LOOKUP_KEPT ? LINK_QUEUE_MAX : SENDQ_BLOCK) &&
        link_send_frame(l, &f, k->hashes[kind])) {
        metric_add(&w->metrics, M_HINTS_SENT, kind == PEER_LOOKUP_HOT ? f.count : 0);
        metric_add(&w->metrics, M_HINT_BYTES, PEER_HEADER + f.body_len);
    }
}

/* Returns true if there were any. */
static bool
questions_queue(struct peers *p)
{
    const struct view *v = p->worker->view;
    struct copy_keep_question some[BATCH_ROOM];
    unsigned count = copy_keep_take(p->worker->node->kept, some, BATCH_ROOM);

    for (unsigned i = 0; i < count; i++) {
        struct link *l = peers_at(p, view_find(v, some[i].node));

        if (l && some[i].is_gone) {
            eviction_report_add(l, some[i].hash);
        } else if (l) {
            key_lookup_add(l, PEER_LOOKUP_KEPT, some[i].hash);
        }
    }
    p->due = count == BATCH_ROOM ? p->worker->now : p->due;
    return count > 0;
}

void
key_lookup_run(struct peers *p, usec_t now)
{
    const struct view *v = p->worker->view;
    bool is_time = now >= p->lookups_at;

    if (!v || v->self == VIEW_NO_NODE) {
        return;
    }
    p->lookups_at = is_time ? now + SEND_EVERY : p->lookups_at;
    p->kept_until = questions_queue(p) ? now + SEND_EVERY : p->kept_until;
    if (now < p->kept_until) {
        peers_wake_by(p, now + KEPT_LOOK);
    }
    for (struct link *l = p->first; l; l = l->next) {
        const struct key_lookup *k = l->lookups;

        if (k && (is_time || k->count[PEER_LOOKUP_SAMPLE] >= BATCH_DUE ||
                  k->count[PEER_LOOKUP_HOT] >= BATCH_DUE)) {
            batch_send(l, PEER_LOOKUP_SAMPLE);
            batch_send(l, PEER_LOOKUP_HOT);
        }
        if (k) {
            batch_send(l, PEER_LOOKUP_KEPT);
        }
        if (l->evictions && absence_is_certain(p->worker)) {
            eviction_report_send(l);
        }
    }
}

bool
key_lookup_on_reply(struct link *l, const struct peer_frame *f, struct slice body)
{
    struct worker *w = l->peers->worker;
    struct peer_found found = peer_control_read_found(f);
    uint64_t hash;

    if (found.is_gone) {
        return body.len == 0 && eviction_report_acked(l, found.count);
    }
    if (!found.is_each) {
        if (body.len != 0 || found.present > found.count) {
            return false;
        }
        metric_add(&w->metrics, M_HITS_SAMPLED, found.count);
        metric_add(&w->metrics, M_HITS_COPIED, found.present);
        return true;
    }
    if (body.len != (size_t)found.count * PEER_FOUND_KEY) {
        return false;
    }
    while (peer_read_hash(&body, &hash) == PEER_OK) {
        unsigned state = (unsigned char)body.ptr[0];

        body = slice_from(body, 1);
        if (state == 0) {
            absence_note((struct absence){ w, found.ring, found.as_of, (uint32_t)l->node }, hash);
        } else if (found.ring == w->view->ring_digest) {
            presence_note(l, hash, found.as_of, state - 1);
        }
    }
    return true;
}

/* -- serving ----------------------------------------------------------------------------------- */

/* Writes the state of each key. A write that begins later has a version above reply->as_of. */
static void
kept_serve(struct worker *w, struct slice body, struct peer_found *reply, char *out)
{
    uint64_t hash;

    reply->ring = w->view->ring_digest;
    reply->as_of = store_absence_version(w->ctx);
    for (; peer_read_hash(&body, &hash) == PEER_OK; out += PEER_FOUND_KEY) {
        peer_write_hash(hash, out);
        out[PEER_HASH] = 0;
        store_show(w->ctx, hash, STORE_ANY | STORE_NO_VALUES, state_set, out + PEER_HASH);
        reply->count++;
    }
}

/* Handles one key of any other kind of lookup. */
static void
hash_serve(struct worker *w, const struct peer_lookup *lookup, uint64_t hash,
           struct peer_found *reply)
{
    char state = 0;

    if (lookup->kind == PEER_LOOKUP_SAMPLE) {
        store_show(w->ctx, hash, STORE_VERIFIED | STORE_NO_VALUES, state_set, &state);
    } else if (lookup->kind == PEER_LOOKUP_GONE && w->view) {
        absence_note((struct absence){ w, lookup->ring, lookup->as_of, (uint32_t)lookup->from },
                     hash);
    } else if (lookup->kind == PEER_LOOKUP_HOT && !store_count_access(w->ctx, hash)) {
        copy_fetch_want(peers_at(w->peers, view_find(w->view, lookup->from)), hash);
    }
    reply->count++;
    reply->present = (uint16_t)(reply->present + (state != 0));
}

bool
key_lookup_serve(struct client *d, const struct peer_frame *f, struct slice body)
{
    struct worker *w = d->worker;
    struct peer_lookup lookup = peer_control_read_lookup(f);
    struct peer_found found = { .is_each = lookup.kind == PEER_LOOKUP_KEPT,
                                .is_gone = lookup.kind == PEER_LOOKUP_GONE };
    uint64_t hash;

    if (body.len != (size_t)lookup.count * PEER_HASH ||
        (lookup.kind != PEER_LOOKUP_HOT && lookup.count > BATCH_ROOM)) {
        d->closing = d->broken = true;
        return true;
    }
    if (!w->view && !found.is_gone) {
        return true;
    }
    if (lookup.kind != PEER_LOOKUP_HOT &&
        WORKER_TX_BYTES - w->tx_used <
            REPLY_WRITER_ROOM + PEER_HEADER + BATCH_ROOM * PEER_FOUND_KEY) {
        return false;
    }
    while (!found.is_each && peer_read_hash(&body, &hash) == PEER_OK) {
        hash_serve(w, &lookup, hash, &found);
    }
    if (lookup.kind == PEER_LOOKUP_HOT) {
        return true; /* it has no reply */
    }
    if (found.is_each && lookup.ring == w->view->ring_digest && absence_is_certain(w)) {
        for (struct slice rest = body; lookup.evicts && peer_read_hash(&rest, &hash) == PEER_OK;) {
            store_evict_if_old(w->ctx, hash);
            w->peers->due = w->now; /* further replicas get its report */
        }
        kept_serve(w, body, &found, w->tx + w->tx_used + PEER_HEADER);
    }
    struct peer_frame reply = peer_control_write_found(&found);

    reply_writer_frame(w, &reply);
    metric_add(&w->metrics, M_HINT_BYTES, PEER_HEADER + reply.body_len);
    return true;
}
