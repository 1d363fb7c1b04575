/*
 * removals.c - stages the cases of the rules that protect removals and their notes.
 */
#include "scenarios.h"
#include "store/store.h"
#include <stdio.h>
#include <string.h>

/* With quorum keys, the others would replace an absent node at once. */
#define DISKS "replicas=2 data_dir=disk write_levels=a:=all"

#define NEIGHBOURS 40u    /* a bucket of store/replica/removals.h has 32 exact notes */
#define PAGE_BYTES 20000u /* a few hundred fill a node */
#define PAGES      90u    /* a node of five copies its share in about 10 s at 64 KiB/s */

static void
expiring_write(struct stage *s, unsigned node, const char *key, unsigned bytes, unsigned ttl)
{
    struct stage_call *call =
        stage_send(s, node, "ms %s %u T%u\r\n%0*u", key, bytes, ttl, (int)bytes, 0u);

    stage_need(s, strcmp(stage_reply(s, call), "HD\r\n") == 0, "the node acknowledges a write");
}

static unsigned
bucket_of(const char *key)
{
    return (uint32_t)store_hash(slice_of(key, strlen(key))) >> 24;
}

/* Writes keys of that primary. When they expire, their notes push the key's note into a filter.
 * Some thousand keys of any other names would do the same. */
static void
neighbours_write(struct stage *s, unsigned primary, const char *key, unsigned ttl)
{
    char other[32];

    for (unsigned count = 0; count < NEIGHBOURS;) {
        snprintf(other, sizeof other, "n%u", s->keys_made++);
        if (bucket_of(other) == bucket_of(key) && stage_primary(s, primary, other) == primary) {
            expiring_write(s, primary, other, 1, ttl);
            count++;
        }
    }
}

static void
node_stop(struct stage *s, unsigned node)
{
    host_leave(&s->host[node], false);
    STAGE_UNTIL(s, !s->host[node].running);
}

static void
node_start_with(struct stage *s, unsigned node, const char *option)
{
    const char **end = s->options;

    while (*end != NULL) {
        end++;
    }
    *end = option;
    host_start(&s->host[node]);
    *end = NULL;
}

/* A primary restarts, and meanwhile its replica evicts a key that no client writes. The replica's
 * filters cannot tell that copy from a newer value, and cast doubt on the primary's. */
static void
restarted_primary_keeps_a_key_that_its_replica_has_evicted(struct stage *s)
{
    static char page[PAGE_BYTES + 1];

    stage_start(s, 3, DISKS);
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, memset(page, 'k', PAGE_BYTES));
    stage_run(s, 3 * USEC_PER_SEC);
    node_stop(s, 0);
    for (unsigned i = 0; stage_stored(s, 1, key) != NULL; i++) {
        stage_need(s, i < 1000, "the replica evicts the key");
        expiring_write(s, 1, stage_key(s, 1, "", "1"), PAGE_BYTES, 3);
    }
    neighbours_write(s, 1, key, 1);
    stage_run(s, 5 * USEC_PER_SEC);
    host_start(&s->host[0]);
    stage_await_sync(s);
    stage_expect(s, 2, key, page);
}

/* The link to a replica breaks. The primary acknowledges a write at level one, and crashes more
 * than a second later, before it has found another route. */
static void
replica_behind_a_broken_link_serves_no_old_value(struct stage *s)
{
    stage_start(s, 3, "replicas=2");
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, "old");
    STAGE_UNTIL(s, stage_stored(s, 1, key) != NULL);
    stage_cut_tcp(s, 0, 1, true);
    stage_write(s, 0, key, "new");
    stage_run(s, 1200 * USEC_PER_MSEC);
    host_crash(&s->host[0], false);
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    stage_expect_or_miss(s, 1, key, "new");
}

/* A node that is cut off overwrites a key of two other nodes. That value expires among many others,
 * and the node restarts before the network heals. Only its filters still know of the write. */
static void
write_of_a_foreign_key_outlasts_a_restart(struct stage *s)
{
    stage_start(s, 3, DISKS);
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, "old");
    stage_run(s, 3 * USEC_PER_SEC);
    stage_isolate(s, 2, true);
    STAGE_UNTIL(s, stage_primary(s, 2, key) == 2);
    expiring_write(s, 2, key, 1, 1);
    neighbours_write(s, 2, key, 1);
    stage_run(s, 5 * USEC_PER_SEC);
    host_crash(&s->host[2], false);
    stage_isolate(s, 2, false);
    host_start(&s->host[2]);
    stage_await_sync(s);
    stage_expect(s, 0, key, NULL);
}

/* Both owners of a key crash, and one returns with its files. Its resync takes long, and no other
 * node has the key meanwhile. */
static void
only_copy_is_served_during_a_long_resync(struct stage *s)
{
    stage_start(s, 5, DISKS);
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, "kept");
    stage_run(s, 3 * USEC_PER_SEC);
    host_crash(&s->host[0], false);
    host_crash(&s->host[1], false);
    STAGE_UNTIL(s, stage_primary(s, 2, key) > 1);
    stage_run(s, 2 * USEC_PER_SEC);
    stage_fill(s, 2, "", PAGES, PAGE_BYTES);
    node_start_with(s, 0, "resync_rate=64k");
    stage_run(s, 3 * USEC_PER_SEC);
    stage_need(s, !stage_member(s, 2, 0)->serving, "the resync takes long");
    stage_expect(s, 2, key, "kept");
}

/* A replica crashes and misses a write; then the primary crashes too. The primary returns first,
 * but copies slowly. The replica ends its resync earlier, and offers its old value. */
static void
replica_that_overtakes_a_long_resync_revives_no_old_value(struct stage *s)
{
    stage_start(s, 5, DISKS);
    const char *key = stage_key(s, 0, "", "01");

    stage_write(s, 0, key, "old");
    stage_run(s, 2 * USEC_PER_SEC);
    host_crash(&s->host[1], false);
    stage_write(s, 0, key, "new");
    stage_run(s, 2 * USEC_PER_SEC);
    host_crash(&s->host[0], false);
    STAGE_UNTIL(s, stage_primary(s, 2, key) > 1);
    stage_fill(s, 2, "", PAGES, PAGE_BYTES);
    node_start_with(s, 0, "resync_rate=64k");
    stage_run(s, USEC_PER_SEC);
    host_start(&s->host[1]);
    stage_run(s, USEC_PER_SEC / 2);
    stage_need(s, !stage_member(s, 2, 0)->serving, "the resync takes long");
    stage_expect_or_miss(s, 2, key, "new");
}

const struct scenario removal_scenarios[] = {
    { RULE_STAND_IN, restarted_primary_keeps_a_key_that_its_replica_has_evicted },
    { RULE_INVALIDATION, replica_behind_a_broken_link_serves_no_old_value },
    { RULE_FORMER_KEYS, write_of_a_foreign_key_outlasts_a_restart },
    { RULE_EARLY_WALK, only_copy_is_served_during_a_long_resync },
    { RULE_EARLY_WALK, replica_that_overtakes_a_long_resync_revives_no_old_value },
    { 0 },
};
