/*
 * page_lanes.h - keeps many pages of a resync in flight, so that latency does not limit its rate.
 *
 * Each lane is a pull of its own (page_pull.h), and gets whichever keys come next (page_scan.h).
 * The lead pull reads the first page, rests while the lanes run, and then reads to the end. It gets
 * what they have not confirmed, so the lanes can be freed at any time.
 *
 * Requests are spread over time. They keep to resync_rate, and leave the workers on both sides
 * half of their time. So a fast link needs few lanes. At most 2 MiB are in flight on one link,
 * and 1/32 of the node's memory on all of them. Fewer are if they queue up (flow_window.h), down to
 * one page. So a resync gives way to clients, and still ends. The pages must also fit half the
 * buffer of the write-ahead log, and other writes leave them that room.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/resync/page_scan.c and
 * t/unit/node/replication/resync/page_lanes.c.
 */
#pragma once
#include "node/replication/resync/page_pull.h"

struct page_lanes;

/* Stores lead, which has no request in flight. Returns NULL if out of memory. */
struct page_lanes *page_lanes_new(struct page_pull *lead);
/* Drops unfinished pages. NULL is allowed. */
void page_lanes_free(struct worker *w, struct page_lanes *all);

/* Sends the requests that are due, as page_pull_ask() does. Returns true once all have ended. */
bool page_lanes_run(struct link *l, struct page_lanes *all, uint8_t flags, uint64_t since);
/* True if id is that of a request in flight. NULL is allowed. */
bool page_lanes_await(const struct page_lanes *all, uint64_t id);
/* Handles RECORDS, PART or LATER with such an id. Returns false if the frame is malformed. */
bool page_lanes_on_frame(struct link *l, struct page_lanes *all, const struct peer_frame *f,
                         struct slice body);
