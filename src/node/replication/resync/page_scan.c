#include "node/replication/resync/page_scan.h"
#include "base/buf.h"
#include "node/core/worker.h"
#include "node/replication/copies/copy_role.h"
#include "node/replication/resync/repair.h"
#include "store/store_pools.h"
#include "store/store_replication.h"

#include <assert.h>
#include <stdlib.h>

#define SCAN_BUCKETS  2048u /* of one request, at most */
#define CLOCK_BUCKETS 32u   /* between two readings of the clock */
#define QUEUE_KEYS    4096u
#define KNOWN_MIN     16u /* bytes; a shorter value is always sent */
#define RECORD_BYTES  24u /* beside key and value, about */
#define PASSES        3u /* of a takeover, which may be cut short and so begins with the hot keys */

#define SILENT_AFTER  USEC_PER_SEC /* the scan goes on without such a reader */
#define SLOW_SHARE    4u /* ... and without one that is so many times slower than the rate allows */
#define FREED_AFTER   (600 * USEC_PER_SEC)
#define GOSSIP_WAIT   (3 * USEC_PER_SEC) /* for readers that have yet to hear of a ring, at most */
#define GOSSIP_SCANS  200                /* that wait in a small store, as a multiple of a scan */
#define KEYS_PER_USEC 10u                /* of a scan, about */

#define SERIAL_SHIFT 38 /* in a cursor, above the number of a key */
#define SERIALS      ((PAGE_SCAN_CURSOR_END >> SERIAL_SHIFT) - 1)

struct queued {
    uint64_t hash, bytes;
};

struct lane {
    struct buf hashes; /* that are not confirmed */
    uint64_t cursor;   /* before the first of them */
};

struct position {
    uint64_t cursor; /* in the store */
    unsigned pass;   /* PASSES: the scan has ended */
};

struct reader {
    struct reader *next;
    struct page_query query;
    uint64_t ring; /* digest, at its last request */
    usec_t began, asked;
    usec_t held_up, held_up_at; /* for how long it has made others wait, and when last */
    uint64_t taken_bytes;
    uint32_t began_second; /* of the store */
    struct position at;
    struct buf queue; /* struct queued */
    uint64_t queued_bytes;
    uint64_t cursor; /* before the first of them; 0: a key is lost for lack of memory */
    struct lane lane[PEER_LANES];
};

/* A node of the view. */
struct taker {
    unsigned shares, lacks; /* groups with such keys, of which this node is the primary */
    struct reader *fed;     /* by the current request */
};

struct page_scan {
    struct spin lock; /* only ever tried; bucket locks follow it */
    struct reader *readers;
    uint64_t serial;
    uint64_t view; /* number, of taker[]; 0: none */
    struct taker *taker;
};

/* One request's part of the scan. */
struct step {
    struct worker *worker;
    struct reader *leader;
    unsigned scanned;
    bool is_full; /* a queue */
};

/* -- records ----------------------------------------------------------------------------------- */

static bool
taker_needs(const struct view *v, uint16_t taker, struct slice key, uint64_t hash, bool all)
{
    return view_lacks(v, taker, key, hash, all) ||
           (v->next != v->ring && view_inherits_at(v, taker, ring_position(v->ring, key, hash),
                                                   ring_position(v->next, key, hash)));
}

bool
page_scan_wants(const struct worker *w, const struct page_query *q, const struct store_record *r,
                uint64_t hash)
{
    const struct view *v = w->view;
    bool is_own = view_primary(v, r->key, hash) == v->self;

    if ((q->flags & PEER_PRIORITY) && worker_level_of(w, r->key) == WRITE_LEVEL_ONE) {
        return false;
    }
    if (q->flags & PEER_REPAIR) {
        return !r->tombstone && r->version <= q->resync.since &&
               (is_own || (q->flags & PEER_REPLICAS) != 0) &&
               (!(q->flags & PEER_OWNED) || view_lacks(v, q->target, r->key, hash, true)) &&
               !repair_spares(w, r->key, hash, q->resync.since);
    }
    if ((q->flags & PEER_FETCH) && !q->is_by_hash) {
        /* Keys that come back with this node are not worth what the requester would evict. */
        return is_own && !r->tombstone && copy_role_leads(v, q->target, r->key, hash) &&
               (!v->will_return || copy_role_is_hot(w->node, r, hash) ||
                store_pool_is_reserved(w->node->store, r->key) ||
                worker_level_of(w, r->key) != WRITE_LEVEL_ONE);
    }
    return is_own && taker_needs(v, q->target, r->key, hash, (q->flags & PEER_ALL) != 0);
}

