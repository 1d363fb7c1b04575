/*
 * operator.c - tests the operator's "cluster" commands and "stats cluster".
 */
#include "cluster/view.h"
#include "drive.h"
#include "node/core/conn_table.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include "node/session/worker_turn.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define USAGE                                                                                      \
    "CLIENT_ERROR usage: cluster drain | forget ID|HOST:PORT | join SEED | keys ... | "           \
    "where KEY [b] | ring\r\n"

/* Node 1 is asked, of those that are told about. */
struct fixture {
    struct drive_node    n;
    struct drive         d;
    struct conn_row      row; /* where the client comes from */
    struct ring_entries *ops;
    struct view         *view;
    struct view_node     member[4];
    size_t               count;
};

static void
fixture_init(struct fixture *f, const char *who_may)
{
    char option[64];

    *f = (struct fixture){ .ops = ring_entries_new(), .row = { .peer = { .kind = CONN_UNIX } } };
    snprintf(option, sizeof option, "cluster_commands=%s", who_may);
    drive_node_init(&f->n, (const char *const[]){ option, NULL });
    f->d = (struct drive){ .node = &f->n,
                           .session = session_new(f->n.worker, SESSION_AUTO, &f->row) };
    cr_assert(f->d.session != NULL);
    cr_assert(ring_entries_merge(
        f->ops, &(struct ring_entry){ .kind = RING_ENTRY_PLACEMENT, .stamp = 1, .replicas = 2 }));
}

/* Adds a node with a ring entry. */
static void
fixture_add(struct fixture *f, enum member_state state, enum ring_state place)
{
    struct view_node *m = &f->member[f->count++];
    struct ring_entry op = { .kind = RING_ENTRY_MEMBER, .node = f->count, .stamp = 1, .weight = 1,
                             .proposer = f->count, .state = (uint8_t)place,
                             .client_port = (uint16_t)(11210 + f->count) };

    *m = (struct view_node){ .info = { .id = f->count, .phase = PHASE_UP, .weight = 1,
                                       .client_port = op.client_port },
                             .state = state };
    snprintf(m->info.host, sizeof m->info.host, "10.0.0.%zu", f->count);
    memcpy(op.host, m->info.host, sizeof op.host);
    cr_assert(ring_entries_merge(f->ops, &op));
}

/* Makes the worker adopt a view of the current members and entries, with working links. */
static void
fixture_settle(struct fixture *f)
{
    f->view = view_new(1, 1, f->member, f->count, f->ops);
    cr_assert(f->view != NULL);
    atomic_store(&f->n.node->view, f->view);
    worker_turn(f->n.worker, f->n.now);
    for (struct link *l = f->n.worker->peers->first; l; l = l->next) {
        if (l->state == LINK_DOWN) {
            link_dialing(l, f->n.now);
            link_up(l, 0, f->n.now);
        }
        link_ping_step(l, true, f->n.now);
        link_ping_answered(l, &(struct peer_frame){ .type = PEER_PONG }, SLICE(""), f->n.now);
    }
}

static void
fixture_fini(struct fixture *f)
{
    drive_fini(&f->d);
    drive_node_fini(&f->n);
    view_free(f->view);
    ring_entries_free(f->ops);
}

static const char *
say(struct fixture *f, const char *in)
{
    f->d.got.len = 0;
    drive_say(&f->d, in, strlen(in), DRIVE_ALL);
    cr_assert(buf_add(&f->d.got, "", 1));
    return f->d.got.ptr;
}

/* True if a row of "stats cluster" is there. */
static bool
shows(struct fixture *f, const char *row)
{
    char line[96];

    snprintf(line, sizeof line, "STAT %s\r\n", row);
    return strstr(say(f, "stats cluster\r\n"), line) != NULL;
}

#define EXPECT_SAYS(f, in, want) cr_expect(eq(int, strcmp(say((f), (in)), (want)), 0), "%s", (in))

/* -- cluster ----------------------------------------------------------------------------------- */

