/*
 * region_compare.h - lists this node's records to one region after a gap.
 *
 * It lists copies too, because they can outlive their primary's record. The pools with writes come
 * first. It then waits for the lag of those with deletes, so that all deletes from before the gap
 * are repeated and passed on. Only a region that has missed deletes lists those pools as well
 * (region_backlog.h). It lists them to itself if it has lost deletes that it was to repeat.
 *
 * A comparison yields to clients: it keeps to resync_rate, and halves its window while the region's
 * answers come late. Private to node/region/. Tested in t/sim/regions.c.
 */
#pragma once
#include "node/region/region_marks.h"

enum region_pass {
    REGION_PASS_NONE,
    REGION_PASS_DUE,
    REGION_PASS_WRITES,
    REGION_PASS_LAG,
    REGION_PASS_DELETES,
    REGION_PASS_END, /* the last answers are outstanding */
};

/* Zeroed: none is due. */
struct region_compare {
    enum region_pass pass;
    usec_t due_at;            /* of its start; from then on: of the deletes that it passes on */
    uint64_t gap, lost_until; /* at its start */
    uint64_t lag_ended;       /* the clock then */
    uint64_t cursor;
    unsigned window;  /* of records that await their answers */
    usec_t window_at; /* of the status that has last changed it */
    usec_t paced_at;  /* when resync_rate allows more */
    uint64_t paced_bytes;
};

/* Begins, continues or ends the comparison with one region. Returns true if there is more to list
 * at once. */
bool region_compare_step(struct region_compare *c, struct region_marks *m,
                         const struct region_input *in, unsigned link, struct store_ctx *ctx);
unsigned region_compare_percent(const struct region_compare *c, const struct region_input *in);
