/*
 * gaps.c - stages the cases in which a worker reports missed writes or missing copies.
 */
#include "scenarios.h"
#include "store/store_admin.h"
#include <string.h>

#define LONG_BYTES (PEER_INLINE_MAX + 1) /* such a value is not resent after peer_timeout */
#define FULL_KEYS  450u                  /* fill a store, */
#define FULL_BYTES 8000                  /* ... with values of this size */

static const char *
value_of(char letter, size_t bytes)
{
    char *value = memset(sim_alloc(bytes + 1), letter, bytes);

    value[bytes] = '\0';
    return value;
}

/* Writes a long value at its primary while its streams to a replica hang. They break after the
 * write has timed out, so the replica never gets it. Returns the value. */
static const char *
write_miss(struct stage *s, unsigned primary, unsigned replica, const char *key)
{
    const char *value = value_of('n', LONG_BYTES);

    s->paths.path[primary][replica].no_tcp = true;
    stage_write(s, primary, key, value);
    stage_run(s, s->host[primary].settings.cluster.peer_timeout + 50 * USEC_PER_MSEC);
    s->paths.path[primary][replica].no_tcp = false;
    tcp_break_between(&s->paths, primary, replica);
    return value;
}

/* A replica misses a write while its link hangs. Later the primary crashes. */
static void
replica_fetches_missed_write(struct stage *s)
{
    stage_start(s, 2, "replicas=2");
    const char *key = stage_key(s, 0, "", "10");

    stage_write(s, 1, key, "old");
    const char *value = write_miss(s, 1, 0, key);

    stage_await_sync(s);
    host_crash(&s->host[1], false);
    STAGE_UNTIL(s, stage_primary(s, 0, key) == 0);
    stage_expect(s, 0, key, value);
}

/* Writes a new key, and reads it so many times. */
static const char *
hot_key_write(struct stage *s, unsigned node, const char *owners, unsigned reads)
{
    const char *key = stage_key(s, node, "", owners);

    stage_write(s, node, key, value_of('v', FULL_BYTES));
    while (reads-- > 0) {
        (void)stage_reply(s, stage_send(s, node, "mg %s", key));
    }
    return key;
}

/* A node returns with a store full of hot records, most of which the other has evicted meanwhile.
 * It evicts new copies in their place before it learns that. */
static void
full_node_fetches_evicted_copies_again(struct stage *s)
{
    const char *key[FULL_KEYS];

    stage_start(s, 2, "replicas=2 write_level=all write_levels=");
    for (unsigned i = 0; i < FULL_KEYS; i++) {
        (void)hot_key_write(s, 1, "1", 2);
    }
    host_stop(&s->host[1], true);
    STAGE_UNTIL(s, !stage_member(s, 0, 1)->serving);
    for (unsigned i = 0; i < FULL_KEYS; i++) {
        key[i] = hot_key_write(s, 0, "", 2);
    }
    host_stop(&s->host[1], false);
    stage_await_sync(s);
    for (unsigned i = 0; i < FULL_KEYS; i++) {
        const char *value = stage_stored(s, stage_primary(s, 0, key[i]), key[i]);

        if (value != NULL) {
            stage_expect_copies(s, key[i], value);
        }
    }
}

/* A node returns, and has no room for all the keys that it takes back. Its own comparison cannot
 * bring them, and the other node has had no report of their eviction. */
static void
keys_evicted_before_takeover_do_not_outlive_their_primary(struct stage *s)
{
    const char *key[FULL_KEYS * 3 / 2];
    const unsigned count = sizeof key / sizeof key[0];

    stage_start(s, 2, "replicas=2 write_level=all write_levels=");
    stage_need(s, store_set_limit(s->host[0].node->store, 3 * FULL_KEYS * FULL_BYTES), "more room");
    for (unsigned i = 0; i < count; i++) {
        key[i] = stage_key(s, 0, "", "1");
    }
    host_stop(&s->host[1], true);
    STAGE_UNTIL(s, !stage_member(s, 0, 1)->serving);
    for (unsigned i = 0; i < count; i++) {
        stage_write(s, 0, key[i], value_of('v', FULL_BYTES));
    }
    host_stop(&s->host[1], false);
    stage_await_sync(s);
    stage_run(s, USEC_PER_SEC); /* for the reports of evictions */
    for (unsigned i = 0; i < count; i++) {
        const char *value = stage_stored(s, 0, key[i]);

        if (value != NULL) {
            stage_expect_copies(s, key[i], value);
        }
    }
}

/* Restarts node 2 without its records. Returns one of its keys, which node 1 serves meanwhile with
 * the value "old". Writes time out long before a ring barrier does. */
