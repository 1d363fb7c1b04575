/*
 * zones.c - takes one of three zones from a large cluster, and brings it back.
 *
 * usage: zones [NODES]; see large/large_cluster.h. It fails if a partition is left without a
 * serving owner, or if the failover or the return takes too long.
 */
#include "effort.h"
#include "large/large_cluster.h"
#include <inttypes.h>
#include <stdio.h>

#define ZONES       3u
#define STEP        (USEC_PER_SEC / 10)
#define SECONDS_MAX 40

static const struct row {
    int away_seconds;
    bool at_quorum;
    const char *why;
} rows[] = {
    { 1, false, "the nodes keep their places" },
    { 70, false, "they have been replaced" },
    { 1, true, "with leases" },
};

static bool had_orphans;

static void
on_view(struct large_cluster *c, unsigned i)
{
    const struct view *v = c->node[i].used;

    had_orphans |= v && view_is_serving(v) && v->orphans;
}

/* True if all running nodes serve in one ring, and no other node does. */
static bool
is_settled(const struct large_cluster *c)
{
    const struct view *first = c->node[0].used;
    int extra = 0;

    for (unsigned i = 0; i < c->count; i++) {
        const struct view *v = c->node[i].used;

        if (c->node[i].control && (!v || !view_is_serving(v) || v->waits || v->lacks ||
                                   v->next != v->ring || v->ring_digest != first->ring_digest)) {
            return false;
        }
        extra += (i < first->count && first->node[i].serving) - (c->node[i].control != NULL);
    }
    return extra == 0;
}

static double
seconds_to_settle(struct large_cluster *c)
{
    usec_t began = c->now;

    while (!is_settled(c) && c->now - began < SECONDS_MAX * USEC_PER_SEC) {
        large_cluster_run(c, STEP);
    }
    return (double)(c->now - began) / USEC_PER_SEC;
}

static bool
row_run(const struct row *row, unsigned count)
{
    struct large_cluster c = { .at_quorum = row->at_quorum, .zones = ZONES, .on_view = on_view };

    had_orphans = false;
    large_cluster_init(&c, count, count, 1);
    large_cluster_run(&c, 10 * USEC_PER_SEC);
    for (unsigned i = 1; i < count; i += ZONES) {
        large_cluster_vanish(&c, i);
    }
    double failover = seconds_to_settle(&c);

    large_cluster_run(&c, row->away_seconds * USEC_PER_SEC);
    for (unsigned i = 1; i < count; i += ZONES) {
        large_cluster_start(&c, i);
        large_cluster_run(&c, USEC_PER_MSEC);
    }
    double back = seconds_to_settle(&c);
    bool is_good = failover < SECONDS_MAX && back < SECONDS_MAX && !had_orphans;

    printf("%s: %u nodes, %s: failover in %.1f s, return in %.1f s, %" PRIu64 " epochs%s\n",
           is_good ? "good" : "FAILED", count, row->why, failover, back,
           c.node[0].used->quorum.ring.epoch - 1, had_orphans ? "; keys had no owner" : "");
    large_cluster_fini(&c);
    return is_good;
}

int
main(int argc, char **argv)
{
    unsigned long count = argc > 1 ? strtoul(argv[1], NULL, 10) : effort(12, 30);
    bool is_good = true;

    if (count < ZONES || count > CLUSTER_MEMBERS_MAX) {
        fputs("usage: zones [NODES], at least 3\n", stderr);
        return 2;
    }
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        is_good = row_run(&rows[i], (unsigned)count) && is_good;
    }
    return is_good ? 0 : 1;
}
