/*
 * client_conn.h - defines one connection, for the files behind client_conns.h.
 */
#pragma once
#include "daemon/client/client_conns.h"
#include "net/stream.h"

enum client_phase {
    CLIENT_STREAM,    /* the stream has the channel */
    CLIENT_HANDSHAKE, /* the handshake thread has it */
    CLIENT_CANCELLED, /* ... and the client is closed when it comes back */
};

struct client_conn {
    struct stream stream;
    struct session *session;
    struct conn_row *row;
    struct client_conns *owner;
    struct client_conn *next, *prev;
    struct client_conn *next_held; /* in client_conns.held */
    struct channel channel;        /* until the stream has it */
    enum session_accepts accepts;
    enum client_phase phase;
    bool hidden;
    bool is_held; /* its replies wait for the links */
    bool is_gateway;
    bool has_small_input;              /* see overload_log_input_max() */
    uint8_t refused_sweeps;            /* since peer_auth has ceased to admit it */
    const struct peer_auth *peer_auth; /* of the cluster port, else NULL */
    uint16_t source_worker;            /* of another node, with that process: */
    uint64_t source_run;               /* 0: none; see client_set_source() */
};

static inline bool
client_is_peer(const struct client_conn *c)
{
    return c->accepts == SESSION_PEER;
}

/* Other nodes and internal clients are not counted or limited as clients. */
static inline bool
client_counts(const struct client_conn *c)
{
    return !client_is_peer(c) && !c->hidden;
}

/* True for a connection of a gateway that has proved a tenant's key. */
static inline bool
client_has_tenant_key(const struct client_conn *c)
{
    return c->peer_auth != NULL && tls_tenant(c->stream.tls)[0] != '\0';
}

/* Closes the connection in any phase. */
void client_kill(struct client_conn *c);
