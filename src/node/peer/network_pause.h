/*
 * network_pause.h - notices that a process hears no node at all, so that its commands wait.
 *
 * TCP carries memcached's clients over a short outage of the network. A miss or an error in its
 * place would do lasting harm: applications end sessions, and never repeat a quiet delete.
 *
 * A worker that waits in vain, and has heard nothing on any link, pings a few other nodes. If none
 * answers, the network has paused. The links then count as congested, so node/forward/overload.h
 * keeps deletes and quiet writes. All other commands are kept too, unless the operator has set
 * peer_timeout. The same holds for the replies that wait for a replica or a lease.
 *
 * That ends after 10 s of silence, or up to 4 s after the first answer: TCP doubles the time
 * between retransmissions, so the other links may take that long. A node that refuses connections
 * is never waited for. An idle worker notices a pause late, so the first worker tells the others.
 *
 * A gateway may still hear a node, as on the same machine. So the nodes' pongs tell of their pause,
 * and a gateway asks for them while a command waits in vain.
 *
 * A node with a single peer assumes a pause only if its gateways have fallen silent too, as
 * cluster/swim_pause.c does.
 *
 * All calls: the worker's thread. Tested in t/unit/node/peer/network_pause.c and
 * t/scenarios/network_pauses.py.
 */
#pragma once
#include "base/clock.h"

struct link;
struct peers;

/* Of one worker. Zeroed: there is no pause. */
struct network_pause {
    usec_t heard_at;   /* the last input on any link */
    usec_t asked_at;   /* the first pings after that; 0: none were needed */
    usec_t until;      /* the end of the wait; in the past if there is none */
    usec_t late_since; /* no answer has been in time since these pings; 0: the last one was */
    usec_t polled_at;  /* a gateway's last pings beside a link that is heard */
};

/* Call for each input on a link. A handshake is none: the workers of that node may hang. */
void network_pause_heard(struct peers *p, usec_t now);
/* Call for each pong that a gateway gets. */
void network_pause_answered(struct peers *p, bool hears_none, usec_t now);
/* Sends the pings, and begins the pause. Call first in peers_tick(). */
void network_pause_step(struct peers *p, usec_t now);

/* True during a pause, and while the links recover from it. */
bool network_pause_lasts(const struct peers *p);
/* True if, besides, commands wait beyond peer_timeout. p may be NULL. */
bool network_pause_holds(const struct peers *p);
/* True if the pings that decide on a pause are under way. */
bool network_pause_may_begin(const struct peers *p);
/* True during a pause in which this process has heard no node yet. p may be NULL. */
bool network_pause_hears_none(const struct peers *p);
/* True if the wait has ended, and still no node is heard. p may be NULL. */
bool network_pause_is_overdue(const struct peers *p);
/* True if the pause lasts, and may be why this link is silent. */
bool network_pause_affects(const struct link *l);
/* True if, besides, the link's requests do not time out. */
bool network_pause_holds_link(const struct link *l);
