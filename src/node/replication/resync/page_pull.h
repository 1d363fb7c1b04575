/*
 * page_pull.h - requests pages of records from one node and merges them.
 *
 * The request carries the cursor of the page before (page_server.h). A page may have only the
 * versions of records. The missing values are then requested by hash, before the next page. The
 * requester limits the rate: all its pulls share resync_rate, and each pauses for as long as the
 * reply took. page_lanes.h runs several pulls from one node, at a pace of its own.
 *
 * Used by resync.h and copy_fetch.h. All calls: the worker's thread.
 */
#pragma once
#include "node/replication/replica_apply.h"

struct link;

#define PAGE_PULL_RETRY (5 * USEC_PER_MSEC)

/* A zeroed struct is at the first page. */
struct page_pull {
    struct replica_apply applier;
    enum arrival how;   /* of its records */
    uint64_t cursor;    /* of the current page */
    uint64_t after;     /* of the next page */
    uint64_t id;        /* of the request in flight; 0: none */
    usec_t asked, next; /* time of the last request; earliest time of the next */
    usec_t refused_at;  /* the first of the latest requests that were postponed; 0: none */
    uint32_t cost_usec; /* the sender's estimate for the last page; 0: it allows no lanes */
    uint16_t lane;
    size_t bytes; /* received of the current page */
    bool by_name; /* the request is for the applier's wanted values */
    bool is_page; /* the page has arrived, except for long values */
    bool is_last;
};

static inline bool
page_pull_awaits(const struct page_pull *p, uint64_t id)
{
    return p->id != 0 && id == p->id;
}

/* True if a request may be sent now. If that is only later, makes the worker look again then. */
bool page_pull_is_due(struct link *l, const struct page_pull *p, usec_t now);
/* Requests the wanted values, else the current page. since: as in struct peer_resync. */
void page_pull_ask(struct link *l, struct page_pull *p, uint64_t id, uint8_t flags, uint64_t since);
/* Notes a request of the caller's own, or that it could not be sent. */
void page_pull_sent(struct page_pull *p, bool is_sent, uint64_t id, usec_t now);
/* Gives up the request, to repeat it after a pause. */
void page_pull_postpone(struct page_pull *p, usec_t now);
/* Also drops the unfinished page and the wanted list. */
void page_pull_cancel(struct worker *w, struct page_pull *p);
/* Counts so many bytes, or takes them back, from that time on. Returns when resync_rate allows
 * more. */
usec_t page_pull_charge(const struct worker *w, int64_t bytes, usec_t from);
/* Returns the earliest time for the next request, after a reply of that size. */
usec_t page_pull_pause(const struct link *l, const struct page_pull *p, size_t bytes, usec_t now);

/* Merges RECORDS or a PART of the awaited reply. Returns false if the frame is malformed. */
bool page_pull_on_frame(struct link *l, struct page_pull *p, const struct peer_frame *f,
                        struct slice body);
/* True if the reply is complete, with all long values. */
static inline bool
page_pull_has_reply(const struct page_pull *p)
{
    return p->is_page && p->applier.count == 0;
}
/* Ends a complete reply. Returns true if it was the last page, and no value is wanted. */
bool page_pull_end_reply(struct page_pull *p);
/* The same, with a pause before the next request. */
bool page_pull_advance(struct link *l, struct page_pull *p, usec_t now);
