/*
 * store_replication.h - exports, merges, verifies, flushes and scans the records of a store.
 *
 * See store.h for threads, time and versions. Tested in t/unit/store/replica/merge.c, txn_record.c,
 * verify.c, hlc.c and store.c.
 */
#pragma once

#include "base/clock.h"
#include "base/slice.h"
#include "types/region.h"
#include "types/removal_note.h"

#include <stdbool.h>
#include <stdint.h>

struct item;
struct store;
struct store_ctx;
struct store_txn;

/* -- records for replication, the write-ahead log and handoff ---------------------------------- */

/* The sources of a doubt: the store cannot rule out that it has lost a newer record of a key. */
enum store_doubts {
    STORE_DOUBTS_OWN = 1,     /* this node's removals */
    STORE_DOUBTS_LEARNED = 2, /* other nodes' removals, and floors */
    STORE_DOUBTS_ALL = 3
};

/* What a record is to this node. It sets the item's rank for eviction: standing.c. */
enum store_standing {
    STORE_WRITTEN, /* as if a client had written it here; `frequency` reads count as hints */
    STORE_SPARE,   /* a copy that stays only while memory lasts: it is evicted first */
    STORE_KEPT,    /* a copy that is to stay as long as the primary's item: store_set_keeper() */
    STORE_HOT,     /* a copy of a key that is read often at its primary */
    STORE_MOVED,   /* this node is to be its primary; `frequency` reads count as its own */
};

/* How a record from outside the cluster is merged. It may have any age, and is STORE_OLDER if the
 * store knows that a newer one was removed. */
enum store_import {
    STORE_NO_IMPORT,
    STORE_IMPORT_TRUSTED,  /* doubts do not count */
    STORE_IMPORT_CHECKED,  /* STORE_PURGED if the store cannot rule out such a removal */
    STORE_IMPORT_DOUBTFUL, /* the same, and the caller knows that it cannot */
    STORE_IMPORT_REGION,   /* as CHECKED, but with its own as_of, and touches are merged */
};

struct store_record {
    struct slice key;
    struct slice value; /* empty for a tombstone; ptr is NULL with `pinned` */
    struct item *item; /* input: or a private item with key and value; the store takes it over */
    /* Output only: a large value, to be read with a value_cursor. */
    struct item *pinned;
    uint32_t client_flags;
    uint32_t expires; /* store seconds, 0 never; tombstones expire too */
    uint32_t touches;
    uint64_t version;
    uint64_t cas; /* chosen by a client, else 0 */
    bool tombstone, stale, win_sent, key_binary;
    /* The tombstone is stored only over an older record, so absent keys take no memory. */
    bool only_over;
    /* The record was current at this version; 0: unknown. Set by store_scan(). Prevents
     * STORE_PURGED for records that are old but current. */
    uint64_t as_of;
    uint8_t ignores; /* enum store_doubts that do not make it STORE_PURGED */
    bool in_doubt;   /* set by store_merge() if it has ignored a doubt */
    uint8_t frequency; /* reads so far, 0..3: only a hint for eviction */
    uint8_t standing;  /* enum store_standing; a scan reports STORE_SPARE or STORE_WRITTEN */
    bool is_bulk;      /* it comes with many others, and has not just been written or read */
    bool is_dated;     /* with is_bulk: its version tells its age, see arrival_set_policy() */
    bool is_new;       /* it is in the window of eviction, by a scan or by its primary */
    /* Its primary is of a release that takes no touch from an offer, so an unverified record of the
     * same version gives way. */
    bool outranks_touches;
    bool outlives_flushes; /* for store_judge_absent(): only deletions by prefix count */
    uint8_t import; /* enum store_import */
    /* Ignored by store_merge(). */
    uint32_t accessed; /* store seconds of the last access */
    uint32_t size;     /* bytes of header, key and value */
    bool fetched;      /* hit before */
    uint8_t class_id;  /* set by a scan: its slab class, as dumps show it */
    uint64_t place;    /* set by a scan if the value is on flash; value.ptr is then NULL */
};

