/* Tests the reads that wait for another client's write: at the primary, a node and a gateway. */
#include "mesh.h"
#include "node/core/claim_wait.h"
#include "node/core/pool_counts.h"
#include "node/core/refill_table.h"
#include "node/forward/forward.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#define MS(n) ((n) * USEC_PER_MSEC)
#define POOLS "pages prefix=p refill=300ms\n"
#define GET   "get @\r\n"
#define SET   "set @ 0 0 1\r\nx\r\n"
#define HIT   "VALUE @ 0 1\r\nx\r\nEND\r\n"
#define MISS  "END\r\n"

enum { GATEWAY, PRIMARY, OTHER, NODES };

static struct mesh m;
static struct drive first[NODES], second[NODES];
static char key[3][64]; /* "@" and "#" are of PRIMARY, "$" of OTHER */
static unsigned rounds;

static struct slice
expand(const char *text)
{
    static char out[1000];
    size_t len = 0;

    for (; *text != '\0'; text++) {
        const char *marks = "@#$", *mark = strchr(marks, *text);
        size_t n = mark ? strlen(key[mark - marks]) : 1;

        memcpy(out + len, mark ? key[mark - marks] : text, n);
        len += n;
    }
    return slice_of(out, len);
}

/* Sends, and moves no bytes between the nodes. */
static void
send_only(struct drive *c, const char *text)
{
    struct slice in = expand(text);

    c->got.len = 0;
    (void)drive_turn(c, in.ptr, in.len, DRIVE_ALL, DRIVE_ALL);
}

static bool
got(struct drive *c, const char *text)
{
    for (unsigned i = 0; i < 3; i++) {
        mesh_say(&m, c, "", 0, DRIVE_ALL);
    }
    return slice_eq(slice_of(c->got.ptr, c->got.len), expand(text));
}

static bool
says(struct drive *c, const char *text, const char *reply)
{
    send_only(c, text);
    return got(c, reply);
}

static uint64_t
count(enum pool_count which)
{
    return pool_counts_get(m.node[PRIMARY].worker->pool_counts, 1, which);
}

static void
pools_set(const char *text)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct settings *draft = node_config_begin(m.node[i].node);

        cr_assert(not(settings_set_pools(draft, text, NULL)));
        cr_assert(not(node_config_commit(m.node[i].node, NULL, NULL)));
        node_config_end(m.node[i].node);
    }
}

static void
keys_renew(void)
{
    mesh_key(&m, PRIMARY, "p", 2 * rounds, key[0]);
    mesh_key(&m, PRIMARY, "p", 2 * rounds + 1, key[1]);
    mesh_key(&m, OTHER, "p", rounds++, key[2]);
    mesh_wait(&m, MS(1));
}

static void
begin(void)
{
    m = (struct mesh){ .count = NODES, .replicas = 2 };
    drive_node_init(&m.node[GATEWAY],
                    (const char *const[]){ "weight=0", "join=unused.invalid", NULL });
    drive_node_init(&m.node[PRIMARY], NULL);
    drive_node_init(&m.node[OTHER], NULL);
    pools_set(POOLS);
    mesh_start(&m);
    mesh_wait(&m, MS(1000));
    for (unsigned i = 0; i < NODES; i++) {
        mesh_client(&m, i, &first[i]);
        mesh_client(&m, i, &second[i]);
    }
    keys_renew();
}

static void
end(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        drive_fini(&first[i]);
        drive_fini(&second[i]);
    }
    mesh_pump(&m);
    mesh_fini(&m);
}

TestSuite(refill_read, .init = begin, .fini = end);

Test(refill_read, others_wait_for_the_write_wherever_they_are)
{
    for (unsigned holder = 0; holder < NODES; holder++, keys_renew()) {
        cr_expect(says(&first[holder], GET, MISS));
        for (unsigned i = 0; i < NODES; i++) {
            cr_expect(says(&second[i], GET, ""), "%u waits for %u", i, holder);
        }
        mesh_wait(&m, MS(290));
        cr_expect(says(&first[holder], GET, MISS), "%u does not wait for itself", holder);
        cr_expect(says(&first[holder], SET, "STORED\r\n"));
        for (unsigned i = 0; i < NODES; i++) {
            cr_expect(got(&second[i], HIT), "%u after %u", i, holder);
        }
    }
    cr_expect(eq(u64, count(POOL_REFILLS_SAVED), 9));
    cr_expect(eq(u64, count(POOL_HITS), 9), "a read that waits counts once");
    cr_expect(eq(u64, count(POOL_MISSES), 6));
    cr_expect(zero(u64, count(POOL_REFILLS_IN_VAIN)));
    cr_expect(zero(i64, drive_metric(&m.node[GATEWAY], M_FORWARD_RETRIES)));
}

