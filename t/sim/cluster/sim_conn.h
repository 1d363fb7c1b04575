/*
 * sim_conn.h - drives the connections of a simulated host. Internal to sim_host.h.
 */
#pragma once
#include "sim_host.h"

enum conn_kind {
    CONN_CLIENT,     /* a client session */
    CONN_GREETED,    /* accepted; handshake incomplete */
    CONN_PEER,       /* accepted; a peer session */
    CONN_LINK,       /* outgoing; a data link */
    CONN_SYNC_CALL,  /* outgoing; exchanges full states */
    CONN_SYNC_SERVE, /* accepted; likewise */
    CONN_PROBE,      /* outgoing; handshake only */
};

struct conn {
    struct host *host;
    struct loop *loop;
    struct conn *next, *prev; /* of the host */
    struct conn *ready_next;
    bool queued; /* is in its loop's list of ready ones */
    enum conn_kind kind;
    struct tcp_end *tcp;
    unsigned site; /* at the other end */
    node_id id;    /* CONN_PROBE: the probed node */
    struct session *session;
    struct link *link;
    struct buf in, out; /* handshakes and full states */
    usec_t give_up;     /* deadline in local time; 0: none */
    bool greeted;       /* outgoing: the handshake reply has arrived */
    bool eof;
};

struct conn *conn_new(struct host *h, struct loop *loop, enum conn_kind kind, struct tcp_end *tcp);
/* Closes the connection and frees its session, or takes its link down. */
void conn_free(struct conn *c, bool reset);
/* Connects to another host. */
struct conn *conn_call(struct host *h, struct loop *loop, enum conn_kind kind, unsigned site);
/* Queues the connection for the next iteration of its loop. */
void conn_ready(struct conn *c);
/* Handles the connection's events; may free it. */
void conn_turn(struct conn *c);
/* Flushes the output of the session or link; may free the connection. */
void conn_push(struct conn *c);
/* Flushes all sessions that received replies from peers. */
void conn_push_answered(struct loop *l);

/* Schedules the next loop iteration. */
void loop_hurry(struct loop *l);
/* Carries out the actions that membership requests. */
void host_obey(struct host *h, const struct membership_out *out);
/* Traces one of its events; see host_events.c. */
void host_take_note(struct host *h, const struct membership_event *n);