/*
 * Describes the transaction's change for replicas; returns false if there is none. Call it last
 * before store_unlock(). A removal yields a tombstone, even if none was stored. The key is the
 * transaction's. A small value is valid until store_unlock(); a large one needs store_unpin().
 */
bool store_txn_record(struct store_txn *t, struct store_record *ret);
/* Fast path for a small value without expiry, flags, marks or client cas. If it returns false,
 * call store_txn_record(). */
struct store_plain {
    const char *bytes; /* key, then value; valid until store_unlock() */
    uint32_t    key_len, value_len;
    uint64_t    version;
    uint8_t     frequency;
};
bool store_txn_record_plain(const struct store_txn *t, struct store_plain *ret);
/* For an absent key that replicas may still have: yields a tombstone with a new version and
 * only_over. Returns false if the key exists, or did before this transaction. */
bool store_txn_absent_record(struct store_txn *t, struct store_record *ret);

enum store_merged {
    STORE_MERGED, /* applied */
    STORE_OLDER,  /* no change was needed */
    STORE_REFUSED, /* flushed, or out of memory */
    STORE_FUTURE,  /* beyond config.clock_ahead_max: a clock is wrong */
    STORE_PURGED,  /* a newer record of the key was removed, or may have been */
    STORE_MISSING  /* the value is needed: store_verify(), store_decide_handoff() */
};

/*
 * Merges a record: the higher (version, touches) wins. Ties go to a tombstone, then win_sent, then
 * stale, then the greater XXH3 of the value. Commutative, associative and idempotent. Advances the
 * ctx's version clock past the record. An item that its own version replaces keeps its age and its
 * reads for eviction, or gets the record's if those rank higher.
 *
 * The store remembers evictions, expiries and deletes without a tombstone. For
 * config.tombstone_life an older record of such a key is STORE_PURGED, so older values never
 * return.
 */
enum store_merged store_merge(struct store_ctx *c, struct store_record *record);
/*
 * The same, but leaves the key locked, so that the caller can replicate in order. Call
 * store_unlock() unless the result is STORE_FUTURE. t->old is the live item, if any; after
 * STORE_MERGED store_txn_record() describes it.
 */
enum store_merged store_merge_lock(struct store_ctx *c, struct store_record *record,
                                   struct store_txn *t);
/* Notes that a write of that version has found no key. Only an earlier STORE_IMPORT_CHECKED record
 * is refused for that. Returns the note, for the log. */
struct removal_note store_note_miss(struct store_ctx *c, struct slice key, uint64_t hash,
                                    uint64_t version);
/* Returns a version for such a write. The key must be absent, and unchanged. */
uint64_t store_txn_miss_version(struct store_txn *t);
/* Notes that some keys have had no owner, so that no node may know of their earlier removals. The
 * note travels with those of store_read_removals(), and matters only to imported records. */
void store_note_lost_removals(struct store *s, usec_t now);
/* Returns the version of the last such note, or 0. */
uint64_t store_lost_removals(const struct store *s);

/* Removes the key's item or tombstone from this node if its version is at most newest. Leaves
 * no tombstone. Returns true if it removed one. */
bool store_drop_foreign(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest);

/* Why a node gives up a state of a key: a version with the rank of its last touch. */
enum store_drop_cause {
    STORE_DROP_UNSTORED,   /* it could not be stored: the earlier states go */
    STORE_DROP_DECLINED,   /* it is not worth its memory; only if the key has no record here */
    STORE_DROP_ENDED,      /* another node no longer has it: this state goes too */
    STORE_DROP_HANDED_OFF, /* it was stored as unverified, and another node answers for it */
};

/*
 * Drops the state of r, and no later one. Needs no value. Unless the state is handed off, the store
 * notes it, so that store_merge() rejects the earlier ones. Returns false if nothing has changed.
 * A worker calls record_drop() instead, which also writes the log.
 */
bool store_drop_record(struct store_ctx *c, const struct store_record *r,
                       enum store_drop_cause cause);
/*
 * Marks the key's item or tombstone as unverified if its version is at most newest; returns true if
 * so. After missed updates this saves transferring values that are still current. An unverified
 * record counts as absent, but older records do not replace it.
 */
