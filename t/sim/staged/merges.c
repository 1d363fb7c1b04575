/*
 * merges.c - stages the cases in which nodes meet that have served with different rings.
 */
#include "scenarios.h"

#define KEYS 16u /* each node is the primary of some of so many */

/* Lets a node act as release 0.1.0. A cluster with that node has no voters, and uses facts. */
static void
first_release_use(struct stage *s, unsigned node)
{
    for (unsigned i = 0; i < STAGE_NODES_MAX; i++) {
        s->host[i].may_be_old = true;
    }
    s->host[node].protocol = 1;
    s->host[node].is_always_old = true;
}

/* Two nodes start apart, and each serves alone until they meet. One runs release 0.1.0, which
 * compares only if it is asked to. */
static void
old_release_copies_keys_of_other_cluster(struct stage *s)
{
    const char *key[KEYS];

    stage_prepare(s, 2, "replicas=2 write_levels=");
    first_release_use(s, 0);
    stage_cut(s, 0, 1, true);
    host_start(&s->host[0]);
    host_start(&s->host[1]);
    STAGE_UNTIL(s, stage_member(s, 0, 0)->serving && stage_member(s, 1, 1)->serving);
    for (unsigned i = 0; i < KEYS; i++) {
        key[i] = stage_key(s, 1, "", "1");
        stage_write(s, 1, key[i], "value");
    }
    stage_run(s, 50 * USEC_PER_MSEC); /* the rule is needed only in some orders of their calls */
    stage_cut(s, 0, 1, false);
    stage_await_sync(s);
    for (unsigned i = 0; i < KEYS; i++) {
        if (stage_primary(s, 1, key[i]) == 1) {
            stage_expect_copies(s, key[i], "value");
        }
    }
}

/* A cluster has no voters, because of a stopped node of 0.1.0. A joining node is cut off, and
 * starts to serve with no records. It cannot connect in time to ask the other to compare. */
static void
node_that_served_alone_gets_its_keys(struct stage *s)
{
    const char *key[KEYS];

    stage_prepare(s, 2, "replicas=3 write_levels=");
    first_release_use(s, 0);
    stage_start_prepared(s, 2);
    for (unsigned i = 0; i < KEYS; i++) {
        key[i] = stage_key(s, 1, "", "");
        stage_write(s, 1, key[i], "kept");
    }
    host_leave(&s->host[0], false);
    STAGE_UNTIL(s, !s->host[0].running);
    host_start(&s->host[2]);
    STAGE_UNTIL(s, stage_member(s, 2, 2)->info.phase == PHASE_SYNCING);
    s->paths.path[2][1].no_tcp = true;
    stage_run(s, 2 * USEC_PER_SEC); /* it would wait so long after a ring change */
    s->paths.path[2][1].no_tcp = false;
    s->paths.path[2][1].rejects = true;
    stage_cut(s, 1, 2, true);
    STAGE_UNTIL(s, stage_member(s, 2, 2)->serving);
    s->paths.path[2][1].no_tcp = true;
    stage_cut(s, 1, 2, false);
    STAGE_UNTIL(s, stage_member(s, 1, 2)->serving);
    stage_run(s, 2 * USEC_PER_SEC);
    for (unsigned i = 0; i < KEYS; i++) {
        if (stage_primary(s, 2, key[i]) == 2) {
            stage_expect(s, 2, key[i], "kept");
        }
    }
}

/* The deciding voter is frozen, so the ring changes only in a draft. A third node returns, takes a
 * write and stops. No node remembers that the write has skipped the frozen one. */
static void
write_under_discarded_draft_reaches_primary(struct stage *s)
{
    stage_start(s, 3, "replicas=3 drain_timeout=0");
    const char *key = stage_key(s, 0, "a:", "210");

    stage_write(s, 0, key, "old");
    host_leave(&s->host[2], false);
    STAGE_UNTIL(s, !s->host[2].running);
    host_stop(&s->host[1], true);
    stage_isolate(s, 1, true);
    host_start(&s->host[2]);
    STAGE_UNTIL(s, stage_primary(s, 0, key) == 2);
    stage_write(s, 2, key, "new");
    host_leave(&s->host[2], false);
    STAGE_UNTIL(s, !s->host[2].running);
    host_stop(&s->host[1], false);
    stage_isolate(s, 1, false);
    STAGE_UNTIL(s, stage_primary(s, 0, key) == 1);
    host_start(&s->host[2]); /* a new epoch voids the open request to fail node 1 over */
    stage_await_sync(s);
    stage_expect(s, 0, key, "new");
    stage_expect_copies(s, key, "new");
}

const struct scenario merge_scenarios[] = {
    { RULE_MERGE, old_release_copies_keys_of_other_cluster },
    { RULE_OTHER_UNCOPIED, node_that_served_alone_gets_its_keys },
    { RULE_RING_REPLACED, write_under_discarded_draft_reaches_primary },
    { 0 },
};
