/*
 * dialog.h - the state of one client connection: input, reply queue and what it waits for.
 *
 * A session (session.h) owns it and dispatch.h runs its commands.  All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "node/answer.h"
#include "node/input.h"
#include "node/listener_protocol.h"
#include "node/txq.h"
#include "node/worker.h"
#include "proto/text.h"
#include "vocab/metrics.h"

struct dump;
struct lane;
struct pending;
struct redis;   /* node/redis.h */
struct request; /* node/link.h */
struct serve;   /* node/serve.h */
struct watcher;

enum __attribute__((packed)) dialog_protocol {
    DIALOG_UNKNOWN,
    DIALOG_TEXT_LOGIN, /* from here on: of who has to say first who he is, see login.h */
    DIALOG_BINARY_LOGIN,
    DIALOG_RESP_LOGIN,
    DIALOG_TEXT, /* from here on: of who is let in */
    DIALOG_BINARY,
    DIALOG_RESP,
    DIALOG_PEER,
};

/*
 * What a dialog waits for that has sent commands to other nodes; meanwhile it takes no input.
 * WAIT_ALL: every answer, because the next command may not overtake those before it.
 */
enum __attribute__((packed)) dialog_wait {
    WAIT_NOTHING,
    WAIT_ROOM,
    WAIT_ALL,
    WAIT_VIEW, /* this node acts, but not yet: peers_hold() */
    WAIT_LOG,  /* for room in the journal: gates.h */
    WAIT_LOGIN, /* for who knows the client: login.h */
};
/* The command at the front of the input has been begun, and its answers have come since. */
enum __attribute__((packed)) dialog_begun { BEGUN_NOTHING, BEGUN_FLUSH, BEGUN_LINE };

/* Zeroed but for worker and accepts: a client that has not said anything. */
struct dialog {
    struct worker       *worker;
    struct input         in;
    struct txq           out;
    union parser         parser;
    struct pending      *pending; /* the command whose value is being received, or NULL */
    struct dump         *dump;    /* the list of keys that is being answered, or NULL */
    struct watcher      *watcher; /* the client watches and is not listened to any more, or NULL */
    uint64_t             swallow; /* bytes of input to throw away next */
    usec_t               active;  /* time of the last command, or bytes of a value */
    enum session_accepts accepts;
    enum dialog_protocol speaks;
    bool                 waiting; /* the input ends within a value */
    bool                 work;    /* input was left although it could be executed */
    bool                 closing; /* no more input is taken; over when out is empty */
    bool                 broken;  /* ... because it could not be followed, or there was no memory */
    bool                 aborted; /* dialog_end() was called, and dispatch_reap() not yet */
    bool                 is_datagram; /* the input is whole: no more of it is waited for */
    bool                 lost;    /* an answer was, for lack of memory: it cannot go on */
    bool                 answered; /* in the list of those that got answers */
    bool                 line_failed;  /* keys of the line in work have no answer */
    bool                 line_loud;    /* ... and that is an error, said at its end */
    bool                 flush_failed; /* a node has not flushed, or does not say so */
    bool                 is_summing;   /* one hole is its own: answers to parts are kept back */
    bool                 part_first;   /* serve_tx() named a part in front of answers */
    enum dialog_wait     wait;
    enum dialog_begun    begun;
    uint32_t             expect;   /* bytes of another node's answer, going by those before; 0: none
                                      came yet */
    struct request      *requests; /* list of frames whose answers it awaits */
    struct commit       *commits;  /* answers that wait for copies: copies.h */
    uint64_t             ring;     /* number of the ring by which they were sent */
    struct dialog       *answered_next;
    struct dialog       *held_next;
    struct serve        *serve;    /* of a connection of another node, else NULL */
    struct lane         *lane;     /* long values for that node; serve owns it */
    struct conn_row     *row;      /* its entry in "stats conns", or NULL */
    struct redis        *redis;    /* of a client that speaks RESP, else NULL */
};

#define DIALOG_EXPECT      (32u << 10)  /* bytes: of an answer to who has got none yet */
#define DIALOG_EXPECT_LONG (256u << 10) /* the same to who has got one in parts */

/* Bytes that one more answer of another node is expected to have. */
static inline size_t
dialog_expect(const struct dialog *d)
{
    return d->expect > 0 ? d->expect : DIALOG_EXPECT;
}

/* Stops executing commands until there is room for replies. */
void dialog_pause(struct dialog *d);
/* Answers of other nodes came: it may have room again, or what it waited for. */
void dialog_answered(struct dialog *d);

/* Takes no more input because there is no memory for it, and says so. */
void dialog_starve(struct dialog *d);
/* Drops the input and marks the connection as aborted; dispatch_reap() drops the replies. */
void dialog_end(struct dialog *d);
/* The same for lack of memory, which is counted, while it runs. */
void dialog_fail(struct dialog *d, enum metric reason);

/* Answers one command. */
static inline void
dialog_reply(struct dialog *d, const struct command *c, const struct reply *r)
{
    bool close = r->code == RPL_CLOSE || c->close_after;

    if (!answer_write(d->worker, &d->out, c, r)) {
        dialog_fail(d, M_RESP_BUF_OOM);
    }
    if (close) {
        d->closing = true;
    }
}

/* True if replies to earlier commands wait to be sent. */
static inline bool
dialog_owes(const struct dialog *d)
{
    return d->out.bytes > 0 || d->out.holes > 0 || d->worker->tx_used > d->worker->tx_queued;
}

/*
 * True if one more command may be answered now.  What other nodes owe counts with what it may come
 * to: a client that asks for many long values and does not read them would have us keep them all.
 */
static inline bool
dialog_has_room(const struct dialog *d)
{
    const struct worker *w = d->worker;
    size_t owed = d->out.bytes + (w->tx_used - w->tx_queued);

    return answer_has_room(w, &d->out) &&
           (d->out.holes == 0 || owed + d->out.holes * dialog_expect(d) < w->owes_max);
}