bool store_mark_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest);
/* Like store_merge(), but reuses the value of the item with this version and value.len, which may
 * be unverified. Returns STORE_MISSING if there is none; the full record is then needed. */
enum store_merged store_verify(struct store_ctx *c, const struct store_record *record);
/* Gives the item of that version the record's expiry time, if that is of a later touch. Returns
 * true if it has. */
bool store_merge_touch(struct store_ctx *c, const struct store_record *record);
/* Return the current and the cumulative number of unverified items. Any thread. */
int64_t store_unverified(const struct store *s);
uint64_t store_unverified_total(const struct store *s);
/*
 * Makes the key's unverified record visible; it was current at version as_of.  Removes it instead
 * if another node has lost a newer one, or may have done so since; an as_of of UINT64_MAX leaves
 * no doubt.  Returns true if a record became visible.
 */
bool store_revive(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t as_of);
/* Makes the key's unverified value visible if it has that version.  Removes it instead if the store
 * knows for certain of a newer one. */
void store_keep_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t version);
/*
 * Judges another node's unverified record, which was current at record->as_of, without its value.
 * MISSING: it is to be merged.  OLDER: this store has it, or a newer one.  PURGED: a newer one may
 * have been lost.  REFUSED: it has expired or was flushed.  FUTURE: as for store_merge().
 */
enum store_merged store_decide_handoff(struct store_ctx *c, const struct store_record *record);
/* Returns a tombstone that replaces this version and no later one. It borrows the key. */
struct store_record store_tombstone_over(const struct store_ctx *c, struct slice key,
                                         uint64_t version);
enum store_bound {
    STORE_THIS_STATE,      /* and all earlier ones */
    STORE_EARLIER_VERSIONS /* the record itself stays, with any touch */
};
/* Returns a tombstone that replaces those states of the record. It borrows the key. */
struct store_record store_tombstone_for(const struct store_ctx *c, const struct store_record *r,
                                        enum store_bound bound);
/* Stores a tombstone as unverified, so that the node offers it to the key's primary. */
void store_offer_tombstone(struct store_ctx *c, struct store_record tombstone);
/* True if this store has certainly removed a newer record of the key before record->as_of. The
 * sender of the record has then lost that write, or has never had it. */
bool store_knows_newer(struct store *s, uint64_t hash, const struct store_record *record);
/* True if the last removal of the key was of the record's version, with a later touch that may have
 * come at this time of day or after it. *ret: the note on a touch of any time, or version 0. */
bool store_knows_later_touch(struct store *s, const struct store_record *record, int64_t since_ms,
                             struct removal_note *ret);
/*
 * While keep is true, tombstones outlive their time; the oldest go when their memory runs out.
 * Looks at up to budget buckets for released ones, and returns true if there are more to look at.
 * The thread of store_tick().
 */
bool store_keep_deletions(struct store_ctx *c, bool keep, unsigned budget);
/*
 * Returns about the version of what was written at that steady time, or a lower one if versions
 * have jumped since.  store_time_of() returns the time of day in a version.
 */
uint64_t store_version_at(const struct store *s, usec_t time);
usec_t store_time_of(uint64_t version);
/* Returns the steady time at which this run of the store began. */
usec_t store_start_time(const struct store *s);
/* The inverse of store_time_of(). */
uint64_t store_version_of_time(usec_t time_of_day);
/* Returns the greatest version that is not too far ahead (config.clock_ahead_max). */
uint64_t store_version_limit(const struct store_ctx *c);
/*
 * Continues this store's versions from a trusted one, however far ahead it is.  They then advance
 * at half speed until the time of day has caught up.  Any thread.
 */
void store_accept(struct store *s, uint64_t version, usec_t now);
/* True if another node's clock is clearly ahead of this store's, within the limit. Any thread. */
bool store_is_ahead(const struct store *s, uint64_t version, usec_t now);
/* If so, makes versions run as far ahead. now must be later than that reading. Any thread. */
void store_follow(struct store *s, uint64_t version, usec_t now);
/* Returns the current version while the time of day is catching up, else 0.  Any thread. */
uint64_t store_lead(const struct store *s, usec_t now);
/* Returns a version below all future writes of any thread. */
uint64_t store_settled_version(const struct store_ctx *c);
/* The same for a key that is found absent afterwards.  It also covers the record that was removed,
 * however new that was. */
