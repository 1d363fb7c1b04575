#include "node/replication/missed_writes.h"
#include "cluster/view_quorum.h"
#include "node/peer/peers.h"
#include "node/replication/resync/key_filter.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"

#define UNIT_SHIFT   30 /* a range counts versions in units of 1,024 ms */
#define KETAMA_SHIFT 20 /* from a group to its first position */

/* An entry of node->missed; 0: none. */
#define ENTRY_DROPPED    (UINT64_C(1) << 63)
#define ENTRY_FROM_SHIFT 32
#define ENTRY_UNITS_MAX  UINT64_C(0x7fffffff) /* as until: no limit */

usec_t
missed_writes_began(const struct node *n, usec_t noticed_at)
{
    usec_t delivered = atomic_load_explicit(&n->delivered_until, memory_order_relaxed);

    return delivered > noticed_at - MISSED_WRITES_NOTICE ? delivered
                                                         : noticed_at - MISSED_WRITES_NOTICE;
}

static usec_t
noticed_at(const struct worker *w)
{
    return w->view->degraded_at != 0 ? w->view->degraded_at : w->now;
}

static usec_t
missed_since(const struct worker *w)
{
    return missed_writes_began(w->node, noticed_at(w));
}

uint64_t
missed_writes_as_of(const struct worker *w)
{
    return store_version_at(w->node->store, missed_since(w));
}

void
missed_writes_add_key(struct worker *w, const struct record *r, bool is_listed)
{
    /* A resync also lists what was written while all nodes served. A full node declines most of
     * that, and the doubts of its next repair would delete those keys. */
    usec_t from = is_listed ? noticed_at(w) : missed_since(w);

    if (r->version >= store_version_at(w->node->store, from)) {
        key_filter_add(w->node->missed_keys, store_hash(r->key), missed_since(w), w->now);
    }
}

bool
missed_writes_has_key(const struct worker *w, uint64_t hash)
{
    usec_t since = missed_since(w), in_sync_at = w->view->in_sync_at;

    return key_filter_has(w->node->missed_keys, hash, in_sync_at > since ? in_sync_at : since);
}

static struct missed_writes_range
entry_range(uint64_t entry)
{
    uint64_t until = entry & ENTRY_UNITS_MAX;

    return (struct missed_writes_range){
        .from = (entry >> ENTRY_FROM_SHIFT & ENTRY_UNITS_MAX) << UNIT_SHIFT,
        .until = until < ENTRY_UNITS_MAX ? until << UNIT_SHIFT : UINT64_MAX,
    };
}

/* Returns the entry extended by the version. One that ends before as_of starts anew. */
static uint64_t
entry_extend(uint64_t entry, uint64_t version, uint64_t as_of)
{
    uint64_t units = version >> UNIT_SHIFT;
    uint64_t from = units < ENTRY_UNITS_MAX ? units : ENTRY_UNITS_MAX - 1, until = from + 1;
    uint64_t had_from = entry >> ENTRY_FROM_SHIFT & ENTRY_UNITS_MAX;
    uint64_t had_until = entry & ENTRY_UNITS_MAX;

    if (entry == 0 || entry_range(entry).until < as_of) {
        return from << ENTRY_FROM_SHIFT | until;
    }
    return (entry & ENTRY_DROPPED) | (had_from < from ? had_from : from) << ENTRY_FROM_SHIFT |
           (had_until > until ? had_until : until);
}

void
missed_writes_add(struct worker *w, const struct record *r, enum missed_writes_cause cause)
{
    const struct view *v = w->view;
    uint64_t hash = store_hash(r->key), was, is;
    _Atomic uint64_t *entry = &w->node->missed[view_quorum_group(v, r->key, hash)];

    key_filter_add(w->node->missed_keys, hash, missed_since(w), w->now);
    if (cause == MISSED_WRITES_DROPPED) {
        atomic_store_explicit(&w->node->dropped_at, (uint64_t)(w->now / USEC_PER_SEC),
                              memory_order_release);
    }
    was = atomic_load_explicit(entry, memory_order_relaxed);
    do {
        /* The nodes that a minority skips may serve all the time. */
        is = entry_extend(was, r->version, missed_writes_as_of(w)) |
             (cause == MISSED_WRITES_DROPPED || v->minority ? ENTRY_DROPPED : 0);
    } while (is != was && !atomic_compare_exchange_weak(entry, &was, is));
}

void
missed_writes_add_frame(const struct request *frame, enum missed_writes_cause cause)
{
    struct slice rest = request_records(frame);
    struct record r;

    for (uint16_t i = 0; i < frame->count && record_codec_read(&rest, &r) == PEER_OK; i++) {
        if (!record_is_miss(&r)) {
            missed_writes_add(frame->peers->worker, &r, cause);
        }
    }
}

/* Returns true and the range if the group's entry applies to the current resync. */
static bool
group_find(const struct worker *w, unsigned group, struct missed_writes_range *ret)
{
    uint64_t entry = atomic_load_explicit(&w->node->missed[group], memory_order_relaxed);

    *ret = entry_range(entry);
    return entry != 0 && (w->view->was_away || ((entry & ENTRY_DROPPED) && w->view->copies_all)) &&
           ret->until >= missed_writes_as_of(w);
}

bool
missed_writes_find(const struct worker *w, struct slice key, uint64_t hash,
                   struct missed_writes_range *ret)
{
    return group_find(w, view_quorum_group(w->view, key, hash), ret) &&
           key_filter_has(w->node->missed_keys, hash, missed_since(w));
}

/* Writes the serving owners of the group, with ketama of its first keys. Returns their number. */
static unsigned
group_owners(const struct view *v, unsigned group, uint16_t ret[CLUSTER_OWNERS_MAX])
{
    unsigned count = ring_owners_at(
        v->ring, v->placement == RING_NATIVE ? group : group << KETAMA_SHIFT, ret);
    unsigned serving = 0;

    for (unsigned i = 0; i < count; i++) {
        ret[serving] = ret[i];
        serving += v->node[ret[i]].serving;
    }
    return serving;
}

/* True if the group may have got another primary since the version `from`, and the node at that
 * index may hold keys of it. */
static bool
group_may_have_moved(const struct worker *w, unsigned group, uint16_t holder, uint64_t from)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned count;
    bool holds;

    if (w->view->placement != RING_NATIVE) { /* a group has several primaries */
        return from <=
               store_version_at(w->node->store, w->peers->ring_since + MISSED_WRITES_NOTICE);
    }
    count = group_owners(w->view, group, owner);
    holds = count == 0;
    for (unsigned i = 0; i < count && owner[0] != w->view->self; i++) {
        holds |= owner[i] == holder;
    }
    return holds;
}

uint64_t
missed_writes_until(const struct worker *w, uint16_t holder)
{
    struct missed_writes_range range;
    uint64_t until = 0;

    for (unsigned group = 0; group < CLUSTER_PARTITIONS; group++) {
        if (group_find(w, group, &range) && range.until > until &&
            group_may_have_moved(w, group, holder, range.from)) {
            until = range.until;
        }
    }
    return until;
}

void
missed_writes_prune(struct worker *w)
{
    for (unsigned group = 0; group < CLUSTER_PARTITIONS; group++) {
        _Atomic uint64_t *entry = &w->node->missed[group];
        uint16_t owner[CLUSTER_OWNERS_MAX];

        if (atomic_load_explicit(entry, memory_order_relaxed) != 0 &&
            (group_owners(w->view, group, owner) == 0 || owner[0] != w->view->self)) {
            atomic_store_explicit(entry, 0, memory_order_relaxed);
        }
    }
}