bool
page_scan_omits_value(const struct worker *w, const struct page_query *q,
                      const struct store_record *r)
{
    return !q->is_by_hash && r->value.len >= (q->flags & PEER_REPAIR ? 1 : KNOWN_MIN) &&
           (r->version <= q->resync.since ||
            ((q->flags & PEER_REST) && worker_level_of(w, r->key) != WRITE_LEVEL_ONE));
}

static bool
pass_has(const struct reader *to, const struct store_record *r)
{
    /* By fetched and reads. A first get keeps the pass, because it does not renew `accessed`. */
    static const uint8_t pass_of[2][4] = { { 2, 1, 0, 0 }, { 2, 2, 1, 0 } };

    /* A record hit since the start may have moved to a finished pass, so the last one has it. */
    return !(to->query.flags & PEER_FETCH) ||
           pass_of[r->fetched][r->frequency & 3] == to->at.pass ||
           (to->at.pass + 1 == PASSES && r->accessed + 1 >= to->began_second);
}

/* -- readers ----------------------------------------------------------------------------------- */

struct page_scan *
page_scan_new(void)
{
    return calloc(1, sizeof(struct page_scan));
}

static void
reader_remove(struct reader **at)
{
    struct reader *r = *at;

    *at = r->next;
    for (unsigned i = 0; i < PEER_LANES; i++) {
        buf_free(&r->lane[i].hashes);
    }
    buf_free(&r->queue);
    free(r);
}

void
page_scan_free(struct page_scan *s)
{
    if (s != NULL) {
        while (s->readers != NULL) {
            reader_remove(&s->readers);
        }
        free(s->taker);
        free(s);
    }
}

void
page_scan_tidy(struct worker *w)
{
    struct page_scan *s = w->node->page_scan;

    if (!spin_try(&s->lock)) {
        return;
    }
    for (struct reader **at = &s->readers; *at != NULL;) {
        if (w->now - (*at)->asked > FREED_AFTER) {
            reader_remove(at);
        } else {
            at = &(*at)->next;
        }
    }
    spin_unlock(&s->lock);
}

/* A node has one reader for its resync and one for a takeover. *result is NULL if there is none. */
static struct reader **
reader_find(struct page_scan *s, node_id id, unsigned flags)
{
    struct reader **at = &s->readers;

    while (*at != NULL &&
           ((*at)->query.resync.from != id || (((*at)->query.flags ^ flags) & PEER_FETCH))) {
        at = &(*at)->next;
    }
    return at;
}

static bool
queries_are_alike(const struct page_query *a, const struct page_query *b)
{
    return a->flags == b->flags && a->resync.goal == b->resync.goal;
}

static size_t
queue_count(const struct reader *r)
{
    return r->queue.len / sizeof(struct queued);
}

static bool
taker_has_keys(const struct taker *t, unsigned flags)
{
    return (flags & PEER_REPAIR) || (flags & PEER_ALL ? t->shares : t->lacks) != 0;
}

/* A drain has nothing to take over. The next ring may give a key to another node than its replica,
 * which would evict its own keys in vain. The resync for that ring moves the keys. Release 0.3.0
 * may not ask for that resync. */
static unsigned
pass_first(const struct view *v, const struct taker *t, const struct page_query *q)
{
    if (!taker_has_keys(t, q->flags)) {
        return PASSES;
    }
    if (!(q->flags & PEER_FETCH)) {
        return PASSES - 1;
    }
    return v->drains && member_can(&v->node[q->target].info, CAN_DRAIN_RESYNC) ? PASSES : 0;
}

