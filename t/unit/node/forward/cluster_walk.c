/* Tests scan_keys, KEYS and delete_prefix with three nodes in memory. Clients ask node 0. */
#include "mesh.h"
#include "node/command/walk_step.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define NODES      3u
#define KEYS       600u
#define INCOMPLETE "SERVER_ERROR not every node has answered, repeat the command\r\n"

static struct mesh m;
static struct drive client;
static unsigned listed[KEYS]; /* how often a walk has returned "k:N" */

static void
begin_with(const char *option, bool has_log)
{
    const char *const options[] = { option, NULL };

    if (has_log) {
        mesh_init_log(&m, NODES, options, true);
    } else {
        mesh_init(&m, NODES, options);
    }
    m.replicas = 2;
    mesh_settle_and_sweep(&m);
    mesh_client(&m, 0, &client);
}

static void
end(void)
{
    drive_fini(&client);
    mesh_fini(&m);
}

TestSuite(cluster_walk, .fini = end);

/* Lets the client and the links run until nothing moves. */
static void
run(struct drive *d)
{
    do {
        (void)drive_turn(d, "", 0, DRIVE_ALL, DRIVE_ALL);
        mesh_pump(&m);
    } while (session_has_work(d->session));
}

static void
pass(usec_t time)
{
    for (; time > 0; time -= 50 * USEC_PER_MSEC) {
        mesh_wait(&m, 50 * USEC_PER_MSEC);
        run(&client);
    }
}

static const char *
got(struct drive *d)
{
    cr_assert(buf_add(&d->got, "", 1));
    d->got.len--;
    return d->got.ptr;
}

static const char *
ask(struct drive *d, const char *text)
{
    d->got.len = 0;
    mesh_say(&m, d, text, strlen(text), DRIVE_ALL);
    run(d);
    return got(d);
}

static void
keys_store(const char *prefix, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char text[320];

        snprintf(text, sizeof text, "set %s%u 0 0 1\r\nv\r\n", prefix, i);
        cr_assert_str_eq(ask(&client, text), "STORED\r\n");
    }
}

static void
begin(void)
{
    begin_with(NULL, false);
    keys_store("k:", KEYS);
    keys_store("other:", 10);
}

/* Counts the keys of a page in `listed`, and returns the next cursor. */
static uint64_t
page(uint64_t cursor)
{
    char text[64];
    const char *at;

    snprintf(text, sizeof text, "scan_keys %" PRIu64 " 20 k:*\r\n", cursor);
    for (at = ask(&client, text); strncmp(at, "KEY k:", 6) == 0; at = strchr(at, '\n') + 1) {
        listed[strtoul(at + 6, NULL, 10) % KEYS]++;
    }
    cr_assert(strncmp(at, "END ", 4) == 0, "%s", at);
    return strtoull(at + 4, NULL, 10);
}

static unsigned
listed_between(unsigned least, unsigned most)
{
    unsigned count = 0;

    for (unsigned i = 0; i < KEYS; i++) {
        count += listed[i] >= least && listed[i] <= most;
    }
    return count;
}

static int64_t
items_of(unsigned node)
{
    return drive_metric(&m.node[node], M_CURR_ITEMS);
}

static void
node_fail_over(unsigned node)
{
    m.dead[node] = true;
    m.place[node] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
}

Test(cluster_walk, pages_list_each_key_once_although_it_has_two_replicas, .init = begin)
{
    unsigned pages = 1;

    for (uint64_t cursor = page(0); cursor != 0; cursor = page(cursor)) {
        pages++;
    }
    cr_expect_eq(listed_between(1, 1), KEYS);
    cr_expect(pages >= KEYS / 25 && pages <= KEYS / 15, "%u pages", pages);
}

Test(cluster_walk, pages_miss_no_key_while_the_tables_grow, .init = begin)
{
    uint64_t cursor = page(page(page(0)));

    keys_store("more:", 25000);
    while (cursor != 0) {
        cursor = page(cursor);
    }
    cr_expect_eq(listed_between(1, 2), KEYS);
}

Test(cluster_walk, pages_miss_no_key_that_moves_to_a_node_behind_the_cursor, .init = begin)
{
    uint64_t cursor = page(0);

    while (listed_between(1, 1) < KEYS / 2) {
        cursor = page(cursor);
    }
    node_fail_over(2);
    while (cursor != 0) {
        cursor = page(cursor);
    }
    cr_expect_eq(listed_between(1, 2), KEYS);
}

