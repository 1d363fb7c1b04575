/*
 * store_flash.h - replaces values by stubs that point into the flash file, and brings them back.
 *
 * A stub keeps the key, version, cas, expiry and flags in memory, so only the bytes of the value
 * need the device.  Moving a value is no change: nothing is logged or replicated.  The store does
 * no I/O; node/flash/ does that.
 *
 * store_get() reports a stub as STORE_ON_FLASH, and scans set store_record.place.  Only a touch
 * changes a stub.  store_lock() removes it, so a command that needs the value has to call
 * store_stub_restore() first, and a path that forgets it causes a miss.
 *
 * A leftover is a stub from an earlier run that has missed an unknown number of writes.  It counts
 * as absent, and locking its key removes it.  Only store_verify() and store_merge_touch() can make
 * it an item again.
 *
 * Tested in t/unit/store/flash/stub.c and spill.c.
 */
#pragma once
#include "store/store.h"
#include "store/store_replication.h"
#include "types/live_map.h"

#define STORE_FLASH_VALUE_MIN 64u /* bytes; the least that store_flash_attach() takes */

/*
 * Gives the store a flash file, before other threads use it.  Values of value_min stored bytes and
 * more may go there.  Stores map; it must outlive the store.  Returns false if out of memory.
 */
MUST_CHECK bool store_flash_attach(struct store *s, struct live_map *map, uint32_t value_min);
/* While that flag is set, a lowered memory limit waits for store_spill() instead of evicting. */
void store_flash_rely_on(struct store *s, const _Atomic bool *makes_room);

/* Reports that a write-ahead log has all touches.  Otherwise a touch that shortens the life of a
 * stub clears its bit in the live map, so that a crash loses the value. */
void store_flash_logs_touches(struct store *s);

/* What the stubs have in one region. */
struct store_region_use {
    uint64_t values, bytes;
    bool has_failed;
};
/* Any thread. */
struct store_region_use store_region_use(const struct store *s, uint32_t region);
/* Marks a region with a value that cannot be read, or ends that.  Its stubs stay, but no resync
 * confirms them, so they are fetched again.  Any thread. */
void store_region_fail(struct store *s, uint32_t region, bool has_failed);
/* True while such a region has stubs.  Any thread. */
bool store_has_unreadable(const struct store *s);

/* -- making room ------------------------------------------------------------------------------- */

/* Returns the free memory below which values go to flash, in bytes; 0 without flash.  Any thread.
 */
size_t store_flash_reserve_bytes(const struct store *s);

enum store_room {
    STORE_ROOM_AMPLE,
    STORE_ROOM_LOW,  /* values should go to flash */
    STORE_ROOM_NONE, /* writers should wait for that, or they will soon evict */
};
/* Returns how much free memory would be left after so many bytes.  Any thread. */
enum store_room store_room(struct store *s, size_t bytes);

/* Copies the record.  Returns false if it has no room for it. */
typedef bool store_spill_fn(void *arg, const struct store_record *record);

struct store_spill {
    size_t bytes;       /* of values that are wanted */
    uint32_t value_max; /* bytes */
    bool is_selective;  /* unread values beyond the window are evicted instead */
    store_spill_fn *take;
    void *arg;
};
/*
 * Offers the values of lowest rank to take(), each once.  Frees dead items first, and evicts small
 * items instead if those are worth less.  Returns false if it has neither offered nor freed
 * anything.  One thread at a time; its helpers call take() at once.
 */
bool store_spill(struct store_ctx *c, const struct store_spill *spill);
/* Offers the values that have had no access for so many seconds, from the next part of the memory.
 * *cursor is 0 before and after a round.  The same thread. */
void store_spill_idle(struct store_ctx *c, const struct store_spill *spill, uint32_t seconds,
                      uint32_t *cursor);
/* True if much of the memory is held by uploads and replies, so that there will be more to offer or
 * more room when they end. */
