/*
 * prefix_scopes.h - holds the flushes of tenants: each is a flush_all for a scope of keys.
 *
 * A scope (types/key_scope.h) is a rule of prefix_rules.h with any number of prefixes, exceptions
 * and a delay. It shares the sweep of those rules and travels with them, but takes none of their
 * room. A further flush only raises its version. It does not refer to pools, so it keeps its
 * meaning when they change, and on a node that does not know them yet.
 *
 * Its notes may arrive in any order. It kills nothing until it has all its entries. A full table
 * gives up the oldest scope, which then only casts doubt.
 *
 * Private to store/. Readers take no lock; writers hold store.flush_lock. Tested in
 * t/unit/store/replica/prefix_scopes.c.
 */
#pragma once
#include "store/store_replication.h"

#include <stdatomic.h>

#define PREFIX_SCOPES         512u
#define PREFIX_SCOPES_NOTES   2048u /* cursors of one scope */
#define PREFIX_SCOPES_CURSORS ((uint64_t)PREFIX_SCOPES * PREFIX_SCOPES_NOTES)

struct prefix_scope;

/* Zeroed: there are none. */
struct prefix_scopes {
    _Atomic uint64_t due; /* version at which the next delayed flush applies; 0: there is none */
    _Atomic uint32_t count;
    _Atomic uint64_t number[PREFIX_SCOPES];    /* prefix_rules.changes at the last change of each */
    struct prefix_scope *scope[PREFIX_SCOPES]; /* reused, and freed only with the store */
};

void prefix_scopes_fini(struct prefix_scopes *all);
void prefix_scopes_clear_locked(struct prefix_scopes *all);
/* Takes a note of kind SCOPE_ENTRY or SCOPE_FLUSH. Returns false if it is no news. */
bool prefix_scopes_add_locked(struct store *s, const struct removal_note *note);
/* Returns a scope that kills the key's record of this version, or NULL. It looks only at those that
 * have changed after so many changes. Any thread. */
struct prefix_scope *prefix_scopes_find(const struct prefix_scopes *all, struct slice key,
                                        uint64_t version, uint64_t since);
/* True if a deletion by prefix kills the key's record of this version. A scope that includes
 * `pool`, the shortest key of its pool, is a flush_all unless it has KEY_SCOPE_NO_FLUSH. Any
 * thread. */
bool prefix_scopes_delete(const struct prefix_scopes *all, struct slice key, struct slice pool,
                          uint64_t version);
/* Counts an item that the scope has killed. NULL is allowed. */
void prefix_scopes_count_locked(struct prefix_scope *scope);
/* Returns the number of the change that has applied a SCOPE_FLUSH, or of a later one that the sweep
 * has not passed; and in *ret_keys the items that it has killed. */
uint64_t prefix_scopes_tally_locked(const struct store *s, const struct removal_note *note,
                                    uint64_t *ret_keys);
/* Applies the delayed flushes that are due below that version. Any thread. */
void prefix_scopes_apply_due(struct store *s, uint64_t version);
/* Adds notes for store_read_prefixes(). Returns the next cursor, up to PREFIX_SCOPES_CURSORS. */
uint64_t prefix_scopes_read(struct store *s, uint64_t since, uint64_t cursor,
                            struct store_removals *ret);