Test(refill_read, wait_in_vain_ends_with_a_miss_and_bars_the_key)
{
    cr_expect(says(&first[GATEWAY], GET, MISS));
    for (unsigned i = 0; i < NODES; i++) {
        cr_expect(says(&second[i], GET, ""));
    }
    mesh_wait(&m, MS(301));
    for (unsigned i = 0; i < NODES; i++) {
        cr_expect(got(&second[i], MISS), "%u", i);
        cr_expect(says(&first[i], GET, MISS), "%u", i);
    }
    cr_expect(eq(u64, count(POOL_REFILLS_IN_VAIN), 3));
    mesh_wait(&m, REFILL_TABLE_BAR + MS(1));
    mesh_wait(&m, MS(1000));
    cr_expect(says(&first[PRIMARY], GET, MISS) && says(&second[PRIMARY], GET, ""));
}

Test(refill_read, former_holder_waits_for_the_next_one)
{
    for (unsigned i = 0; i < NODES; i++, keys_renew()) {
        cr_expect(says(&first[i], GET SET "delete @\r\n", MISS "STORED\r\nDELETED\r\n"));
        mesh_wait(&m, MS(1));
        cr_expect(says(&second[i], GET, MISS) && says(&first[i], GET, ""), "%u", i);
        cr_expect(says(&second[i], SET, "STORED\r\n") && got(&first[i], HIT));
    }
}

Test(refill_read, reader_after_a_delete_computes_again)
{
    static const char *const rows[][2] = { { "delete @\r\n", "NOT_FOUND\r\n" },
                                           { "md @\r\n", "NF\r\n" },
                                           { "flush_all\r\n", "OK\r\n" },
                                           { "delete_prefix p no_count\r\n", "DELETED\r\n" } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++, keys_renew()) {
        cr_expect(says(&first[OTHER], GET, MISS));
        cr_expect(says(&first[GATEWAY], rows[i][0], rows[i][1]));
        cr_expect(says(&second[GATEWAY], GET, MISS), "%s", rows[i][0]);
        cr_expect(says(&second[PRIMARY], GET, ""));
        mesh_wait(&m, MS(200));
        cr_expect(says(&first[OTHER], "delete @\r\n", "NOT_FOUND\r\n"));
        cr_expect(got(&second[PRIMARY], MISS), "a waiting reader takes over");
        cr_expect(says(&second[OTHER], GET, ""));
        mesh_wait(&m, MS(101));
        cr_expect(got(&second[OTHER], MISS), "the first deadline stays");
    }
}

Test(refill_read, claim_as_the_reply_to_a_write_is_an_error)
{
    struct reply_claim claim = { claim_of(m.node[0].now, 0), MS(300), MS(100) };
    struct link *l = m.wire[GATEWAY][PRIMARY].link;
    char body[PEER_ENTRY + sizeof claim];

    m.held[GATEWAY][PRIMARY] = true;
    cr_expect(says(&first[GATEWAY], "incr @ 1\r\n", ""));
    peer_write_entry(&(struct peer_entry){ .kind = PEER_CLAIMED, .len = sizeof claim }, body);
    memcpy(body + PEER_ENTRY, &claim, sizeof claim);
    cr_expect(forward_on_gateway_replies(l, &(struct peer_frame){ .id = l->first->id, .count = 1 },
                                         slice_of(body, sizeof body)));
    cr_expect(not(got(&first[GATEWAY], "")));
    cr_expect(zero(int, strncmp(first[GATEWAY].got.ptr, "SERVER_ERROR", 12)));
    m.held[GATEWAY][PRIMARY] = false;
}

Test(refill_read, coalesced_reads_share_no_claim)
{
    send_only(&first[GATEWAY], GET);
    send_only(&second[GATEWAY], GET);
    cr_expect(eq(i64, drive_metric(&m.node[GATEWAY], M_COALESCED), 1));
    cr_expect(got(&first[GATEWAY], MISS) && got(&second[GATEWAY], ""));
    cr_expect(says(&first[GATEWAY], SET, "STORED\r\n") && got(&second[GATEWAY], HIT));
}