/* Returns the reader of the query, which may be a new one; NULL if out of memory. */
static struct reader *
reader_of(struct worker *w, const struct page_query *q)
{
    struct page_scan *s = w->node->page_scan;
    struct reader **at = reader_find(s, q->resync.from, q->flags), *r = *at;

    if (r != NULL && r->cursor != 0 && q->resync.cursor != 0 && queries_are_alike(&r->query, q)) {
        return r;
    }
    if (r != NULL) {
        reader_remove(at);
    }
    if ((r = calloc(1, sizeof *r)) == NULL) {
        return NULL;
    }
    s->serial = (s->serial != 0 ? s->serial : (uint64_t)w->now) % SERIALS + 1;
    r->cursor = s->serial << SERIAL_SHIFT;
    r->began = w->now;
    r->began_second = store_seconds(w->ctx);
    r->at.pass = pass_first(w->view, &s->taker[q->target], q);
    r->next = s->readers;
    return s->readers = r;
}

/* -- sharing ----------------------------------------------------------------------------------- */

static void
takers_mark(struct taker *taker, const struct view *v, uint32_t position)
{
    unsigned group = ring_placement(v->ring) == RING_NATIVE
                         ? store_group_of((uint64_t)position << RING_PARTITION_SHIFT)
                         : STORE_GROUPS_ALL;

    for (int next = 0; next <= 1; next++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];

        for (unsigned i = ring_owners_at(next ? v->next : v->ring, position, owner); i-- > 0;) {
            taker[owner[i]].shares |= group;
            if (view_lacks_at(v, owner[i], position, false) ||
                view_inherits_at(v, owner[i], position, position)) {
                taker[owner[i]].lacks |= group;
            }
        }
    }
}

/* Returns false if out of memory. */
static bool
takers_follow(struct page_scan *s, const struct view *v)
{
    if (s->view == v->number) {
        return true;
    }
    free(s->taker);
    s->taker = calloc(v->count, sizeof *s->taker);
    s->view = s->taker != NULL ? v->number : 0;
    if (s->taker != NULL && view_next_alike(v) != v->next) {
        for (uint16_t i = 0; i < v->count; i++) {
            s->taker[i].shares = s->taker[i].lacks =
                v->node[i].info.weight > 0 ? STORE_GROUPS_ALL : 0;
        }
        return true;
    }
    for (int next = 0; s->taker != NULL && next <= (v->next != v->ring); next++) {
        const struct ring *ring = next ? v->next : v->ring;

        for (size_t i = 0; i < ring_points(ring); i++) {
            if (view_primary_at(v, ring_position_at(ring, i)) == v->self) {
                takers_mark(s->taker, v, ring_position_at(ring, i));
            }
        }
    }
    return s->taker != NULL;
}

/* True if a further reader of this kind will probably come. One that lacks keys surely does, and
 * the ring waits for it anyway. Any other is worth only the time of a scan. */
static bool
readers_are_due(const struct worker *w, const struct reader *first)
{
    struct page_scan *s = w->node->page_scan;
    const struct view *v = w->view;
    unsigned flags = first->query.flags;
    usec_t scan = (usec_t)(store_key_count(w->node->store) / KEYS_PER_USEC);
    usec_t gossip = scan * GOSSIP_SCANS < GOSSIP_WAIT ? scan * GOSSIP_SCANS : GOSSIP_WAIT;

    if (first->at.cursor != 0 || w->now - first->began >= scan + (flags & PEER_ALL ? 0 : gossip)) {
        return false;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if (i == v->self || n->state != MEMBER_ALIVE || !taker_has_keys(&s->taker[i], flags) ||
            (!(flags & PEER_ALL) && n->info.ready == v->next_ring_id)) {
            continue;
        }
        const struct reader *r = *reader_find(s, n->info.id, flags);

        if (r == NULL || r->ring != v->ring_digest ||
            ((flags & PEER_REST) && (r->query.flags & PEER_PRIORITY))) {
            return true;
        }
    }
    return false;
}

/* Counts that others wait for the reader. Returns false if it is not worth that. */
static bool
reader_is_awaited(const struct worker *w, struct reader *r)
{
    const struct view_node *n = &w->view->node[r->query.target];
    double rate = (double)settings_resync_rate(w->node->settings) / w->view->count / SLOW_SHARE;
    usec_t since = w->now - r->held_up_at;

    r->held_up += since < SILENT_AFTER / 4 ? since : 0;
    r->held_up_at = w->now;
    return w->now - r->asked < SILENT_AFTER && n->state == MEMBER_ALIVE && !n->is_demoted &&
           (double)(r->held_up - SILENT_AFTER) < (double)r->taken_bytes / rate * USEC_PER_SEC;
}

