/*
 * this_node.c - stages the cases in which a node has to compare because of its own history.
 */
#include "scenarios.h"
#include <string.h>

/* With quorum keys and two replicas, a dead node would lose its place in the ring at once. */
#define NO_QUORUM "write_levels=a:=all"
#define KEYS      16u /* a resync that is cut short misses some of so many */

static bool
node_serves(const struct stage *s, unsigned node)
{
    return stage_member(s, node, node)->serving;
}

/* True between the end of a node's resync and its takeover. */
static bool
node_has_copied(const struct stage *s, unsigned node)
{
    const struct view_node *n = stage_member(s, node, node);

    return n->in_ring && n->place == RING_SYNCING && n->info.phase == PHASE_SYNCING &&
           !stage_view(s, node)->lacks;
}

/* Returns the options of the cluster with one more, for a single node. */
static const char *const *
options_with(const struct stage *s, const char *option)
{
    const char **all = sim_alloc(sizeof s->options + sizeof *all), **end = all;

    for (const char *const *o = s->options; *o != NULL; o++) {
        *end++ = *o;
    }
    end[0] = option;
    end[1] = NULL;
    return all;
}

/* Blocks or opens the streams that other nodes open to this one, as a firewall does. Its own
 * streams work, so it can resync, but it gets no replicated writes and no report about them. */
static void
inbound_block(struct stage *s, unsigned node, bool on)
{
    for (unsigned i = 0; i < STAGE_NODES_MAX; i++) {
        s->paths.path[i][node].no_tcp = on && i != node;
        if (on && i != node) {
            tcp_break_between(&s->paths, i, node);
        }
    }
}

/* A primary is frozen until its replica has taken over. It wakes up with an old value, and the
 * replica cannot connect to it in time to report the later write. */
static void
returned_node_gets_later_writes(struct stage *s)
{
    stage_start(s, 3, "replicas=2 " NO_QUORUM);
    const char *key = stage_key(s, 0, "a:", "21");

    stage_write(s, 0, key, "old");
    host_stop(&s->host[2], true);
    inbound_block(s, 2, true);
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    stage_write(s, 1, key, "new");
    host_stop(&s->host[2], false);
    stage_run(s, 200 * USEC_PER_MSEC);
    stage_expect(s, 2, key, "new");
    inbound_block(s, 2, false);
    stage_await_sync(s);
    stage_expect_copies(s, key, "new");
}

enum primaries { PRIMARIES_NEW, PRIMARIES_OF_0_4_0 };

/* Restarts node 2 without its records, and waits until it has read all keys of node 1. Those of
 * node 0 take about so many seconds more. Returns a key of node 1 with the value "old". */
static const char *
resync_begin(struct stage *s, unsigned seconds, enum primaries release)
{
    char filler[4000] = "";

    stage_prepare(s, 3, "replicas=2 resync_rate=64k write_level=all write_levels=");
    for (unsigned i = 0; i < 2 && release == PRIMARIES_OF_0_4_0; i++) {
        s->host[i].protocol = 4;
        s->host[i].is_always_old = true;
    }
    stage_start_prepared(s, 3);
    const char *key = stage_key(s, 0, "", "21");

    memset(filler, 'f', sizeof filler - 1);
    for (unsigned i = 0; i < 16 * seconds; i++) {
        stage_write(s, 0, stage_key(s, 0, "", "02"), filler);
    }
    stage_write(s, 0, key, "old");
    host_crash(&s->host[2], false);
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    host_start(&s->host[2]);
    STAGE_UNTIL(s, stage_stored(s, 2, key) != NULL);
    stage_run(s, 100 * USEC_PER_MSEC);
    stage_need(s, stage_view(s, 2)->lacks, "the resync goes on");
    return key;
}

/* A node is frozen during its resync, and a write skips it. It wakes up, and refutes only a
 * suspicion. The primary cannot connect to it in time to report the write. */
