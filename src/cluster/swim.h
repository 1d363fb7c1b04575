/*
 * swim.h - detects node failures by gossip: SWIM with Lifeguard, as a pure state machine.
 *
 * swim_step() takes events and fills struct swim_out. The module uses no clock, socket or random
 * device, so a test can run a whole cluster in one process and repeat it by its seed.
 *
 * Sources: Das, Gupta, Motivala, "SWIM" (2002); Dadgar, Phillips, Currey, "Lifeguard" (2018). A
 * helper sends its nack after 0.8 probe timeouts, so that it arrives in time. Dead members are
 * retried while they are remembered, and seeds forever, so that partitions of any length heal.
 *
 * Refused connections reveal an ended process without a timeout. A refused node reports it at once,
 * and the receivers try to connect too. Refusals at two nodes declare the member dead. One is not
 * enough, because that node's own firewall may cause it. In a cluster of two, a retry counts.
 *
 * A member that is silent on a data link is dead after config.silence, if helpers confirm that.
 * A node that hears no member at all suspects none for config.pause: its network may have paused.
 * A member that announces CLUSTER_UNREACHABLE is dead at once, and does not refute that.
 *
 * Id conflicts: a later run (greater nonce) at another address is rejected, unless the earlier one
 * has left or has been dead for 5 s. A new run at the same address replaces the old one at once.
 *
 * A member costs 32 bytes, its info, and 6 to 12 bytes for lookup and probe order. An idle tick
 * takes constant time. One owner thread.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "types/member_level.h"

#define SWIM_AWARENESS_MAX 7
#define SWIM_SEEDS_MAX     256
#define SWIM_GATEWAY_GAP   (4 * USEC_PER_SEC) /* a gateway pings each of two nodes every 2 s */

struct swim;

struct swim_config {
    struct member_info self;       /* with the initial incarnation */
    uint64_t seed;                 /* of its random choices */
    usec_t   probe_interval;       /* 400 ms (wan: x 5) */
    usec_t   probe_timeout;        /* 200 ms; at most half of the interval */
    usec_t   silence;              /* 650 ms: from SWIM_PEER_SILENT to the death */
    usec_t   pause;                /* 0: the longest pause of the network that it outlasts */
    usec_t   gossip_interval;      /* 100 ms */
    usec_t   sync_interval;        /* 15 s: push/pull; longer above 32 members */
    usec_t   rejoin_interval;      /* 10 s, +-50 % */
    usec_t   remember;             /* 72 h: dead members are retried for this long */
    unsigned indirect;             /* 3: helpers asked to ping */
    unsigned eager;                /* 3: new seeds asked at once, before the next rejoin */
    unsigned fanout;               /* 3: targets of each gossip round */
    unsigned alpha, beta;          /* 4, 6: the base suspicion timeout is alpha * max(1, log10 n)
                                      intervals; minimum: times awareness + 1; maximum: times
                                      beta */
    unsigned retransmit;           /* 4: times ceil(log10(n + 1)) */
    /* Lifeguard's parts, each of which a simulation may turn off. */
    bool     no_awareness;         /* probes do not slow down when this node seems slow */
    bool     no_confirmation;      /* always the minimum suspicion timeout (plain SWIM) */
    bool     no_buddy;             /* a ping does not notify a suspect of the suspicion */
    bool     no_isolation;         /* declares deaths even if swim_is_isolated() */
    bool     no_tcp;               /* probes do not fall back to TCP */
    bool     no_haste;             /* a broadcast always waits for the next regular gossip round,
                                      as in memberlist */
    /*
     * Storage for member info, so that thousands of simulated nodes can share it. share() returns a
     * copy that is valid until release(), or NULL if out of memory. Both NULL: use the heap.
     */
    const struct member_info *(*share)(void *arg, const struct member_info *info);
    void (*release)(void *arg, const struct member_info *info);
    void    *share_arg;            /* must outlive the swim */
};
/* Sets all fields except self and seed. */
void swim_config_defaults(struct swim_config *c);

enum swim_event_kind {
    SWIM_TICK,
    SWIM_PACKET,      /* from, addr, message[count]: a datagram; non-SWIM messages are ignored */
    SWIM_STATE,       /* likewise: a full state (push/pull). Step before writing the reply, so
                         that it includes refutations */
    SWIM_TCP_ACK,     /* id: answered a probe by TCP */
    SWIM_HEARD,       /* id: sent something on a data link */
    SWIM_PEER_SILENT, /* id: does not answer on a data link: watch it from now on */
    SWIM_CALL_REFUSED, /* id: refused a connection to its port, of a data link or of a probe by TCP:
                      no process listens there */
    SWIM_SEED,        /* addr: adds a seed, up to SWIM_SEEDS_MAX */
    SWIM_SEEDS_FORGET, /* drops all seeds, before the list is reloaded */
    SWIM_JOIN,        /* addr: adds a seed, and invites any node there, even after a member */
    SWIM_INFO,       /* info: this node's new info; id, nonce and incarnation are ignored */
    SWIM_FORGET,      /* id: if it is dead, all nodes count it as having left from now on */
    SWIM_LEAVE,       /* this node leaves; it gossips that until the caller stops */
};

struct swim_event {
    enum swim_event_kind         kind;
    node_id                      from; /* the packet's sender */
    node_id                      id;
    struct addr                  addr;
    const struct member_info    *info;
    const struct gossip_message *message; /* borrowed */
    size_t                       count;
};

/* Messages to send by UDP. They normally fit one datagram of GOSSIP_PACKET_MAX. */
struct swim_send {
    struct addr                  addr;
    const struct gossip_message *message;
    size_t                       count;
};