Test(operator, invalid_command_gets_a_reason)
{
    struct fixture f;

    fixture_init(&f, "local");
    EXPECT_SAYS(&f, "cluster drain\r\n", "ERROR\r\n"); /* a node that is alone is a memcached */
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_add(&f, MEMBER_SUSPECT, RING_UP);
    fixture_settle(&f);
    EXPECT_SAYS(&f, "cluster\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster leave now\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster join\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster where\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster where a b c\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster where a c\r\n", "CLIENT_ERROR bad command line format\r\n");
    EXPECT_SAYS(&f, "cluster where a=== b\r\n", "CLIENT_ERROR bad command line format\r\n");
    EXPECT_SAYS(&f, "cluster drain 2\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster forget\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster forget 1 2\r\n", USAGE);
    EXPECT_SAYS(&f, "cluster forget 2\r\n", "CLIENT_ERROR no such node in the ring\r\n");
    EXPECT_SAYS(&f, "cluster forget 0000000000000002\r\n",
                "CLIENT_ERROR the node is alive, drain it\r\n");
    EXPECT_SAYS(&f, "cluster forget 10.0.0.1:11211\r\n",
                "CLIENT_ERROR the node is alive, drain it\r\n");
    cr_expect(eq(int, node_is_asked(f.n.node), false), "nothing of that happens");
    fixture_fini(&f);
}

Test(operator, drains_a_node)
{
    struct fixture f;

    fixture_init(&f, "local");
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_settle(&f);
    EXPECT_SAYS(&f, "cluster drain\r\n", "OK\r\n");
    cr_expect(eq(int, atomic_load(&f.n.node->request), NODE_REQUEST_DRAIN));
    /* A node that is already stopping does not begin to drain. */
    atomic_store(&f.n.node->request, NODE_REQUEST_STOP);
    EXPECT_SAYS(&f, "cluster drain\r\n", "OK\r\n");
    cr_expect(eq(int, atomic_load(&f.n.node->request), NODE_REQUEST_STOP));
    fixture_fini(&f);
}

/* All that it holds would be lost. */
Test(operator, last_node_is_not_drained)
{
    static const struct {
        enum member_state state;
        enum ring_state   place;
    } other[] = {
        { MEMBER_DEAD, RING_UP }, { MEMBER_ALIVE, RING_SYNCING }, { MEMBER_ALIVE, RING_JOINING },
    };

    for (size_t i = 0; i < sizeof other / sizeof *other; i++) {
        struct fixture f;

        fixture_init(&f, "local");
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_add(&f, other[i].state, other[i].place);
        fixture_settle(&f);
        EXPECT_SAYS(&f, "cluster drain\r\n", "SERVER_ERROR no other node could take over\r\n");
        cr_expect(eq(int, node_is_asked(f.n.node), false), "row %zu", i);
        fixture_fini(&f);
    }
}

Test(operator, removes_a_dead_node)
{
    struct fixture f;

    fixture_init(&f, "local");
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_add(&f, MEMBER_DEAD, RING_SYNCING);
    fixture_add(&f, MEMBER_LEFT, RING_SYNCING);
    fixture_settle(&f);
    EXPECT_SAYS(&f, "cluster forget 10.0.0.2:11212\r\n", "OK\r\n");
    cr_expect(eq(u64, (uint64_t)atomic_load(&f.n.node->forget), 2));
    EXPECT_SAYS(&f, "cluster forget 0000000000000002\r\n", "OK\r\n");
    EXPECT_SAYS(&f, "cluster forget 0000000000000003\r\n",
                "SERVER_ERROR the node is busy with the last such command, try again\r\n");
    atomic_store(&f.n.node->forget, 0);
    EXPECT_SAYS(&f, "cluster forget 0000000000000003\r\n", "OK\r\n");
    cr_expect(eq(u64, (uint64_t)atomic_load(&f.n.node->forget), 3));
    fixture_fini(&f);
}

