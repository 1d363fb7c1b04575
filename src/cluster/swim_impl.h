/*
 * swim_impl.h - declares the state and functions that the swim files share.
 *
 * - swim.c: events, timers, gossip rounds
 * - swim_output.c: datagrams and member changes
 * - swim_update.c: state transitions of members
 * - swim_probe.c: direct and indirect probes
 * - swim_sync.c: seeds, push/pull, retrying dead members
 * - swim_refused.c: failure detection by refused connections
 * - swim_silence.c: failure detection by silent data links
 * - swim_pause.c: no verdicts during a pause of the network
 *
 * Tested in t/unit/cluster/swim.c.
 */
#pragma once
#include "base/num.h"
#include "cluster/broadcast_queue.h"
#include "cluster/member_table.h"
#include "cluster/suspicion.h"
#include "cluster/swim.h"

#define NEVER           INT64_MAX
#define SILENCES_MAX    4   /* silent members that are watched at once */
#define CALLS_MAX       8   /* TCP probes requested in one step */
#define HELPERS_MAX     8
#define RELAYS_MAX      64  /* concurrent indirect pings for other nodes */
#define DRAFTS_MAX      64  /* datagrams of one step */
#define ROOM_KEPT       256 /* capacity of an output array that is kept between steps */
#define SYNCS_MAX       4   /* push/pulls requested in one step */
#define SKIPS_MAX       3   /* rounds in which a member with recent traffic is not probed */
#define DEAD_TOLD       (30 * USEC_PER_SEC) /* dead members are sent gossip for this long */
#define CONFLICT_DEAD   (5 * USEC_PER_SEC)  /* then another node may take a dead member's id */
#define CONFLICT_TOLD   (10 * USEC_PER_SEC)
#define NO_UDP_PROBES   4   /* answered without a datagram; at most 7 */
#define ISOLATION_SCORE 4   /* awareness at which a node counts as isolated */
#define ISOLATION_WAITS 5   /* maximum suspicion timeouts until an isolated node declares a death */
#define SPARED_MAX      16  /* members for which refused connections are ignored for a while */
#define AHEAD_MAX       UINT32_MAX /* an incarnation further ahead is rejected */
/* The limit for this node's own incarnation is higher: its clock may have been reset to 1970. */
#define AHEAD_SELF_MAX  (UINT64_C(1) << 36) /* 16ths of a second: 136 years */

/* A pending datagram. Broadcasts are piggybacked at the end of the step. */
struct draft {
    struct addr to;
    enum gossip_kind    kind;   /* PING, PING_REQ, ACK, NACK, ALIVE (of this node), or 0: none */
    uint32_t            seq;
    node_id             id;
    struct addr about;  /* PING_REQ */
    node_id             accuse; /* append a SUSPECT or DEAD about this node; 0: none */
    bool                dead;
    bool                refused; /* suspected since it refused this node a connection */
    bool                bare;   /* no broadcasts: the receiver may not be a member */
    uint64_t            incarnation;
};

enum probe_phase { PROBE_FREE, PROBE_DIRECT, PROBE_INDIRECT };

struct probe {
    enum probe_phase phase;
    uint32_t         seq;
    node_id          id;
    usec_t           ask_at; /* DIRECT: when others are asked to ping it */
    usec_t           end_at; /* when it has failed */
    uint8_t          helpers;
    uint8_t          nacks;
    node_id          helper[HELPERS_MAX]; /* 0 once its nack came */
};

/* The watch of a member that is silent on a data link. */
struct swim_silence {
    node_id  id;
    uint64_t incarnation;
    uint32_t seq;        /* of all its pings */
    usec_t   round_at;   /* of the next round */
    unsigned rounds;     /* so far */
    unsigned nacks;
    unsigned nack_round; /* rounds at the last nack */
    node_id  helper;     /* the sender of that nack */
    bool     has_two;    /* nacks came from different helpers, or from a witness */
};

/* The silence of all members. */
struct swim_pause {
    usec_t asked_at;   /* the first ping since a member was last heard; 0: none */
    usec_t gateway_at; /* see swim_note_gateway() */
    bool   is_on;      /* it has suspended a verdict */
};

/* An indirect ping for another node. */
struct relay {
    uint32_t            seq;  /* of our ping */
    uint32_t            seq_asked;
    node_id             asked_by;
    struct addr addr; /* of the requester */
    usec_t              nack_at, end_at;
};

