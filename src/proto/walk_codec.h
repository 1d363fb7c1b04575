/*
 * walk_codec.h - encodes and decodes a step of the walk over a cluster's keys, and its result.
 *
 * A step is the value of the command WALK_STEP between nodes, and the result is its reply
 * (node/forward/cluster_walk.h). The cursor that clients of SCAN see is encoded here too. Numbers
 * are little-endian:
 *
 *     step:    action u8 . is_dry_run u8 . wanted u32 . ring u64 . cursor u64 . version u64 . text
 *     result:  status u8 . percent u8 . count u32 . cursor u64 . version u64 . keys
 *     key:     length u8 . bytes
 *     fate:    kind u8 . flags u8 . age u32 . reach u32 . value bytes u32 . ttl u32 . version u64
 *
 * A WALK_APPLY with `may_raise` has 1 in the upper half of `wanted`. Releases up to 0.4.0 take it
 * for a plain one. `is_of_region` adds 2 there, also in WALK_STAMP and WALK_SWEEP.
 *
 * A step for a scope (types/key_scope.h) has 128 added to its action, so older releases refuse it.
 * Its cursor counts the entries of earlier steps, and its text is:
 *
 *     id u32 . is_flush u8 . is_last u8 . due u64 . entries u64...
 *
 * A gateway with a tenant's key puts a claim before each step, from which the node computes the
 * scope itself. That is the line of tenant_write_act_as(), and the prefix of a scope:
 *
 *     line . length u8 . prefix
 *
 * A fate takes the place of the only key of a result.
 *
 * No allocation; the parsers check lengths first. Tested in t/unit/proto/walk_codec.c and
 * t/fuzz/walk.c.
 */
#pragma once
#include "base/slice.h"
#include "types/key_fate.h"
#include "types/limits.h"
#include <stdint.h>

#define WALK_CODEC_STEP_MAX    (30u + PATTERN_MAX) /* bytes */
#define WALK_CODEC_RESULT_HEAD 22u                 /* bytes before the keys */
#define WALK_CODEC_KEYS_MAX    (19u << 10) /* bytes; they fit a frame behind any other replies */
/* A store's cursor has the number of a bucket in its low bits, and a generation above them. */
#define WALK_CODEC_BUCKET_BITS 30
#define WALK_CODEC_CURSOR_BITS 34

/* The numbers are part of the cluster protocol. */
enum walk_action {
    WALK_LIST,    /* return the keys that the node is the primary of, and that match the pattern */
    WALK_COUNT,   /* count those that have the prefix */
    WALK_STAMP,   /* return a version above all writes so far */
    WALK_APPLY,   /* delete the keys with the prefix up to the version */
    WALK_SWEEP,   /* free their memory; with CAN_TALLIES, the result's version counts them */
    WALK_EXPLAIN, /* return the fate of the key in `text`; 0.3.0 replies with CLIENT_ERROR */
    WALK_ACTIONS
};

#define WALK_CODEC_SCOPE_ENTRIES 60u /* in one step */

/* What STAMP, APPLY and SWEEP have in place of a prefix. */
struct walk_scope {
    uint32_t id;
    bool is_flush; /* else it is a deletion by prefix */
    bool is_last;  /* no entries follow these */
    uint64_t due;  /* the version at which it applies */
};

struct walk_step {
    enum walk_action action;
    bool is_dry_run;
    uint32_t wanted; /* LIST: so many keys are enough; else up to UINT16_MAX: stands for a tenant */
    uint64_t ring;   /* the sender's ring digest */
    uint64_t cursor; /* in the node's store */
    uint64_t version;
    struct slice text; /* LIST: the pattern; else the prefix, 1 to KEY_MAX bytes */
    bool has_scope;    /* then text has entries of that */
    struct walk_scope scope;
    bool may_raise;    /* APPLY: the node deletes up to its own version, and returns that */
    bool is_of_region; /* the deletion does not travel on, and ignores flush_enabled */
};

/* Likewise. */
enum walk_status {
    WALK_MORE,  /* continue on this node */
    WALK_DONE,  /* continue on the next node */
    WALK_LATER, /* the node has another ring, or does not serve yet */
    WALK_NO_DUMPS,
    WALK_NO_FLUSHES,
    WALK_NO_RULES,  /* it remembers too many deletions */
    WALK_CLOCK,     /* the version is too far ahead of its clock */
    WALK_READ_ONLY, /* its disk has failed */
    WALK_NO_MEMORY,
    WALK_STATUSES
};

struct walk_result {
    enum walk_status status;
    uint8_t percent; /* of the node's table that is behind the cursor */
    uint32_t count;  /* of keys */
    uint64_t cursor;
    uint64_t version;
    struct slice keys;
};

/* Returns the length. */
size_t walk_codec_write_step(const struct walk_step *step, char out[WALK_CODEC_STEP_MAX]);
/* Returns false if it is malformed. *ret points into in. */
bool walk_codec_read_step(struct slice in, struct walk_step *ret);
/* Takes the claim off the front of *in; *ret_line lacks its end. False if it is malformed. */
bool walk_codec_read_claim(struct slice *in, struct slice *ret_line, struct slice *ret_prefix);
/* The keys are not written; they follow. */
void walk_codec_write_result(const struct walk_result *result, char out[WALK_CODEC_RESULT_HEAD]);
/* Returns false if it is malformed. *ret points into in. */
bool walk_codec_read_result(struct slice in, struct walk_result *ret);
/* Takes the first key off the keys of a result. Returns false at their end. */
bool walk_codec_next_key(struct slice *keys, struct slice *ret);

#define WALK_CODEC_FATE 27u /* bytes, with the length */

void walk_codec_write_fate(const struct key_fate *fate, char out[WALK_CODEC_FATE]);
/* Reads the keys of a result. Returns false if they are no fate. */
bool walk_codec_read_fate(struct slice keys, struct key_fate *ret);

/* A position in the walk over so many nodes. */
struct walk_position {
    uint32_t node;
    uint64_t cursor; /* in its store */
};

/*
 * Returns the position as a cursor for a client, which is not 0. It has 20 bits that check it
 * against the layout, a digest of all that gives the position its meaning. The cursor is below 2^53
 * while nodes times buckets are below 2^29, which is about five billion keys. JavaScript can then
 * hold it in a number.
 */
uint64_t walk_codec_write_cursor(struct walk_position at, uint32_t nodes, uint64_t layout);
/* Returns the start of the walk if the cursor is 0, or not one of this layout. */
struct walk_position walk_codec_read_cursor(uint64_t cursor, uint32_t nodes, uint64_t layout);
