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

#define LEDGER_ALL UINT32_MAX

/* What a key holds, or that it holds nothing. */
struct holding {
    bool there;
    uint32_t len, flags;
    uint64_t hash; /* of the value */
    uint64_t version;
    int64_t expires; /* unix seconds, 0 never */
};

struct moment {
    uint64_t act; /* the operation by which it came to this; they are counted */
    usec_t at;
    bool answered; /* its client knows */
    bool loose;    /* nobody was promised that the moment before is over: it was evicted */
    struct holding is;
};

struct ledger_key {
    struct moment *moment;
    size_t count, cap;
    size_t first;     /* what was in front of this one is gone for good */
    struct buf bytes; /* the value, now */
};

/* A flush_all that is to come, or that there is none. */
struct flush_moment {
    uint64_t act;
    usec_t at;
    bool answered;
    int64_t due; /* unix seconds; 0: there is none to come */
};

struct durability_model {
    struct ledger_key *key;
    unsigned keys;
    struct flush_moment *flush;
    size_t flushes, flushes_cap;
    uint64_t act; /* the last one */
};

/* What is promised to last: what was done up to an operation, or up to a time, or was answered. */
struct promise {
    uint64_t act;
    usec_t at;
    bool answered;
    bool may_miss; /* anything may be gone */
    bool evicts;   /* ... but only for lack of memory: it may be there again another time */
};

void durability_init(struct durability_model *l, unsigned keys);
void durability_fini(struct durability_model *l);

const struct holding *durability_now(const struct durability_model *l, unsigned key);
/* The key has come to this by the last act.  value: copied; ptr NULL: as it was. */
void durability_put(struct durability_model *l, unsigned key, usec_t now, const struct holding *is,
                    struct slice value);
/* It was evicted, and that is seen only now. */
void durability_evict(struct durability_model *l, unsigned key, usec_t now);
/* By the last act: everything is flushed, or will be.  due: unix seconds, 0: now. */
void durability_flush(struct durability_model *l, usec_t now, int64_t due);
/* Does a flush that is due by now. */
void durability_pass(struct durability_model *l, usec_t now);
/* The client has heard of that act, which was about one key; LEDGER_ALL: a flush. */
void durability_answer(struct durability_model *l, unsigned key, uint64_t act);

/*
 * After a restart the key holds this.  If that may be it is true from now on; else false, and why
 * says what is wrong.  Then all of them, and durability_recover_flush() in the end.
 */
bool durability_recover(struct durability_model *l, unsigned key, const struct promise *p,
                        usec_t now, const struct holding *found, struct slice value, char why[200]);
bool durability_recover_flush(struct durability_model *l, const struct promise *p, usec_t now,
                              int64_t due, char why[200]);
