/*
 * page_server.h - answers a request for records (page_pull.h) with a page.
 *
 * The pages have the keys for which this node is the primary, and that the requester has to resync
 * or will take over (page_scan.h). Notes on removed records (removal_sync.h) follow the last page
 * of a resync.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/slice.h"
#include "node/core/client.h"
#include "proto/peer.h"

/* Handles RESYNC, which came at that time. Returns false if there is no room for the page yet. */
bool page_server_run(struct client *d, const struct peer_frame *f, struct slice body, usec_t heard);
