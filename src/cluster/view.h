/*
 * view.h - gives workers an immutable snapshot of the cluster: nodes, ring and key routing.
 *
 * Membership builds a view whenever a member or the ring changes, and passes it to every worker.
 * Reading takes no lock. Any thread.
 */
#pragma once
#include "base/slice.h"
#include "cluster/ring.h"
#include "cluster/start_plan.h"
#include "types/crash_times.h"
#include "types/member_level.h"

#define VIEW_NO_NODE 0xffffu /* node index: none */

struct view_node {
    struct member_info info;
    enum member_state  state;
    bool               in_ring;     /* is in the current ring */
    enum ring_state    place;       /* state of its ring entry */
    bool               in_next;     /* is in the next ring, which applies once all resyncs finish */
    bool               serving;     /* serves as a primary: its entry is UP or LEAVING */
    bool               is_demoted;  /* it is slow, and only a replica or out of the ring */
    bool               hands_over; /* was the primary, by view->before, of keys of this node */
    usec_t             since;       /* time of day at which the state began */
    usec_t             live_since;  /* the same, but a suspicion does not count as a change */
    struct crash_times crashes;     /* that this node has seen since its last clean stop */
    usec_t             entry_stamp; /* stamp of its ring entry; 0: none */
    uint64_t           known_as;    /* its run and stamp when it last served beside this node;
                                       0: it was out */
    uint64_t           complete_as; /* its run, stamp and ring in this node's last complete ring
                                       (membership_stand_in.h) */
    bool               is_behind;   /* they differ now, so it may lack what this node knew then,
                                       and this node's return has yet to repair that */
    bool               has_stayed;  /* since it last had all that this node knew, neither has
                                       restarted, and this node has served in one ring */
    bool               is_unchanged; /* they are still those of complete_as */
    bool               has_served;  /* with this run and stamp, in every view since that ring */
    bool               is_superseded; /* it is dead and off the ring, and another node has brought
                                         its capacity back. Not for majorities or repairs */
};

#define VIEW_PAST_MAX    8u
#define VIEW_SURE_MARGIN (5 * USEC_PER_SEC) /* by which sure_until may be early */

/* Which writes that this node has seen may be lacking on the nodes that are behind. Those may have
 * handed their older values to any node, so a resync repairs all (repair.h). */
enum view_lag {
    VIEW_LAG_NONE,
    VIEW_LAG_NOTED, /* those of the keys in node/replication/missed_writes.h */
    VIEW_LAG_ANY,
};

/* If only some keys have the level one, a resync takes two rounds. Sessions and locks are then
 * safe long before a large cache is copied. */
enum view_part {
    VIEW_PART_WHOLE,
    VIEW_PART_PRIORITY, /* the first round: only the keys at all and quorum */
    VIEW_PART_REST,     /* the second one: all keys, but those only by their versions */
};

/* Rings that this node has used since its last ownership walk (ownership.h). */
struct view_past {
    struct ring *ring, *next;
    uint64_t     ring_id;
    bool         has_orphans;
    uint16_t     self;
};

/* This node serves in place of one other node: node/replication/resync/stand_in.h. */
struct view_stand_in {
    node_id  absent; /* 0: it does not, or more has changed since that node stopped serving */
    uint32_t ring;   /* view->complete_ring of that moment */
    usec_t   since;
};

#define VIEW_AWAITED_NAMED 3U

/* The nodes for which records are hidden: the absent ones, or else one that is returning. */
struct view_awaited {
    node_id id[VIEW_AWAITED_NAMED]; /* the first of them; 0: none */
    uint64_t count;
};

