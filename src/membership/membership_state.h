/*
 * membership_state.h - defines the state that the membership_*.c files share.
 */
#pragma once
#include "base/buf.h"
#include "base/rng.h"
#include "cluster/agreement.h"
#include "cluster/consensus.h"
#include "cluster/ring.h"
#include "cluster/slow_judge.h"
#include "cluster/swim.h"
#include "cluster/view.h"
#include "membership/gossip_crypto.h"
#include "membership/membership.h"
#include "node/core/slow_nodes.h"
#include "settings/settings.h"
#include "types/metrics.h"

/* A growable array of any element type. */
struct membership_list {
    void  *items;
    size_t count, cap;
};

/* minimum interval of events that unauthenticated senders can trigger */
#define MEMBERSHIP_NOTE_EVERY (10 * USEC_PER_SEC)
/* minimum interval of push/pulls triggered by a differing ring or key ring */
#define MEMBERSHIP_DIFFERS_EVERY (20 * USEC_PER_MSEC)

#define MEMBERSHIP_NEWS_FRESH (2 * USEC_PER_SEC) /* gossip reaches all nodes in this time */
/* added to a ring entry's stamp when the majority replaces the entry */
#define MEMBERSHIP_VERDICT_STEP 64

#define MEMBERSHIP_SKEWS_MAX 8 /* members with clock skew that are tracked at once */

/* A member with a clock skew above max_clock_ahead. */
struct membership_skew {
    node_id id;      /* 0: the slot is free */
    usec_t  ahead;   /* its time of day minus this node's */
    bool    refuses; /* it has refused replicated records */
    usec_t  send_next, warn_next;
};

struct membership_clock {
    struct membership_skew skew[MEMBERSHIP_SKEWS_MAX];
    node_id                slowest;    /* the member of clock_skew.lag */
    usec_t                 refused_at; /* the last refusal that was seen */
    usec_t                 repair_next, warn_next;
};

static inline bool
membership_addr_is(const struct addr *a, const struct addr *b)
{
    return memcmp(a, b, sizeof *a) == 0;
}

/* See membership_votes.c. */
struct membership_votes {
    struct ring_changes request; /* open */
    usec_t              request_at;
    usec_t              stalled_at; /* since when live voters owe it a decision; 0: they do not */
    usec_t              now;     /* of the current call */
};

#define MEMBERSHIP_VOTE_MAX (1 + RING_CHANGES_MAX) /* gossip messages of one vote */

/* The rings in a packet, or in the saved ring. */
struct membership_rings {
    bool                 has_vote;
    struct vote_message  vote;  /* zero if there is none */
    struct ring_entries *used;  /* its GOSSIP_RING messages */
    struct ring_entries *voted; /* its GOSSIP_VOTED messages */
};

/* See membership_config.c. */
struct membership_config_state {
    struct cluster_config asked;     /* by this node's settings, */
    uint64_t              changes;   /* ... as of this node_config.changes */
    usec_t                asked_at;  /* the last of those; 0: none */
    struct cluster_config in_force;  /* by the latest view, the saved ring or the settings */
    struct cluster_config heard;     /* in force on another node */
    struct agreement      agreement; /* of the latest view */
    bool                  needs_leases; /* its target has keys at level quorum */
};

/* See membership_rights.c. */
struct membership_rights {
    struct rights_news heard;  /* by the last push/pull that had other texts */
    uint32_t           digest; /* of those of the latest view */
    const char        *operators; /* as announced */
    bool               may_differ; /* from the digest of a member */
    unsigned           called; /* index in the view */
    usec_t             call_at;
};

/* See membership_disk.c. */
struct membership_disk {
    struct membership_rings votes;        /* of its last run */
    bool                    may_resume;   /* they are valid, and not in use yet */
    uint64_t                given;        /* consensus_status.save, to the driver */
    uint64_t                unsaved;      /* consensus_status.unsaved, when last checked */
    usec_t                  note_next;
};

