/*
 * isolation.h - decides whether a node has found its cluster, and whether its seeds lead there.
 *
 * A node with seeds starts isolated. That ends when it meets a member that is not isolated.
 * At the start of a whole cluster there is none. The isolation then ends once each of the nodes has
 * reached a majority of its seeds, or of the members of its last run. It counts itself among them.
 * Most members of the last run do not wait for the rest to get that far.
 *
 * A node that needs no other one cannot tell its first start from a restart. It stays isolated
 * until it meets a member, or until former members have had the time to call it.
 *
 * Nodes that reach too few seeds may found a cluster without them (CLUSTER_FOUNDED). They are then
 * not isolated, but their search goes on: the real cluster may run behind a cut. Until SEARCH_DONE
 * they grant no lock, and they forget their removals if they meet that cluster.
 *
 * Tested in t/unit/cluster/isolation.c and t/scenarios/isolation.py.
 */
#pragma once
#include "cluster/view.h"

#define ISOLATION_PEERS 16u
#define ISOLATION_SEEDS 256u

struct isolation_peer {
    struct addr addr;
    node_id id;
};

/* What a node has learned about the address of a seed. */
struct isolation_seed {
    bool has_failed : 1;   /* a call has ended without an answer */
    bool refuses : 1;      /* the last call was refused */
    bool has_answered : 1; /* a member has had the address */
    bool is_gateway : 1;   /* a gateway has named the address as its own */
};

/* Starts zeroed. The caller keeps the seeds, unresolved and the former members current. */
struct isolation {
    struct addr seed[ISOLATION_SEEDS]; /* the first listed one comes first */
    struct isolation_seed known[ISOLATION_SEEDS];
    size_t seed_count;
    unsigned unresolved;                           /* names and files with a failed lookup */
    struct isolation_peer former[ISOLATION_PEERS]; /* members of the last run, with this node */
    unsigned former_count;
    struct isolation_peer answer[ISOLATION_PEERS]; /* a member may have several addresses */
    unsigned answer_count;
};

/* Replaces the seeds, and keeps what is known about those that stay. */
void isolation_set_seeds(struct isolation *s, const struct addr *addr, size_t count);
/* Notes which node has answered a call; 0: none. */
void isolation_note(struct isolation *s, const struct addr *called, node_id id);
/* Notes that a call was refused. Call after isolation_note(). */
void isolation_note_refusal(struct isolation *s, const struct addr *called);
/* Notes a gateway's address. A seed there is not missing while it refuses calls. */
void isolation_note_gateway(struct isolation *s, const struct addr *addr);
/* Notes which seeds are members. Returns true if a seed has never been one. */
bool isolation_note_members(struct isolation *s, const struct view *v);
/* Lists the seeds that were called and have never answered, as far as they fit. */
void isolation_print_missing(const struct isolation *s, const struct view *v, char *out,
                             size_t size);

/* Returns what this node has to announce next. */
enum member_search isolation_next(const struct isolation *s, const struct view *v);
/* The same for a node that needs no other one. may_be_called: it has only just started. */
enum member_search isolation_next_of_first(const struct view *v, bool may_be_called);

/* On which ground an isolated node may found a cluster without its missing seeds. */
enum isolation_ground {
    GROUND_NONE,
    GROUND_FIRST_SEED, /* it is alone and the first seed, and all other seeds refuse */
    GROUND_MET,        /* it has met another node, and one of the live nodes is a seed */
    GROUND_FOUNDED,    /* another node has done so */
};

enum isolation_ground isolation_find_ground(const struct isolation *s, const struct view *v);
/* True if a seed is a live member, which may be this node. */
bool isolation_has_live_seed(const struct isolation *s, const struct view *v);
/* True if a seed may be another node. */
bool isolation_has_other_seed(const struct isolation *s, const struct view *v);
/* Judges the seeds of a node or gateway that has the setting join. */
enum cluster_join isolation_judge_seeds(const struct isolation *s, const struct view *v);
/* Returns a seed that is down, and will call no other node when it starts; else NULL. */
const struct addr *isolation_find_stopped_seed(const struct isolation *s, const struct view *v);
/* True if this node is isolated. On a gateway: if all live nodes that it knows are. */
bool isolation_holds(const struct view *v);
/* True if this node is isolated, or has founded a cluster without its missing seeds. */
bool isolation_searches(const struct view *v);
/* True if this node needs no other one, is alone, and waits for the calls of former members. */
bool isolation_awaits_calls(const struct view *v);
/* True if this node searches because it or a live peer has reached too few seeds, and not only
 * for a short wait. The real cluster may then be granting the same locks. */
bool isolation_lacks_seeds(const struct view *v);

/* The same as isolation_holds(), but false for a gateway that knows no live node yet. */
bool isolation_is_known(const struct view *v);

enum isolation_removal { REMOVAL_RUNS, REMOVAL_WAITS, REMOVAL_IS_REFUSED };

/*
 * Judges a flush or a deletion by prefix. Invariant: one that was received during an isolation
 * never runs on a node that was met later. So it is refused, unless the only live node needs no
 * other one. It then waits for the end of the isolation, and runs if that node is still alone.
 *
 * was_isolated: the command has waited in the input while isolation_is_known() was true.
 */
enum isolation_removal isolation_judge_removal(const struct view *v, bool was_isolated);
