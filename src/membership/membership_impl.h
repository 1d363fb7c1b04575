/*
 * membership_impl.h - what the files of control share: its state, and the lists it keeps.
 *
 * membership.c has what the driver calls; membership_packet.c packets; membership_keys.c the key
 * ring; membership_view.c the views; membership_ring.c what this node decides about others' places
 * in the ring, membership_self.c about its own; membership_sync.c what is said in push/pull.
 */
#pragma once
#include "base/rng.h"
#include "cluster/ring.h"
#include "cluster/swim.h"
#include "membership/gossip_crypto.h"
#include "membership/membership.h"
#include <stdlib.h>

/* Something that grows; items is of whatever type. */
struct membership_list {
    void  *items;
    size_t count, cap;
};

/* between two of what strangers can make happen */
#define MEMBERSHIP_NOTE_EVERY (10 * USEC_PER_SEC)
/* between two questions for what others know */
#define MEMBERSHIP_DIFFERS_EVERY (20 * USEC_PER_MSEC)
#define MEMBERSHIP_ASKED_MAX 16 /* calls under way that are remembered; others are not made again */

#define MEMBERSHIP_NEWS_FRESH (2 * USEC_PER_SEC) /* news reach all nodes within this time */
/* by which a majority's fact is later than the one it replaces */
#define MEMBERSHIP_VERDICT_STEP 64

enum membership_majority {
    MEMBERSHIP_MAJORITY_YES,
    MEMBERSHIP_MAJORITY_POLLING,
    MEMBERSHIP_MAJORITY_NO
};

#define MEMBERSHIP_SKEWS_MAX 8 /* members with another time that are tracked at once */

/* A member whose clock differs by more than max_clock_ahead. */
struct membership_skew {
    node_id id;      /* 0: the slot is free */
    usec_t  ahead;   /* its time of day minus this node's */
    bool    refuses; /* it has refused copies */
    usec_t  send_next, warn_next;
};

struct membership_clock {
    struct membership_skew skew[MEMBERSHIP_SKEWS_MAX];
    usec_t                 refused_at; /* the last refusal that was seen */
    usec_t                 repair_next, warn_next;
};