Test(cluster_walk, long_keys_are_split_over_steps_and_none_is_lost)
{
    char prefix[246] = "";
    struct drive redis;

    begin_with(NULL, false);
    keys_store(memset(prefix, 'p', sizeof prefix - 1), 2000);
    drive_init(&redis, &m.node[0], SESSION_RESP);
    session_set_driver(redis.session, &redis);
    cr_expect(strncmp(ask(&redis, "KEYS p*\r\n"), "*2000\r\n", 7) == 0);
    drive_fini(&redis);
}

Test(cluster_walk, keys_lists_each_key_once_after_a_failover_during_it, .init = begin)
{
    struct drive redis;

    drive_init(&redis, &m.node[0], SESSION_RESP);
    session_set_driver(redis.session, &redis);
    m.held[0][2] = true;
    cr_expect_str_eq(ask(&redis, "KEYS k:*\r\n"), "");
    node_fail_over(2);
    pass(2 * USEC_PER_SEC);
    run(&redis);
    cr_expect(strncmp(got(&redis), "*600\r\n", 6) == 0, "%.80s", got(&redis));
    drive_fini(&redis);
}

Test(cluster_walk, command_of_a_batch_waits_for_the_one_before_on_another_node, .init = begin)
{
    char remote[64], local[64], text[200];
    struct drive redis;

    mesh_key(&m, 1, "x", 0, remote);
    mesh_key(&m, 0, "x", 0, local);
    drive_init(&redis, &m.node[0], SESSION_RESP);
    session_set_driver(redis.session, &redis);
    m.held[0][1] = true;
    snprintf(text, sizeof text, "MULTI\nSET %s 1\nSET %s 1\nEXEC\n", remote, local);
    (void)ask(&redis, text);
    snprintf(text, sizeof text, "mg %s\r\n", local);
    cr_expect_str_eq(ask(&client, text), "EN\r\n");
    m.held[0][1] = false;
    run(&redis);
    cr_expect_str_eq(ask(&client, text), "HD\r\n");
    drive_fini(&redis);
}

Test(cluster_walk, silent_node_that_stays_in_the_ring_fails_the_command, .init = begin)
{
    static const char *const commands[] = { "scan_keys 0 1000\r\n", "delete_prefix k:\r\n" };

    m.held[0][1] = true;
    for (size_t i = 0; i < 2; i++) {
        (void)ask(&client, commands[i]);
        pass(10 * USEC_PER_SEC);
        cr_expect_str_eq(got(&client), INCOMPLETE, "%s", commands[i]);
    }
    cr_expect_eq(store_prefix_changes(m.node[0].node->store), 0, "nothing is deleted");
}

Test(cluster_walk, minority_deletes_nothing, .init = begin)
{
    m.minority = true;
    mesh_settle(&m);
    (void)ask(&client, "delete_prefix k:\r\n");
    pass(10 * USEC_PER_SEC);
    cr_expect_str_eq(got(&client), INCOMPLETE);
}

Test(cluster_walk, minority_deletes_once_all_others_are_known_to_have_stopped, .init = begin)
{
    m.minority = m.has_left[1] = true;
    node_fail_over(1);
    node_fail_over(2);
    (void)ask(&client, "delete_prefix k:\r\n");
    pass(10 * USEC_PER_SEC);
    cr_expect_str_eq(got(&client), INCOMPLETE, "node 2 may run behind a cut");
    m.has_left[2] = true;
    mesh_settle(&m);
    cr_expect_eq(strncmp(ask(&client, "delete_prefix k:\r\n"), "DELETED ", 8), 0);
    cr_expect_gt(store_prefix_changes(m.node[0].node->store), 0);
}

Test(cluster_walk, deletion_frees_all_replicas_and_a_dry_run_none, .init = begin)
{
    cr_expect_str_eq(ask(&client, "delete_prefix k: dry_run\r\n"), "FOUND 600\r\n");
    cr_expect_eq(items_of(0) + items_of(1) + items_of(2), 2 * (KEYS + 10));
    cr_expect_str_eq(ask(&client, "set k:x 0 0 1\r\nv\r\ndelete_prefix azo= b\r\nget k:1 k:x\r\n"),
                     "STORED\r\nDELETED 601\r\nEND\r\n");
    cr_expect_eq(items_of(0) + items_of(1) + items_of(2), 2 * 10);
}