uint64_t store_absence_version(const struct store_ctx *c);
/* Returns an upper bound of all versions issued so far. */
uint64_t store_last_version(struct store_ctx *c);
/* Returns an upper bound of the versions of its records, whatever the time is. Any thread. */
uint64_t store_highest_version(struct store *s);
/* Makes this ctx's future versions exceed this one. If it is ahead of the local clock, all
 * threads follow after the next store_turn(). Ignored beyond config.clock_ahead_max. */
void store_observe_version(struct store_ctx *c, uint64_t version);
/* Resumes above the highest version of an earlier run. The clock never again counts as earlier
 * than that version, so records are not rejected if it was set back. */
void store_resume(struct store_ctx *c, uint64_t version);

/* -- copies in a full store -------------------------------------------------------------------- */

/* True if the store has lately evicted more than spare copies. Any thread. */
bool store_is_full(const struct store *s);
/* True if it has ever evicted or refused an item for lack of memory. Any thread. */
bool store_has_been_full(const struct store *s);
/* Returns about the number of items and tombstones. Any thread. */
uint64_t store_key_count(const struct store *s);
/* Returns the most memory that items have taken so far. Any thread. */
uint64_t store_page_bytes(struct store *s);
/* Returns a clock that ticks 128 times while the whole memory is written once. Any thread. */
uint32_t store_epoch_of_writes(const struct store *s);
/* True if the store would evict an item of more worth for the record, if its key is absent. Needs
 * only the length of the value. */
bool store_lacks_room_for(struct store_ctx *c, const struct store_record *r);
/* Changes the standing of the item with this key hash, if its version is at most newest. */
void store_set_standing(struct store_ctx *c, uint64_t hash, uint64_t newest,
                        enum store_standing standing, unsigned frequency);
/* Gives a new, unread item the reads that its key has had before, up to 3. */
void store_recall_reads(struct store_txn *t, unsigned frequency);
/* Reports that many items have become spare, so that the store is not full. Any thread. */
void store_note_spares(struct store *s);
/* Returns true if an item must not be evicted now. With is_evicted, it only learns that the item
 * goes; every eviction ends with that call. Runs with a bucket locked. */
typedef bool store_keep_fn(void *arg, struct slice key, uint64_t hash, bool is_evicted);
/* Evicts the item with this key hash, unless it is within the window of new items. */
void store_evict_if_old(struct store_ctx *c, uint64_t hash);
/* Makes the store ask before it evicts a live item that is not spare; NULL: it does not. An item
 * that is kept gets younger. It is evicted anyway if there is no other way to make room. */
void store_set_keeper(struct store *s, store_keep_fn *keeps, void *arg);

/* -- flushes and scans ------------------------------------------------------------------------- */

/* Invalidates all earlier items at store second `at` (at <= now: at once). The last call wins.
 * Combines store_flush_stamp() and store_flush_below(). */
void store_flush(struct store_ctx *c, uint32_t at);
/* Returns a version for store_flush_below() on any node: above all that this store will have
 * issued or seen by store second `at`. */
uint64_t store_flush_stamp(struct store_ctx *c, uint32_t at);
/* These enclose store_flush_stamp() and the flush or deletion by prefix that uses it. Otherwise an
 * incr of another thread could carry an old value past both. Lock no key in between. */
void store_flush_begin(struct store *s);
void store_flush_end(struct store *s);
/* Invalidates all items up to this version at store second `at`; later writes get greater ones.
 * Ignores a version that is not above the flush floor, and caps it at config.clock_ahead_max.
 * A delayed flush waits up to one more second for the clock to reach its version. */
void store_flush_below(struct store_ctx *c, uint32_t at, uint64_t version);
/* Returns the steady time of the next delayed flush of any keys, or INT64_MAX. Takes no lock. */
usec_t store_flush_due(const struct store_ctx *c);
/* Returns the version up to which everything is flushed. Any thread. */
uint64_t store_flush_floor(struct store *s);
/* Reports the flush floor and the pending flush (*ret_at is 0 if none) for a joining node. That
 * node applies them in this order, converting *ret_at with store_epoch(). Any thread. */
