/*
 * flash_loss.h - decides whether a value that cannot be read from flash is gone.
 *
 * A node that lacks a key takes it for evicted, and so do its replicas.  So the stub stays while
 * another node serves as an owner of the key.  Its region is marked, and the node hands its keys
 * over and fetches that region's values again (flash_health.h).  The value is gone if
 *
 * - there is no such node,
 * - it was offered to a primary that lacks it, or
 * - no handover has come for 30 s.  The other nodes then compare, and so offer their copies.
 *
 * A read that is merely late loses the value only in the last case.
 *
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_faults.c.
 */
#pragma once
#include "base/slice.h"
#include "node/flash/flash_read.h"

struct view;

enum flash_loss {
    FLASH_LOSS_NONE, /* the key has no stub for that place any more */
    FLASH_LOSS_KEPT,
    FLASH_LOSS_GONE, /* the stub has been removed */
};

/* For a read that has failed, or is late. */
enum flash_loss flash_loss_decide(struct worker *w, const struct flash_read *read, bool is_late);
/* True if a node can hand keys over to replicas.  v may be NULL. */
bool flash_loss_has_replicas(const struct view *v);
/* True if it can for this key. */
bool flash_loss_has_copy(const struct worker *w, struct slice key, uint64_t hash);
/* Returns true once after values are gone that other nodes have. */
bool flash_loss_needs_offers(struct worker *w);
