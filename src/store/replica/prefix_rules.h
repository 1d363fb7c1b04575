/*
 * prefix_rules.h - holds the deletions by prefix: each is a flush_all for the keys with its prefix.
 *
 * A rule has the length and the hash of a prefix, and a version. It kills every record with that
 * prefix up to that version. The store never takes such a record again, so a node that was away
 * cannot bring it back. Rules travel and are saved as notes on removed records (removals.h).
 *
 * A new rule applies at once: it raises store.dead_until, which a lookup compares with each item's
 * version in place of the flush floor. Only items up to that version are looked up here. A sweep of
 * the table then removes the dead items, and lowers dead_until again.
 *
 * Each rule counts the items that it has killed as they are removed, by the sweep or otherwise. One
 * sweep serves all rules, and any number of threads can share it (prefix_sweep.c).
 *
 * The rules are spread over shards by their hash. A full shard gives up its oldest rule, which then
 * only casts doubt, like other old removals. store_has_room_for_prefix() keeps that from happening
 * while the rule is needed. A rule is not needed once its prefix has a later one.
 *
 * Private to store/. Readers take no lock; writers hold store.flush_lock. Tested in
 * t/unit/store/replica/prefix_rules.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "base/spin.h"
#include "store/replica/prefix_scopes.h"
#include "store/store_replication.h"
#include "types/removal_note.h"

#include <stdatomic.h>
#include <stdint.h>

#define PREFIX_SHARD_BITS    6
#define PREFIX_SHARDS        (1u << PREFIX_SHARD_BITS)
#define PREFIX_SHARD_RULES   512u
#define PREFIX_SHARD_NEEDED  496u /* deletions that are under way find room too */
#define PREFIX_SHARD_TENANTS 384u /* of those, for all tenants, */
#define PREFIX_SHARD_TENANT  128u /* ... and for one */
#define PREFIX_RULES_CURSORS (UINT64_C(1) << (64 - STORE_PREFIX_CURSOR_SHIFT))

struct item;

struct prefix_rule {
    _Atomic uint64_t hash, version;
    uint64_t number; /* prefix_rules.changes when it was added */
    uint64_t killed; /* items that count, and that no earlier rule has killed */
    uint16_t tenant; /* see store_has_room_for_prefix() */
    uint8_t len;
};

struct prefix_shard {
    _Atomic uint32_t sequence; /* a seqlock: odd while the shard changes */
    _Atomic uint32_t count;
    _Atomic uint64_t number;                     /* of its latest rule */
    struct prefix_rule rule[PREFIX_SHARD_RULES]; /* sorted by hash, then by version */
};

struct prefix_sweep {
    struct spin lock; /* bucket locks and flush_lock follow it */
    uint64_t covers;  /* `changes` at its start; 0: none runs */
    uint64_t backlog; /* prefix_rules.backlog at its start */
    uint64_t cursor;
    unsigned threads;        /* that are in buckets before the cursor */
    _Atomic bool is_awaited; /* by a client */
};

/* Zeroed, with zeroed shards: there are none. */
struct prefix_rules {
    struct prefix_shard *shard;          /* PREFIX_SHARDS */
    _Atomic uint64_t newest;             /* highest version of all rules */
    _Atomic uint64_t lengths[4];         /* bit n: a prefix has n bytes */
    _Atomic uint64_t changes;            /* rules that were added, and changes of scopes */
    _Atomic uint64_t swept;              /* ... of which the dead items are gone */
    uint64_t unswept_until;              /* highest version of the others; 0: there are none */
    _Atomic uint64_t unswept_lengths[4]; /* their bits of `lengths`, */
    uint64_t late_lengths[4];            /* ... and of those that came during the sweep */
    _Atomic uint64_t backlog; /* rules that wait for the sweep; scopes never run out by that */
    store_counts_fn *counts;  /* NULL: all keys do */
    void *counts_arg;
    struct prefix_scopes scopes;
    alignas(64) struct prefix_sweep sweep;
};

/* Takes the note of a rule or a scope. Returns false if it is malformed, or no news. Any thread. */
bool prefix_rules_add(struct store *s, const struct removal_note *note);
/* True if a rule kills the key's record of this version. Any thread. */
bool prefix_rules_search(const struct prefix_rules *rules, struct slice key, uint64_t version);
static inline bool
prefix_rules_kill(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    return version <= atomic_load_explicit(&rules->newest, memory_order_relaxed) &&
           prefix_rules_search(rules, key, version);
}
/* The same without the scopes. */
bool prefix_rules_kill_plain(const struct prefix_rules *rules, struct slice key, uint64_t version);
/* As prefix_rules_kill(), for an item in the table, which no swept rule can kill. */
bool prefix_rules_kill_stored(const struct prefix_rules *rules, struct slice key, uint64_t version);
/* Counts an item that leaves the table, if a rule has killed it. Its bucket is locked. */
void prefix_rules_count(const struct store_ctx *c, const struct item *it);
/* Does a step of the sweep for store_tick(). Returns the time until the next is due. */
usec_t prefix_sweep_tick(struct store_ctx *c, unsigned budget);
/* Sets store.dead_until after the flush floor has changed. flush_lock is held. */
void prefix_rules_publish_locked(struct store *s);
/* Forgets all rules and scopes; their dead items must be gone. Likewise. */
void prefix_rules_clear_locked(struct store *s);
/* Counts a change that kills records up to the version, and asks for its sweep. Likewise. */
void prefix_rules_announce_locked(struct store *s, uint64_t version);
/* True if the change with that number is not swept yet, or a node that is away may lack it. */
bool prefix_rules_is_needed(const struct store *s, uint64_t number, uint64_t version);
