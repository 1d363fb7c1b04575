/*
 * start_plan.h - decides what a starting node does, and what the records of its files are worth.
 *
 * Invariants:
 *
 * - A node waits only for seconds, or for a running node that makes progress. The exception is a
 *   node that all others lock out.
 * - Above level one, a restored record is served only if no majority that served later can have a
 *   newer one. Until then it is hidden: its key misses and can be written, and the record is kept.
 * - A node that was alone, or has the files of another cluster, removes no record of the cluster.
 * - A node that stops does not give its files up for another cluster. Its next start decides.
 *
 * An absent minority that has served on its own cannot be told from one that was down. Its writes
 * are those of a split, so a majority waits for its return only for START_HIDES. A minority that
 * runs announces its writes, and they are awaited.
 *
 * Pure. doc/dev/architecture.md has the rules. Tested in t/unit/cluster/start_plan.c and by
 * t/sim/starts.
 */
#pragma once
#include "base/clock.h"
#include "types/pools.h"

#define START_LEVELS   (WRITE_LEVEL_QUORUM + 1)
#define START_HIDES    (30 * USEC_PER_SEC) /* for absent nodes: machines do not start all at once */
#define START_SECONDS  7                   /* until it serves, if no other node does */
#define START_DISPUTES (60 * USEC_PER_SEC) /* for most nodes of its own cluster, beside another */

enum start_action {
    START_WAIT,
    START_TELL,     /* use the saved ring if it is the later one, and give it to the others */
    START_MARK,     /* hide the doubtful records; it has to precede serving */
    START_DISCARD,  /* remove all records */
    START_RESUME,   /* serve by the entry of the last run */
    START_RESYNC,   /* enter the ring, and copy from the nodes that serve */
    START_FOUND,    /* serve first; the others resync from this node */
    START_STAY,     /* outrank the other cluster */
    START_GIVE_WAY, /* follow the other ring if it is the higher one */
};

/* Of the records that no other node has confirmed. */
enum start_worth {
    START_TO_VERIFY,    /* their primaries judge them */
    START_HIDDEN,       /* they are kept, but neither served nor offered */
    START_IF_CONFIRMED, /* they are dropped */
    START_YIELDING,     /* the cluster's records replace them; this node forgets its removals */
    START_FOREIGN,      /* the same, and those from its files are dropped */
};

enum start_reason {
    START_ORDINARY,
    START_SEEKS,       /* its seeds may yet answer */
    START_LOCKED_OUT,  /* the nodes that run reject its keys */
    START_NEEDS_RING,  /* a running member has a ring that this node lacks */
    START_GATHERS,     /* for the nodes of its last run, or for their rings */
    START_FOLLOWS,     /* a member with files is about to serve */
    START_OUTAGE,      /* it goes on without some nodes of its last run */
    START_NOT_IN_RING, /* the cluster has gone on without the run of its memory file */
    START_NONE_RAN_ON, /* no node can vouch for its memory file */
};

/* Restored records are of the last run, or were still hidden when that run ended. */
enum start_tier { START_LAST, START_EARLIER, START_TIERS };

enum start_presence {
    START_GONE,     /* it was drained, forgotten or superseded, or has lost its files */
    START_ABSENT,   /* it is down or unknown, and may return */
    START_STARTING, /* it has not entered the ring in this run */
    START_SYNCING,
    START_SERVING,
};

/* A summary of another node. */
struct start_member {
    enum start_presence presence;
    bool has_served[START_TIERS]; /* at the end of that run of this node, or after it */
    bool was_placed;              /* the saved ring has it */
    bool has_run_on;              /* it is the process of that time */
    bool is_live;
    bool is_replaced; /* the ring in use gives its keys to others */
    bool hides;       /* it has yet to offer its restored records above level one */
    bool is_behind;   /* the same, and other nodes have served after it */
    bool compares;    /* it serves, and may lack keys at level one */
};

/* What the members that have served in a tier do now. */
struct start_awaited {
    unsigned gone, absent;
    unsigned returning; /* they run, but do not serve yet */
    unsigned offering;  /* those of them that have yet to offer their records above level one */
    unsigned hiding, behind, comparing; /* of those that serve */
};