/* What the unverified records of its files are worth: node/replication/resync/restored.h. */
struct view_restored {
    enum start_worth worth[START_TIERS][START_LEVELS];
    uint64_t earlier_until; /* the highest version of START_EARLIER */
    bool is_open;           /* those above level one have had no verdict yet */
    bool has_handed_over;   /* the same, and its last run ended with a complete handover */
    bool has_lost_place;    /* a later ring has given its keys to others, or a lost one may have */
    bool may_lose_place;    /* no voters have confirmed the ring, so a later one may have done so */
    bool is_awaited;        /* another node may be hiding records until this one has compared */
    bool is_foreign;        /* the files were those of another cluster */
    bool marks;             /* it is about to resume, and hides the doubtful ones first */
    bool awaits_offers;     /* it has taken over before the keys at level one were compared */
    struct view_awaited awaited;
    usec_t hidden_until;    /* at the latest; INT64_MAX: until those are back or given up */
    usec_t one_until;       /* the same at level one; 0: until a node has compared */
    usec_t serves_by;       /* the end of its wait for other nodes, if none serves */
};

static inline bool
view_restored_has_doubts(const struct view_restored *r)
{
    static const enum start_worth none[START_TIERS][START_LEVELS];

    return memcmp(r->worth, none, sizeof none) != 0;
}

/* What a node that keeps its keys hands over all the same: node/replication/resync/parting.h. */
struct view_parting {
    uint64_t pools[(POOLS_IDS + 63) / 64]; /* by id: above level one, and the others have room */
    bool is_due;                           /* there is such a pool */
    bool lacks_room;                       /* for another pool above level one */
};

#define VIEW_QUORUM_WORDS (CLUSTER_PARTITIONS / 64)

/* Which keys this node may serve at level quorum, by groups: see view_quorum.h. */
struct view_quorum {
    bool             has_leases;  /* voters decide the ring; else the rest does not apply */
    bool             is_used;     /* a member has keys at level quorum */
    bool             is_agreed;   /* by all bits of agreed[] */
    bool             owns_orphans; /* it is an owner of an orphaned group */
    bool             is_waiting;  /* it owns a group that has changed since it was agreed */
    bool             follows;     /* no lease holder uses an earlier ring than its last one */
    bool             lacks_lease; /* the voters do not answer */
    bool             is_overdue;  /* commands have waited long enough for a lease or an epoch */
    uint16_t         owners_max;  /* with a witness: nodes with keys in the ring; else 0 */
    uint64_t         doubts;      /* consensus_status.doubts */
    struct vote_ring ring;
    /* No other lease holder serves the group, and this node is verified. */
    uint64_t         agreed[VIEW_QUORUM_WORDS];
    /* No owner has served the group at some time, and since then at most half of them have. An
     * owner that began to serve meanwhile may lack acknowledged writes. */
    uint64_t         orphaned[VIEW_QUORUM_WORDS];
    /* The group has new or returned owners that may not have copied it yet. If an owner fails
     * meanwhile, the group counts as orphaned: that failure may have come first. */
    uint64_t         moved[VIEW_QUORUM_WORDS];
    bool             is_settled; /* consensus_status.is_settled; it clears moved[] */
    /* This node had every acknowledged write of the keys that it owns up to this time, except in
     * the groups that it has gained or lost since. 0: never. INT64_MAX: it still has. */
    usec_t           complete_until;
    uint64_t         changed[VIEW_QUORUM_WORDS];
};

/* A key is stored by its owners in both ring and next. The first owner in ring that serves is
 * its primary: it executes the key's commands and replicates to the others. */
