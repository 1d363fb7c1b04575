/*
 * page_rest.h - sends those records of a page (page_server.h) that have their values on flash.
 *
 * Each follows in a frame of its own once it is read, and the page's last frame comes after all of
 * them.  A value that cannot be read is left out, and counts as evicted.
 *
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_cluster.c.
 */
#pragma once
#include "node/core/client.h"
#include "proto/peer.h"
#include "store/store_replication.h"

struct page_rest;

/* Starts to read the record's value.  *rest is NULL until a call has succeeded. */
void page_rest_add(struct page_rest **rest, struct client *peer, const struct store_record *r);
/* Takes ownership of rest, in the same loop iteration.  last: the id, flags and cursor of the
 * page's last frame, and the number of the page's next record. */
void page_rest_end(struct page_rest *rest, struct peer_frame last);