struct seed {
    struct addr addr;
    uint16_t            member; /* last seen at this address, or MEMBER_TABLE_NONE */
    bool                stale;  /* not in the list any more */
    uint32_t            invitation; /* see swim_seed_invitation() */
};

struct swim {
    struct swim_config     config;
    struct rng             rng;
    usec_t                 now;
    usec_t                 wake_at;
    struct member_table    table; /* [0] is this node */
    struct suspicions      suspicions;
    struct broadcast_queue broadcasts;
    size_t                 state_count[MEMBER_LEFT + 1]; /* of the others */
    uint64_t               digest;
    unsigned               awareness;
    bool                   leaving;
    bool                   starved; /* an allocation of this step failed */
    bool                   lonely;  /* no other member was known at the start of this step */

    struct probe       probe;
    usec_t             probe_at;  /* time of the next round-robin probe */
    uint32_t           seq;
    struct relay      *relay;
    size_t             relay_count, relay_capacity;
    usec_t             relay_at;  /* the first deadline among them */
    struct swim_silence silence[SILENCES_MAX];
    size_t             silence_count;
    struct swim_pause  pause;

    usec_t             gossip_phase; /* no_haste: rounds are at multiples of the interval from it */
    usec_t             gossip_last;  /* time of the last round */
    usec_t             gossip_at;    /* NEVER: no broadcasts, or no receivers */
    usec_t             sync_at;
    usec_t             rejoin_at;
    usec_t             rejoin_wait;  /* while alone */
    usec_t             forget_at;
    unsigned           eager;        /* new seeds that may still be asked at once */
    struct seed       *seed;
    size_t             seed_count;
    struct { node_id id; usec_t until; } *fallen; /* dead, still sent gossip; oldest first */
    size_t             fallen_count, fallen_capacity;
    usec_t             again_at;     /* time to retry the only peer after a refused connection */
    usec_t             resumed_at; /* end of the last pause of this process */
    struct { node_id id; usec_t until; } spared[SPARED_MAX];
    node_id            conflict;     /* reported last */
    usec_t             conflict_at;
    bool               refused;      /* SWIM_REFUSED was reported in this step */

    struct draft          *draft;
    size_t                 draft_count, draft_capacity;
    struct swim_send      *send;
    size_t                 send_capacity;
    struct gossip_message *message;
    size_t                 message_count, message_capacity;
    struct swim_change    *change;
    size_t                 change_count, change_capacity;
    struct addr            sync[SYNCS_MAX];
    size_t                 sync_count;
    struct swim_tcp        tcp[CALLS_MAX];
    size_t                 tcp_count;
};

/* Makes room for one more element in *array. Sets s->starved and returns false if out of memory. */
bool swim_room(struct swim *s, void *array, size_t *capacity, size_t count, size_t size);
/* Adds an empty datagram. Returns NULL if out of memory or at DRAFTS_MAX. */
struct draft *swim_draft(struct swim *s, const struct addr *to, enum gossip_kind kind);
void swim_notify(struct swim *s, enum swim_change_kind kind, node_id id, node_id from,
               const struct addr *addr);
/* Appends a SUSPECT or DEAD about m, if it is either, so that it can refute (buddy system). */
void swim_accuse(struct swim *s, struct draft *d, const struct member *m);
/* Omits broadcasts unless d goes to that member's address: sources can be spoofed. d may be
 * NULL. */
void swim_bare(const struct swim *s, struct draft *d, node_id id);
usec_t swim_vary(struct swim *s, usec_t around); /* +-50 % */
/* Turns the drafts of this step into messages. */
void swim_output_write(struct swim *s);

static inline struct member *
swim_self(const struct swim *s)
{
    return &s->table.at[0];
}

/* Members that are alive or suspected, without this node. */
static inline size_t
swim_peers(const struct swim *s)
{
    return s->state_count[MEMBER_ALIVE] + s->state_count[MEMBER_SUSPECT];
}

static inline bool
addr_equal(const struct addr *a, const struct addr *b)
{
    return a->port == b->port && memcmp(a->ip, b->ip, sizeof a->ip) == 0;
}

/* -- swim_update.c ----------------------------------------------------------------------------- */