static void
node_paused_in_resync_gets_skipped_write(struct stage *s)
{
    const char *key = resync_begin(s, 1, PRIMARIES_OF_0_4_0);

    host_stop(&s->host[2], true);
    inbound_block(s, 2, true);
    STAGE_UNTIL(s, stage_member(s, 1, 2)->state == MEMBER_DEAD);
    stage_write(s, 1, key, "new");
    host_stop(&s->host[2], false);
    stage_run(s, 2500 * USEC_PER_MSEC); /* enough for a whole resync */
    stage_expect(s, 2, key, "new");
}

/* A firewall rejects all traffic of a node for a moment of its resync. It is declared dead, and a
 * write skips it. The primary cannot connect to it in time to report the write. */
static void
node_declared_dead_in_resync_gets_skipped_write(struct stage *s)
{
    const char *key = resync_begin(s, 1, PRIMARIES_OF_0_4_0);

    s->paths.path[0][2].rejects = s->paths.path[1][2].rejects = true;
    stage_isolate(s, 2, true);
    inbound_block(s, 2, true);
    STAGE_UNTIL(s, stage_member(s, 1, 2)->state == MEMBER_DEAD);
    stage_write(s, 1, key, "new");
    stage_isolate(s, 2, false);
    stage_run(s, 2500 * USEC_PER_MSEC); /* enough for a whole resync */
    stage_expect(s, 2, key, "new");
}

/* The packets of a node get lost for a moment of its resync. It refutes a suspicion, and never
 * hears that it was declared dead. The primary cannot connect to it to report a skipped write. */
static void
node_unaware_of_its_death_gets_skipped_write(struct stage *s)
{
    const char *key = resync_begin(s, 2, PRIMARIES_NEW);

    stage_run(s, 300 * USEC_PER_MSEC); /* right after its start, it hears of its death */
    s->paths.path[2][0].blocks = s->paths.path[2][1].blocks = 1;
    inbound_block(s, 2, true);
    STAGE_UNTIL(s, stage_member(s, 1, 2)->state == MEMBER_DEAD);
    stage_write(s, 1, key, "new");
    s->paths.path[2][0].blocks = s->paths.path[2][1].blocks = 0;
    stage_run(s, 3 * USEC_PER_SEC);
    stage_expect(s, 2, key, "new");
    inbound_block(s, 2, false);
    stage_await_sync(s);
    stage_expect_copies(s, key, "new");
}

/* No node can connect to one that resyncs, so it counts as dead. Its links fail again just as it
 * returns. A write skips it before the primary has the news, and no report can follow. */
static void
node_that_was_unreachable_gets_skipped_write(struct stage *s)
{
    const char *key = resync_begin(s, 5, PRIMARIES_OF_0_4_0);

    inbound_block(s, 2, true);
    STAGE_UNTIL(s, view_node_is_unreachable(stage_member(s, 0, 2)));
    s->paths.path[2][1].delay = 8 * USEC_PER_MSEC;
    s->paths.path[0][1].delay = 8 * USEC_PER_MSEC;
    inbound_block(s, 2, false);
    STAGE_UNTIL(s, stage_member(s, 0, 2)->state == MEMBER_ALIVE);
    inbound_block(s, 2, true);
    stage_isolate(s, 1, true);
    stage_write(s, 1, key, "new");
    stage_need(s, view_node_is_unreachable(stage_member(s, 1, 2)), "the write skips the node");
    stage_isolate(s, 1, false);
    stage_run(s, 4 * USEC_PER_SEC); /* it would count as dead again soon after */
    stage_expect(s, 2, key, "new");
}

/* Node 1 has ended its resync, and waits for node 4, which joins slowly. A drain times out, and
 * gives node 1 a key that was meant for node 4. That node crashes before it takes over. */