struct membership {
    struct node            *node;   /* may be NULL */
    struct membership_clock clock;
    const struct settings  *settings;
    struct metrics         *metrics;
    struct rng              rng;
    struct swim            *swim;
    struct ring_entries    *ops;
    struct member_info      self;   /* as swim was told last */
    uint16_t                label;
    uint64_t                sequence;   /* of the packet sent last */
    bool                    joined;     /* another's whole state was seen */
    bool                    leaving;
    bool                    doubts;
    usec_t                  join_until;
    usec_t                  taken_until; /* another node that is alive has our id, as of late */
    bool                    taken;       /* that is not over */
    /* The ring. */
    uint64_t digest; /* of all facts */
    usec_t ring_changed_at, tell_next, resync_next, forget_next, defend_next;
    usec_t forget_spread;
    usec_t due;         /* when the driver was asked to call, last */
    bool   ring_missed; /* the next view has this node compare all its copies */
    struct membership_list absent;   /* struct absent */
    /* Whether it reaches a majority. */
    enum membership_majority majority;
    bool   minority_noted;           /* in the log and the metric */
    usec_t poll_since, poll_next;
    usec_t minority_until;       /* it skips dead nodes in its views until then, and deposes none */
    struct membership_list polled;   /* node_id: heard from since the last suspicion */
    uint64_t skipped;                /* digest of the nodes that it skips */
    /* Whether records may be missing or old. */
    usec_t whole_at;                 /* when all members were last there, and this node in sync */
    usec_t degraded_last;            /* when that was last not so */
    bool   degraded, keeps_deletions, was_away; /* struct view */
    bool   unverified;               /* the store has such records */
    uint64_t compare_round;
    /* Its own place. */
    bool   leaves_for_good, left;
    bool   offers_orphans; /* it has begun to offer the keys that no other owner serves */
    bool   rests;         /* it has said that it ends, and acts on */
    unsigned resting;     /* so many others had said so, last */
    unsigned rest_asks;   /* so often the others were asked since */
    usec_t leave_until;
    usec_t slept_until;   /* it was stopped: others may have taken it for dead with reason */
    bool   holds_records; /* it was started with those of its last run */
    usec_t told_from;     /* stamp of the fact by which copying began */
    usec_t heard;         /* when another node said something, last */
    usec_t silence;       /* since when nobody had, the last time that this was long ago */
    usec_t silence_end;
    usec_t sure_until;    /* until when it was told everything */
    struct ring_entries  *former; /* the facts of its last run, if it has records of that */
    usec_t restore_until; /* so long it waits for the others of then; 0: it does not */
    bool   former_told;   /* it has given up that, and added their facts to the ring */
    usec_t shut_until;    /* it was shut out, and does not go its own way; 0: it was not */
    usec_t restore_ask;   /* not before that it asks again for the facts of one that went on */
    uint64_t copy_round;  /* of copying: another one begins from the start */
    bool   copied;        /* it has the copies that it is to hold by the view that there is */
    bool   caught_up;     /* ... and said so: who agrees has told it what was done meanwhile */
    bool   misses_some;   /* it acts, and was not told everything of what others act for */
    /* The others' word that they live by the same facts. */
    bool     agreed;
    bool     takes_over;   /* only the former primaries of its new keys have to agree */
    uint32_t agree_seq;
    usec_t   agree_since, agree_next;
    uint64_t agree_digest; /* that was asked about */
    struct membership_list agreed_by; /* node_id, the first agree_count of them */
    size_t   agree_count;
    uint64_t lived_by;     /* digest of the facts that all threads of this node live by */
    struct gossip_message    question;   /* another's, that is not answered yet */
    struct cluster_addr      questioner; /* port 0: there is none */
    /* Keys. */
    struct gossip_crypto *envelope;  /* NULL: nothing is encrypted */
    /* id of the key that opened the packet in work; 0: it was open */
    uint64_t              opened_by;
    bool                  keys_new;  /* the driver has not seen the ring yet */
    bool                  keys_told; /* the others know whether this node has saved it */
    bool     tell_ready;   /* it is ready for another ring */
    /* Views. */
    struct view *view;            /* the last one; the driver's own once it was given */
    uint64_t     view_facts;      /* digest of the shared facts that it was made of */
    bool         view_given;      /* to the driver */
    bool         view_stale;
    usec_t       view_next;       /* not earlier than this */
    usec_t       view_soon;       /* nor, if somebody died, than this */
    /* Notes that a flood could make many of. */
    usec_t sealed_next, stranger_next, bad_next, conflict_next, accused_next, refused_next;
    usec_t differs_next;  /* whom links found to have other facts is asked not earlier than this */
    bool   members_moved; /* the gauges are to be counted again */
    /* What the driver is asked to do after this call. */
    struct buf  bytes;  /* of the datagrams, one behind the other */
    struct membership_list send;     /* struct membership_datagram */
    struct membership_list sync;     /* struct cluster_addr */
    struct membership_list tcp;      /* struct swim_tcp */
    struct membership_list note;     /* struct membership_event */
    usec_t      wake_at;   /* of what is not swim's */
    usec_t      swim_wake;
    usec_t      swim_now;  /* of its last step */
    /* Push/pull. */
    /* called with a digest alone; port 0: none */
    struct cluster_addr    asked[MEMBERSHIP_ASKED_MAX];
    unsigned               asked_next;  /* to be overwritten */
    struct cluster_addr    tell;        /* to be told all with the next call; port 0: none */
    bool                   digest_came; /* with the state that came last, and is not answered yet */
    uint64_t               their_digest, their_ring_digest;
    /* Of the packet in work. */
    struct membership_list message; /* struct gossip_message */
    struct membership_list info;    /* struct member_info */
};

/* -- membership.c ------------------------------------------------------------------------------ */

/* One step of swim; what it wants is kept in our own lists, for there may be more steps. */
void membership_swim_step(struct membership *c, const struct swim_event *ev, usec_t now);
/* Tells the others what this node says of itself, as it is in c->self. */
void membership_announce(struct membership *c, usec_t now);
/* Has the driver exchange whole states with that address. */
void membership_call(struct membership *c, const struct cluster_addr *addr);