static const char *
return_begin(struct stage *s)
{
    stage_start(s, 3, "replicas=2 peer_timeout=100ms resync_rate=64k write_levels=");
    const char *key = stage_key(s, 0, "", "21");

    stage_fill(s, 0, "", 100, 1000);
    stage_write(s, 0, key, "old");
    STAGE_UNTIL(s, stage_stored(s, 1, key) != NULL);
    host_crash(&s->host[2], false);
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 1);
    host_start(&s->host[2]);
    return key;
}

static void
datagram_drop(void *arg, unsigned from, struct slice bytes)
{
    (void)arg, (void)from, (void)bytes;
}

/* Lets node 2 miss a write of node 1, and waits until it has heard of that. Meanwhile the node
 * `deaf` loses all datagrams, and no other stream of node 1 works. So that node learns no new ring,
 * and no invalidation is relayed. Returns the value. */
static const char *
write_miss_in_takeover(struct stage *s, const char *key, unsigned deaf)
{
    struct site *site = &s->paths.site[deaf], was = *site;

    site->datagram = datagram_drop;
    stage_cut_tcp(s, 1, 0, true);
    s->paths.path[2][1].no_tcp = true;
    const char *value = write_miss(s, 1, 2, key);

    stage_run(s, 20 * USEC_PER_MSEC);
    stage_need(s, stage_primary(s, 1, key) == 1, "the report precedes the new ring");
    site->datagram = was.datagram;
    STAGE_UNTIL(s, stage_primary(s, 1, key) == 2);
    tcp_break_between(&s->paths, 1, 0);
    stage_cut_tcp(s, 1, 0, false);
    s->paths.path[2][1].no_tcp = false;
    return value;
}

/* A node takes its keys back, and waits for the former primary to confirm. That node reports a
 * missed write before it hears of the new ring, so it compares only if it is asked to. */
static void
write_missed_in_barrier_reaches_new_primary(struct stage *s)
{
    const char *key = return_begin(s);

    STAGE_UNTIL(s, stage_member(s, 2, 2)->serving);
    const char *value = write_miss_in_takeover(s, key, 1);

    stage_await_sync(s);
    stage_expect(s, 2, key, value);
}

/* The same, but the request to compare reaches the former primary before the new ring does. */
static void
request_to_compare_does_not_overtake_ring(struct stage *s)
{
    const char *key = return_begin(s);
    struct site *site = &s->paths.site[1], was;

    STAGE_UNTIL(s, stage_member(s, 2, 2)->serving);
    was = *site;
    site->datagram = datagram_drop;
    stage_cut_tcp(s, 1, 0, true);
    s->paths.path[2][1].no_tcp = true;
    const char *value = write_miss(s, 1, 2, key);

    s->paths.path[2][1].no_tcp = false;
    stage_run(s, 20 * USEC_PER_MSEC);
    tcp_break_between(&s->paths, 1, 0);
    stage_cut_tcp(s, 1, 0, false);
    site->datagram = was.datagram;
    stage_await_sync(s);
    stage_expect(s, 2, key, value);
}

/* A node has requested its takeover when it hears of a missed write. The voters agree before it has
 * repeated its resync, so it becomes the primary of keys that it has not copied. */
static void
write_missed_before_takeover_reaches_new_primary(struct stage *s)
{
    const char *key = return_begin(s);

    STAGE_UNTIL(s, stage_stored(s, 2, key) != NULL && !stage_view(s, 2)->lacks);
    uint64_t ring = stage_view(s, 2)->ring_number;

    STAGE_UNTIL(s, stage_view(s, 2)->ring_number != ring); /* the barrier after its resync */
    STAGE_UNTIL(s, stage_view(s, 2)->number != stage_view(s, 2)->ring_number); /* its end */
    const char *value = write_miss_in_takeover(s, key, 2);

    stage_await_sync(s);
    stage_expect(s, 2, key, value);
}

const struct scenario gap_scenarios[] = {
    { RULE_MISSED_WRITES, replica_fetches_missed_write },
    { RULE_EVICTED, full_node_fetches_evicted_copies_again },
    { RULE_EVICTED, keys_evicted_before_takeover_do_not_outlive_their_primary },
    { RULE_OTHER_LACKS, write_missed_in_barrier_reaches_new_primary },
    { RULE_GAP_IN_BARRIER, write_missed_in_barrier_reaches_new_primary },
    { RULE_UNCOPIED_PRIMARY, write_missed_before_takeover_reaches_new_primary },
    { RULE_GAP_IN_BARRIER, request_to_compare_does_not_overtake_ring },
    { 0 },
};
