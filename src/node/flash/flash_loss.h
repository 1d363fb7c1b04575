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
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_cluster.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"

struct flash;
struct view;
struct worker;

/* A read that has failed, or is late. */
struct flash_loss_read {
    uint64_t hash, place;
    bool is_late;
    bool is_for_peer; /* it was to replicate the value */
    bool is_harmless; /* its failure never removes the key */
};

enum flash_loss {
    FLASH_LOSS_NONE, /* the key has no stub for that place any more */
    FLASH_LOSS_KEPT,
    FLASH_LOSS_GONE, /* the stub has been removed */
};

enum flash_loss flash_loss_decide(struct worker *w, const struct flash_loss_read *read);
/* True if the device has been slow or failing for so long that no handover is to be expected.  Any
 * thread. */
bool flash_loss_is_overdue(const struct flash *f, usec_t now);
/* True if a node can hand keys over to replicas.  v may be NULL. */
bool flash_loss_has_replicas(const struct view *v);
/* Returns true once after values are gone that other nodes have. */
bool flash_loss_needs_offers(struct worker *w);
