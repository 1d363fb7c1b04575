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
 * A full table gives up its oldest rule, which then only casts doubt, like other old removals.
 * store_has_room_for_prefix() keeps that from happening while the rule is needed.
 *
 * Private to store/. Readers take no lock; writers hold store.flush_lock. Tested in
 * t/unit/store/replica/prefix_rules.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "types/removal_note.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define PREFIX_RULES_MAX 1024u

struct store;
struct store_ctx;

struct prefix_rule {
    _Atomic uint64_t hash, version;
    uint64_t number; /* prefix_rules.changes when it got its version */
    uint8_t len;
};

/* Zeroed: there are none. */
struct prefix_rules {
    _Atomic uint32_t sequence; /* a seqlock: odd while the table changes */
    _Atomic uint32_t count;
    _Atomic uint64_t newest;     /* highest version of all rules */
    _Atomic uint64_t lengths[4]; /* bit n: a prefix has n bytes */
    _Atomic uint64_t changes;    /* rules that were added or raised */
    _Atomic uint64_t swept;      /* ... of which the dead items are gone */
    uint64_t unswept_until;      /* highest version of the others; 0: there are none */
    uint64_t pass_covers;        /* `changes` at the start of the sweep; 0: none runs */
    uint64_t pass_cursor;        /* these two belong to the thread of store_tick() */
    struct prefix_rule rule[PREFIX_RULES_MAX]; /* sorted by hash */
};

/* Takes a note of kind PREFIX. Returns false if it is malformed, or no news. Any thread. */
bool prefix_rules_add(struct store *s, const struct removal_note *note);
/* True if a rule kills the key's record of this version. Any thread. */
bool prefix_rules_search(const struct prefix_rules *rules, struct slice key, uint64_t version);
static inline bool
prefix_rules_kill(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    return version <= atomic_load_explicit(&rules->newest, memory_order_relaxed) &&
           prefix_rules_search(rules, key, version);
}
/* Sets store.dead_until after the flush floor has changed. flush_lock is held. */
void prefix_rules_publish_locked(struct store *s);