/* Chooses the readers that a step feeds. Returns false if it has to wait for one. */
static bool
readers_gather(const struct worker *w, const struct reader *leader)
{
    struct page_scan *s = w->node->page_scan;
    const struct view *v = w->view;

    for (uint16_t i = 0; i < v->count; i++) {
        s->taker[i].fed = NULL;
    }
    if (leader->query.flags & PEER_REPAIR) {
        return true; /* it may list every key, so sharing would save nothing */
    }
    for (struct reader *r = s->readers; r != NULL; r = r->next) {
        if (r->at.cursor != leader->at.cursor || r->at.pass != leader->at.pass ||
            !queries_are_alike(&r->query, &leader->query) ||
            (r->query.target = view_find(v, r->query.resync.from)) == VIEW_NO_NODE) {
            continue;
        }
        if (r->ring == v->ring_digest && queue_count(r) < QUEUE_KEYS) {
            s->taker[r->query.target].fed = r;
        } else if (reader_is_awaited(w, r)) {
            return false;
        }
    }
    return !readers_are_due(w, leader);
}

/* -- the scan ---------------------------------------------------------------------------------- */

static void
reader_feed(struct step *step, struct reader *to, const struct store_record *r, uint64_t hash)
{
    if (to == NULL || !pass_has(to, r) || !page_scan_wants(step->worker, &to->query, r, hash)) {
        return;
    }
    struct queued key = { hash, RECORD_BYTES + r->key.len };

    key.bytes += page_scan_omits_value(step->worker, &to->query, r) ? 0 : r->value.len;
    to->cursor = buf_add(&to->queue, &key, sizeof key) ? to->cursor : 0;
    to->queued_bytes += key.bytes;
    step->is_full |= queue_count(to) >= QUEUE_KEYS;
}

static void
step_on_record(void *arg, const struct store_record *r)
{
    struct step *step = arg;
    const struct view *v = step->worker->view;
    uint64_t hash = store_hash(r->key);
    uint16_t owner[VIEW_REPLICAS_MAX];

    step->scanned++;
    if (step->leader->query.flags & PEER_REPAIR) {
        reader_feed(step, step->leader, r, hash);
    } else if (view_primary(v, r->key, hash) == v->self) {
        for (unsigned i = view_replicas(v, r->key, hash, owner); i-- > 0;) {
            reader_feed(step, step->worker->node->page_scan->taker[owner[i]].fed, r, hash);
        }
    }
}

static bool
reader_needs_keys(const struct reader *r)
{
    return r->at.pass < PASSES && queue_count(r) < PAGE_SCAN_KEYS &&
           r->queued_bytes < PAGE_SCAN_BYTES;
}

/* Returns the kinds of records that the readers of a step may want. */
static unsigned
step_kinds(const struct worker *w, unsigned flags)
{
    const struct taker *taker = w->node->page_scan->taker;
    unsigned groups = flags & PEER_FETCH ? STORE_GROUPS_ALL : 0;

    for (const struct taker *t = taker; t < taker + w->view->count; t++) {
        groups |= t->fed == NULL ? 0 : flags & PEER_ALL ? t->shares : t->lacks;
    }
    return flags & PEER_REPAIR ? STORE_ANY : STORE_VERIFIED | STORE_ONLY_GROUPS(groups);
}

/* Scans within one pass until the leader has a page. Returns the number of records. */
static unsigned
step_run(struct worker *w, struct reader *leader)
{
    const struct taker *taker = w->node->page_scan->taker;
    struct step step = { .worker = w, .leader = leader };
    unsigned kinds = step_kinds(w, leader->query.flags);

    for (unsigned n = 1; n <= SCAN_BUCKETS && reader_needs_keys(leader) && !step.is_full; n++) {
        if (store_scan_kinds(w->ctx, &leader->at.cursor, 1, kinds | STORE_NO_VALUES, step_on_record,
                             &step)) {
            leader->at = (struct position){ .pass = leader->at.pass + 1 };
            break;
        }
        if (n % CLOCK_BUCKETS == 0 && !time_slice_admit(&w->time_slice, OP_CLUSTER)) {
            break;
        }
    }
    for (uint16_t i = 0; i < w->view->count; i++) {
        if (taker[i].fed != NULL) {
            taker[i].fed->at = leader->at;
        }
    }
    return step.scanned;
}