void store_flush_state(struct store *s, uint64_t *ret_floor, uint32_t *ret_at,
                       uint64_t *ret_version);

/*
 * Calls each() for the live items and unexpired tombstones of about `budget` buckets. A record that
 * exists throughout the scan is seen at least once (twice after a resize). *cursor starts at 0 and
 * stays below 2^34. Returns true at the end. each() runs without a lock; the record and its pinned
 * value are valid during the call.
 */
typedef void store_scan_fn(void *arg, const struct store_record *record);
bool store_scan(struct store_ctx *c, uint64_t *cursor, unsigned budget, store_scan_fn *each,
                void *arg);
#define STORE_CURSOR_BUCKET_BITS 30 /* the low bits of a cursor, which count buckets */
/* Returns how much of the table is behind the cursor, from 0 to 100. Any thread. */
unsigned store_scan_percent(const struct store *s, uint64_t cursor);
/* A scan for records of these kinds; store_scan() shows the verified ones. */
enum store_scan_kind {
    STORE_VERIFIED = 1,
    STORE_UNVERIFIED = 2,
    STORE_ANY = 3,
    STORE_NO_VALUES = 4,       /* an option: of a value only the length is set */
    STORE_NO_DECOMPRESSION = 8, /* the same for compressed values only */
    STORE_LEFTOVERS = 16,       /* a further kind: store_flash.h */
    STORE_REMOVES_DEAD = 32     /* an option: the scan removes the dead items that it meets */
};
/*
 * Keys form 16 groups, by four bits of their partition. The hash table knows each item's group, so
 * a scan for a few partitions reads few items. A set of groups has one bit for each.
 */
#define STORE_GROUPS_ALL 0xffffu
#define STORE_GROUP_SHIFT 52
#define STORE_ONLY_GROUPS(set) ((STORE_GROUPS_ALL & ~(set)) << 16) /* an option of a scan */

/* Returns the set with the group of a key's hash. */
static inline unsigned
store_group_of(uint64_t hash)
{
    return 1u << (hash >> STORE_GROUP_SHIFT & 15);
}

bool store_scan_kinds(struct store_ctx *c, uint64_t *cursor, unsigned budget, unsigned kinds,
                      store_scan_fn *each, void *arg);
/* The same for the record with this key hash, if any. */
void store_show(struct store_ctx *c, uint64_t hash, unsigned kinds, store_scan_fn *each, void *arg);
enum store_presence { STORE_NO_RECORD, STORE_HAS_TOMBSTONE, STORE_HAS_VALUE };
/* Returns what store_show() finds with STORE_ANY. */
enum store_presence store_presence_of(struct store_ctx *c, uint64_t hash);

/* Calls each() for the live items in the next few chunks of a class, and for no tombstone; as
 * a scan with STORE_NO_VALUES otherwise.  *cursor starts at 0.  Returns true at the end. */
bool store_walk_class(struct store_ctx *c, uint8_t class_id, uint64_t *cursor, store_scan_fn *each,
                      void *arg);

/* -- removed records, for other nodes and later runs: removals.h ------------------------------- */

#define STORE_PARTS        4096 /* of the keys, by the upper bits of their hash */
#define STORE_PART_SHIFT   52
#define STORE_REMOVALS_MAX 801u

struct store_removals {
    unsigned count;
    struct removal_note note[STORE_REMOVALS_MAX];
};

static inline struct removal_note
store_floor_note(unsigned part, uint64_t version)
{
    return (struct removal_note){
        .kind = REMOVAL_NOTE_FLOOR, .hash = (uint64_t)part << STORE_PART_SHIFT, .version = version
    };
}

/* Reads the next notes, which may be none. *cursor starts at 0 and stays below 2^32. Returns false
 * after the last ones. All removals before the first call are covered. Any thread. */
bool store_read_removals(struct store *s, uint64_t *cursor, struct store_removals *ret);
/* Returns the note on the removal of that version of a key. Any thread. */
struct removal_note store_key_note(const struct store *s, struct slice key, uint64_t hash,
                                   uint64_t version);