/* A change in the member table. */
enum swim_change_kind {
    SWIM_JOINED,       /* first seen */
    SWIM_CHANGED,      /* announced new info: phase, weight, address */
    SWIM_SUSPECTED,
    SWIM_REFUTED,      /* a suspect is alive */
    SWIM_DIED,
    SWIM_RETURNED,     /* was dead or had left, is alive */
    SWIM_LEFT,
    SWIM_FORGOTTEN,    /* no longer retried: after config.remember, or dead and then left */
    SWIM_SELF_REFUTED, /* this node was suspected or declared dead, and refuted it */
    SWIM_CONFLICT,     /* two nodes have one id. addr: the rejected one, or the other one if the
                          id is this node's. Reported at most every 10 s */
    SWIM_REFUSED,      /* there are CLUSTER_MEMBERS_MAX already */
    SWIM_REPORTED,     /* died or left earlier, according to another node's state */
};

struct swim_change {
    enum swim_change_kind kind;
    node_id               id;
    node_id               from;  /* SUSPECTED, DIED, SELF_REFUTED: the reporting node; RETURNED:
                                    id if it had left, 0 if it was dead */
    struct addr           addr;
    bool                  is_dead; /* SELF_REFUTED: declared dead, not only suspected */
};

/* Actions for the caller. Valid until the next step. */
struct swim_out {
    const struct swim_send   *send;
    size_t                    send_count;
    const struct swim_change *change;
    size_t                    change_count;
    /* Push/pull by TCP with these: members, or seeds without a known member. */
    const struct addr *sync;
    size_t                    sync_count;
    /* Probe these by TCP, and report SWIM_TCP_ACK or SWIM_CALL_REFUSED. */
    const struct swim_tcp { node_id id; struct addr addr; } *tcp;
    size_t                    tcp_count;
    /* Call with SWIM_TICK by this time. A step that is more than a probe_interval late means
     * that this process was paused; probe and suspicion timeouts are extended by the delay. */
    usec_t                    wake_at;
};

/* Returns NULL if out of memory. Free with swim_free(). */
struct swim *swim_new(const struct swim_config *config, usec_t now);
void swim_free(struct swim *s);
/* Fails only with ERR_NOMEM. *out is valid even then, with the part that succeeded. */
err_t swim_step(struct swim *s, const struct swim_event *ev, usec_t now, struct swim_out *out);

/* Reports when a gateway has last reached this node; 0: never. Takes effect in the next step. */
void swim_note_gateway(struct swim *s, usec_t heard_at);

/* How a member's previous process ended. */
enum swim_exit {
    SWIM_EXIT_UNKNOWN,
    SWIM_EXIT_STOP,  /* it announced a stop, or may have done so while it was out of reach */
    SWIM_EXIT_CRASH, /* its machine refused a connection, and it had announced no stop */
};

struct swim_member {
    const struct member_info *info; /* valid until the next step */
    enum member_state         state;
    usec_t                    since;
    uint64_t                  incarnation; /* the latest known; that of info may be older */
    enum swim_exit            last_exit;
    bool                      lacks_udp; /* it answers by TCP or through others, but none of its
                                            datagrams arrives */
    size_t                    next; /* only for swim_member_next() */
};
/* Gets the i-th member; 0 is this node, the rest are unordered. Returns false past the end. */
bool swim_member_at(const struct swim *s, size_t i, struct swim_member *ret);
/* Visits all members or all others:
 * for (struct swim_member m = SWIM_OTHERS; swim_member_next(s, &m);) */
#define SWIM_ALL    { .next = 0 }
#define SWIM_OTHERS { .next = 1 }
static inline bool
swim_member_next(const struct swim *s, struct swim_member *m)
{
    size_t i = m->next;
    bool is_found = swim_member_at(s, i, m);

    m->next = i + 1;
    return is_found;
}
/* Does not find a member that was already dead or left when first seen. Such a member is listed
 * and retried, but the report may come from an isolated node, so no decision rests on it. */
bool swim_member_find(const struct swim *s, node_id id, struct swim_member *ret);
/* Returns the seeds that a process needs to be invited at a seed's address: those of the last
 * member there, else CLUSTER_SEEDS_ANY. Returns CLUSTER_SEEDS_UNKNOWN if addr is no seed. */
uint32_t swim_seed_invitation(const struct swim *s, const struct addr *addr);
/* Returns the number of seeds in the present list. */
size_t swim_seed_count(const struct swim *s);
/* Returns the number of alive or suspected members, including this node. */
size_t swim_alive(const struct swim *s);
/* Lifeguard's score, 0 (healthy) to 7. */
unsigned swim_awareness(const struct swim *s);
/* True if this node may itself be at fault: its score is 4 or more, or it suspects over half of
 * at least three peers. */
bool swim_is_isolated(const struct swim *s);
/* True while this node hears no member, and takes that for a pause of the network. */
bool swim_is_paused(const struct swim *s);
/* Gets the i-th message of the full state; returns false past the end. Each member is an ALIVE
 * with its state, or a SUSPECT or DEAD if its info is older than its latest known incarnation. */
bool swim_state_at(const struct swim *s, size_t i, struct gossip_message *ret);
/* Returns a digest of the ids and incarnations of all alive or suspected members. Nodes with
 * equal digests need no push/pull. */
uint64_t swim_digest(const struct swim *s);
/* Broadcasts a copy of a GOSSIP_RING message, replacing an older one about the same node.
 * out->wake_at reflects it only after the next step. */
err_t swim_spread(struct swim *s, const struct gossip_message *m);