bool store_spill_is_early(struct store_ctx *c);
/* True if a scan's record has a value that may go to flash. */
bool store_may_spill(const struct store *s, const struct store_record *record);
/* Notes that the record will be missing after a restart, as if it had been evicted. */
void store_note_lost(struct store_ctx *c, const struct store_record *record);

/* -- stubs ------------------------------------------------------------------------------------- */

/*
 * Replaces the key's item by a stub for record->place if it still equals the record, of which
 * value.len suffices.  is_rewrite: only if it is a stub already.  Returns true if it has.
 */
bool store_stub_link(struct store_ctx *c, const struct store_record *record, bool is_rewrite);
/* Adds the stub of an earlier run, if its key is absent and there is free memory for it.  A
 * leftover may have expired: a touch may have prolonged its life. */
bool store_stub_load(struct store_ctx *c, const struct store_record *record, bool is_leftover);

enum store_stub {
    STORE_STUB_GONE,
    STORE_STUB_SPARE, /* see STORE_SPARE */
    STORE_STUB_COLD,
    STORE_STUB_READ,    /* twice or more, and at least once since its value was written */
    STORE_STUB_RENEWED, /* in the window of eviction, by a touch or beside replicated records */
    STORE_STUB_NEWEST,  /* the same, and it is in the first quarter of that window */
};

/*
 * Looks up the stub for record->place, and gives the record its expiry time.
 *
 * Invariant: records that age no item, such as those of a resync, do not end an item's window by
 * filling the file.  A stub that shares the window with them is at least STORE_STUB_RENEWED at
 * every write level, unless it is spare.
 */
enum store_stub store_stub_find(struct store_ctx *c, struct store_record *record);

enum store_eviction { STORE_EVICTION_ABSENT, STORE_EVICTION_DONE, STORE_EVICTION_KEPT };

/* Evicts the stub for that place.  may_keep: unless the keeper wants it (store_set_keeper()). */
enum store_eviction store_stub_evict(struct store_ctx *c, struct slice key, uint64_t place,
                                     bool may_keep);
/* Removes it as unreadable.  Returns false if there is none. */
bool store_stub_drop(struct store_ctx *c, uint64_t hash, uint64_t place);
/* Reports that the file has the last touch of a scan's record, so a start may restore its stub. */
void store_stub_note_saved(struct store_ctx *c, const struct store_record *record);

/*
 * For a command that is about to need the key's value.  Returns true, and fills *ret like a hit on
 * flash, if the key has a live or unverified stub.  Otherwise its value does not become a stub
 * until this ctx's next call, or store_stub_release_claims().
 */
bool store_stub_claim(struct store_ctx *c, uint64_t hash, struct store_hit *ret);
void store_stub_release_claims(struct store *s);
/* Gets a value that has returned to memory, with its key still locked. */
struct store_restored {
    void (*note)(void *arg, const struct store_record *record);
    void *arg;
};
/* Replaces the stub of that version by its value.  Returns false if there is no such stub, or no
 * memory.  restored may be NULL. */
bool store_stub_restore(struct store_ctx *c, uint64_t hash, uint64_t version, struct slice value,
                        const struct store_restored *restored);

/* Turns the key's stub into a leftover.  Removes any other record of the key. */
void store_leave_over(struct store_ctx *c, struct slice key);
/* Returns the highest version of a leftover; 0: there is none.  Any thread. */
uint64_t store_leftover_version(const struct store *s);

/* -- values outside the store ------------------------------------------------------------------ */

#define STORE_LOOSE_HEAD 32u /* bytes */

/* The owner of a loose item's memory. */
struct store_loose {
    void (*release)(struct store_loose *loose);
};
/*
 * Returns a pinned item for len > 0 bytes in the caller's memory, so that they can be sent like any
 * large value.  value is a multiple of 8; the STORE_LOOSE_HEAD bytes before it are overwritten.
 * The last store_unpin() calls owner->release().
 */
struct item *store_loose_item(char *value, uint32_t len, struct store_loose *owner);
/* True for such an item. */
bool store_is_loose(const struct item *item);