/* The same for the record's state. */
struct removal_note store_record_note(const struct store *s, uint64_t hash,
                                      const struct store_record *r);
/* For a scan's record that a snapshot leaves to the flash file, which a power cut empties. Fills
 * *ret as for its eviction. Returns false if no node that is away can have an older record. */
bool store_removal_of(const struct store *s, const struct store_record *record,
                      struct removal_note *ret);
/* Returns a version that is not below any removed one in that part; 0: none. Any thread. */
uint64_t store_newest_removal(const struct store *s, unsigned part);
/* Takes a note of an earlier run. now is steady time. Any thread. */
void store_resume_removal(struct store *s, const struct removal_note *note, usec_t now);
/* Takes a note of another node, unless its kind is PREFIX. */
void store_learn_removal(struct store_ctx *c, const struct removal_note *note);
/* Reports that all nodes were present at this version. The store then stops distinguishing keys
 * in removals of clearly lower versions. Any thread. */
void store_none_away_at(struct store *s, uint64_t version);
/* Returns the version of the last such call, or 0. Any thread. */
uint64_t store_none_away_until(const struct store *s);

/* -- other regions; any thread ----------------------------------------------------------------- */

/* As in types/region.h. Files keep them among the notes, and other nodes ignore those. */
struct store_region_marks {
    uint64_t mark, since;
};

struct store_region_marks store_region_marks(const struct store *s);
void store_set_region_mark(struct store *s, uint64_t mark);
/* Keeps the earliest of these versions; 0 has no effect. */
void store_lower_region_since(struct store *s, uint64_t since);
/* Further numbers that only rise, and that files keep likewise: node/core/region_facts.h. */
enum store_region_fact {
    STORE_REGION_DELETED,
    STORE_REGION_WAITING,
    STORE_REGION_BORN,
    STORE_REGION_TAG, /* the first of REGIONS_MAX */
    STORE_REGION_NOTICE = STORE_REGION_TAG + REGIONS_MAX, /* the first of REGION_NOTICES */
    STORE_REGION_FACTS = STORE_REGION_NOTICE + REGION_NOTICES
};
uint64_t store_region_fact(const struct store *s, enum store_region_fact fact);
/* Returns the note for the log. */
struct removal_note store_raise_region_fact(struct store *s, enum store_region_fact fact,
                                            uint64_t version);
/* Notes a tombstone at once, for the records of other regions only. */
void store_note_for_regions(struct store_ctx *c, const struct store_record *tombstone);
/* Reports that a node of release 0.5.0 may have passed on removals up to this version. */
void store_note_unsorted(struct store *s, uint64_t version);
/* Keeps distinguishing the removals since this version, as if a node were away. UINT64_MAX: none
 * is. */
void store_hold_removals(struct store *s, uint64_t version);
/* True if a flush or a deletion by prefix covers that version of the key. */
bool store_has_flushed(const struct store *s, struct slice key, uint64_t version);
/* Judges another region's record of a key that has no value here. MISSING: it is current. PURGED: a
 * newer one was removed, or may have been since r->as_of. REFUSED: a flush covers it that
 * is older than that, or than flushes_from. */
enum store_merged store_judge_absent(struct store *s, const struct store_record *r,
                                     uint64_t flushes_from);
/* True if so many keys were removed since another region's new record was written that a verdict of
 * PURGED is often wrong. */
bool store_removals_are_crowded(struct store *s, const struct store_record *r);

/* -- a node that was alone joins a cluster: lone_life.c; any thread, unless noted -------------- */

enum store_lone {
    STORE_LONE_FORGETS = 1, /* it still has its own flushes and removals, and must pass none on */
    STORE_LONE_YIELDS = 2,  /* its values give way to any record, and leave no note */
    STORE_LONE_LOGGED = 4,  /* its files would bring all that back; holds for one call longer */
    STORE_LONE_MIXED = 8,   /* its values are not all unverified yet, and look like the cluster's */
    STORE_LONE_DROPS = 16,  /* its values go with its removals: store_distrust_lone_life() */
};

/* Call before the node uses the cluster's ring. A former member is like the other side of a split,
 * and forgets only its flushes and deleted prefixes. */
