/*
 * flash_load.h - restores the stubs of an earlier run, and what its clean stop has saved.
 *
 * It trusts only the live map: a record of a directory becomes a stub if its bit is set.  The
 * newest regions come first, in case the memory has become smaller.  The bits of all other records
 * are cleared, because a later delete would find no stub for them.
 *
 * Helpers of the writer's ctx share the regions, and call is_stopping one at a time.
 * The flash thread, before its first step.  No client may write meanwhile, and store_tick() must
 * not run.  Tested in t/unit/node/flash/flash_restart.c.
 */
#pragma once
#include "base/buf.h"
#include "node/flash/flash_writer.h"

struct flash_load {
    /* Set by the caller; the rest starts zeroed. */
    bool has_past;                  /* false: the file is empty, and needs no load */
    enum flash_trust trust;         /* as for flash_attach(); the load may lower it */
    struct flash_saved saved;       /* from the header of a file that was closed */
    bool needs_ring;                /* without a saved ring, the values become leftovers */
    bool (*is_stopping)(void *arg); /* ends the load early; may be NULL */
    void *arg;

    struct buf ring; /* the caller frees it */
    uint64_t values; /* that were restored */
    bool is_damaged; /* some records are missing */
};

/* Decides what a start trusts.  last: the header of this map's run; NULL: the map is
 * new.  The caller may add is_stopping. */
struct flash_load flash_load_plan(const struct flash_header *last, enum flash_owner owner,
                                  const struct live_map *map);
/* After the load: true if the node has all that it had on flash. */
bool flash_load_is_whole(const struct flash_load *load);

/* Returns false if it was stopped or is out of memory.  The node must then not serve, and the live
 * map stays valid for the next start. */
MUST_CHECK bool flash_load(struct flash_writer *wr, struct flash_load *load);
