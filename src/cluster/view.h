/*
 * view.h - the cluster as a worker sees it: an immutable table of nodes and the ring over them.
 *
 * Control makes a view whenever a member or the ring changed and hands it to every worker; nothing
 * in it changes afterwards, so reading takes no lock.  Any thread.
 */
#pragma once
#include "base/slice.h"
#include "cluster/ring.h"
#include "types/cluster.h"

#define VIEW_NOBODY 0xffffu /* as an index of nodes */

struct view_node {
    struct member_info info;
    enum member_state  state;
    bool               in_ring; /* has a place in the ring */
    enum ring_state    place;   /* ... of this kind, or in the next one */
    bool               in_next; /* will have one when all have the copies that they are to hold */
    bool               acts;    /* executes commands: a place that is UP or LEAVING */
    bool               hands_over; /* was the primary, by view->before, of keys of this node */
    usec_t             since;   /* time of day at which the state began */
    usec_t             fact;    /* stamp of what the ring says of it; 0: nothing */
};

#define VIEW_PAST_MAX 8u

/* What this node held copies by, since it last got rid of what belongs to others. */
struct view_past {
    struct ring *ring, *next;
    uint16_t     self;
};

/*
 * A key's copies lie on the nodes that ring and next name for it: on those who hold it, and on
 * those who will.  Who of the first acts executes the key's commands, and tells all the others.
 */
struct view {
    uint64_t          number;      /* rises from 1 */
    uint64_t          ring_number; /* that of the first view with these facts: who owns, who acts */
    uint64_t          held_number; /* ... by which this node holds what it holds */
    uint32_t          ring_ops;
    uint64_t          ring_digest; /* two views with the same one agree on who acts for any key */
    usec_t            ring_stamp;  /* the latest of the ring's facts */
    uint16_t          self;        /* index of this node; VIEW_NOBODY if it is no member */
    uint16_t          count;
    enum ring_placement placement;
    unsigned          replicas;    /* copies of a key, at most */
    struct ring      *ring;        /* over the nodes in the ring; its indices are those of node[] */
    struct ring      *next;        /* over those in the next one; the same if nobody moves */
    uint64_t          ring_places; /* digest of what ring is made of */
    uint64_t          next_places; /* the same of next: the goal of all copying */
    bool              waits;       /* others may still live by older facts: this node executes
                                      nothing until they have said that they do not */
    struct view      *before;      /* ... but for its keys by this view; NULL: there are none */
    bool              minority;    /* it reaches no majority of the ring, or still skips nodes */
    bool              fallback;    /* any node that acts may serve a key whose holders do not */
    bool              orphans;     /* there are keys whose owners all do not act */
    uint64_t          copies;      /* not 0: this node lacks copies that it is to hold, and may read
                                      them; another number: all of them anew */
    bool              copies_all;  /* ... also of those that others know it to hold */
    usec_t            told_from;   /* who tells this node by an older fact about it than this does
                                      not know yet that it started over */
    bool              lacks;       /* it has copies to read, now or once it may */
    usec_t            sure_until;  /* it probably has the values that are older than this time */
    usec_t            degraded_at; /* since when it may have missed writes; 0: it has not */
    bool              was_away;    /* it has unverified records from before it took its place */
    bool              keeps_deletions; /* a member may come back with old records */
    uint64_t          compare_round;   /* a new number: all other nodes are to compare */
    uint16_t          past_count;
    bool              past_lost;   /* ... is not known: too many of them, or view_lose_past() */
    struct view_past  past[VIEW_PAST_MAX];
    struct view_node  node[];      /* in the order of their ids */
};

/*
 * Makes a view of members: their info, state and since; the order does not matter, and no two have
 * one id.  A node that is in the ring but not among them appears as MEMBER_DEAD with the address
 * unknown (all zeroes).  Names, ports, weights and zones of the ring are those of its facts.
 * Without a fact about the placement it is native with one owner.  NULL without memory.  Gives.
 */
