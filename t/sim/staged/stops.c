/*
 * stops.c - stages the cases in which a node's stop needs a comparison.
 */
#include "scenarios.h"
#include <string.h>

#define LONG_VALUE (PEER_INLINE_MAX + 1000u) /* bytes; such a value travels outside its frame */

/* Delays all that the node sends to other nodes. */
static void
output_delay(struct stage *s, unsigned node, usec_t delay)
{
    for (unsigned to = 0; to < STAGE_NODES_MAX; to++) {
        s->paths.path[node][to].delay = delay;
    }
}

/* A node stops and hands a key over to its other replica, which crashes at that moment. The
 * stopping node still waits for a congested node to confirm the ring, and has the last copy. */
static void
stopping_node_offers_keys_of_crashed_successor(struct stage *s)
{
    stage_start(s, 5, "replicas=2 write_levels=a:=all");
    const char *key = stage_key(s, 0, "a:", "02");
    usec_t usual = s->paths.path[4][0].delay;

    stage_write(s, 0, key, "kept");
    output_delay(s, 4, 200 * USEC_PER_MSEC);
    host_leave(&s->host[0], false);
    STAGE_UNTIL(s, stage_primary(s, 0, key) == 2);
    host_crash(&s->host[2], false);
    STAGE_UNTIL(s, !stage_member(s, 1, 2)->serving);
    output_delay(s, 4, usual);
    STAGE_UNTIL(s, !s->host[0].running);
    stage_await_sync(s);
    stage_expect(s, 1, key, "kept");
    stage_expect_copies(s, key, "kept");
}

/* A primary gives up sending a long value over a broken link, and stops. Its own connection works
 * again just before the handover, so the replica learns of the gap. But the replica cannot connect
 * to fetch the value, and its news that it compares arrives after the handover. */
static void
stopping_node_offers_dropped_write(struct stage *s)
{
    static char value[LONG_VALUE + 1];

    stage_start(s, 2, "replicas=2 write_levels=a:=all data_dir=disk");
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, "old");
    stage_await_sync(s);
    stage_cut_tcp(s, 0, 1, true);
    stage_write(s, 0, key, memset(value, 'n', LONG_VALUE));
    stage_run(s, 200 * USEC_PER_MSEC);
    host_leave(&s->host[0], false);
    stage_run(s, 820 * USEC_PER_MSEC); /* the write times out after 1 s */
    s->paths.path[0][1].no_tcp = false;
    tcp_break_between(&s->paths, 0, 1);
    STAGE_UNTIL(s, s->host[1].node->gap != 0);
    s->paths.path[1][0].delay = 250 * USEC_PER_MSEC;
    STAGE_UNTIL(s, !s->host[0].running);
    stage_await_sync(s);
    stage_expect(s, 1, key, value);
}

/* A primary stops while the third replica has no TCP. No data link can tell it to compare. */
static void
third_replica_gets_write_that_it_never_acknowledged(struct stage *s)
{
    stage_start(s, 3, "replicas=3 write_levels=a:=all");
    const char *key = stage_key(s, 0, "", "021");

    stage_write(s, 0, key, "old");
    stage_await_sync(s);
    stage_cut_tcp(s, 0, 1, true);
    stage_cut_tcp(s, 2, 1, true);
    host_leave(&s->host[0], false);
    stage_write(s, 0, key, "new");
    STAGE_UNTIL(s, !s->host[0].running);
    tcp_break_between(&s->paths, 2, 1);
    stage_cut_tcp(s, 2, 1, false);
    stage_cut_tcp(s, 0, 1, false);
    stage_await_sync(s);
    stage_expect(s, 2, key, "new");
    stage_expect_copies(s, key, "new");
}

static bool
node_is_ready(const struct stage *s, unsigned node)
{
    return stage_member(s, node, 0)->place == RING_LEAVING && !stage_view(s, node)->lacks;
}

/* A primary drains, and the next one loses TCP after it has copied its new keys. Only the new
 * replica gets the last write. */
static void
next_primary_gets_last_write_of_drain(struct stage *s)
{
    stage_start(s, 3, "replicas=2 write_levels=a:=all");
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, "old");
    stage_await_sync(s);
    s->paths.path[1][0].delay = s->paths.path[2][0].delay = 10 * USEC_PER_MSEC;
    host_leave(&s->host[0], true);
    STAGE_UNTIL(s, node_is_ready(s, 1) && node_is_ready(s, 2));
    stage_cut_tcp(s, 0, 1, true);
    stage_cut_tcp(s, 2, 1, true);
    stage_write(s, 0, key, "new");
    STAGE_UNTIL(s, !s->host[0].running);
    tcp_break_between(&s->paths, 2, 1);
    stage_cut_tcp(s, 2, 1, false);
    stage_await_sync(s);
    stage_expect(s, 2, key, "new");
    stage_expect_copies(s, key, "new");
}

const struct scenario stop_scenarios[] = {
    { RULE_STOP_LAST_COPIES, stopping_node_offers_keys_of_crashed_successor },
    { RULE_STOP_DROPPED, stopping_node_offers_dropped_write },
    { RULE_STOP_UNACKED, next_primary_gets_last_write_of_drain },
    { RULE_STOP_FAILED, third_replica_gets_write_that_it_never_acknowledged },
    { 0 },
};