Test(operator, join_passes_on_one_address_at_a_time)
{
    struct fixture f;
    char *heard;

    fixture_init(&f, "local");
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_settle(&f);
    EXPECT_SAYS(&f, "cluster join 10.0.0.9:21211\r\n", "OK\r\n");
    cr_expect(eq(int, node_is_asked(f.n.node), true));
    EXPECT_SAYS(&f, "cluster join 10.0.0.8\r\n",
                "SERVER_ERROR the node is busy with the last such command, try again\r\n");
    heard = atomic_exchange(&f.n.node->join, NULL);
    cr_expect(eq(str, heard, "10.0.0.9:21211"));
    free(heard);
    EXPECT_SAYS(&f, "cluster join 10.0.0.8\r\n", "OK\r\n"); /* which the node frees */
    fixture_fini(&f);
}

/* What "cluster ring" says of all partitions is what "cluster where" says of keys. */
Test(operator, reports_the_nodes_that_serve_a_key)
{
    struct fixture f;
    unsigned first, last, next = 0, runs = 0, node[CLUSTER_PARTITIONS];
    const char *at;
    char *plain;

    fixture_init(&f, "no"); /* queries are always allowed */
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_add(&f, MEMBER_DEAD, RING_SYNCING);
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_settle(&f);
    at = strstr(say(&f, "cluster ring\r\n"), "\r\n") + 2;
    for (unsigned id; sscanf(at, "STAT %u-%u %x\r\n", &first, &last, &id) == 3; runs++) {
        cr_assert(eq(uint, first, next));
        cr_assert(id == 1 || id == 3, "the dead node serves nothing");
        for (next = first; next <= last; next++) {
            node[next] = id;
        }
        at = strstr(at, "\r\n") + 2;
    }
    cr_expect(eq(uint, next, CLUSTER_PARTITIONS));
    cr_expect(lt(uint, 100, runs));
    cr_expect(eq(int, strcmp(at, "END\r\n"), 0));
    for (unsigned i = 0; i < 100; i++) {
        char line[48], acting[64];
        unsigned partition;

        snprintf(line, sizeof line, "cluster where key%u\r\n", i);
        at = strstr(say(&f, line), "STAT partition ");
        cr_assert(at != NULL && sscanf(at, "STAT partition %u", &partition) == 1);
        snprintf(acting, sizeof acting, "STAT acting %016x 10.0.0.%u:%u\r\nSTAT holder ",
                 node[partition], node[partition], 11210 + node[partition]);
        cr_expect(strstr(at, acting) != NULL, "%s", at);
    }
    plain = strdup(say(&f, "cluster where a_key\r\n"));
    EXPECT_SAYS(&f, "cluster where YV9rZXk= b\r\n", plain);
    free(plain);
    fixture_fini(&f);
}

/* Otherwise any client that reaches the port could take a cluster apart. */
Test(operator, must_connect_from_the_same_machine)
{
    static const struct {
        const char      *who_may;
        struct conn_addr peer, local;
        bool             may;
    } row[] = {
        { "local", { .kind = CONN_TCP, .addr.ip = { ADDR_V4(127, 0, 0, 1) } },
          { .kind = CONN_NONE }, true },
        { "local", { .kind = CONN_TCP, .addr.ip = { ADDR_V4(127, 3, 2, 1) } },
          { .kind = CONN_NONE }, true },
        { "local", { .kind = CONN_TCP6, .addr.ip = { [15] = 1 } }, { .kind = CONN_NONE }, true },
        { "local", { .kind = CONN_TCP6, .addr.ip = { [10] = 0xff, 0xff, 127, 0, 0, 1 } },
          { .kind = CONN_NONE }, true },
        { "local", { .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 1) } },
          { .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 1) } }, true },
        { "local", { .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 2) } },
          { .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 1) } }, false },
        { "local", { .kind = CONN_TCP6, .addr.ip = { 0x20, 1, [15] = 1 } }, { .kind = CONN_TCP6 },
          false },
        { "local", { .kind = CONN_UDP, .addr.ip = { ADDR_V4(127, 0, 0, 1) } },
          { .kind = CONN_NONE }, false },
        { "yes", { .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 2) } },
          { .kind = CONN_NONE }, true },
        { "no", { .kind = CONN_UNIX }, { .kind = CONN_NONE }, false },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct fixture f;

        fixture_init(&f, row[i].who_may);
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_settle(&f);
        f.row.peer = row[i].peer;
        f.row.local = row[i].local;
        cr_expect(eq(int,
                     strcmp(say(&f, "cluster\r\n"),
                            row[i].may ? USAGE : "CLIENT_ERROR cluster commands not allowed\r\n"),
                     0), "row %zu", i);
        fixture_fini(&f);
    }
}