struct view *view_new(uint64_t number, node_id self, const struct view_node *members, size_t count,
                      const struct ring_entries *ops);
/*
 * The same, beside a view made earlier (may be NULL): what has not changed is not made again, so
 * that news of a member cost little where the ring is large.  The two share it and are freed in any
 * order, by one thread.
 */
struct view *view_next(const struct view *before, uint64_t number, node_id self,
                       const struct view_node *members, size_t count,
                       const struct ring_entries *ops);
/* The same view with another number, to be changed before anybody sees it.  NULL without memory. */
struct view *view_copy(const struct view *before, uint64_t number);
/* It has no past: the node holds nothing that belongs to others. */
void view_forget_past(struct view *v);
/* This node may have missed writes: all its records of other primaries are to be compared. */
void view_lose_past(struct view *v);
/* Keeps a copy of before as v->before, and sets hands_over.  No effect if out of memory. */
void view_take_over(struct view *v, const struct view *before);
void view_free(struct view *v);

/* Returns the number of dead members, with or without a place. */
unsigned view_dead_count(const struct view *v);

/* True if the node is dead and has no place any more.  It gets no links and no requests. */
static inline bool
view_node_is_replaced(const struct view_node *n)
{
    return n->state == MEMBER_DEAD && !n->in_ring && !n->in_next;
}

/* The index of a node, or VIEW_NOBODY. */
uint16_t view_find(const struct view *v, node_id id);

/*
 * Who executes commands on this key now: the first of its owners that acts; if none of them does,
 * the first that acts of those who will own it; if none of those does, the fallback, which is one
 * of the other nodes.  VIEW_NOBODY: no node does.  hash is store_hash(key), which is XXH3.
 */
uint16_t view_acting_other(const struct view *v, struct slice key, uint64_t hash);
static inline uint16_t
view_acting(const struct view *v, struct slice key, uint64_t hash)
{
    uint16_t owner = ring_owner(v->ring, key, hash);

    if (__builtin_expect(owner != VIEW_NOBODY && v->node[owner].acts, 1)) {
        return owner;
    }
    return view_acting_other(v, key, hash);
}

#define VIEW_HOLDERS_MAX (2 * CLUSTER_OWNERS_MAX)

/* All that hold a copy of the key or are to get one, its owners first; returns how many. */
unsigned view_holders(const struct view *v, struct slice key, uint64_t hash,
                      uint16_t ret[VIEW_HOLDERS_MAX]);
/* True if this node is one of them, or the fallback. */
bool view_holds(const struct view *v, struct slice key, uint64_t hash);
/* True if the node at this place is to hold a copy that it need not have yet: it has no place, or
 * missed something, or the key will be its own only by the next ring.  all: it says that it lacks
 * every copy. */
bool view_lacks(const struct view *v, uint16_t place, struct slice key, uint64_t hash, bool all);

/* True if this node executes commands. */
static inline bool
view_acts(const struct view *v)
{
    return v->self != VIEW_NOBODY && v->node[v->self].acts;
}

/* True if the next ring gives keys to this node that this one does not. */
bool view_gains(const struct view *v);
/* True if there are keys whose owners all do not act. */
bool view_has_orphans(const struct view *v);

/* The highest role that a node has for keys that it has not copied. */
enum view_under_replicated { VIEW_UNCOPIED_NONE, VIEW_UNCOPIED_REPLICA, VIEW_UNCOPIED_PRIMARY };
/* Looks for such keys among those that v newly gives to this node.  copied: it had all its copies
 * by the view before. */
enum view_under_replicated view_under_replicated(const struct view *v, const struct view *before,
                                                 bool copied);

/* True if the ring has changed and what this node holds has not been gone through since. */
static inline bool
view_has_past(const struct view *v)
{
    return v->past_count > 0 || v->past_lost;
}

/* True if this node has held the key through all of the past. */
bool view_has_held(const struct view *v, struct slice key, uint64_t hash);
