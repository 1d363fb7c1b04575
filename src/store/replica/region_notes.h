/*
 * region_notes.h - remembers what a store must know for other regions, as notes that its files
 * keep.
 *
 * A second table of removals (removals.h) has only the keys of pools with regions=writes. Other
 * regions' records are judged by it, so expiries and evictions in other pools cast no doubt on
 * them. The first table has those keys too, and keeps level one apart from the sessions, so a doubt
 * needs both. The first decides alone up to the version `unsorted_until`, below which nodes and
 * files of release 0.5.0 may have brought removals that the second one lacks.
 *
 * Earlier releases must not misread the notes. So the words of this table have a scale above their
 * range, which they ignore, and single numbers travel as the versions of keys with reserved hashes.
 *
 * Private to store/. Any thread. Tested in t/sim/regions.c and t/scenarios/regions_gaps.py.
 */
#pragma once
#include "store/replica/removals.h"

#define REGION_NOTES_END (UINT64_C(1) << 20) /* the last cursor */

/* Zeroed: no pool has had regions=writes. */
struct region_notes {
    struct removals *_Atomic table; /* NULL until it is needed */
    /* The last two tables of pools that had regions=writes, and differ in what travels. A pool that
     * loses the option by a slip thus keeps its removals. */
    const struct pools *_Atomic pools[2];
    _Atomic uint64_t unsorted_until;
    _Atomic uint64_t
        resumed_until;      /* the highest version of the first table's words in the files */
    _Atomic bool was_saved; /* the files had this table, so those words do not count */
    _Atomic uint64_t fact[STORE_REGION_FACTS];
};

void region_notes_fini(struct region_notes *r);
/* Stores the pointer; NULL is allowed. One thread at a time. */
void region_notes_set_pools(struct store *s, const struct pools *p);
/* Tells in a new note whether the key belongs here. */
void region_notes_sort(const struct store *s, struct slice key, struct removal_note *note);
/* Takes the note of a removal in this run. now is the current version. */
void region_notes_add(struct store *s, const struct removal_note *note, uint64_t now);
/* Takes a note of a file or of another node. Returns false if the first table needs it too. */
bool region_notes_take(struct store *s, const struct removal_note *note, bool is_resumed,
                       uint64_t now);
/* As removals_read(). */
bool region_notes_read(struct store *s, uint64_t *cursor, struct store_removals *ret);
/* Lowers the doubts of the first table to those that matter to another region's record. */
void region_notes_narrow(struct store *s, const struct store_record *r, uint64_t hash,
                         struct removals_match *m);