/* Why this node changes its own ring entry. */
enum change_kind {
    CHANGE_NONE,
    CHANGE_RESYNC,    /* every record may be outdated or belong to another node */
    CHANGE_DEMOTE,    /* the same, for a slow node that still serves */
    CHANGE_CATCH_UP,  /* the resync is complete; one more barrier follows */
    CHANGE_TAKE_OVER, /* it serves after that barrier */
    CHANGE_SERVE,     /* it serves what it has */
    CHANGE_GIVE_UP,   /* it begins to drain, or hands its keys over for a stop */
    CHANGE_DRAINED,   /* it stops serving while other nodes still drain */
    CHANGE_RETIRE,    /* it does not count for the majority any more */
    CHANGE_REMOVE,
};

/* A change that is requested, and not in the ring yet. See membership_self.c. */
struct membership_change {
    enum change_kind kind;
    enum ring_state  state;
    usec_t           first_at, last_at; /* of its requests */
    usec_t           defend_next;       /* it corrects its entry no earlier */
    usec_t           told_from;         /* stamp of the entry that began the resync */
    bool             has_drained;       /* its drain has ended while other nodes still drain */
};

enum barrier_state {
    BARRIER_PASSED,
    BARRIER_SUSPENDS,   /* this node serves no key */
    BARRIER_TAKES_OVER, /* it goes on serving its keys. Unless it drains, only the former
                           primaries of its new keys have to confirm */
};

/* Where the next requests go. */
enum barrier_ask {
    BARRIER_ASK_ALL,
    BARRIER_ASK_NEIGHBOURS,
    BARRIER_ASK_LATER, /* to all, once the neighbours have answered */
};
#define MEMBERSHIP_ASKERS_MAX 64u /* further nodes have to repeat their request */

/* See membership_barrier.c. */
struct membership_barrier {
    enum barrier_state     state;
    enum barrier_ask       ask;
    node_id                cause;  /* the node of the ring entry that has begun it */
    uint32_t               seq;
    usec_t                 since, ask_at;
    unsigned               tries;  /* rounds of requests for this ring */
    uint64_t               digest; /* of the ring to confirm */
    struct membership_list neighbours, confirmed; /* node_id */
    /* The pending request of other nodes. */
    struct gossip_message  question;
    struct addr            questioner;                   /* port 0: there is none */
    struct addr            asker[MEMBERSHIP_ASKERS_MAX]; /* earlier senders of the same request */
    unsigned               asker_count;
    usec_t                 call_next; /* the next push/pull with one that has another ring */
};

/* A stop only moves down this list, and can end in any stage. */
enum stop_stage { STOP_NONE, STOP_ANNOUNCED, STOP_KEEPING, STOP_DRAINING };

enum life_state {
    LIFE_NONE,
#define LIFE(state, ...) LIFE_##state,
#include "membership/membership_life.def"
#undef LIFE
};

enum life_event {
    LIFE_ON_STEP_DOWN, /* its entry lets it resync, or it is demoted */
    LIFE_ON_SERVE,     /* its entry lets it serve */
    LIFE_ON_ANNOUNCE,  /* a temporary stop begins, which may be that of the whole cluster */
    LIFE_ON_KEEP,      /* it begins to hand its keys over, and will return */
    LIFE_ON_DRAIN,     /* it begins to give up its place */
    LIFE_EVENTS
};

/* Whether most other nodes can use its data links; see membership_unreachable.h. */
enum life_reach { UNREACHABLE_NO, UNREACHABLE_GIVES_UP, UNREACHABLE_OUT };

