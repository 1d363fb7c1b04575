/*
 * client.h - the state of one client connection: input, reply queue and what it waits for.
 *
 * A session (session.h) owns it and dispatch.h runs its commands.  All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "node/core/listener_protocol.h"
#include "node/core/recvbuf.h"
#include "node/core/reply_writer.h"
#include "node/core/replyq.h"
#include "node/core/worker.h"
#include "proto/text.h"
#include "types/metrics.h"

struct metadump;
struct bulkq;
struct upload;
struct redis_session; /* node/session/redis_session.h */
struct request;       /* node/peer/link.h */
struct peer_server;   /* node/forward/peer_server.h */
struct watcher;

enum __attribute__((packed)) client_protocol {
    CLIENT_UNKNOWN,
    CLIENT_TEXT_LOGIN, /* from here on: of who has to say first who he is, see login.h */
    CLIENT_BINARY_LOGIN,
    CLIENT_RESP_LOGIN,
    CLIENT_TEXT, /* from here on: of who is let in */
    CLIENT_BINARY,
    CLIENT_RESP,
    CLIENT_PEER,
};

/*
 * What a dialog waits for that has sent commands to other nodes; meanwhile it takes no input.
 * CLIENT_WAIT_REPLIES: every answer, because the next command may not overtake those before it.
 */
enum __attribute__((packed)) client_wait {
    CLIENT_READY,
    CLIENT_WAIT_ROOM,
    CLIENT_WAIT_REPLIES,
    CLIENT_WAIT_VIEW, /* this node acts, but not yet: peers_hold() */
    CLIENT_WAIT_WAL,  /* for room in the journal: wal_wait.h */
    CLIENT_WAIT_AUTH, /* for who knows the client: login.h */
};
/* The command at the front of the input has been begun, and its answers have come since. */
enum __attribute__((packed)) client_resume_point { BEGUN_NOTHING, BEGUN_FLUSH, BEGUN_LINE };

/* Zeroed but for worker and accepts: a client that has not said anything. */
struct client {
    struct worker           *worker;
    struct recvbuf           in;
    struct replyq            out;
    union parser             parser;
    struct upload           *pending; /* the command whose value is being received, or NULL */
    struct metadump         *dump;    /* the list of keys that is being answered, or NULL */
    /* the client watches and is not listened to any more, or NULL */
    struct watcher          *watcher;
    uint64_t                 swallow; /* bytes of input to throw away next */
    usec_t                   active;  /* time of the last command, or bytes of a value */
    enum session_accepts     accepts;
    enum client_protocol     speaks;
    bool                     waiting; /* the input ends within a value */
    bool                     work;    /* input was left although it could be executed */
    bool                     closing; /* no more input is taken; over when out is empty */
    /* ... because it could not be followed, or there was no memory */
    bool                     broken;
    bool                     aborted; /* client_abort() was called, and dispatch_reap() not yet */
    bool                     is_datagram; /* the input is whole: no more of it is waited for */
    bool                     lost;    /* an answer was, for lack of memory: it cannot go on */
    bool                     answered; /* in the list of those that got answers */
    bool                     line_failed;  /* keys of the line in work have no answer */
    bool                     line_loud;    /* ... and that is an error, said at its end */
    bool                     flush_failed; /* a node has not flushed, or does not say so */
    bool                     is_summing;   /* one hole is its own: answers to parts are kept back */
    bool                     part_first;   /* peer_server_tx() named a part in front of answers */
    enum client_wait         wait;
    enum client_resume_point begun;
    /* bytes of another node's answer, going by those before; 0: none came yet */
    uint32_t                 expect;
    struct request          *requests; /* list of frames whose answers it awaits */
    struct commit           *commits;  /* answers that wait for copies: replicate.h */
    uint64_t                 ring;     /* number of the ring by which they were sent */
    struct client           *answered_next;
    struct client           *held_next;
    struct peer_server      *serve;    /* of a connection of another node, else NULL */
    struct bulkq            *lane;     /* long values for that node; serve owns it */
    struct conn_row         *row;      /* its entry in "stats conns", or NULL */
    struct redis_session    *redis;    /* of a client that speaks RESP, else NULL */
};

#define CLIENT_EXPECT      (32u << 10)  /* bytes: of an answer to who has got none yet */
#define CLIENT_EXPECT_LONG (256u << 10) /* the same to who has got one in parts */

/* Bytes that one more answer of another node is expected to have. */
static inline size_t
client_expected_reply(const struct client *d)
{
    return d->expect > 0 ? d->expect : CLIENT_EXPECT;
}

/* Stops executing commands until there is room for replies. */
void client_pause(struct client *d);
/* Answers of other nodes came: it may have room again, or what it waited for. */
void client_peer_replied(struct client *d);

/* Takes no more input because there is no memory for it, and says so. */
void client_out_of_memory(struct client *d);
/* Drops the input and marks the connection as aborted; dispatch_reap() drops the replies. */
void client_abort(struct client *d);
/* The same for lack of memory, which is counted, while it runs. */
void client_fail(struct client *d, enum metric reason);

/* Answers one command. */
static inline void
client_reply(struct client *d, const struct command *c, const struct reply *r)
{
    bool close = r->code == RPL_CLOSE || c->close_after;

    if (!reply_writer_write(d->worker, &d->out, c, r)) {
        client_fail(d, M_RESP_BUF_OOM);
    }
    if (close) {
        d->closing = true;
    }
}

/* True if replies to earlier commands wait to be sent. */
static inline bool
client_owes(const struct client *d)
{
    return d->out.bytes > 0 || d->out.holes > 0 || d->worker->tx_used > d->worker->tx_queued;
}

/*
 * True if one more command may be answered now.  What other nodes owe counts with what it may come
 * to: a client that asks for many long values and does not read them would have us keep them all.
 */
static inline bool
client_has_room(const struct client *d)
{
    const struct worker *w = d->worker;
    size_t owed = d->out.bytes + (w->tx_used - w->tx_queued);

    return reply_writer_has_room(w, &d->out) &&
           (d->out.holes == 0 || owed + d->out.holes * client_expected_reply(d) < w->owes_max);
}