struct view {
    uint64_t          number;      /* rises from 1 */
    uint64_t          ring_number; /* number of the first view with these ring entries */
    uint64_t          held_number; /* number of the last view that required an ownership walk */
    uint32_t          ring_ops;
    uint64_t          ring_digest; /* views with equal digests agree on every key's primary */
    usec_t            ring_stamp;  /* highest stamp of the ring entries */
    struct ring_entries *entries;  /* for gateways; owned. NULL: the view has no ring yet */
    bool              is_gateway;  /* node[self] is a gateway, and no member: gateway/gateway.h */
    uint64_t          state_digest; /* of a gateway: names the state that it is made of */
    uint16_t          self;        /* index of this node; VIEW_NO_NODE if it is no member */
    uint16_t          count;
    enum ring_placement placement;
    unsigned          replicas;    /* copies of a key, at most */
    struct ring_terms terms;       /* next has their placement and replicas if is_reshaping */
    bool              is_reshaping; /* they are new and not suspended, and all entries are UP */
    struct cluster_config config;  /* the values in force; unknown: this node's own apply */
    struct rights_news rights;     /* what narrows the rights that those give */
    uint64_t          asked;       /* the node_config.changes that this node has announced */
    struct ring      *ring;        /* over the nodes in the ring; its indices are those of node[] */
    struct ring      *next;        /* the next ring; equals ring if no keys are moving */
    uint64_t          ring_id; /* digest of what ring is made of */
    uint64_t          next_ring_id; /* the same of next: the target of all resyncs */
    uint64_t          owners_id; /* like ring_id, without the addresses if they move no key */
    bool              waits;       /* in a ring barrier: this node executes no commands */
    struct view      *before;      /* if waits: it still serves its keys of this view; may be
                                      NULL */
    usec_t            paused;      /* the last pause of the process that it takes into account */
    bool              minority;    /* it reaches no majority of the ring, or still skips nodes */
    bool              fallback;    /* any serving node may take a key that has no serving owner */
    bool              orphans;     /* some keys have no serving owner */
    uint64_t          copies;      /* not 0: the resync round to run; a new number restarts it */
    enum view_part    part;        /* of that round */
    bool              copies_all;  /* the resync includes the keys that it already owns */
    bool              fills;       /* the same, but the copies that it has are current */
    usec_t            told_from;   /* a sender with an older entry stamp for this node does not
                                      know of its resync yet */
    bool              lacks;       /* it needs a resync, now or later */
    usec_t            sure_until;  /* it probably has the values that are older than this time */
    usec_t            degraded_at; /* since when it may have missed writes; 0: it has not */
    usec_t            in_sync_at;  /* when it last ceased to be degraded; 0: never */
    usec_t            split_at;    /* since when a member, even a replaced one, may have missed
                                      its writes; not before it had seeds or members */
    usec_t            unflushed_at; /* the same of its flush_all; it is earlier in a merge */
    usec_t            grown_at;    /* an older flush_all that it lacks is a new node's; 0: none */
    enum view_lag     lag;
    bool              has_repaired; /* this round repeats a complete one, for copies without room */
    bool              lags_since_split; /* a node may have been behind before degraded_at */
    uint64_t          former[VIEW_QUORUM_WORDS]; /* with VIEW_LAG_ANY: groups (view_quorum.h) of
                                                    keys that it has served, but does not own */
    usec_t            former_since; /* their owners have its writes from before this; 0: unknown */
    bool              was_away;    /* it has unverified records from before it began to serve */
    const struct view *saved;      /* the ring of its last run, with the runs of that time; may be
                                      NULL. Membership owns it */
    struct view_restored restored;
    bool              has_hider;   /* a live member announces CLUSTER_HIDES */
    bool              has_drained; /* it has handed over and left the ring; until it is in sync */
    bool              has_missed;  /* the same, or from before a report of missed updates */
    bool              is_foreign;  /* its unverified records are those of another cluster */
    bool              will_return; /* it steps down, and keeps its records for its return */
    bool              keeps_keys;  /* it stops, and the other nodes have no room for its keys */
    struct view_parting parting;
    bool              drains;      /* it steps down, and leaves the ring */
    bool              keeps_deletions; /* a member may come back with old records */
    uint64_t          compare_round;   /* a new number: all other nodes are to compare */
    uint32_t          complete_ring;   /* names the last ring in which all nodes served and this one
                                          had verified its records; 0: none, or it has lost some */
    struct view_stand_in stand_in;
    uint16_t          past_count;
    bool              past_lost;   /* past[] is incomplete: overflow, or view_lose_past() */
    struct view_past  past[VIEW_PAST_MAX];
    struct view_quorum quorum;
    struct view_node  node[];      /* sorted by id */
};

/*
 * Builds a view from the members' info, state and since; any order, unique ids. A ring node that is
 * not among them appears as MEMBER_DEAD with a zero address. The ring takes hosts, ports, weights
 * and zones from its entries. The default placement is native with one owner. Returns NULL if out
 * of memory. Free with view_free().
 */
