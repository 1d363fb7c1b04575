/*
 * resync.h - reading the copies that a node is to hold from the nodes that have them: when it
 * joins, comes back, or will own other keys by the next ring.
 *
 * It asks each node that acts for the records which that one acts for and itself lacks, page by
 * page, those first that were hit most lately.  Who is asked keeps nothing between two pages: the
 * question says where to go on.  What is written meanwhile comes as it comes to everybody who holds
 * the key (replicate.h), so that records may be read in any order and twice.
 *
 * What it held before it was away is in doubt (store_mark_unverified), and most of it is still so:
 * of records that it should have, the answer says only which version is current.  Those that turn
 * out not to be here it asks for by name, before the next page.
 *
 * The reader paces: resync_rate, and a pause as long as the answer took.  Each worker asks its
 * share of the nodes.  All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "node/core/client.h"
#include "proto/peer.h"

struct link;
struct peers;
struct resync;

/* Returns the resync state for a new link; NULL without memory. */
struct resync *resync_new(void);
void resync_free(struct link *l);
/* Drops the unfinished page, so that the next connection requests it again. */
void resync_disconnected(struct link *l);
/* True if id is that of the page request in flight. */
bool resync_awaits(const struct link *l, uint64_t id);

/* Asks whom it is time to ask; says in worker->copied when all is read, and the rest offered. */
void resync_run(struct peers *p, usec_t now);
/* A page, or some of it, came (RECORDS), or the word that there is none yet (LATER).  False: it is
 * malformed. */
bool resync_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);
/* FLOORS came.  Returns false if the frame is malformed. */
bool resync_floors(struct link *l, const struct peer_frame *f, struct slice body);
/* A part of a long value came. */
bool resync_on_chunk(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);

/* Answers a question with a page.  Returns false if there is no room for it yet. */
bool resync_serve(struct client *d, const struct peer_frame *f, struct slice body);
