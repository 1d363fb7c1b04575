/*
 * page_scan.h - finds the keys for the pages of all requesters (page_server.h) in one scan.
 *
 * After a death, many nodes each need a few of this node's keys. Each of them is a reader with a
 * position in the store and a short queue of hashes. A request that finds its queue empty scans on,
 * and feeds all readers of its kind at that position. To keep them together, the scan starts when
 * the expected readers have come, and pauses while a queue is full. A reader that is late, slow
 * or silent scans for itself. Sharing never changes which keys a reader gets.
 *
 * A requester may have a request in flight in each of several lanes (page_lanes.h). A lane keeps
 * its hashes until a cursor confirms them, so a repeated request gets the same keys. Lane 0 ends
 * last, and gets what other lanes have not confirmed. A forgotten reader starts again.
 *
 * Any worker's thread. Tested in t/unit/node/replication/resync/page_scan.c.
 */
#pragma once
#include "proto/peer.h"

#define PAGE_SCAN_KEYS       512u        /* of one page, at most */
#define PAGE_SCAN_BYTES      (56u << 10) /* of records, after which a page ends */
#define PAGE_SCAN_CURSOR_END (UINT64_C(1) << 62)

struct page_scan;
struct store_record;
struct worker;

/* Which records a node has asked for. */
struct page_query {
    struct peer_resync resync;
    uint16_t target; /* its index in the worker's view */
    uint8_t flags;   /* of the frame */
    bool is_by_hash;
};

/* The keys for one page. */
struct page_keys {
    uint64_t cursor;  /* not 0; adding n confirms the first n keys */
    unsigned scanned; /* records that this request has looked at */
    unsigned count;
    bool is_last; /* in its lane; in another lane than 0 only without keys */
    uint64_t hash[PAGE_SCAN_KEYS];
};

/* Returns NULL if out of memory. The caller frees the result with page_scan_free(). */
struct page_scan *page_scan_new(void);
void page_scan_free(struct page_scan *s);

/* True if the query selects the record; true if it needs only the record's version. */
bool page_scan_wants(const struct worker *w, const struct page_query *q,
                     const struct store_record *r, uint64_t hash);
bool page_scan_omits_value(const struct worker *w, const struct page_query *q,
                           const struct store_record *r);
/* Gets the keys after the query's cursor. lane is below PEER_LANES. Returns false if the requester
 * has to ask again later. */
bool page_scan_take(struct worker *w, const struct page_query *q, unsigned lane,
                    struct page_keys *ret);
/* Frees the readers that have long been silent. */
void page_scan_tidy(struct worker *w);