void swim_update_alive(struct swim *s, const struct member_info *info);
void swim_update_suspect(struct swim *s, node_id id, uint64_t incarnation, node_id from);
void swim_update_dead(struct swim *s, node_id id, uint64_t incarnation, node_id from);
/* Takes a GOSSIP_GONE.  Does not change a member that is alive or suspected. */
void swim_update_gone(struct swim *s, const struct gossip_message *gone);
/* See SWIM_FORGET. */
void swim_dismiss(struct swim *s, node_id id);
/* What a member adds to the digest while it is alive or suspected. */
uint64_t swim_digest_part(const struct member *m);
/* Adjusts the local health score; positive is worse. */
void swim_score(struct swim *s, int delta);
/* Declares members dead when their suspicion has timed out. */
void swim_judge(struct swim *s);
/* Drops members that died or left more than config.remember ago. */
void swim_forget(struct swim *s);
void swim_member_forget(struct swim *s, uint16_t index);
/* Queues a broadcast about a member, replacing any older one. */
void swim_broadcast(struct swim *s, uint16_t index, enum gossip_kind kind, node_id from);
/* Broadcasts *info as this node's, with an incarnation above both the current one and `above`. */
void swim_announce(struct swim *s, const struct member_info *info, uint64_t above);

/* -- swim_probe.c ------------------------------------------------------------------------------ */

void swim_probe_run(struct swim *s);
usec_t swim_probe_wake(const struct swim *s);
void swim_probe_shift(struct swim *s, usec_t by);
void swim_ping(struct swim *s, const struct swim_event *ev, const struct gossip_message *m);
void swim_ping_req(struct swim *s, const struct swim_event *ev, const struct gossip_message *m);
void swim_ack(struct swim *s, uint32_t seq);
void swim_nack(struct swim *s, uint32_t seq, node_id from);
void swim_heard(struct swim *s, node_id id, bool on_link);
/* Asks a witness and random helpers to ping m with p->seq, and lists them in p. */
void swim_ask_helpers(struct swim *s, struct probe *p, const struct member *m);
/* Requests a TCP probe. */
void swim_ask_by_tcp(struct swim *s, const struct member *m);

/* -- swim_refused.c ---------------------------------------------------------------------------- */

void swim_refused(struct swim *s, node_id id);
/* Handles another node's report of a refused connection. */
void swim_refused_received(struct swim *s, const struct swim_event *ev,
                           const struct gossip_message *m);
/* True if the suspect m recently refused a connection of `from`. */
bool swim_was_refused(const struct swim *s, const struct member *m, node_id from);
/* Call when a member announces a new incarnation: discounts its refused connections. */
void swim_refusals_void(struct swim *s, const struct member *m, const struct member_info *news,
                        bool is_same);
void swim_refused_run(struct swim *s);
/* Tells m, then some dozen random members, that m is suspected or dead. */
void swim_tell_all(struct swim *s, const struct member *m);

/* -- swim_silence.c ---------------------------------------------------------------------------- */

void swim_silence_begin(struct swim *s, node_id id);
/* The member has sent something. */
void swim_silence_heard(struct swim *s, node_id id);
/* Handles an ACK or NACK. */
void swim_silence_answer(struct swim *s, const struct gossip_message *m, node_id from);
/* Makes all watches repeat their last rounds. */
void swim_silence_repeat(struct swim *s);
void swim_silence_run(struct swim *s);
usec_t swim_silence_wake(const struct swim *s);

/* -- swim_pause.c ------------------------------------------------------------------------------ */

/* Call the first for each ping, and the second for each sign that the network works. */
void swim_pause_ask(struct swim *s);
void swim_pause_heard(struct swim *s);
/* True if a verdict that is due must wait, because the network may have paused. least: the time in
 * which some member would otherwise have answered. */
bool swim_pause_holds(struct swim *s, usec_t least);
void swim_pause_run(struct swim *s);
usec_t swim_pause_wake(const struct swim *s);

/* -- swim_sync.c ------------------------------------------------------------------------------- */

void swim_sync_init(struct swim *s);
void swim_sync_run(struct swim *s);
usec_t swim_sync_wake(const struct swim *s);
void swim_seed(struct swim *s, const struct addr *addr);
void swim_seed_join(struct swim *s, const struct addr *addr);
void swim_seeds_forget(struct swim *s);
/* A member is at that address, which may be a seed's. */
void swim_seed_taken(struct swim *s, const struct addr *addr, const struct member_info *m);
/* A member got another index. */
void swim_sync_moved(struct swim *s, uint16_t from, uint16_t to);