Test(operator, cluster_port_accepts_only_what_a_gateway_passes_on)
{
    static const struct {
        const char *who_may, *encrypt, *command;
        bool may;
    } row[] = {
        { "local", "require", "cluster forget 2\r\n", true },
        { "local", "accept", "cluster join a\r\n", true },
        { "local", "require", "cluster keys install\r\n", true },
        { "local", "prefer", "cluster keys install\r\n", false }, /* the sender may lack a key */
        { "local", "accept", "cluster keys install\r\n", false },
        { "local", "require", "cluster drain\r\n", false }, /* no process passes it on */
        { "local", "require", "cluster leave\r\n", false },
        { "local", "require", "cluster\r\n", false },
        { "yes", "accept", "cluster drain\r\n", true },
        { "no", "require", "cluster forget 2\r\n", false },
        { "no", "require", "cluster join a\r\n", false },
        { "no", "require", "cluster keys install\r\n", false },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct err_detail d = { "" };
        struct fixture f;

        fixture_init(&f, row[i].who_may);
        cr_assert(settings_set(&f.n.settings, "cluster_encrypt", row[i].encrypt, &d) == ERR_OK);
        f.row.peer = (struct conn_addr){ .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 2) } };
        session_free(f.d.session);
        f.d.session = session_new(f.n.worker, SESSION_TRUSTED, &f.row);
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_settle(&f);
        cr_expect(eq(int, strstr(say(&f, row[i].command), "not allowed") == NULL, row[i].may),
                  "row %zu", i);
        fixture_fini(&f);
    }
}

/* -- stats cluster ----------------------------------------------------------------------------- */

/* A node may be restarted without a loss only while all others have their copies. */
Test(operator, sees_whether_all_are_in_sync)
{
    static const struct {
        enum member_state state;
        enum ring_state   place;
        const char       *in_sync, *place_row;
    } other[] = {
        { MEMBER_ALIVE, RING_UP, "in_sync all", "0000000000000003:place up" },
        { MEMBER_SUSPECT, RING_UP, "in_sync no", "0000000000000003:place up" },
        { MEMBER_DEAD, RING_UP, "in_sync no", "0000000000000003:place up" },
        { MEMBER_ALIVE, RING_LEAVING, "in_sync no", "0000000000000003:place leaving" },
        { MEMBER_ALIVE, RING_JOINING, "in_sync no", "0000000000000003:place joining" },
        { MEMBER_ALIVE, RING_SYNCING, "in_sync no", "0000000000000003:place syncing" },
        { MEMBER_ALIVE, RING_SYNCING_DISPUTED, "in_sync no", "0000000000000003:place doubted" },
        { MEMBER_DEAD, RING_REPLACED, "in_sync no", "0000000000000003:place lost" },
        { MEMBER_DEAD, RING_REPLACED_DISPUTED, "in_sync no", "0000000000000003:place missed" },
    };

    for (size_t i = 0; i < sizeof other / sizeof *other; i++) {
        struct fixture f;

        fixture_init(&f, "local");
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_add(&f, other[i].state, other[i].place);
        fixture_settle(&f);
        cr_expect(shows(&f, other[i].in_sync), "row %zu", i);
        cr_expect(shows(&f, other[i].place_row), "row %zu", i);
        cr_expect(shows(&f, "replicas 2"), "row %zu", i);
        fixture_fini(&f);
    }
}