struct membership_life {
    enum life_state state;
    enum stop_stage stage; /* of that state; so is c->self.phase */
    bool stops_early;      /* its stop began before it had joined */
    bool has_left;         /* that stop has ended */
    enum life_reach reach;
    enum { SERVED_NEVER, SERVED_ELSEWHERE, SERVED_HERE } served; /* in this run; in which cluster */
    bool has_met;       /* another node's full state has arrived */
    usec_t join_until;  /* it waits for its seeds until then */
    usec_t taken_until; /* until then, another live node is assumed to have this id */
    bool is_taken;      /* that held at the last step */
    usec_t paused;      /* the last pause of the process that was handled */
    usec_t slept_until; /* after a pause: being declared dead is justified */
};

struct membership_deadline {
    usec_t at;       /* of the whole stop; 0: there is none */
    usec_t until;    /* timeout of the stage */
    unsigned noted;  /* enum membership_unfinished, as bits: have timed out in the stage */
    usec_t moved_at; /* the last progress that has moved the timeouts */
    usec_t acked_at; /* when membership_progress.unacked last changed */
};

/* c->ops, c->digest and c->view belong to this part too. */
struct membership_ring {
    usec_t changed_at;
    struct vote_ring agreed;   /* the voters' ring that the entries come from */
    uint64_t draft;            /* how often they have been changed without the voters */
    uint64_t drafts_ended;     /* how often the voters' ring has replaced a draft */
    bool uses_facts;           /* the entries are gossiped one by one instead */
    struct vote_ring replaced; /* the latest agreed ring that facts have replaced */
    uint64_t view_digest;      /* of the entries that c->view was built from */
    uint64_t applied_digest;   /* the same of the view that all threads have applied */
};

struct membership_others {
    struct membership_list absent; /* the nodes of the ring that are unknown to gossip */
};

struct membership_failover {
    struct membership_list given_up; /* node_id: by an operator, but still in the ring */
    uint64_t drafts_ended;           /* membership_ring.drafts_ended, for that list */
    usec_t resync_next, forget_next, forget_spread;
};

struct membership_barrier_end {
    bool keeps_view;     /* all have confirmed the ring of c->view, which takes keys over */
    bool is_handed_over; /* so have all former primaries of those keys, even dead ones */
    bool has_rival;      /* a primary has not confirmed, so two nodes may serve a key for a while */
};
#define MEMBERSHIP_POLLED_MAX 16u /* a stopping node polls none if more nodes keep running */

/* membership_takeover.c */
struct membership_takeover {
    usec_t   began;    /* the stop or demotion */
    uint64_t earlier;  /* membership_progress.taken_over when it began */
    bool     is_given_up;
};

struct membership_leave {
    bool offers_last;    /* it offers records that no other node may have */
    bool offers_dropped; /* ... or those that a replica has missed */
    unsigned others;     /* nodes that had announced a stop at the last check */
    unsigned polls;      /* times the other nodes were polled since */
    unsigned unanswered; /* answers that the last poll still lacks, */
    struct addr polled[MEMBERSHIP_POLLED_MAX]; /* from these; port 0: none */
};

enum majority_state { MAJORITY_YES, MAJORITY_POLLING, MAJORITY_NO };

/* See membership_majority.c. */
struct membership_majority {
    enum majority_state    state;
    bool                   is_noted; /* a minority, in the log and the metric */
    bool                   has_leases; /* see membership_majority_allows_leases() */
    usec_t                 poll_since, polled_at, poll_next;
    struct membership_list heard;       /* node_id: since the last suspicion */
    usec_t                 skips_until; /* its views skip dead nodes, and it deposes none */
    uint64_t               skipped;     /* digest of those nodes */
};

/* The digest of the GOSSIP_DIGEST that marks a clean stop in a saved ring. */
#define MEMBERSHIP_CLEAN_STOP UINT64_MAX
/* The same for a ring that was saved before this node had repaired the nodes that were behind. The
 * digests in between are those of membership_former_keys.c. */
