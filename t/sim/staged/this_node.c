/*
 * this_node.c - stages the cases in which a node has to compare because of its own history.
 */
#include "scenarios.h"

/* A primary is frozen until its replica has taken over. It wakes up with an old value. */
static void
returned_node_gets_later_writes(struct stage *s)
{
    stage_start(s, 3, "replicas=2");
    const char *key = stage_key(s, 0, "a:", "21");

    stage_write(s, 0, key, "old");
    host_stop(&s->host[2], true);
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    stage_write(s, 1, key, "new");
    host_stop(&s->host[2], false);
    stage_await_sync(s);
    stage_expect(s, 0, key, "new");
    stage_expect_copies(s, key, "new");
}

const struct scenario this_node_scenarios[] = {
    { RULE_RESYNC, returned_node_gets_later_writes },
    { 0 },
};