struct start_tally {
    struct start_awaited of[START_TIERS];
    unsigned placed;  /* other nodes of the saved ring */
    unsigned unheard; /* those that may have served on their own, and have not told */
    unsigned lost;    /* ... and never will */
    bool has_run_on;  /* one of them has not restarted */
    bool lacks_live;  /* a member that may return is down */
};

/* A ring of another cluster than this node's, or its first ring. */
struct start_rival {
    bool is_met;
    bool disputes_files; /* this node's files are of a cluster that has had no majority since */
    bool runs;           /* most of its nodes do */
    bool is_below_saved; /* the saved ring outranks it */
    bool is_premature;   /* its nodes are isolated, or have probably lost their files */
    bool is_remnant;     /* it outranks this node's ring, which has more running nodes */
    bool self_was_alone; /* or isolated, or in a premature cluster */
};

/* A node's files are of a cluster that has had no majority since the node started. */
struct start_claim {
    uint64_t cluster; /* 0: no claim */
    usec_t until;     /* it waits for that majority */
};

enum start_stage {
    START_GATHERING,
    START_TOLD,    /* it has given the saved ring to the others */
    START_ENTERED, /* it resyncs or serves */
};

struct start_question {
    /* Its files. */
    bool has_place;   /* a data directory with a ring that it was part of */
    bool has_memory;  /* a memory file or flash file, which it has yet to keep or discard */
    bool was_behind;  /* other nodes served on after its last run */
    bool has_crashed; /* so it cannot know whether they did */
    bool exceeds_one; /* some keys have a higher level */
    unsigned replicas;

    /* This run. */
    enum start_stage stage;
    usec_t second;   /* a second, or longer by the gossip profile */
    usec_t waited;   /* since its files were loaded */
    usec_t unserved; /* in the ring, while no node serves */
    usec_t in_stage;
    usec_t unchanged; /* since the last change of the ring */
    bool seeks;       /* the time for its seeds is not over */
    bool has_met;     /* another node's state has arrived, or it needs none */
    bool is_locked_out;
    bool serves;
    bool stops;
    bool is_marked;    /* the doubtful records are hidden */
    bool is_comparing; /* it has yet to compare the keys above level one */
    bool was_hidden;   /* by the last answer, above level one */
    bool shows_one;    /* an earlier answer has ended the doubt at level one */
    bool is_judged;    /* the records above level one have had their verdicts */

    /* The ring in use. */
    bool has_ring;
    bool has_entry;
    bool entry_is_kept; /* it is that of the saved ring, in which this node served */
    bool is_saved_ring;
    bool is_draft;      /* of a minority */
    bool names_primary; /* another node, which may serve before gossip says so */

    /* The other nodes. */
    bool others_serve;
    bool others_went_on;  /* a running node makes the saved ring obsolete */
    bool others_hide;     /* a serving node does */
    bool others_lead_one; /* a running node has yet to offer the writes of its minority, */
    bool others_lead_all; /* ... also those at level all */
    bool all_are_back;    /* the former primaries have restarted, */
    bool with_same_ring;  /* ... and have saved the same ring */
    bool all_are_running; /* the same, with or without their files */
    bool member_has_ring; /* and may soon serve by it */
    bool member_precedes; /* it is to serve first if none does */
    struct start_tally tally;
    struct start_rival rival;
};

struct start_answer {
    enum start_action action;
    enum start_reason reason;
    enum start_worth worth[START_TIERS][START_LEVELS];
    usec_t hides_for; /* at most; INT64_MAX: until other nodes are back or given up */
    usec_t valid_for; /* then the time alone changes it; INT64_MAX: never */
};

/* Adds a member to the question. Call after setting q->serves and q->has_crashed. */
void start_plan_add(struct start_question *q, const struct start_member *m);
struct start_answer start_plan_decide(const struct start_question *q);
/* True if two nodes serve apart for now, because either may have a wrong data directory. As members
 * of one cluster with two rings, they could neither vote nor replicate. */
bool start_plan_keeps_apart(struct start_claim a, struct start_claim b, usec_t now);