#define MEMBERSHIP_OWES_REPAIR (MEMBERSHIP_CLEAN_STOP - VIEW_QUORUM_WORDS - 1)
#define MEMBERSHIP_HAD_ALL     (MEMBERSHIP_OWES_REPAIR - 1) /* node.had_all_until follows */
#define MEMBERSHIP_DELIVERED   (MEMBERSHIP_OWES_REPAIR - 2) /* node.delivered_until follows */
#define MEMBERSHIP_HANDED_OVER (MEMBERSHIP_OWES_REPAIR - 3) /* membership_leave_has_handed_over() */
#define MEMBERSHIP_FIRST_RUN   (MEMBERSHIP_OWES_REPAIR - 4) /* ~member_info.first_run follows */
#define MEMBERSHIP_SEEDS       (MEMBERSHIP_OWES_REPAIR - 5) /* ~cluster_member_seeds() follows */

/* See membership_former_keys.c. */
struct membership_former_keys {
    const struct view *saved; /* restore.view, until it is in sync */
    uint64_t     groups[VIEW_QUORUM_WORDS];
};

struct membership_saved {
    bool has_records;              /* of its last run */
    struct membership_rings rings; /* at the end of that run */
    struct view *view;             /* of that ring: view->saved */
    uint32_t seeds;                /* cluster_member_seeds() at its end */
    bool was_out;                  /* it served no keys at its end */
    bool has_handed_over;          /* membership_leave_has_handed_over() at its end */
    bool owes_repair;              /* that run ended while other nodes were behind */
    bool is_told;                  /* it has given the saved ring to the other nodes */
};

struct membership_restore {
    bool is_noted;       /* it has reported that it waits for other nodes */
    usec_t until;        /* end of the wait for the nodes of its last run; 0: there were none */
    usec_t locked_until; /* it starts no cluster until then; 0: not locked out */
    usec_t ask_at;       /* earliest time to request a running node's ring */
};

/* See membership_memfile.c. */
struct membership_memfile {
    enum { MEMFILE_SETTLED, MEMFILE_UNDECIDED, MEMFILE_DISCARDS } state;
    usec_t until; /* end of the wait for a serving node */
};

/* See membership_facts.c. */
struct membership_facts {
    usec_t           votes_again; /* it has given up the votes until then; 0: it has not */
    usec_t           tell_next;
};

#define MEMBERSHIP_ASKED_MAX 16 /* digest exchanges tracked; others get no follow-up */

/* Push/pull; see membership_sync.c. */
struct membership_sync {
    struct addr asked[MEMBERSHIP_ASKED_MAX]; /* were sent only a digest; port 0: none */
    unsigned            asked_next;                  /* to be overwritten */
    struct addr tell;       /* gets the full state next time; port 0: none */
    bool                has_digest; /* the last state had these, and awaits its reply: */
    uint64_t            digest, ring_digest;
    bool                is_refused; /* its sender is a stranger */
};

/* See membership_quorum.c. */
struct membership_quorum {
    bool                   tracks;     /* the groups of keys: a member has had some at quorum */
    usec_t                 members_next;
    usec_t                 lapsed_at;  /* since when it lacks a lease; 0: it has one */
    usec_t                 pending_at; /* since when commands may be waiting; 0: none is */
    usec_t                 compared_at; /* when its takeover last waited for a comparison */
    usec_t                 step;       /* of the time of day, at its last question */
    usec_t                 lease_until; /* as the workers know it */
    uint64_t               doubts, doubt_view; /* their number, and the first view with it */
    uint64_t               version;    /* another node's clock, to follow; 0: none */
    usec_t                 version_at;
    bool                   holds_ring; /* absent nodes have the only records of quorum keys */
    bool                   noted_lack, noted_hold;
    struct vote_ring       noted_ring;
};

/* The last time at which this node had all writes of quorum keys. */
struct membership_complete {
    struct view *view;  /* of that time; NULL: there was none */
    usec_t       until;
    bool         ring_has_changed;
    uint64_t     came_from; /* vote_ring.cluster of the records that it has yet to offer, if that is
                               another cluster; else 0 */
};

