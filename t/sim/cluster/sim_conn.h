/*
 * sim_conn.h - drives the connections of a simulated host. Internal to sim_host.h.
 */
#pragma once
#include "membership/last_run.h"
#include "sim_host.h"

enum conn_kind {
    CONN_CLIENT,     /* a client session */
    CONN_GREETED,    /* accepted; handshake incomplete */
    CONN_PEER,       /* accepted; a peer session */
    CONN_LINK,       /* outgoing; a data link */
    CONN_SYNC_CALL,  /* outgoing; exchanges full states */
    CONN_SYNC_SERVE, /* accepted; likewise */
    CONN_PROBE,      /* outgoing; handshake only */
    CONN_ROUTE_PROBE, /* likewise, for a relayed link */
    CONN_RELAY_CALL,  /* outgoing; becomes a CONN_LINK when the relay has answered */
    CONN_RELAY_ASKED, /* accepted; its worker has not connected to the target yet */
    CONN_RELAY,       /* either half of a relayed connection */
};

struct conn {
    struct host *host;
    struct loop *loop;
    struct conn *next, *prev; /* of the host */
    uint64_t number;          /* host.conns_made before it */
    struct conn *ready_next;
    bool queued; /* is in its loop's list of ready ones */
    enum conn_kind kind;
    struct tcp_end *tcp;
    unsigned site; /* at the other end */
    node_id id;    /* the probed node, the target of a relay, or the node that sent its state */
    struct conn *other; /* the other half of a relay, a link's probe, or that probe's link */
    uint64_t source;    /* CONN_PEER: the remote process and worker; 0: it has no fence */
    struct session *session;
    struct link *link;
    struct buf in, out; /* handshakes and full states */
    usec_t give_up;     /* deadline in local time; 0: none, for good */
    bool greeted;       /* outgoing: the handshake reply has arrived */
    bool eof;
    bool is_gateway;    /* CONN_PEER: the other end is one */
    bool is_rejected;   /* a link's node has answered, but is not the expected process */
};

struct conn *conn_new(struct host *h, struct loop *loop, enum conn_kind kind, struct tcp_end *tcp);
/* Closes the connection and frees its session, or takes its link down. */
void conn_free(struct conn *c, bool reset);
/* Connects to another host. */
struct conn *conn_call(struct host *h, struct loop *loop, enum conn_kind kind, unsigned site);
/* Appends a hello to c->out. */
void conn_hello(struct conn *c, enum peer_purpose purpose, enum peer_verdict verdict);
/* Queues the connection for the next iteration of its loop. */
void conn_ready(struct conn *c);
/* Handles the connection's events; may free it. */
void conn_turn(struct conn *c);
/* Flushes the output of the session or link; may free the connection. */
void conn_push(struct conn *c);
/* Flushes all sessions that received replies from peers. */
void conn_push_answered(struct loop *l);

/* sim_relay.c.  Connects a dialing link by its next route.  Returns false if none is left. */
bool sim_relay_dial(struct loop *loop, struct link *link);
/* Probes the direct route of the link of c, if that is due. */
void sim_relay_probe(struct conn *c);
/* Handle a CONN_RELAY_ASKED and a CONN_RELAY; may free it. */
void sim_relay_begin(struct conn *c);
void sim_relay_turn(struct conn *c);
/* Tells c->other that c ends. */
void sim_relay_detach(struct conn *c);
/* Resets the CONN_PEER that c replaces. */
void sim_relay_fence(const struct conn *c);

/* sim_gateway.c: the main thread of a gateway. */
void sim_gateway_start(struct host *h);
void sim_gateway_on_seeds(struct host *h);
void sim_gateway_tick(struct host *h);
void sim_gateway_on_state(struct host *h, const struct addr *from, struct slice bytes);
void sim_gateway_on_evidence(struct host *h, node_id id, enum member_evidence what);

/* True if the host has no cluster key in common with that site. */
bool host_is_shut_off(const struct host *h, unsigned site);
/* Publishes a view. */
void host_adopt(struct host *h, struct view *v);
/* Wakes the main loop by that local time. */
void host_wake_at(struct host *h, usec_t at);
/* The same for any loop. */
void loop_wake_at(struct loop *l, usec_t at);
/* The accept of struct site; arg is the host. */
void host_accept(void *arg, struct tcp_end *end, int port);
/* Schedules the next loop iteration. */
void loop_hurry(struct loop *l);
/* Free the views that no worker uses any more; all earlier views; unread datagrams. */
void host_drop_views(struct host *h);
void host_free_views(struct host *h);
void host_drop_packets(struct host *h);

/* host_life.c.  The callbacks of the host's timers. */
void host_on_upkeep(void *arg);
void host_on_left(void *arg);
void host_on_votes_synced(void *arg);
/* Begin to save what membership has put out. */
void host_save_votes(struct host *h, struct slice votes, uint64_t number);
void host_save_ring(struct host *h, struct slice ring);
/* Returns what the start has read from the files.  Valid until the host saves one of them. */
struct last_run_files host_last_run(struct host *h);

/* host_membership.c.  Starts gossip; or publishes a view that never changes. */
void host_start_control(struct host *h);
void host_fix_view(struct host *h);
/* Reports that a called node has none of its keys. */
void host_lock_out(struct host *h);
/* Gets the addresses of its seeds, and returns their count. */
size_t host_seeds(const struct host *h, struct addr ret[NETWORK_SITES_MAX]);
/* Carries out the actions that membership requests. */
void host_obey(struct host *h, const struct membership_out *out);
/* Traces one of its events; see host_events.c. */
void host_take_note(struct host *h, const struct membership_event *n);