struct view *view_new(uint64_t number, node_id self, const struct view_node *members, size_t count,
                      const struct ring_entries *ops);
/* The same, but shares unchanged rings with `before` (NULL is allowed), so that member changes
 * are cheap. One thread must free both views, in any order. */
struct view *view_next(const struct view *before, uint64_t number, node_id self,
                       const struct view_node *members, size_t count,
                       const struct ring_entries *ops);
/* Returns a copy with another number, to modify before publishing; NULL if out of memory. */
struct view *view_copy(const struct view *before, uint64_t number);
/* Clears the past, after the ownership walk. */
void view_forget_past(struct view *v);
/* This node may have missed writes: all its records of other primaries are to be compared. */
void view_lose_past(struct view *v);
/* Keeps a copy of before as v->before, and sets hands_over.  No effect if out of memory. */
void view_take_over(struct view *v, const struct view *before);
void view_free(struct view *v);

/* Returns the number of dead members that are not superseded, in the ring or not. */
unsigned view_dead_count(const struct view *v);

/* True if the node is dead and removed from the ring. It gets no links and no requests. */
static inline bool
view_node_is_replaced(const struct view_node *n)
{
    return n->state == MEMBER_DEAD && !n->in_ring && !n->in_next;
}

/* True if a node of a saved view is gone for good, or has lost its files or drained since. is: the
 * same node in the current view, or NULL. */
static inline bool
view_node_is_gone(const struct view_node *was, const struct view_node *is)
{
    return !is || !is->in_ring || is->info.first_run > was->info.nonce ||
           (is->state >= MEMBER_DEAD && !is->in_next);
}

/* True if the node counts as dead only until its data links work. It keeps its links. */
static inline bool
view_node_is_unreachable(const struct view_node *n)
{
    return n->state == MEMBER_DEAD && (n->info.features & CLUSTER_UNREACHABLE) != 0;
}

/* True if the node is given up for now.  One that is still a primary may well be alive. */
static inline bool
view_node_is_out(const struct view_node *n)
{
    return (n->state >= MEMBER_DEAD || n->place == RING_SYNCING_DISPUTED) && !n->serving;
}

/* True for a node without keys that is away, and keeps its entry. It holds up no move of keys. */
static inline bool
view_node_is_idle(const struct view_node *n)
{
    return n->info.weight == 0 && n->place == RING_SYNCING;
}

/* True if the node has announced that it will give up its keys: it stops, or it is slow. */
static inline bool
view_node_steps_down(const struct view_node *n)
{
    return n->info.phase == PHASE_DRAINING || (n->info.features & CLUSTER_SLOW) != 0;
}

/* True if the node fetches the keys that it takes over from one that stops: copy_fetch.h. */
static inline bool
view_node_takes_over(const struct view_node *n)
{
    return n->serving && n->state < MEMBER_DEAD && n->info.weight > 0 &&
           n->info.phase != PHASE_DRAINING && (n->info.features & CLUSTER_PARTIAL) != 0;
}

/* True unless the index is that of a gateway in its own view. */
static inline bool
view_is_member(const struct view *v, uint16_t i)
{
    return !v->is_gateway || i != v->self;
}

/* Returns the number by which a node assigns a worker's link to one of its own workers. Gateways
 * often have a single worker, so each begins at another number. */
static inline uint16_t
view_link_number(const struct view *v, unsigned worker)
{
    return (uint16_t)(worker + (v->is_gateway ? v->node[v->self].info.id : 0));
}

/* The index of a node, or VIEW_NO_NODE. */
uint16_t view_find(const struct view *v, node_id id);
/* Returns the node itself, or NULL.  v may be NULL. */
const struct view_node *view_find_node(const struct view *v, node_id id);
/* Orders two struct view_node by their IDs, for qsort(). */
int view_order_nodes(const void *a, const void *b);
/* Formats the name of a node as cluster_member_name() does, or its ID if v is NULL or lacks it. */
const char *view_name(const struct view *v, node_id id, char out[CLUSTER_NAME_MAX]);