/* -- lanes ------------------------------------------------------------------------------------- */

static void
lane_confirm(struct lane *l, uint64_t cursor)
{
    if (cursor > l->cursor && cursor - l->cursor <= l->hashes.len / PEER_HASH) {
        buf_shift(&l->hashes, (size_t)(cursor - l->cursor) * PEER_HASH);
        l->cursor = cursor;
    }
}

/* Returns another lane than 0 with keys that are not confirmed, or NULL. */
static struct lane *
lane_find_open(struct reader *r)
{
    for (struct lane *l = r->lane + 1; l < r->lane + PEER_LANES; l++) {
        if (l->hashes.len > 0) {
            return l;
        }
    }
    return NULL;
}

/* Gives an empty lane the next keys, if there are any. */
static void
lane_fill(struct reader *r, struct lane *l)
{
    struct lane *open = l == r->lane && r->at.pass == PASSES ? lane_find_open(r) : NULL;
    size_t count = 0;

    buf_free(&l->hashes);
    if (open != NULL) {
        l->hashes = open->hashes;
        open->hashes = (struct buf){ 0 };
    }
    for (uint64_t bytes = 0; open == NULL && count < queue_count(r) && count < PAGE_SCAN_KEYS &&
                             bytes < PAGE_SCAN_BYTES;
         count++) {
        struct queued key;

        memcpy(&key, r->queue.ptr + count * sizeof key, sizeof key);
        if (!buf_add(&l->hashes, &key.hash, PEER_HASH)) {
            break;
        }
        bytes += key.bytes;
        r->queued_bytes -= key.bytes;
        r->taken_bytes += key.bytes;
    }
    if (count == queue_count(r)) {
        buf_free(&r->queue);
    } else {
        buf_shift(&r->queue, count * sizeof(struct queued));
    }
    l->cursor = r->cursor;
    r->cursor += l->hashes.len / PEER_HASH + 1; /* a new lane begins with a cursor of lane 0 */
}

static bool
keys_take_locked(struct worker *w, const struct page_query *q, unsigned lane, struct page_keys *ret)
{
    struct reader *r = takers_follow(w->node->page_scan, w->view) ? reader_of(w, q) : NULL;

    if (r == NULL) {
        return false;
    }
    struct lane *l = &r->lane[lane];
    bool waits = false;

    r->query = *q;
    r->ring = w->view->ring_digest;
    r->asked = w->now;
    lane_confirm(l, q->resync.cursor);
    ret->scanned = 0;
    if (l->hashes.len == 0 && reader_needs_keys(r)) {
        waits = !readers_gather(w, r);
        ret->scanned = waits ? 0 : step_run(w, r);
    }
    /* A first request needs its cursor, or its repetition would start the reader again. */
    if (r->cursor == 0 || (waits && r->queue.len == 0 && q->resync.cursor != 0)) {
        return false;
    }
    if (l->hashes.len == 0) {
        lane_fill(r, l);
    }
    ret->cursor = l->cursor;
    ret->count = (unsigned)(l->hashes.len / PEER_HASH);
    ret->is_last = r->at.pass == PASSES && r->queue.len == 0 &&
                   (lane == 0 ? lane_find_open(r) == NULL : ret->count == 0);
    assert(ret->cursor != 0 && ret->count <= PAGE_SCAN_KEYS);
    if (ret->count > 0) {
        memcpy(ret->hash, l->hashes.ptr, l->hashes.len);
    }
    return true;
}

bool
page_scan_take(struct worker *w, const struct page_query *q, unsigned lane, struct page_keys *ret)
{
    struct page_scan *s = w->node->page_scan;

    assert(lane < PEER_LANES && !q->is_by_hash);
    if (!spin_try(&s->lock)) {
        return false;
    }
    bool is_taken = keys_take_locked(w, q, lane, ret);

    spin_unlock(&s->lock);
    return is_taken;
}