Test(refill_read, claim_of_a_closed_client_passes_on)
{
    send_only(&first[GATEWAY], GET);
    send_only(&second[GATEWAY], GET);
    drive_fini(&first[GATEWAY]);
    cr_expect(got(&second[GATEWAY], MISS));
    cr_expect(says(&second[OTHER], GET, ""));
}

static void
reconnect(unsigned node)
{
    drive_fini(&first[node]);
    mesh_pump(&m);
    mesh_client(&m, node, &first[node]);
}

Test(refill_read, no_read_waits_for_a_holder_that_has_closed)
{
    pools_set("pages prefix=p refill=300ms near=10s\n");
    for (unsigned i = 0; i < NODES; i++, keys_renew()) {
        for (unsigned request = 0; request < 4; request++) {
            cr_expect(says(&first[i], "get @ $\r\n", MISS), "%u %u", i, request);
            cr_expect(says(&first[i], "get #\r\n", MISS), "%u %u", i, request);
            reconnect(i);
        }
    }
    cr_expect(zero(u64, count(POOL_REFILLS_IN_VAIN)));
}

Test(refill_read, one_waiter_takes_over_from_a_holder_that_closes)
{
    for (unsigned holder = 0; holder < NODES; holder++, keys_renew()) {
        unsigned misses = 0, hits = 0;

        cr_expect(says(&first[holder], GET, MISS));
        for (unsigned i = 0; i < NODES; i++) {
            cr_expect(says(&second[i], GET, ""));
        }
        mesh_wait(&m, MS(20));
        reconnect(holder);
        mesh_wait(&m, MS(20));
        cr_expect(says(&first[holder], SET, "STORED\r\n"));
        for (unsigned i = 0; i < NODES; i++) {
            misses += got(&second[i], MISS);
            hits += got(&second[i], HIT);
        }
        cr_expect(misses == 1 && hits == 2, "%u", holder);
    }
    cr_expect(eq(u64, count(POOL_REFILLS_IN_VAIN), 3));
    cr_expect(eq(u64, count(POOL_REFILLS_SAVED), 6));
}

Test(refill_read, closed_reader_does_not_bar_a_later_stampede)
{
    cr_expect(says(&first[GATEWAY], GET, MISS));
    reconnect(GATEWAY);
    mesh_wait(&m, MS(1000));
    cr_expect(says(&first[OTHER], GET, MISS) && says(&second[GATEWAY], GET, ""));
}

Test(refill_read, overlapping_readers_of_an_absent_flag_stop_waiting)
{
    struct drive *holder = &first[GATEWAY], *next = &second[GATEWAY];
    unsigned waits = 0;

    cr_expect(says(holder, GET, MISS));
    for (unsigned request = 0; request < 20; request++) {
        struct drive *closing = holder;

        waits += says(next, GET, "");
        mesh_wait(&m, MS(50));
        drive_fini(closing);
        mesh_client(&m, GATEWAY, closing);
        cr_expect(got(next, MISS), "%u", request);
        holder = next;
        next = closing;
    }
    cr_expect(le(uint, waits, 8));
}

Test(refill_read, claims_end_with_the_link_of_their_gateway)
{
    cr_expect(says(&first[GATEWAY], GET, MISS) && says(&second[OTHER], GET, ""));
    mesh_break(&m, GATEWAY, PRIMARY);
    cr_expect(got(&second[OTHER], MISS));
}

Test(refill_read, pipeline_waits_once)
{
    for (unsigned i = 0; i < NODES; i++, keys_renew()) {
        cr_expect(says(&first[OTHER], GET, MISS));
        /* delete_prefix waits for the replies before it, so the second key is read late. */
        cr_expect(says(&second[i], GET "delete_prefix z no_count\r\nget #\r\n", ""));
        mesh_wait(&m, MS(200));
        cr_expect(says(&first[OTHER], "get #\r\n", MISS));
        mesh_wait(&m, MS(101));
        cr_expect(got(&second[i], MISS "DELETED\r\n" MISS), "%u", i);
        cr_expect(says(&second[i], "get #\r\n", ""), "new input may wait again");
        mesh_wait(&m, MS(301));
    }
}

