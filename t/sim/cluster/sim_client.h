/*
 * sim_client.h - simulates a client and records its requests and replies in the history.
 *
 * The client connects to any node with one of the three protocols. A mismatched, duplicate or
 * missing reply fails the run. If a connection breaks, its pending requests have an unknown outcome
 * and the client moves to another node.
 */
#pragma once
#include "../engine/sim_network.h"
#include "../engine/sim_tcp.h"
#include "base/buf.h"
#include "base/rng.h"
#include "fault_plan.h"
#include "history.h"
#include "sim_host.h"

#define USER_ASKS_MAX 64

enum user_speaks { USER_TEXT, USER_META, USER_BINARY, USER_SPEAKS };

/* A pending request. Its operations have consecutive numbers. */
struct ask {
    enum ask_form { ASK_ONE, ASK_MULTI, ASK_MULTI_QUIET } form;
    uint32_t first, count;
    uint32_t seen;    /* MULTI: operations answered so far */
    bool is_doubtful; /* an error arrived that names no operation */
};

struct known {
    uint64_t token;
    struct content content;
};

struct user_config {
    struct host *const *host;
    unsigned hosts;
    const struct host *gateway; /* half of its connections go to one of these, */
    unsigned gateways;
    bool only_gateways; /* ... or all */
    unsigned keys;
    unsigned quiet_keys; /* follow these; it reads them rarely, and changes every fourth of them */
    unsigned depth; /* unanswered requests at most */
    usec_t think;   /* between bursts, on average */
    double rate;    /* operations in a second, at most */
    uint32_t large; /* bytes of the largest values; most are short */
    bool is_strict; /* an error reply fails the run */
    bool is_slow;   /* reads a few bytes at a time */
    bool flushes;   /* sends flush_all occasionally */
    bool prefixes;  /* ... or rather delete_prefix, unless it speaks binary */
    bool deletes;
    bool hangs_up;  /* disconnects occasionally with requests pending */
    struct silence silence; /* times are relative to its start */
};

struct user {
    struct sim_clock *world;
    struct sim_network *paths;
    struct history *history;
    struct user_config config;
    struct rng rng;
    struct rng quiet_rng; /* for requests on the quiet keys */
    unsigned index;
    enum user_speaks speaks;
    struct tcp_end *tcp;
    usec_t began;
    unsigned at;    /* the host it is connected to */
    const struct host *via; /* that node, or a gateway on its machine */
    usec_t called;  /* when it last connected */
    struct buf out; /* to be sent */
    struct buf in;  /* received, not yet parsed */
    struct ask ask[USER_ASKS_MAX];
    unsigned first, count;
    usec_t head_at; /* when the oldest request became the oldest */
    usec_t kept_at; /* when its node last kept it beyond peer_timeout */
    struct timer tick, look;
    struct known *known; /* per key */
    bool stopped;        /* sends no more requests */
    uint64_t asked, errors;
};

void user_init(struct user *u, struct sim_clock *w, struct sim_network *p, struct history *h,
               unsigned index, const struct user_config *config);
/* Ends the client and drops its pending requests. */
void user_fini(struct user *u);
void user_start(struct user *u);
/* Stops sending requests, but still reads pending replies. */
void user_stop(struct user *u);
/* Closes its connection. */
void user_leave(struct user *u);
/* Returns since when a healthy node has owed it a reply, or 0. */
usec_t user_waits_since(const struct user *u);

/* Sends one operation through this host, for the simulator's own probes. Returns its number. */
uint32_t user_ask_now(struct user *u, unsigned host, enum req_kind kind, unsigned key);
/* The same through a node or a gateway. */
uint32_t user_ask_through(struct user *u, const struct host *via, enum req_kind kind, unsigned key);
/* Adds an operation to the pipeline that user_ask_now() has just begun. Returns its number. */
uint32_t user_ask_next(struct user *u, enum req_kind kind, unsigned key);