/* -- membership_packet.c ----------------------------------------------------------------------- */

/* One or more datagrams with these messages. */
void membership_packet_send(struct membership *c, const struct swim_send *s);
/* The same, sealed with the key of that id; 0: open. */
void membership_packet_seal(struct membership *c, const struct swim_send *s, uint64_t key);
enum membership_way {
    MEMBERSHIP_DATAGRAM,
    MEMBERSHIP_STATE,  /* a whole state, which others may have read or written */
    MEMBERSHIP_SECRET, /* the same by an encrypted connection */
};
/* Reads and follows what came that way.  False: it was not for us. */
bool membership_packet_take(struct membership *c, enum membership_way way,
                            const struct cluster_addr *from, struct slice bytes, usec_t now);

/* -- membership_clock.c ------------------------------------------------------------------------ */

/* Returns the time of day at a steady time: for stamps, which other nodes compare. */
usec_t membership_clock_wall(const struct membership *c, usec_t now);
/* Returns a time of day that is not after the versions given at a past steady time. */
usec_t membership_clock_past(const struct membership *c, usec_t time);
/* Makes a GOSSIP_CLOCK.  c->node must not be NULL. */
struct gossip_message membership_clock_message(const struct membership *c, usec_t now);
void membership_clock_received(struct membership *c, node_id from, const struct gossip_message *m,
                               usec_t now);
/* Does what is due: compares clocks again, warns, has refused copies read again. */
void membership_clock_step(struct membership *c, usec_t now);

/* -- membership_dead.c ------------------------------------------------------------------------- */

/* Returns what the dead members add to the digest of push/pull; 0 if there are none. */
uint64_t membership_dead_digest(const struct membership *c);
/* Makes the GOSSIP_GONE of a member.  Returns false if it is alive or suspected. */
bool membership_dead_message(const struct swim_member *m, usec_t now, struct gossip_message *ret);
/* Keeps the dead nodes of the last view whose places have ended since.  Call before the next. */
void membership_dead_keep(struct membership *c, usec_t now);
/* Stops counting a member as dead, on all nodes.  Returns false if it is not dead. */
bool membership_dead_forget(struct membership *c, node_id id, usec_t now);

/* -- membership_keys.c ------------------------------------------------------------------------- */

/* False: no memory. */
bool membership_keys_init(struct membership *c, const struct membership_config *config);
/* The id of the key that datagrams are sealed with; 0: they are open. */
uint64_t membership_keys_first(const struct membership *c);
/* What begins a sealed one: how new the ring is. */
struct gossip_message membership_keys_stamp(const struct membership *c);
/* Appends the ring to a state that nobody else can read, if there is one; false: no memory. */
bool membership_keys_state(const struct membership *c, struct buf *out);
/* A message of GOSSIP_KEYS came that way: only MEMBERSHIP_SECRET brings a ring. */
void membership_keys_heard(struct membership *c, enum membership_way way,
                           const struct gossip_message *m, const struct cluster_addr *from,
                           usec_t now);
/* See membership_key() and membership_keys(). */
err_t membership_keys_change(struct membership *c, enum keyring_change what, uint64_t id,
                             const uint8_t fresh[KEYRING_KEY], usec_t now);
void membership_keys_written(struct membership *c, const struct keyring *ring, usec_t now);
/* How many other members are alive, or have a place, and have another ring. */
size_t membership_keys_behind(const struct membership *c);

/* -- membership_view.c ------------------------------------------------------------------------- */

/* The first view; false: no memory. */
bool membership_view_init(struct membership *c);
/* Makes a view if it is time for one. */
void membership_view_step(struct membership *c, usec_t now);
/* Another view takes the place of the last one. */
void membership_view_take(struct membership *c, struct view *v);
/* True if workers care for how the member differs from what their view says of it. */
bool membership_view_cares(const struct membership *c, const struct member_info *m);

/* -- membership_ring.c ------------------------------------------------------------------------- */