Test(refill_read, multiget_with_a_new_claim_waits_for_an_older_one)
{
    for (unsigned i = 0; i < NODES; i++, keys_renew()) {
        cr_expect(says(&first[i], GET, MISS));
        mesh_wait(&m, MS(1));
        cr_expect(says(&second[i], "get $ @ #\r\n", ""), "%u", i);
        cr_expect(says(&first[i], SET, "STORED\r\n") && got(&second[i], HIT), "%u", i);
    }
}

Test(refill_read, two_multigets_do_not_wait_for_each_other)
{
    m.held[PRIMARY][OTHER] = m.held[OTHER][PRIMARY] = true;
    send_only(&first[PRIMARY], "get $ @\r\n");
    mesh_wait(&m, MS(1));
    send_only(&first[OTHER], "get @ $\r\n");
    m.held[PRIMARY][OTHER] = m.held[OTHER][PRIMARY] = false;
    cr_expect(got(&first[PRIMARY], MISS), "the older claim goes first");
    cr_expect(got(&first[OTHER], ""));
    cr_expect(says(&first[PRIMARY], SET, "STORED\r\n") && got(&first[OTHER], HIT));
}

Test(refill_read, claims_of_the_same_moment_have_an_order)
{
    m.held[PRIMARY][OTHER] = m.held[OTHER][PRIMARY] = true;
    send_only(&first[PRIMARY], "get $ @\r\n");
    send_only(&first[OTHER], "get @ $\r\n");
    m.held[PRIMARY][OTHER] = m.held[OTHER][PRIMARY] = false;
    cr_expect(eq(int, got(&first[PRIMARY], MISS) + got(&first[OTHER], MISS), 1));
    for (unsigned i = 0; i < 8; i++) {
        keys_renew();
        cr_expect(says(&second[GATEWAY], GET, MISS) && says(&second[OTHER], "get # @\r\n", ""));
        cr_expect(says(&second[GATEWAY], SET, "STORED\r\n") && got(&second[OTHER], HIT), "%u", i);
    }
}

Test(refill_read, read_never_sees_a_later_write_of_its_pipeline)
{
    for (unsigned i = 0; i < NODES; i++) {
        for (unsigned is_late = 0; is_late < 2; is_late++, keys_renew()) {
            cr_expect(says(&first[OTHER], GET, MISS));
            send_only(&second[i], is_late ? GET : GET SET);
            mesh_pump(&m);
            if (is_late) {
                struct slice set = expand(SET);
                size_t used = drive_turn(&second[i], set.ptr, set.len, DRIVE_ALL, DRIVE_ALL);

                mesh_wait(&m, MS(301));
                mesh_say(&m, &second[i], set.ptr + used, set.len - used, DRIVE_ALL);
            }
            mesh_wait(&m, MS(301));
            cr_expect(got(&second[i], MISS "STORED\r\n"), "%u %u", i, is_late);
        }
    }
}

