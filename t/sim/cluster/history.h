/*
 * history.h - records client requests, their replies and their effects on the nodes.
 *
 * This is the input of history_check.h.
 */
#pragma once
#include "base/clock.h"
#include "partition_log.h"
#include "settings/write_level.h"
#include "value.h"

struct gone;
struct inventory;
struct sim_clock;

enum act {
    ACT_GET,
    ACT_GETS,
    ACT_GAT,
    ACT_TOUCH,
    ACT_SET,
    ACT_ADD,
    ACT_REPLACE,
    ACT_APPEND,
    ACT_PREPEND,
    ACT_CAS,
    ACT_DELETE,
    ACT_INCR,
    ACT_FLUSH,
    ACTS
};

enum done {
    DONE_PENDING,
    DONE_UNKNOWN, /* an error, or no answer: it may have happened, or may yet */
    DONE_OK,
    DONE_MISS,       /* not found */
    DONE_NOT_STORED, /* add, replace, append, prepend */
    DONE_EXISTS,     /* cas: another value is there */
};

#define HISTORY_NEVER INT64_MAX /* when an operation ended whose outcome is not known */
#define HISTORY_HOSTS SIDES_HOSTS /* as bits of a mask */

struct deed {
    enum act act;
    enum done done;
    unsigned key, user;
    unsigned host; /* which the client talks to */
    usec_t began, ended;
    uint32_t length;         /* bytes of its value */
    uint64_t delta;          /* incr; set of a counter: the number */
    struct content expected; /* cas: what was there when the token was read */
    struct content got;      /* get; incr: the number */
    uint64_t token;          /* gets, gat: cas unique; cas: the one sent */
    uint32_t newest;         /* of those in got: the number of the operation that ended last */
    unsigned executed;       /* times, by any node */
    unsigned executor;
    unsigned forwards; /* frames in which it left a node */
    bool in_minority;  /* its executor reached no majority */
    bool is_plain;     /* a get whose miss may mean that a peer was not reached */
    bool is_last;      /* a get when all was well again and nobody wrote any more */
    uint64_t request;  /* by which nodes know it */
    uint64_t version;  /* of the record that came of it; 0: not known */
    uint32_t held_by;  /* nodes that had its effect, by their bits, */
    uint8_t held_run[HISTORY_HOSTS]; /* ... in this run of theirs */
    uint32_t had_by;  /* held_by when it was answered */
    unsigned era;     /* ... and the era, see struct loss */
    uint32_t owed_to; /* nodes that are to have it by then, as who executed it saw the cluster */
};

/* Spans of time. */
struct times {
    struct span {
        usec_t from, until;
    } * span;
    size_t count, size;
};

/* What a node held is gone: its process ended, or it was away and copies everything anew. */
struct loss {
    usec_t at;
    unsigned host;
    unsigned era; /* another one begins when all nodes have all copies again */
};

struct history {
    struct sim_clock *world;
    struct deed *op; /* [0] is nobody */
    uint32_t count, size;
    unsigned keys;
    unsigned copies;        /* of a key */
    enum write_level level; /* of all writes */
    /* history_check(): rows of the operations of each key, and of those on all. */
    uint32_t *key_first, *key_next, flush_first;
    /* When nodes disagreed on the ring, or it changed. */
    struct times moved;
    /* When one that runs was held for dead by another: it is not told of a flush_all. */
    struct times apart;
    /* When some could not reach others at all, or did nothing. */
    struct times cut;
    struct loss *loss; /* in the order of time */
    size_t losses, losses_size;
    unsigned era;
    struct partition_log sides;
    struct gone *gone;
    struct inventory *inventory;
    size_t gones, inventories;
    /* Figures of history_check(). */
    uint64_t checked, hits, misses, unknown;
    uint64_t unflushed; /* older than a flush_all, which a node was not told of */
    uint64_t undecided; /* keys for which the search took too long */
};

void history_init(struct history *h, struct sim_clock *w, unsigned keys);
void history_fini(struct history *h);

/* The number of a new operation, which begins now. */
uint32_t history_begin(struct history *h, const struct deed *op);
/* The operation that nodes know by this id had its effect, which is this version, at this node. */
void history_held(struct history *h, uint64_t request, uint64_t version, unsigned host,
                  uint8_t run);
void history_end(struct history *h, uint32_t number, enum done done);

/* What this node held is gone. */
void history_lose(struct history *h, unsigned host);
/* All nodes have all copies that they are to hold. */
void history_whole(struct history *h);

/* Adds a span, which ends no earlier than the last one; those that touch become one. */
void times_add(struct times *t, usec_t from, usec_t until);
/* True if one of the spans touches this one. */
bool times_touch(const struct times *t, usec_t from, usec_t until);
