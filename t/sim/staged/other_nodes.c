/*
 * other_nodes.c - stages the cases in which a node has to compare because of another one.
 */
#include "scenarios.h"

/* A primary crashes when its last write has reached the third replica, but not the second. */
static void
successor_of_crashed_primary_gets_its_last_write(struct stage *s)
{
    stage_start(s, 3, "replicas=3");
    const char *key = stage_key(s, 0, "", "012");

    stage_write(s, 0, key, "old");
    stage_await_sync(s);
    stage_cut_tcp(s, 0, 1, true);
    stage_write(s, 0, key, "new");
    stage_run(s, 10 * USEC_PER_MSEC);
    host_crash(&s->host[0], true);
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    stage_await_sync(s);
    stage_expect(s, 2, key, "new");
    stage_expect_copies(s, key, "new");
}

/* A stopping primary gives up its keys, and is killed while it waits for the second replica to
 * acknowledge its last write. The ring shows an orderly stop. */
static void
successor_of_node_killed_in_its_stop_gets_its_last_write(struct stage *s)
{
    stage_start(s, 3, "replicas=3");
    const char *key = stage_key(s, 0, "", "012");

    stage_write(s, 0, key, "old");
    stage_await_sync(s);
    stage_cut_tcp(s, 0, 1, true);
    host_leave(&s->host[0], false);
    stage_run(s, 500 * USEC_PER_MSEC); /* the handover comes before the write is overdue */
    stage_write(s, 0, key, "new");
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    host_crash(&s->host[0], true);
    STAGE_UNTIL(s, stage_member(s, 1, 0)->state == MEMBER_DEAD);
    stage_await_sync(s);
    stage_expect(s, 2, key, "new");
    stage_expect_copies(s, key, "new");
}

/* Restarts node 0, and stops node 1 in the middle of that resync. Returns a key of both that node 0
 * has already copied. Its next replica finds no primary to copy it from. */
static const char *
last_owner_resyncs(struct stage *s)
{
    /* The resync ends within a second. After that, it would serve without the rest of its keys. */
    stage_start(s, 4, "replicas=2 write_levels=a:=all resync_rate=512k drain_timeout=0");
    const char *key = stage_key(s, 0, "a:", "01");

    stage_write(s, 0, key, "kept");
    stage_fill(s, 0, "", 200, 1000);
    host_crash(&s->host[0], false);
    host_start(&s->host[0]);
    STAGE_UNTIL(s, stage_view(s, 0)->part == VIEW_PART_REST);
    host_leave(&s->host[1], false);
    STAGE_UNTIL(s, !s->host[1].running);
    return key;
}

/* A node becomes a replica of a key while the only node that has it resyncs. That node serves again
 * after the ring has changed. */
static void
new_replica_copies_from_owner_that_returns_after_ring_change(struct stage *s)
{
    const char *key = last_owner_resyncs(s);

    stage_await_sync(s);
    stage_expect_copies(s, key, "kept");
}

static bool
last_part_is_copied(const struct stage *s, unsigned node)
{
    const struct view *v = stage_view(s, node);

    return v->copies != 0 && v->part != VIEW_PART_PRIORITY &&
           s->host[node].loop[1].worker->copied == v->copies;
}

/* The same, but the node's news that it is ready gets lost. So it serves again before the others
 * change the ring. */
static void
new_replica_copies_from_owner_that_returns_before_ring_change(struct stage *s)
{
    const char *key = last_owner_resyncs(s);

    STAGE_UNTIL(s, last_part_is_copied(s, 0));
    stage_isolate(s, 0, true);
    STAGE_UNTIL(s, !stage_view(s, 0)->lacks);
    stage_isolate(s, 0, false);
    stage_await_sync(s);
    stage_expect_copies(s, key, "kept");
}

/* With one replica, a node that is cut off keeps its entry, and needs no resync. */
static void
only_owner_that_was_cut_off_learns_of_a_flush(struct stage *s)
{
    stage_start(s, 3, "replicas=1");
    const char *key = stage_key(s, 0, "", "1");

    stage_write(s, 0, key, "old");
    stage_isolate(s, 1, true);
    STAGE_UNTIL(s, stage_primary(s, 0, key) != 1 && stage_primary(s, 2, key) != 1);
    (void)stage_reply(s, stage_send(s, 0, "flush_all"));
    stage_isolate(s, 1, false);
    STAGE_UNTIL(s, stage_primary(s, 0, key) == 1);
    stage_await_sync(s);
    stage_expect(s, 0, key, NULL);
}

/* A returning node takes its keys back, and the link fails under the last write of its stand-in.
 * The node stops waiting for that write, and refuses it when it arrives. */
static void
write_that_outlasts_the_barrier_reaches_new_primary(struct stage *s)
{
    stage_start(s, 2, "replicas=2 write_levels=a:=all");
    const char *key = stage_key(s, 0, "", "10");

    stage_write(s, 0, key, "old");
    host_leave(&s->host[1], false);
    STAGE_UNTIL(s, !s->host[1].running);
    s->paths.path[1][0].delay = 10 * USEC_PER_MSEC;
    host_start(&s->host[1]);
    STAGE_UNTIL(s, stage_member(s, 1, 1)->serving);
    stage_cut_tcp(s, 0, 1, true);
    stage_write(s, 0, key, "new");
    STAGE_UNTIL(s, !stage_view(s, 1)->waits);
    stage_cut_tcp(s, 0, 1, false);
    stage_await_sync(s);
    stage_expect(s, 0, key, "new");
    stage_expect_copies(s, key, "new");
}

const struct scenario other_node_scenarios[] = {
    { RULE_PRIMARY_FAILED, successor_of_crashed_primary_gets_its_last_write },
    { RULE_STOP_FAILED, successor_of_node_killed_in_its_stop_gets_its_last_write },
    { RULE_PRIMARY_UNREAD, new_replica_copies_from_owner_that_returns_before_ring_change },
    { RULE_SKIPPED_IS_BACK, new_replica_copies_from_owner_that_returns_after_ring_change },
    { RULE_SKIPPED_IS_BACK, only_owner_that_was_cut_off_learns_of_a_flush },
    { RULE_BARRIER_TIMEOUT, write_that_outlasts_the_barrier_reaches_new_primary },
    { 0 },
};