/* See membership_slow.c. */
struct membership_slow {
    bool                    is_for_device; /* its device has had a fault during this demotion */
    bool                    is_demoted;  /* at the last step: by its entry, or it has none */
    bool                    is_needed;   /* it returns, or has returned, before its pause is over */
    usec_t                  pause;       /* of the last demotion; it counts from slow_at */
    usec_t                  slow_at;     /* when it last seemed slow */
    usec_t                  worked_at;   /* when its device last did not fail */
    usec_t                  returned_at; /* 0: never */
    usec_t                  replaced_at, replaced_since; /* the last and first stall of a series */
    node_id                 noted[SLOW_NODES_MAX]; /* the slow peers that it has reported */
};

/* See membership_stand_in.c. */
struct membership_stand_in {
    uint32_t last_ring;   /* view->complete_ring */
    bool     is_complete; /* that is the ring of the latest view, and it still is complete */
};

/* See membership_superseded.c. */
struct membership_superseded {
    struct membership_list deaths; /* struct death, sorted by id */
    uint32_t               size;   /* the former size for the next death; 0: not known yet */
    uint32_t               grown;  /* the latest size, which may not have lasted yet */
    usec_t                 since, grown_at;
};

/* See membership_unreachable.c. */
struct membership_unreachable {
    struct membership_list reports;       /* struct report */
    usec_t                 give_up_until; /* end of UNREACHABLE_GIVES_UP */
    usec_t                 report_until;  /* the first reports of UNREACHABLE_OUT arrive by then */
    usec_t                 tell_at;       /* when it next repeats why it is dead */
    usec_t                 ran_at;        /* time of the last step */
    usec_t                 late_until;    /* reports may be about a pause until then */
};

/* A period in which nodes may miss writes. It lasts a moment longer than its cause, because a
 * report of missed updates may be in flight. */
struct membership_lapse {
    bool is_open;
    usec_t clear_at; /* the last time outside such a period */
    usec_t cause_at; /* the last time with a cause; 0: before the first step */
};

struct membership_anti_entropy {
    /* The resync or comparison. */
    uint64_t copy_round;    /* incremented to restart it */
    enum view_part part;    /* of that round */
    uint64_t compare_round; /* incremented to make the other nodes compare */
    usec_t sure_until;      /* this node has received all writes up to this time */
    bool ring_missed;       /* the next view marks all replicas as unverified */
    bool misses_some;       /* it serves, but its replicas have missed updates */
    bool fills;             /* struct view */
    bool copied;            /* the resync for the current view is complete */
    bool caught_up;         /* the barrier after the resync has begun; it drains writes in flight */
    bool owns_orphans;      /* only a resyncing node may have some of its keys */
    /* The records. */
    bool unverified;      /* the store has such records */
    bool has_skipped;     /* in this round, some had no serving owner to be offered to */
    bool has_judged;      /* all those of its last run above level one have had a verdict */
    bool was_away;        /* they may predate the time when this node began to serve */
    bool had_gap;         /* they may predate missed updates */
    bool merges;         /* it has met another cluster, and is not in sync with it yet */
    /* Packets from other nodes. */
    usec_t heard;                /* time of the last one */
    usec_t silence, silence_end; /* the last long period without any */
};

struct membership_coverage {
    bool keeps_deletions; /* a member may come back with old records */
    struct membership_lapse degraded;  /* a member is away, or this node is not in sync */
    struct membership_lapse uncovered; /* the same, apart from replaced members */
    usec_t in_sync_at;                 /* the end of the last of those; 0: none has ended */
    usec_t informed_until;             /* it has got every flush_all up to this time, */
    bool informed;                     /* ... or up to now */
    usec_t grown_at;                   /* struct view */
    usec_t clustered_at; /* since when it has seeds or members; INT64_MAX: it has neither */
};

