/*
 * latency.c - each command is counted once, by its kind, with the time of its turn.
 */
#include "node/core/latency.h"
#include "mesh.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const no_options[] = { NULL };

static void
say(struct drive *d, const char *text)
{
    d->got.len = 0;
    drive_say(d, text, strlen(text), DRIVE_ALL);
}

static uint64_t
count_of(struct node *n, enum latency_kind kind)
{
    struct latency *sum = latency_sum(n);
    uint64_t count = hist_count(&sum->kind[kind]);

    free(sum);
    return count;
}

Test(latency, every_command_has_one_kind)
{
    static const struct {
        const char *text;
        uint64_t count[LATENCY_KINDS];
    } row[] = {
        { "get a b\r\ngets a\r\nmg a v\r\n", { [LATENCY_GET] = 4 } },
        { "set a 0 0 1\r\n1\r\nms a 1\r\n2\r\nappend a 0 0 1\r\n3\r\n", { [LATENCY_STORE] = 3 } },
        { "set a 0 0 1\r\nlong\r\n", { [LATENCY_STORE] = 1, [LATENCY_OTHER] = 1 } },
        { "set a 0 0 99999999 noreply\r\n", { [LATENCY_STORE] = 1 } }, /* too large */
        { "incr a 1\r\ndecr a 1\r\nma a\r\n", { [LATENCY_ARITH] = 3 } },
        { "touch a 0\r\ngat 0 a\r\n", { [LATENCY_TOUCH] = 2 } },
        { "delete a\r\nmd a\r\n", { [LATENCY_DELETE] = 2 } },
        { "version\r\nwhat\r\nmn\r\n", { [LATENCY_OTHER] = 3 } },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct drive_node n;
        struct drive d;

        drive_node_init(&n, no_options);
        drive_init(&d, &n, SESSION_AUTO);
        say(&d, row[i].text);
        latency_turn(n.worker, 70);
        latency_turn(n.worker, 5); /* with nothing in it */
        for (unsigned kind = 0; kind < LATENCY_KINDS; kind++) {
            cr_expect(eq(u64, count_of(n.node, kind), row[i].count[kind]), "%s: %s", row[i].text,
                      latency_name(kind));
        }
        drive_fini(&d);
        drive_node_fini(&n);
    }
}

Test(latency, redis_commands_count_like_their_memcached_equivalents)
{
    struct drive_node n;
    struct drive d;

    drive_node_init(&n, no_options);
    drive_init(&d, &n, SESSION_RESP);
    say(&d, "INCR a\r\nDECRBY a 2\r\nEXPIRE a 100\r\n");
    latency_turn(n.worker, 70);
    cr_expect(eq(u64, count_of(n.node, LATENCY_ARITH), 2));
    cr_expect(eq(u64, count_of(n.node, LATENCY_TOUCH), 1));
    cr_expect(eq(u64, count_of(n.node, LATENCY_OTHER), 0));
    drive_fini(&d);
    drive_node_fini(&n);
}

Test(latency, the_list_and_its_reset)
{
    struct drive_node n;
    struct drive d;

    drive_node_init(&n, no_options);
    drive_init(&d, &n, SESSION_AUTO);
    say(&d, "get a\r\nget a\r\nget a\r\n");
    latency_turn(n.worker, 40);
    say(&d, "get a\r\n");
    latency_turn(n.worker, 150000);
    say(&d, "stats latency\r\n");
    cr_assert(buf_add(&d.got, "", 1));
    cr_expect(eq(int, strncmp(d.got.ptr, "STAT get:count 4\r\nSTAT get:sum_us 150120\r\n"
                                         "STAT get:p50_us 40\r\n", 62), 0), "%s", d.got.ptr);
    cr_expect(strstr(d.got.ptr, "STAT get:max_us 150000\r\nSTAT get:le_50 3\r\n") != NULL);
    cr_expect(strstr(d.got.ptr, "STAT get:le_100000 3\r\nSTAT get:le_200000 4\r\n") != NULL);
    cr_expect(strstr(d.got.ptr, "STAT forwarded:count 0\r\n") != NULL);
    latency_turn(n.worker, 1);
    say(&d, "stats reset\r\n");
    say(&d, "get a\r\n");
    latency_turn(n.worker, 7);
    say(&d, "stats latency\r\n");
    cr_assert(buf_add(&d.got, "", 1));
    cr_expect(strstr(d.got.ptr, "STAT get:count 1\r\nSTAT get:sum_us 7\r\n") != NULL);
    cr_expect(strstr(d.got.ptr, "STAT get:max_us 7\r\n") != NULL);
    drive_fini(&d);
    drive_node_fini(&n);
}

/* The forwarding node also waits for the link, so both nodes record the command. */
Test(latency, forwarded_command_is_timed_on_both_nodes)
{
    static struct mesh m;
    struct drive client;
    char key[64], text[100];

    mesh_init(&m, 2, no_options);
    mesh_client(&m, 0, &client);
    mesh_key(&m, 1, "k", 0, key);
    snprintf(text, sizeof text, "get %s\r\n", key);
    mesh_say(&m, &client, text, strlen(text), DRIVE_ALL);
    latency_turn(m.node[1].worker, 9);
    cr_expect(eq(u64, count_of(m.node[0].node, LATENCY_FORWARDED), 1));
    cr_expect(zero(u64, count_of(m.node[0].node, LATENCY_GET)));
    cr_expect(eq(u64, count_of(m.node[1].node, LATENCY_GET), 1));
    /* An unanswered command counts with the time until its client got the error reply. */
    m.held[0][1] = true;
    mesh_say(&m, &client, text, strlen(text), DRIVE_ALL);
    cr_expect(eq(u64, count_of(m.node[0].node, LATENCY_FORWARDED), 1));
    mesh_wait(&m, 20 * USEC_PER_SEC);
    cr_expect(eq(u64, count_of(m.node[0].node, LATENCY_FORWARDED), 2));
    struct latency *sum = latency_sum(m.node[0].node);
    cr_expect(ge(u64, hist_max(&sum->kind[LATENCY_FORWARDED]), 100000));
    free(sum);
    drive_fini(&client);
    mesh_fini(&m);
}