Test(cluster_walk, deletion_covers_a_fast_clock_and_spares_later_writes_of_a_slow_one)
{
    begin_with(NULL, false);
    m.replicas = 1; /* replication would align the versions */
    mesh_settle_and_sweep(&m);
    (void)store_set_step(m.node[1].node->store, 3 * USEC_PER_SEC, m.node[1].now);
    pass(50 * USEC_PER_MSEC);
    keys_store("k:", 30);
    cr_expect_str_eq(ask(&client, "delete_prefix k:\r\n"), "DELETED 30\r\n");
    cr_expect_eq(items_of(0) + items_of(1) + items_of(2), 0);
    keys_store("k:", 30);
    cr_expect_str_eq(ask(&client, "delete_prefix k: dry_run\r\n"), "FOUND 30\r\n");
}

Test(cluster_walk, node_that_was_skipped_gets_the_rule_when_a_link_connects, .init = begin)
{
    for (unsigned i = 0; i < 2; i++) {
        m.cut[i][2] = true;
        mesh_break(&m, i, 2);
    }
    node_fail_over(2);
    cr_expect_str_eq(ask(&client, "delete_prefix k:\r\n"), "DELETED 600\r\n");
    cr_expect_eq(store_prefix_changes(m.node[2].node->store), 0);
    m.cut[1][2] = m.dead[2] = false;
    mesh_settle(&m);
    pass(5 * USEC_PER_SEC);
    cr_expect_eq(store_prefix_changes(m.node[2].node->store), 1);
}

Test(cluster_walk, reply_waits_for_the_fsync_of_every_node)
{
    begin_with(NULL, true);
    (void)ask(&client, "delete_prefix k:\r\n");
    for (unsigned round = 0; round < 4; round++) {
        mesh_sync(&m, 0);
        mesh_sync(&m, 1);
        run(&client);
    }
    cr_expect_str_eq(got(&client), "");
    for (unsigned round = 0; round < 4 * NODES; round++) {
        mesh_sync(&m, round % NODES);
        run(&client);
    }
    cr_expect_str_eq(got(&client), "DELETED 0\r\n");
}

Test(cluster_walk, node_of_an_older_release_makes_both_commands_fail, .init = begin)
{
    m.no_copies[2] = true;
    mesh_settle(&m);
    cr_expect(strstr(ask(&client, "scan_keys 0 1\r\n"), "older release") != NULL);
    cr_expect(strstr(ask(&client, "delete_prefix k:\r\n"), "older release") != NULL);
}

Test(cluster_walk, switch_of_any_one_node_refuses, .init = begin)
{
    m.node[2].settings.admin.dump_enabled = false;
    cr_expect(strstr(ask(&client, "scan_keys 0 1000\r\n"), "(dump_enabled)") != NULL);
    cr_expect(strstr(ask(&client, "delete_prefix k: dry_run\r\n"), "(dump_enabled)") != NULL);
    cr_expect_str_eq(ask(&client, "delete_prefix other:\r\n"), "DELETED 10\r\n");
    m.node[2].settings.admin.flush_enabled = false;
    cr_expect(strstr(ask(&client, "delete_prefix k:\r\n"), "(flush_enabled)") != NULL);
    cr_expect_eq(items_of(0) + items_of(1) + items_of(2), 2 * KEYS);
}

Test(cluster_walk, malformed_commands_get_their_usage, .init = begin)
{
    static const char *const rows[] = {
        "delete_prefix\r\n",     "delete_prefix k: dryrun\r\n", "delete_prefix ! b\r\n",
        "scan_keys\r\n",         "scan_keys 0 0\r\n",           "scan_keys x 1\r\n",
        "scan_keys 0 1 * x\r\n",
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect(strncmp(ask(&client, rows[i]), "CLIENT_ERROR usage", 18) == 0, "%s", rows[i]);
    }
}

Test(cluster_walk, client_that_closes_during_a_step_leaves_nothing_behind, .init = begin)
{
    struct drive other;

    mesh_client(&m, 0, &other);
    m.held[0][1] = true;
    (void)ask(&other, "scan_keys 0 1000\r\n");
    drive_fini(&other);
    m.held[0][1] = false;
    cr_expect_str_eq(ask(&client, "delete_prefix k: dry_run\r\n"), "FOUND 600\r\n");
}

