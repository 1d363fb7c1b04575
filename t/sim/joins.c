/*
 * joins.c - counts what it costs when many nodes join at once (large/large_cluster.h).
 *
 * Fails if epochs, push/pulls or datagrams grow faster than they have to, or if a node becomes the
 * primary of keys that it has not copied.
 */
#include "effort.h"
#include "large/large_cluster.h"
#include <inttypes.h>
#include <stdio.h>

#define TIME_MAX 30 /* seconds */

/* The limits; all but the first for each node of the final cluster. */
#define EPOCHS_MAX(joining) (8 + (joining) / 3) /* two changes each, and seven in an epoch */
#define STATES_MAX          12
#define DATAGRAMS_MAX       700

static const struct row {
    unsigned running, joining;
    bool at_quorum;
    const char *why;
} rows[] = {
    { 3, 2, false, "two nodes are a group" },
    { 3, 12, true, "with leases" },
    { 1, 99, false, "a cluster starts" },
    { 40, 40, false, "a cluster doubles" },
};

static uint64_t compare_rounds;

static void
on_view(struct large_cluster *c, unsigned i)
{
    compare_rounds |= c->node[i].used->compare_round;
}

static unsigned
serving_count(const struct large_cluster *c)
{
    unsigned count = 0;

    for (unsigned i = 0; i < c->count; i++) {
        const struct view *v = c->node[i].used;

        count += v && view_is_serving(v) && !v->waits && !v->lacks && v->next == v->ring;
    }
    return count;
}

/* Prints the counts. Returns false if a limit is exceeded. */
static bool
row_run(const struct row *row)
{
    struct large_cluster c = { .at_quorum = row->at_quorum, .on_view = on_view };
    unsigned all = row->running + row->joining, tenths = 0;
    uint64_t epochs, states, datagrams;
    bool is_good;

    compare_rounds = 0;
    large_cluster_init(&c, all, row->running, 1);
    large_cluster_run(&c, 3 * USEC_PER_SEC);
    c.sent = (struct large_traffic){ 0 };
    for (unsigned i = row->running; i < all; i++) {
        large_cluster_start(&c, i);
        large_cluster_run(&c, USEC_PER_MSEC);
    }
    for (; serving_count(&c) < all && tenths < 10 * TIME_MAX; tenths++) {
        large_cluster_run(&c, USEC_PER_SEC / 10);
    }
    epochs = c.node[0].used->quorum.ring.epoch - 1;
    states = c.sent.states / all;
    datagrams = c.sent.datagrams / all;
    is_good = serving_count(&c) == all && compare_rounds == 0 &&
              epochs <= EPOCHS_MAX(row->joining) && states <= STATES_MAX &&
              datagrams <= DATAGRAMS_MAX;
    printf("%s: %s: %u join %u in %.1f s and %" PRIu64 " epochs; each sends %" PRIu64
           " states and %" PRIu64 " datagrams%s\n",
           is_good ? "good" : "FAILED", row->why, row->joining, row->running, tenths / 10., epochs,
           states, datagrams, compare_rounds != 0 ? "; some keys were not copied" : "");
    large_cluster_fini(&c);
    return is_good;
}

int
main(void)
{
    bool is_good = true;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (rows[i].running + rows[i].joining <= effort(20, 100)) {
            is_good = row_run(&rows[i]) && is_good;
        }
    }
    return is_good ? 0 : 1;
}
