/*
 * regions.h - holds what the workers share with the agent that talks to other regions.
 *
 * Each worker queues the changes of the pools that travel in an inbox, and never waits: a full
 * inbox becomes a gap. The agent (node/region/region_agent.h) empties the inboxes, and publishes
 * what pongs, "mr" and the statistics tell. Tested in t/sim/regions.c and t/cluster/regions.py.
 */
#pragma once
#include "node/core/node.h"
#include "node/core/region_facts.h"
#include "node/core/region_queue.h"
#include "types/region.h"

#define REGIONS_REASON_MAX 160u /* bytes, with the NUL */

#define REGIONS_LOST_REPEATS 1u /* in inbox.lost: this region was to repeat a delete */

struct store_record;

struct regions_inbox {
    alignas(64) struct spin lock;
    struct region_queue queue;
    unsigned lost; /* 1 << enum pool_regions, for the pools of changes that are not in the queue */
};

/* Another member that holds keys. */
struct regions_member {
    node_id id;
    uint64_t run;
    bool is_out;                 /* it is dead, or has left */
    bool is_known;               /* the agent's mark while it follows a view */
    struct region_report report; /* the last of that run */
};

/* How this node stands with one region. */
struct regions_row {
    char name[REGION_NAME_MAX + 1];
    enum region_state state;
    char reason[REGIONS_REASON_MAX]; /* printable ASCII; may be empty */
    unsigned percent;                /* of the comparison */
    uint64_t synced_until;   /* a version: each side has the other's earlier changes; 0: unknown */
    uint64_t received_until; /* a version: its stream has brought the earlier changes */
    uint64_t queued;         /* changes that it has not acknowledged */
    bool is_full;            /* further changes are dropped, and a comparison will follow */
    uint64_t gaps;           /* comparisons that have begun, except when new regions meet */
    uint64_t sent_bytes, received_bytes;
    uint64_t sent, checked; /* as in a report: the lowest of all members */
    uint64_t dropped;       /* likewise: the highest */
    uint32_t cluster;       /* the identity of the cluster that the link has last reached, or 0 */
    bool has_rival;         /* another cluster keeps asking under that region's name */
    uint8_t notices;        /* as in its status, and its returns that this region has seen */
    usec_t flushed_for;     /* what is left of this region's REGION_NOTICE_FLUSHED */
};

/* Zeroed: the node has no regions. */
struct regions {
    struct spin lock; /* protects the following, up to the atomic members */
    struct region_report report;
    struct region_status status; /* without the members that depend on the sender or the time */
    unsigned count;              /* of rows; the first is the own region */
    struct regions_row row[REGIONS_MAX];
    struct buf members;      /* of struct regions_member; only the agent adds and removes them */
    unsigned closed_reports; /* pongs since the report has is_closed */
    usec_t rival_at[REGIONS_MAX]; /* when another cluster last asked under a row's name; 0: never */

    _Atomic uint64_t check_until;    /* see node/region/region_marks.h */
    _Atomic uint64_t unlisted_until; /* no other region has listed or accepted this cluster then */
    _Atomic uint64_t view_seen;      /* the agent uses no earlier view; 0: there is no agent */
    _Atomic unsigned hidden_scopes; /* as inbox.lost: regions_check_scope() has met such prefixes */
    _Atomic bool has_ignored;       /* a delete has come for a pool that does not travel here */
    _Atomic bool is_skewed;         /* this node's clock differs from those of all other regions */
    struct region_facts facts;
    /* The one after the workers' own takes the burst of deletes from a stopping member. */
    struct regions_inbox inbox[NODE_WORKERS_MAX + 1];
};

/* Returns NULL if out of memory. */
struct regions *regions_new(void);
void regions_free(struct regions *r);
/* Returns the bytes that the queues may take. Any thread. */
size_t regions_queue_limit(const struct node *n);

/* These run in the worker's thread, and have no effect on a node without regions. */
void regions_queue(struct worker *w, struct region_entry e, struct slice key);
/* Queues a client's change in a pool with regions=writes. Call it if regions_travel(). Returns true
 * if it is a delete in a pool with regions=deletes instead: replicate_deletes.c.
 * is_miss: r is the tombstone of a write that has found no key. It is no delete. */
bool regions_queue_change(struct worker *w, const struct store_record *r, bool is_miss);
/* Queues the deletion of the keys with a prefix, which the store has applied. With an empty prefix,
 * it queues each pool's prefix that is deleted up to that version. */
void regions_queue_deletion(struct worker *w, struct slice prefix, uint64_t version, bool is_flush);
/* Takes the first entry of a scope (types/key_scope.h) that is being deleted. If that is a prefix
 * within a pool, the node has only its hash, and leaves the deletion to a comparison. writer: the
 * tenant's rights, or NULL. */
void regions_check_scope(struct worker *w, uint64_t entry, const struct pool_tenant *writer);

/* Returns the prefix's pool if that travels, and is deleted up to the version. Any thread. */
const struct pool *regions_deleted_pool(const struct node *n, struct slice prefix,
                                        uint64_t version);
/* True if a flush_all of another region empties the pool here. Any thread. */
bool regions_take_flushes(const struct node *n, const struct pool *pool);

/* Writes this node's report into a member's pong. Returns its bytes, or 0. Any thread. */
size_t regions_write_report(struct node *n, char *out);
/* Takes what follows the other figures in a member's pong. Any thread. */
void regions_take_report(struct node *n, node_id from, struct slice bytes);
/* Returns the answer to a region that asks with this name. cluster: the identity of its cluster, 0
 * if it does not know that yet, or NULL if it has release 0.5.0. Any thread. */
struct region_status regions_status(struct node *n, struct slice sender, const uint64_t *cluster,
                                    usec_t now);
/* Copies the rows, and returns their number. Any thread. */
unsigned regions_rows(struct node *n, struct regions_row ret[REGIONS_MAX]);
/* True when the marks and the facts are to be logged. The maintenance thread. */
bool regions_marks_are_due(struct node *n, usec_t now);

/* Returns the bits of inbox.lost for an entry. */
static inline unsigned
regions_lost_with(const struct region_entry *e)
{
    bool has_arrived = e->step == REGION_STEP_AGAIN || e->step == REGION_STEP_WALK;

    if (!region_entry_is_delete(e)) {
        return 1u << POOL_REGIONS_WRITES;
    }
    return has_arrived ? REGIONS_LOST_REPEATS : 1u << POOL_REGIONS_DELETES;
}

/* True if some pool travels. Any thread. */
static inline bool
regions_travel(const struct node *n)
{
    const struct pools *p = settings_pools(n->settings);

    return __builtin_expect(p != NULL && p->has_regions, 0);
}

/* Returns the pool of a key or a prefix, which may be empty; NULL unless it travels. */
static inline const struct pool *
regions_pool_of(const struct pools *p, struct slice key)
{
    const struct pool *pool =
        p != NULL ? &p->pool[key.len > 0 ? pools_id_of(p, key) : POOLS_DEFAULT] : NULL;

    return pool != NULL && pool->regions != POOL_REGIONS_NONE ? pool : NULL;
}

/* True if the key's pool travels in that way. */
static inline bool
regions_carry(const struct node *n, struct slice key, enum pool_regions way)
{
    const struct pool *pool =
        regions_travel(n) ? regions_pool_of(settings_pools(n->settings), key) : NULL;

    return pool != NULL && pool->regions == way;
}

/* Calls region_notices_raise(), and has a new notice logged at once. */
void regions_raise_notice(const struct node *n, enum region_notice notice, uint64_t version);