Test(operator, sees_the_state_of_quorum_keys)
{
    static const struct {
        bool        is_used, has_leases, is_agreed, lacks_lease, is_overdue;
        uint64_t    orphaned;
        unsigned    dead;
        const char *row[5];
    } rows[] = {
        { 0, 1, 1, 0, 0, 1, 0, { "quorum unused", "epoch 7", "in_sync all", "orphaned 0.0000" } },
        { 1, 0, 0, 1, 1, 0, 0, { "quorum mixed", "voters 0", "in_sync all", "majority yes" } },
        { 1, 1, 1, 0, 0, 0, 0, { "quorum served", "epoch 7", "in_sync all", "lease yes",
                                 "0000000000000002:voter yes" } },
        { 1, 1, 0, 0, 0, 0, 0, { "quorum waiting", "epoch_pending yes", "in_sync no", "ready yes",
                                 "0000000000000001:voter no" } },
        { 1, 1, 0, 0, 1, 0, 0, { "quorum refused", "lease yes", "majority yes" } },
        { 1, 1, 1, 1, 0, 0, 0, { "quorum refused", "lease no", "majority no", "in_sync no" } },
        { 1, 1, 1, 0, 0, UINT64_MAX, 0, { "quorum refused", "orphaned 0.0156" } },
        { 1, 1, 1, 0, 0, 0, 1, { "quorum refused", "epoch_pending no" } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct fixture f;

        fixture_init(&f, "local");
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_add(&f, MEMBER_ALIVE, RING_UP);
        fixture_add(&f, rows[i].dead ? MEMBER_DEAD : MEMBER_ALIVE, RING_UP);
        fixture_settle(&f);
        f.view->quorum = (struct view_quorum){
            .is_used = rows[i].is_used,       .has_leases = rows[i].has_leases,
            .is_agreed = rows[i].is_agreed,   .lacks_lease = rows[i].lacks_lease,
            .is_overdue = rows[i].is_overdue, .orphaned = { rows[i].orphaned },
            .ring = { .generation = 1, .epoch = 7, .voter_count = 1, .voter = { { .id = 2 } } },
        };
        atomic_store(&f.n.node->lease_until, rows[i].lacks_lease ? 0 : f.n.now + USEC_PER_SEC);
        if (!rows[i].has_leases) {
            f.view->quorum.ring = (struct vote_ring){ .generation = 0 }; /* as with facts */
        }
        for (size_t k = 0; k < 5 && rows[i].row[k]; k++) {
            cr_expect(shows(&f, rows[i].row[k]), "row %zu: %s", i, rows[i].row[k]);
        }
        fixture_fini(&f);
    }
}

/* The one that is asked says of itself what others need not know yet. */
Test(operator, sees_what_the_node_itself_lacks)
{
    struct fixture f;

    fixture_init(&f, "local");
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_add(&f, MEMBER_ALIVE, RING_UP);
    fixture_settle(&f);
    cr_expect(shows(&f, "ready yes") && shows(&f, "copying no") && shows(&f, "in_sync all"));
    f.view->copies = 1;
    cr_expect(shows(&f, "copying yes") && shows(&f, "in_sync no"), "it reads copies");
    atomic_store(&f.n.worker->copied, f.view->copies);
    cr_expect(shows(&f, "copying no") && shows(&f, "in_sync all"), "until it has all");
    f.view->waits = true;
    cr_expect(shows(&f, "ready no") && shows(&f, "in_sync no"), "it waits for the others' word");
    f.view->waits = false;
    atomic_store(&f.n.node->gap, GAP_MISSED);
    cr_expect(shows(&f, "ready no") && shows(&f, "in_sync no"), "it was not told everything");
    fixture_fini(&f);
}