/* Another's word: it is taken in if it is news. */
void membership_ring_learn(struct membership *c, const struct ring_entry *op, usec_t now);
/* Takes a node off the ring; the stamp is raised above that of the fact that it ends. */
void membership_ring_remove(struct membership *c, node_id id, usec_t stamp, usec_t now);
/* An operator says that a dead node will not be back. */
void membership_ring_forget(struct membership *c, node_id id, usec_t now);
/* Since when a node with a place in the ring is gone, or INT64_MAX if it is not. */
usec_t membership_ring_gone(struct membership *c, node_id id, usec_t now);
/* The same if others are to serve its keys; a node that gossip does not know gets some time. */
usec_t membership_ring_dead(struct membership *c, const struct ring_entry *op, usec_t now);
/* This node's own word; its stamp is raised above what it replaces. */
void membership_ring_propose(struct membership *c, struct ring_entry op, usec_t now);
/* How many copies there are to be of a key. */
unsigned membership_replicas(const struct membership *c);
/* Tells swim what this node says of itself now. */
void membership_ring_tell(struct membership *c, usec_t now);
/* Another's state says that a node which began before this one has its id, and is alive. */
void membership_ring_taken(struct membership *c, usec_t now);
/* All that is due: joins, keeps the own place, forgets, agrees with others. */
void membership_ring_step(struct membership *c, usec_t now);
void membership_ring_init(struct membership *c, usec_t now);

/* -- membership_majority.c --------------------------------------------------------------------- */

/* A member is suspected or gone: finds out anew whether this node reaches a majority. */
void membership_majority_poll(struct membership *c, usec_t now);
/* A packet came from that member. */
void membership_majority_received(struct membership *c, node_id from, usec_t now);
void membership_majority_step(struct membership *c, usec_t now);
/* True if this node may change the places of others. */
bool membership_majority_decides(const struct membership *c, usec_t now);
/* Returns the facts in which the skipped nodes do not act; NULL if out of memory.  Gives. */
struct ring_entries *membership_majority_entries(struct membership *c, usec_t now);

/* -- membership_anti_entropy.c ----------------------------------------------------------------- */

/* Compares this node's copies with their primaries'.  all: and has the other nodes do so. */
void membership_anti_entropy_request(struct membership *c, bool all, usec_t now);
/* Compares if a fact, or a view that is about to replace c->view, calls for it. */
void membership_anti_entropy_on_entry(struct membership *c, const struct ring_entry *was,
                                      const struct ring_entry *is, usec_t now);
void membership_anti_entropy_on_view(struct membership *c, const struct view *v, usec_t now);
/* Tracks whether the cluster is degraded. */
void membership_anti_entropy_step(struct membership *c, usec_t now);

/* -- membership_self.c ------------------------------------------------------------------------- */

void membership_self_init(struct membership *c, usec_t now);
/* Whatever is due: it looks for others, copies, acts, agrees with them, or leaves. */
void membership_self_step(struct membership *c, usec_t now);
/* What the ring says of its place, or NULL. */
const struct ring_entry *membership_self_entry(const struct membership *c);
/* Takes a place of that kind, and has the others agree. */
void membership_self_propose(struct membership *c, enum member_phase phase, enum ring_state state,
                             usec_t now);
/* True if another node that is there executes commands: it has what belongs to this one. */
bool membership_others_serve(const struct membership *c);
/* True if all others that are there and will have a place have the copies that belong to the next
 * ring. */
bool membership_others_ready(const struct membership *c);

/* -- membership_barrier.c ---------------------------------------------------------------------- */

/* Does not act from now on until all others that are there live by the facts as they are. */
void membership_agree_begin(struct membership *c, usec_t now);
/* Another lives by the facts with this digest. */
void membership_agree_heard(struct membership *c, node_id from, uint64_t digest);
/* Answers who asks whether this node does, as soon as it does. */
void membership_agree_answer(struct membership *c);
/* Asks all that are there until they have said that they live by what this node said last. */
void membership_barrier_step(struct membership *c, usec_t now);

/* -- membership_leave.c ------------------------------------------------------------------------ */