struct membership_identity {
    bool is_own_seed;     /* its seeds include its own address */
    usec_t stranger_next; /* the next event on a stranger */
};

struct membership_members {
    usec_t wake_at; /* of swim's timers */
    bool is_isolated;
    usec_t accused_next, refused_next; /* the next such events */
};

struct membership_packet {
    /* Contents of the current packet. */
    struct membership_list message; /* struct gossip_message */
    struct membership_list info;    /* struct member_info */
    struct membership_rings rings;
    usec_t sealed_next, foreign_next, bad_next, conflict_next; /* the next such events */
};

/* What the parts ask of the driver, and of the end of the call. Any part may write it. */
struct membership_outbox {
    /* Emptied at the start of each call. */
    struct buf bytes;            /* the datagrams, concatenated */
    struct membership_list send; /* struct membership_datagram */
    struct membership_list sync; /* struct addr */
    struct membership_list tcp;  /* struct swim_tcp */
    struct membership_list note; /* struct membership_event */
    struct buf votes;            /* to save */
    usec_t wake_at;              /* of all timers except swim's */
    /* Kept until a step has acted on it. */
    struct membership_list changes; /* struct swim_change: for the parts that act on them */
    bool view_stale;    /* a new view is needed, */
    usec_t view_next;   /* ... at this time or later, */
    usec_t view_soon;   /* ... or at this one after a member has died */
    bool view_given;    /* the driver owns the latest view */
    bool members_moved; /* the gauges need an update */
    bool tell_ready;    /* self.ready or self.first_run has to be announced */
    bool keys_new;      /* the driver has not seen the key ring yet */
    bool keys_told;     /* the others know whether this node has saved it */
    /* Of all packets. */
    uint64_t sequence;   /* of the one that was sent last */
    usec_t differs_next; /* see MEMBERSHIP_DIFFERS_EVERY */
};

struct membership {
    struct node            *node;   /* may be NULL */
    struct heartbeat       *heartbeat; /* may be NULL */
    const struct settings  *settings;
    struct metrics         *metrics;
    struct rng              rng;
    struct swim            *swim;
    struct consensus       *consensus;
    struct ring_entries    *ops;
    struct member_info      self;   /* as last passed to swim */
    uint16_t                label;
    /* Each of these belongs to one file. */
    struct membership_anti_entropy anti_entropy;
    struct membership_coverage coverage;
    struct membership_identity identity;
    struct membership_members members;
    struct membership_packet packet;
    struct membership_barrier  barrier;
    struct membership_change   change;
    struct membership_clock    clock;
    struct membership_complete complete;
    struct membership_config_state config;
    struct membership_rights   rights;
    struct membership_disk     disk;
    struct membership_sync sync;
    struct membership_facts    facts;
    struct membership_former_keys former_keys;
    struct membership_majority majority;
    struct membership_memfile  memfile;
    struct membership_quorum   quorum;
    struct membership_restore  restore;
    struct membership_slow     slow;
    struct membership_stand_in stand_in;
    struct membership_life life;
    struct membership_deadline deadline;
    struct membership_ring ring;
    struct membership_others others;
    struct membership_failover failover;
    struct membership_leave leave;
    struct membership_takeover takeover;
    struct membership_saved saved;
    struct membership_superseded superseded;
    struct membership_unreachable unreachable;
    struct membership_votes    votes;
    /* The ring. */
    uint64_t digest; /* of all ring entries */
    usec_t due;         /* the last wake_at given to the driver */
    /* Keys. */
    struct gossip_crypto *crypto;    /* NULL: nothing is encrypted */
    /* Views. */
    struct view *view;             /* the latest; owned by the driver once view_given */
    struct membership_progress work; /* the latest report */
    struct membership_outbox   out;
    usec_t      ring_ran, ring_wake; /* the steps of majority and ring: last time, next timer */
    bool        is_routine;  /* this call leaves out the steps that visit all members */
    usec_t      swim_now;    /* of its last step */
};