/* Returns the key's primary: its first serving owner in ring, else in next, else the fallback
 * node, else VIEW_NO_NODE. With one replica, a dead owner's keys have no primary until its entry
 * changes. hash is store_hash(key), which is XXH3. */
uint16_t view_primary_other(const struct view *v, struct slice key, uint64_t hash);
static inline uint16_t
view_primary(const struct view *v, struct slice key, uint64_t hash)
{
    uint16_t owner = ring_owner(v->ring, key, hash);

    if (__builtin_expect(owner != VIEW_NO_NODE && v->node[owner].serving, 1)) {
        return owner;
    }
    return view_primary_other(v, key, hash);
}

/* Returns the next ring if its positions are those of the current one, and else the current one.
 * While the placement changes, only the key itself tells its next owners. */
static inline const struct ring *
view_next_alike(const struct view *v)
{
    return v->is_reshaping && v->terms.next_placement != v->placement ? v->ring : v->next;
}

/* Returns the primary of the keys at a position of the ring. */
uint16_t view_primary_at(const struct view *v, uint32_t position);

#define VIEW_REPLICAS_MAX (2 * CLUSTER_OWNERS_MAX)

/* Writes the key's current owners, then its future ones. Returns their number. */
unsigned view_replicas(const struct view *v, struct slice key, uint64_t hash,
                      uint16_t ret[VIEW_REPLICAS_MAX]);
/* True if this node is one of them, or the fallback. */
bool view_holds(const struct view *v, struct slice key, uint64_t hash);
/* True if the node at this index has to resync the key: it owns the key but does not serve, or
 * owns it only in the next ring. all: it requests every key that it owns. */
bool view_lacks(const struct view *v, uint16_t place, struct slice key, uint64_t hash, bool all);
/* The same for the keys at a position, by view_next_alike(). */
bool view_lacks_at(const struct view *v, uint16_t place, uint32_t position, bool all);

/* True if this node executes commands. */
static inline bool
view_is_serving(const struct view *v)
{
    return v->self != VIEW_NO_NODE && v->node[v->self].serving;
}

/* True if the next ring gives keys to this node that this one does not. */
bool view_gains(const struct view *v);
/* True if the node at this index has been full, and becomes the primary with the next ring. Even
 * as a replica it has only some of these keys, so its resync includes them. position and
 * next_position: of the keys in each ring. */
bool view_inherits_at(const struct view *v, uint16_t place, uint32_t position,
                      uint32_t next_position);
/* True if that holds for this node at any position. */
bool view_inherits(const struct view *v);
/* True if only the next ring makes this node the first owner of some keys. */
bool view_is_promoted(const struct view *v);
/* True if the current ring has an owner that serves the keys at a position. */
bool view_has_serving_owner(const struct view *v, uint32_t position);
/* True if some keys have none. */
bool view_has_orphans(const struct view *v);

/* The highest role that a node has for keys that it has not copied. */
enum view_under_replicated { VIEW_UNCOPIED_NONE, VIEW_UNCOPIED_REPLICA, VIEW_UNCOPIED_PRIMARY };
/* Looks for such keys among those that v newly gives to this node. copied: its resync for the
 * view before was complete. */
enum view_under_replicated view_under_replicated(const struct view *v, const struct view *before,
                                                 bool copied);

/* True if this node has returned, and has yet to repair nodes that are behind. */
static inline bool
view_owes_repair(const struct view *v)
{
    return v->lag != VIEW_LAG_NONE && v->has_missed;
}

/* True if an ownership walk is pending. */
static inline bool
view_has_past(const struct view *v)
{
    return v->past_count > 0 || v->past_lost;
}

/* True if this node has owned the key in all past rings. */
bool view_has_held(const struct view *v, struct slice key, uint64_t hash);
/* True if only the next ring has changed, and all nodes of the current one serve. A key that this
 * node has ceased to hold is then still with its owners. */
bool view_has_same_owners(const struct view *v);
