/*
 * key_walk.h - holds a client's command that walks over all keys, and writes its replies.
 *
 * The commands are scan_keys, delete_prefix, a tenant's flush_all, and SCAN and KEYS of Redis.
 * Their handlers leave a struct key_walk in the client. node/forward/cluster_walk.h then takes its
 * steps, and the client's later commands wait.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/cluster_walk.c.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "proto/walk_codec.h"
#include "types/command.h"

#define KEY_WALK_REPLY_MAX (64u << 20) /* bytes of a list of keys */

struct client;
struct explain_reply;
struct hash_set;
struct key_scope;
struct node_rights_table;

enum key_walk_kind {
    KEY_WALK_PAGE, /* lists some keys, and returns a cursor */
    KEY_WALK_ALL,  /* lists each key once */
    KEY_WALK_DRY_RUN,
    KEY_WALK_DELETE,
    KEY_WALK_EXPLAIN, /* visits only the replicas of one key: node/forward/cluster_explain.h */
};

/* One node's part in an action that all nodes take at once. */
struct key_walk_part {
    uint64_t node; /* its id */
    uint64_t cursor, count;
    uint8_t percent;
    enum walk_status status; /* of its last step; WALK_LATER until that has a result */
};

struct key_walk {
    /* The command. */
    enum key_walk_kind kind;
    enum protocol protocol;
    uint64_t from;   /* PAGE: the client's cursor */
    uint32_t wanted; /* PAGE: so many keys are enough */
    bool shows_progress, skips_count;
    uint16_t text_len;
    char text[PATTERN_MAX]; /* the pattern, the prefix, or the key */

    /* A tenant's deletion. */
    const struct node_rights_table *rights; /* that allowed it; NULL: the client is no tenant */
    uint16_t tenant;                        /* stands for its name; not 0 */
    struct key_scope *scope;                /* takes the place of the prefix, or NULL; owned */
    bool is_flush;                          /* the command is flush_all, and has the following */
    bool is_quiet;
    uint8_t opcode;
    uint32_t opaque;
    uint64_t delay; /* a difference of versions, so that a gateway's clock does not matter */

    /* A deletion for another region, or one that is repeated after a pool's lag. */
    bool is_of_region;
    bool has_version; /* `version` is given, and stays */

    /* Its course, for cluster_walk.c. */
    enum walk_action action;
    struct walk_position at;    /* of a listing; else `node` counts the finished parts */
    struct key_walk_part *part; /* of the other commands, for each node */
    enum walk_action counts_in; /* of a deletion */
    bool checks_version;        /* WALK_STAMP runs for the second time */
    bool may_raise;             /* WALK_APPLY runs for the first of two times */
    uint32_t nodes;             /* to visit */
    uint64_t layout;            /* for which `at` is valid; 0: the walk has not begun */
    uint64_t view_number;       /* for which nodes and layout are valid */
    uint64_t version;           /* of the deletion: the highest that a node has returned */
    uint64_t first_version;     /* ... before any node applied it */
    uint32_t steps, restarts;
    uint8_t percent; /* of the action, on all nodes */
    bool is_sent;    /* a step is with another node, or its result is in `status` */
    bool has_lost_node;
    enum walk_status status;
    usec_t patient_until; /* it fails unless a step succeeds by then */
    usec_t shown_at;      /* time of the last line of progress */

    /* Its results. */
    struct explain_reply *explained;
    uint64_t count;
    struct buf keys;       /* in the client's protocol */
    struct hash_set *seen; /* ALL: these keys */
    size_t counted_bytes;  /* in the buffer budget */
};

/* Puts a gateway's key_prefix, which may be empty, before the pattern or the prefix. Returns false
 * if the result is too long. */
bool key_walk_add_prefix(struct key_walk *walk, struct slice prefix);
/* Adds the keys of a step to the reply. Returns false if that gets too large. */
MUST_CHECK bool key_walk_add(struct client *d, struct slice keys);
/* Sends a line of progress, if the client has asked for them and one is due. */
void key_walk_show_progress(struct client *d);
/* These send the reply and end the walk. next: the cursor for the client. */
void key_walk_succeed(struct client *d, uint64_t next);
void key_walk_fail(struct client *d, enum reply_code why);
/* Ends the client's walk, if it has one, without a reply. */
void key_walk_cancel(struct client *d);