void store_end_lone_life(struct store *s, bool was_member, usec_t now);
/* Call right after that, if the values must not enter the cluster. False if none would have. */
bool store_distrust_lone_life(struct store *s);
/* Returns true while the ownership walk has to wait. are_marked: none is due. One thread. */
bool store_step_lone_life(struct store_ctx *c, bool are_marked, unsigned budget);
/* Call when the ownership walk has ended, before the resync. From then on only unverified records
 * can be the node's own, so every other removal leaves a note, whatever its version. */
void store_note_lone_marked(struct store *s);
bool store_is_lone(struct store *s, unsigned stages);

/* -- deletions by prefix: prefix_rules.h ------------------------------------------------------- */

#define STORE_PREFIX_CURSOR_SHIFT 36

/* Returns the note that deletes a prefix of 1 to KEY_MAX bytes, up to that version. */
struct removal_note store_prefix_note(struct slice prefix, uint64_t version);
/* Applies such a note at once; later writes get higher versions. Returns true if it was news. */
bool store_delete_prefix(struct store_ctx *c, const struct removal_note *note);
/* False if about 28,000 other deletions must be remembered, for their sweep or for a
 * node that may be away. tenant: 0, or a number that the tenant's notes have in `touches`; it gets
 * a quarter of that room. Any thread. */
bool store_has_room_for_prefix(struct store *s, struct slice prefix, uint16_t tenant);
/* The same for a scope (prefix_scopes.h). Its notes go to store_delete_prefix() too. */
bool store_has_room_for_scope(struct store *s, uint32_t id, bool is_flush);
/* True if the store has all entries of the scope. Any thread. */
bool store_has_scope(struct store *s, uint32_t id);
/* Starts the count of store_await_prefix() for a new deletion of the scope. Any thread. */
void store_reset_scope_tally(struct store *s, uint32_t id);
/* Returns how many notes have been news. Any thread. */
uint64_t store_prefix_changes(const struct store *s);
/* Reads the next notes that were news after so many changes. *cursor starts at 0. Returns true if
 * more may follow. store_read_removals() includes them all. Any thread. */
bool store_read_prefixes(struct store *s, uint64_t since, uint64_t *cursor,
                         struct store_removals *ret);
/* Removes the dead items of the next buckets. Returns true if there is more to do. store_tick()
 * does that too. Any thread. */
bool store_sweep_prefixes(struct store_ctx *c, unsigned budget);

/* True if a deleted key counts on this node. It runs under a bucket's lock, in any thread. */
typedef bool store_counts_fn(void *arg, struct slice key);
/* Call before other threads use the store. Otherwise all keys count. */
void store_count_prefixes_by(struct store *s, store_counts_fn *counts, void *arg);

struct store_prefix_tally {
    uint64_t keys;
    uint64_t cursor; /* of the sweep that will make it final */
    bool is_final;
};
/* Returns how many keys the note has removed so far, and makes its sweep urgent. A later note
 * counts in its place if the store got only that. Any thread. */
struct store_prefix_tally store_await_prefix(struct store *s, const struct removal_note *note);

/* -- evictions for the write-ahead log --------------------------------------------------------- */

#define STORE_GONE_MAX 8192 /* queued per thread */

/*
 * Takes an eviction by this ctx, in any order; returns false if there is none. The first call
 * starts the recording. Expiry, flushes and deletes are not recorded. Evictions beyond
 * STORE_GONE_MAX are only counted (M_GONE_MISSED). The note of a record that was handed off has
 * is_learned.
 */
bool store_next_evicted(struct store_ctx *c, struct removal_note *ret);
/* For a ctx that only loads records while its time stands still. The queue then grows beyond
 * STORE_GONE_MAX, and page moves do not wait for tuning.move_window. */
void store_begin_recovery(struct store_ctx *c);
/* Call once after all files are loaded. Gives each item the age of the bytes that were written
 * after its last known use: a write, a touch, or a read in this store or its memory file. */
void store_date_loaded(struct store_ctx *c);
/* The same after a resync, while other threads use the store. One thread at a time. */
void store_date_resynced(struct store_ctx *c);
