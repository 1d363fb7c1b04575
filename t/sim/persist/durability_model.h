/*
 * durability_model.h - tracks the history of each key and decides which states may survive a crash.
 *
 * After a crash a key may have its last state that was guaranteed durable, or any later one.
 * Earlier states must not reappear. A miss is a state too, and needs a cause in the history.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define DURABILITY_ALL_KEYS UINT32_MAX

/* The state of a key: a value, or absent. */
struct key_state {
    bool there;
    uint32_t len, flags;
    uint64_t hash; /* of the value */
    uint64_t version;
    int64_t expires; /* unix seconds, 0 never */
};

struct moment {
    uint64_t seq; /* sequence number of the operation that caused it */
    usec_t at;
    bool answered; /* acknowledged to its client */
    bool loose;    /* an eviction: the previous state may legally reappear */
    struct key_state is;
};

struct key_history {
    struct moment *moment;
    size_t count, cap;
    size_t first;     /* earlier states must never reappear */
    struct buf bytes; /* the current value */
};

/* A change of the pending flush_all. */
struct flush_moment {
    uint64_t seq;
    usec_t at;
    bool answered;
    int64_t due; /* unix seconds; 0: none is pending */
};

struct durability_model {
    struct key_history *key;
    unsigned keys;
    struct flush_moment *flush;
    size_t flushes, flushes_cap;
    uint64_t seq; /* sequence number of the last operation */
};

/* The durability guarantee: operations up to a number, up to a time, or all acknowledged ones. */
struct guarantee {
    uint64_t seq;
    usec_t at;
    bool answered;
    bool may_miss; /* any key may be missing */
    bool evicts;   /* ... but only by eviction: it may reappear later */
};

void durability_init(struct durability_model *l, unsigned keys);
void durability_fini(struct durability_model *l);

const struct key_state *durability_now(const struct durability_model *l, unsigned key);
/* Records the key's state after the last operation. Copies value; a NULL ptr keeps the old one. */
void durability_put(struct durability_model *l, unsigned key, usec_t now,
                    const struct key_state *is, struct slice value);
/* Records an eviction when it is first observed. */
void durability_evict(struct durability_model *l, unsigned key, usec_t now);
/* Records the last operation as a flush_all. due: unix seconds, 0: now. */
void durability_flush(struct durability_model *l, usec_t now, int64_t due);
/* Applies a delayed flush if it is due. */
void durability_pass(struct durability_model *l, usec_t now);
/* Records that the client received the operation's reply. key is DURABILITY_ALL_KEYS for a flush.
 */
void durability_answer(struct durability_model *l, unsigned key, uint64_t seq);

/*
 * Checks a key's state after a restart. A legal state becomes the current one. Otherwise returns
 * false and fills why. Call it for every key, then call durability_recover_flush().
 */
bool durability_recover(struct durability_model *l, unsigned key, const struct guarantee *p,
                        usec_t now, const struct key_state *found, struct slice value,
                        char why[200]);
bool durability_recover_flush(struct durability_model *l, const struct guarantee *p, usec_t now,
                              int64_t due, char why[200]);