/* This node ends: for good, or until it is back. */
void membership_leave_begin(struct membership *c, bool for_good, usec_t now);
/* Whatever is due of that. */
void membership_leave_step(struct membership *c, usec_t now);
/* True if nobody is to take over from a member that is gone, as far as this node can tell: it ended
 * together with all others. */
bool membership_leave_is_shutdown(const struct membership *c, const struct swim_member *m);

/* -- membership_restore.c ---------------------------------------------------------------------- */

/* Another node said something. */
void membership_contact(struct membership *c, usec_t now);
/*
 * It finds out now that it was not told everything.  What it has from before then others need not
 * send again; they do if sure_until says too little, and if too much they are asked once more.
 */
void membership_contact_lost(struct membership *c, usec_t now);

enum membership_restore {
    MEMBERSHIP_RESTORE_NOT,  /* it copies from the nodes that act, if there are any */
    MEMBERSHIP_RESTORE_WAIT, /* that is not known yet; it wakes up in time */
    MEMBERSHIP_RESTORE_ALL,  /* it serves what it has */
};
enum membership_restore membership_restore_look(struct membership *c, usec_t now);
/* Another node lives, and shuts this one out. */
void membership_restore_shut(struct membership *c, usec_t now);

/* -- membership_sync.c ------------------------------------------------------------------------- */

/* A state begins to be read, or was answered. */
void membership_sync_begin(struct membership *c);
/* Its sender's digest. */
void membership_sync_digest(struct membership *c, const struct gossip_message *m);
/* What was read is merged, and is what they answered: calls again if they lack something. */
void membership_sync_answered(struct membership *c, const struct cluster_addr *from);

/* True if the driver calls so late that this node must have been stopped. */
static inline bool
membership_is_late(const struct membership *c, usec_t now)
{
    return c->due != 0 && now - c->due > USEC_PER_SEC;
}

/* -- small things ------------------------------------------------------------------------------ */

/* True if the fact gives its node a place that executes commands. */
static inline bool
membership_entry_is_serving(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER &&
           (op->state == RING_UP || op->state == RING_LEAVING);
}

/* True if only a minority says that the node does not act. */
static inline bool
membership_entry_is_disputed(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER &&
           (op->state == RING_SYNCING_DISPUTED || op->state == RING_REPLACED_DISPUTED);
}

/* True if one of the first count items, which are of node_id, is that one. */
static inline bool
membership_list_has(const struct membership_list *l, size_t count, node_id id)
{
    for (size_t i = 0; i < count; i++) {
        if (((const node_id *)l->items)[i] == id) {
            return true;
        }
    }
    return false;
}

/* Room for one more item of that size behind the last, counted already; NULL without memory. */
static inline void *
membership_list_add(struct membership *c, struct membership_list *l, size_t size)
{
    if (l->count == l->cap) {
        size_t cap = l->cap ? 2 * l->cap : 8;
        void *items = realloc(l->items, cap * size);

        if (!items) {
            metric_add(c->metrics, M_MALLOC_FAILS, 1);
            return NULL;
        }
        l->items = items;
        l->cap = cap;
    }
    return (char *)l->items + size * l->count++;
}

/* A time of the profile "lan" in the profile of this node. */
static inline usec_t
membership_scale(const struct membership *c, usec_t lan)
{
    switch ((enum settings_profile)c->settings->cluster.gossip_profile) {
    case SETTINGS_PROFILE_LAN:
        return lan;
    case SETTINGS_PROFILE_WAN:
        return 5 * lan;
    case SETTINGS_PROFILE_LOCAL:
        return 2 * lan / 5;
    }
    return lan;
}

static inline void
membership_wake_by(struct membership *c, usec_t at)
{
    if (at < c->wake_at) {
        c->wake_at = at;
    }
}

/* NULL without memory: what happened is not told then, but done. */
static inline struct membership_event *
membership_note_add(struct membership *c, enum membership_event_kind kind)
{
    struct membership_event *n = membership_list_add(c, &c->note, sizeof *n);

    if (n) {
        *n = (struct membership_event){ .kind = kind };
    }
    return n;
}