Test(cluster_walk, deletion_without_a_count_reads_no_key, .init = begin)
{
    int64_t scanned = drive_metric(&m.node[1], M_SCANNED);

    cr_expect_str_eq(ask(&client, "delete_prefix k: no_count\r\nget k:1 k:2 k:3 k:4 k:5\r\n"),
                     "DELETED\r\nEND\r\n");
    cr_expect_eq(drive_metric(&m.node[1], M_SCANNED), scanned);
    cr_expect_str_eq(ask(&client, "delete_prefix k:\r\n"), "DELETED 0\r\n");
    cr_expect(strstr(ask(&client, "delete_prefix k: no_count dry_run\r\n"), "usage") != NULL);
}

Test(cluster_walk, keys_are_counted_first_beside_a_node_without_tallies, .init = begin)
{
    int64_t scanned = drive_metric(&m.node[1], M_SCANNED), items = items_of(1);

    member_level_set(&m.node[0].node->view->node[1].info, CAN_TALLIES - 1);
    cr_expect_str_eq(ask(&client, "delete_prefix k:\r\n"), "DELETED 600\r\n");
    cr_expect_eq(drive_metric(&m.node[1], M_SCANNED) - scanned, 2 * items);
}

Test(cluster_walk, reply_without_a_count_waits_for_the_fsync_of_its_own_node)
{
    begin_with(NULL, true);
    cr_expect_str_eq(ask(&client, "delete_prefix k: no_count\r\n"), "");
    mesh_sync(&m, 1); /* the first of two rounds */
    mesh_sync(&m, 2);
    run(&client);
    for (unsigned i = NODES; i-- > 0;) {
        cr_expect_str_eq(got(&client), "", "node %u has not synced", i);
        mesh_sync(&m, i);
        run(&client);
    }
    cr_expect_str_eq(got(&client), "DELETED\r\n");
}

/* Moves one piece on each link, and lets the client go on. */
static void
step(void)
{
    (void)drive_turn(&client, "", 0, DRIVE_ALL, DRIVE_ALL);
    (void)mesh_step(&m);
}

Test(cluster_walk, value_that_is_changed_between_the_rounds_of_a_deletion_is_gone)
{
    static const char *const rows[][2] = {
        { "incr ", " 1\r\n" },
        { "append ", " 0 0 1\r\n0\r\n" },
        { "md ", " I\r\n" },
    };
    static const char command[] = "delete_prefix k:\r\n";
    char key[64], text[128];

    begin_with(NULL, false);
    for (unsigned i = 0; i < 3 * NODES; i++) {
        struct drive other;

        mesh_client(&m, i % NODES, &other);
        mesh_key(&m, i % NODES, "k:", 0, key);
        snprintf(text, sizeof text, "set %s 0 0 1\r\n7\r\n", key);
        cr_assert_str_eq(ask(&other, text), "STORED\r\n");
        snprintf(text, sizeof text, "%s%s%s", rows[i / NODES][0], key, rows[i / NODES][1]);
        client.got.len = 0;
        (void)drive_turn(&client, command, strlen(command), DRIVE_ALL, DRIVE_ALL);
        for (unsigned steps = 0; steps < 1000 && client.got.len == 0; steps++) {
            (void)drive_turn(&other, text, strlen(text), DRIVE_ALL, DRIVE_ALL);
            step();
        }
        cr_expect_str_eq(got(&client), "DELETED 1\r\n", "%s: %s", text, got(&client));
        cr_expect_eq(items_of(0) + items_of(1) + items_of(2), 0, "%s", text);
        run(&other);
        drive_fini(&other);
    }
}

Test(cluster_walk, step_that_arrives_after_its_timeout_deletes_no_later_write)
{
    begin_with(NULL, false);
    struct worker *w = m.node[0].worker;
    struct walk_step late = { .action = WALK_APPLY,
                              .may_raise = true,
                              .ring = w->view->ring_digest,
                              .version = store_flush_stamp(w->ctx, 0),
                              .text = SLICE("k:") };

    pass(2 * USEC_PER_SEC);
    keys_store("k:", 30);
    struct walk_result result = walk_step_run(w, &late, NULL);

    cr_expect_eq(result.status, WALK_MORE);
    cr_expect_str_eq(ask(&client, "delete_prefix k: dry_run\r\n"), "FOUND 30\r\n");
    late.version = result.version;
    cr_expect_eq(walk_step_run(w, &late, NULL).status, WALK_DONE, "its repetition applies");
}