Test(refill_read, only_plain_reads_wait)
{
    static const struct {
        const char *ask, *reply;
    } rows[] = {
        { "gets @\r\n", "" },
        { "mg @ v f c\r\n", "" },
        { "mg @ v q\r\nmn\r\n", "" },
        { "mg @\r\n", "EN\r\n" },
        { "mg @ v R30\r\n", "EN\r\n" },
        { "mg @ v N30\r\n", "VA 0 W\r\n\r\n" },
        { "gat 9 @\r\n", MISS },
        { "incr @ 1\r\n", "NOT_FOUND\r\n" },
        { "cas @ 0 0 1 5\r\nx\r\n", "NOT_FOUND\r\n" },
        { "add @ 0 0 1\r\nx\r\n", "STORED\r\n" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++, keys_renew()) {
        cr_expect(says(&first[OTHER], GET, MISS));
        cr_expect(says(&second[GATEWAY], rows[i].ask, rows[i].reply), "%s", rows[i].ask);
        mesh_wait(&m, MS(301));
    }
    cr_expect(says(&first[OTHER], "get far\r\n", MISS) &&
              says(&second[OTHER], "get far\r\n", MISS));
}

Test(refill_read, waiting_read_is_on_no_link_and_holds_up_no_client)
{
    cr_expect(says(&first[OTHER], GET, MISS) && says(&second[GATEWAY], GET, ""));
    const struct link *l = m.wire[GATEWAY][PRIMARY].link;

    cr_expect(zero(uint, l->flight));
    for (unsigned i = 0; i < FLOW_WINDOW_CLASSES; i++) {
        cr_expect(zero(u64, l->window[i].flight));
    }
    mesh_wait(&m, MS(250));
    cr_expect(says(&first[GATEWAY], "add @ 0 0 1\r\nx\r\n", "STORED\r\n"));
    cr_expect(got(&second[GATEWAY], HIT) && !link_is_congested(l));
}

Test(refill_read, failover_costs_one_computation)
{
    cr_expect(says(&first[GATEWAY], GET, MISS));
    cr_expect(says(&second[GATEWAY], GET, "") && says(&second[OTHER], GET, "") &&
              says(&first[OTHER], GET, ""));
    for (unsigned i = 0; i < NODES; i++) {
        m.cut[i][PRIMARY] = m.cut[PRIMARY][i] = true;
    }
    m.dead[PRIMARY] = true;
    m.place[PRIMARY] = RING_SYNCING;
    mesh_break(&m, GATEWAY, PRIMARY);
    mesh_break(&m, OTHER, PRIMARY);
    mesh_settle(&m);
    for (unsigned i = 0; i < 10; i++) {
        mesh_wait(&m, MS(10));
    }
    cr_expect(eq(int,
                 got(&second[GATEWAY], MISS) + got(&second[OTHER], MISS) + got(&first[OTHER], MISS),
                 1));
    cr_expect(says(&first[GATEWAY], SET, "STORED\r\n"));
    mesh_wait(&m, MS(10));
    cr_expect(eq(
        int, got(&second[GATEWAY], HIT) + got(&second[OTHER], HIT) + got(&first[OTHER], HIT), 2));
}

Test(refill_read, reads_beyond_the_limit_miss)
{
    static struct drive many[CLAIM_WAITS_MAX];

    cr_expect(says(&first[OTHER], GET, MISS));
    for (unsigned i = 0; i < CLAIM_WAITS_MAX; i++) {
        mesh_client(&m, i % NODES, &many[i]);
        cr_assert(says(&many[i], GET, ""), "%u", i);
    }
    for (unsigned i = 0; i < NODES; i++) {
        cr_expect(says(&second[i], GET, MISS), "%u", i);
    }
    for (unsigned i = 0; i < CLAIM_WAITS_MAX; i++) {
        drive_fini(&many[i]);
    }
}

Test(refill_read, near_keeps_no_claimed_miss)
{
    pools_set("pages prefix=p refill=300ms near=10s\n");
    cr_expect(says(&first[GATEWAY], "mg @\r\n", "EN\r\n"));
    cr_expect(says(&first[GATEWAY], GET, MISS) && says(&second[GATEWAY], GET, ""));
    cr_expect(says(&first[GATEWAY], GET, MISS));
    cr_expect(says(&first[OTHER], SET, "STORED\r\n") && got(&second[GATEWAY], HIT));
    cr_expect(says(&first[GATEWAY], GET, HIT));
}

Test(refill_read, read_under_a_lock_is_fresh_with_near)
{
    pools_set("pages prefix=p near=10s\n");
    cr_expect(says(&first[GATEWAY], GET, MISS) && says(&first[OTHER], SET, "STORED\r\n"));
    cr_expect(says(&first[GATEWAY], GET, MISS), "the miss is kept");
    cr_expect(says(&second[GATEWAY], "add lock 0 0 0\r\n\r\n", "STORED\r\n"));
    cr_expect(says(&first[GATEWAY], GET, HIT), "a lock ends it for all connections");

    cr_expect(says(&first[OTHER], "delete @\r\n", "DELETED\r\n"));
    cr_expect(says(&first[GATEWAY], "add lock 0 0 0\r\n\r\n", "NOT_STORED\r\n"));
    cr_expect(says(&first[GATEWAY], GET, HIT), "a failed lock changes nothing");
    cr_expect(says(&second[GATEWAY], GET, MISS), "the holder gets no older value");

    mesh_wait(&m, MS(1));
    cr_expect(says(&first[GATEWAY], GET, MISS) && says(&first[OTHER], SET, "STORED\r\n"));
    cr_expect(says(&second[GATEWAY], GET, MISS), "it gets newer copies");
    cr_expect(says(&second[GATEWAY], "add two 0 0 0\r\n\r\n" GET, "STORED\r\n" HIT), "a pipeline");
}