static void
resyncing_node_copies_keys_of_failed_drain(struct stage *s)
{
    stage_start(s, 4, "replicas=3 drain_timeout=500ms " NO_QUORUM);
    stage_fill(s, 0, "", 150, 1000);
    s->host[4].options = options_with(s, "resync_rate=64k");
    host_start(&s->host[4]);
    STAGE_UNTIL(s, stage_member(s, 0, 4)->in_next);
    host_leave(&s->host[3], true);
    STAGE_UNTIL(s, stage_member(s, 0, 3)->place == RING_LEAVING);
    const char *key = stage_key(s, 0, "a:", "0234");

    stage_write(s, 0, key, "value");
    host_crash(&s->host[1], false);
    host_start(&s->host[1]);
    STAGE_UNTIL(s, node_has_copied(s, 1));
    stage_need(s, stage_member(s, 1, 3)->in_ring, "the drain outlasts the resync");
    for (unsigned i = 0; i < 4; i++) {
        s->paths.path[4][i].delay = 5 * USEC_PER_MSEC;
    }
    STAGE_UNTIL(s, node_serves(s, 1));
    stage_need(s, !stage_member(s, 1, 4)->in_ring, "the joining node is the last to take over");
    host_crash(&s->host[4], false);
    STAGE_UNTIL(s, !stage_member(s, 1, 4)->in_next);
    stage_await_sync(s);
    stage_expect_copies(s, key, "value");
}

/* A drain times out before node 0 has copied its keys. Their other replica has ended a resync, but
 * does not serve yet. So node 0 becomes their primary, and has no node to read them from. */
static void
primary_gets_keys_after_failed_drain(struct stage *s)
{
    const char *key[KEYS];

    stage_start(s, 3, "replicas=2 drain_timeout=500ms resync_rate=64k " NO_QUORUM);
    stage_fill(s, 0, "", 600, 1000);
    for (unsigned i = 0; i < KEYS; i++) {
        key[i] = stage_key(s, 0, "", "21");
        stage_write(s, 0, key[i], "value");
    }
    host_leave(&s->host[2], true);
    STAGE_UNTIL(s, stage_member(s, 0, 2)->place == RING_LEAVING);
    host_crash(&s->host[1], false);
    s->host[1].options = options_with(s, "resync_rate=64m");
    host_start(&s->host[1]);
    STAGE_UNTIL(s, node_has_copied(s, 1));
    stage_need(s, stage_member(s, 1, 2)->in_ring, "the drain outlasts the resync");
    s->paths.path[1][0].delay = s->paths.path[1][2].delay = 15 * USEC_PER_MSEC;
    STAGE_UNTIL(s, !s->host[2].running);
    stage_await_sync(s);
    for (unsigned i = 0; i < KEYS; i++) {
        stage_expect_copies(s, key[i], "value");
    }
}

/* A drain times out before the next replicas have copied the node's keys. */
static void
replica_copies_keys_after_failed_drain(struct stage *s)
{
    const char *key[KEYS];

    stage_start(s, 3, "replicas=2 drain_timeout=200ms resync_rate=64k");
    stage_fill(s, 0, "", 600, 1000);
    for (unsigned i = 0; i < KEYS; i++) {
        key[i] = stage_key(s, 0, "", "02");
        stage_write(s, 0, key[i], "value");
    }
    host_leave(&s->host[2], true);
    STAGE_UNTIL(s, !s->host[2].running);
    stage_await_sync(s);
    for (unsigned i = 0; i < KEYS; i++) {
        stage_expect_copies(s, key[i], "value");
    }
}

const struct scenario this_node_scenarios[] = {
    { RULE_RESYNC, returned_node_gets_later_writes },
    { RULE_PAUSED, node_paused_in_resync_gets_skipped_write },
    { RULE_DECLARED_DEAD, node_declared_dead_in_resync_gets_skipped_write },
    { RULE_REACHABLE, node_that_was_unreachable_gets_skipped_write },
    { RULE_RESYNC_SHORT, resyncing_node_copies_keys_of_failed_drain },
    { RULE_UNCOPIED_PRIMARY, primary_gets_keys_after_failed_drain },
    { RULE_UNCOPIED_REPLICA, replica_copies_keys_after_failed_drain },
    { RULE_QUEUED_GAP, node_unaware_of_its_death_gets_skipped_write },
    { 0 },
};
