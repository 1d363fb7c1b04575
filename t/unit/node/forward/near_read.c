/* Tests the reads that a gateway answers from its own copies. */
#include "mesh.h"
#include "node/core/app_stats.h"
#include "node/core/pool_report.h"
#include "proto/app_codec.h"
#include "settings/pools_file.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

#define MS(n) ((n) * USEC_PER_MSEC)
#define POOLS "near prefix=n near=1s\n"
#define GET   "get @\r\n"
#define OLD   "VALUE @ 5 1\r\n1\r\nEND\r\n"

/* Bytes of a value that is kept with its key, apart, chunked, and held until it is pulled. */
static const size_t sizes[] = { 0, 1, 255, 256, 20000, 60000, 700000 };

static struct mesh m;
static struct drive d, other, primary; /* the first two are clients of the gateway, node 0 */
static char key[64];                   /* of node 1; "@" stands for it */

static void
pools_give(struct node *n, const char *text)
{
    struct settings *draft = node_config_begin(n);

    cr_assert(not(settings_set_pools(draft, text, NULL)));
    cr_assert(not(node_config_commit(n, NULL, NULL)));
    node_config_end(n);
}

static void
pools_set(const char *text)
{
    pools_give(m.node[0].node, text);
}

static struct slice
expand(const char *text)
{
    static char out[1000];
    size_t len = 0;

    for (; *text != '\0'; text++) {
        size_t n = *text == '@' ? strlen(key) : 1;

        memcpy(out + len, *text == '@' ? key : text, n);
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

static void
say(struct drive *c, const char *text)
{
    send_only(c, text);
    mesh_say(&m, c, "", 0, DRIVE_ALL);
    mesh_say(&m, c, "", 0, DRIVE_ALL);
}

static bool
got(const struct drive *c, const char *text)
{
    return slice_eq(slice_of(c->got.ptr, c->got.len), expand(text));
}

/* True if the client has got what the primary's own client gets for that text. */
static bool
got_reply_to(const struct drive *c, const char *text)
{
    say(&primary, text);
    return slice_eq(slice_of(c->got.ptr, c->got.len), slice_of(primary.got.ptr, primary.got.len));
}

static int64_t
metric(enum metric id)
{
    return drive_metric(&m.node[0], id);
}

/* Returns how many commands of the text the gateway forwards. */
static int64_t
forwards(const char *text)
{
    int64_t before = metric(M_FORWARDED);

    say(&d, text);
    return metric(M_FORWARDED) - before;
}

/* Writes past the gateway. */
static void
set(size_t len, char byte)
{
    struct buf in = { 0 };

    cr_assert(buf_printf(&in, "set %s 5 0 %zu\r\n%*s\r\n", key, len, (int)len, ""));
    memset(in.ptr + in.len - 2 - len, byte, len);
    mesh_say(&m, &primary, in.ptr, in.len, DRIVE_ALL);
    buf_free(&in);
}

static void
begin(void)
{
    m = (struct mesh){ .count = 3, .replicas = 2 };
    drive_node_init(&m.node[0], (const char *const[]){ "weight=0", "join=unused.invalid",
                                                       "peer_timeout=1s", NULL });
    drive_node_init(&m.node[1], NULL);
    drive_node_init(&m.node[2], NULL);
    pools_set(POOLS);
    mesh_start(&m);
    mesh_wait(&m, MS(1000));
    mesh_client(&m, 0, &d);
    mesh_client(&m, 0, &other);
    mesh_client(&m, 1, &primary);
    mesh_key(&m, 1, "n", 0, key);
    set(1, '1');
}

static void
end(void)
{
    drive_fini(&d);
    drive_fini(&other);
    drive_fini(&primary);
    mesh_pump(&m);
    cr_expect(zero(i64, metric(M_RESP_BUF_BYTES)));
    mesh_fini(&m);
}

TestSuite(near_read, .init = begin, .fini = end);

Test(near_read, copy_of_any_size_gives_the_reply_of_the_primary)
{
    static const char *const reads[] = { GET, "get @ @\r\n", "mg @ v f k s t q O7\r\n",
                                         "mg @ s\r\n", "mg @ v f t c MN\r\n" };

    for (size_t i = 0; i <= sizeof sizes / sizeof *sizes; i++) {
        mesh_wait(&m, MS(1000));
        i == 0 ? say(&primary, "delete @\r\n") : set(sizes[i - 1], (char)('a' + i));
        cr_expect(eq(i64, forwards(GET), 1));
        for (size_t k = 0; k < sizeof reads / sizeof *reads; k++) {
            cr_expect(zero(i64, forwards(reads[k])), "%zu: %s", i, reads[k]);
            cr_expect(got_reply_to(&d, reads[k]), "%zu: %s", i, reads[k]);
        }
    }
    cr_expect(eq(i64, metric(M_NEAR_MISSES), 6));
    cr_expect(eq(i64, metric(M_NEAR_HITS), 42));
}

Test(near_read, other_reads_ask_the_primary)
{
    static const char *const reads[] = { "gets @\r\n",    "mg @ v c\r\n", "mg @ v h\r\n",
                                         "mg @ v u\r\n",  "mg @ v l\r\n", "mg @ v MB\r\n",
                                         "mg @ v D1\r\n", "get far\r\n",  "get far\r\n" };

    say(&d, GET);
    for (size_t i = 0; i < sizeof reads / sizeof *reads; i++) {
        cr_expect(eq(i64, forwards(reads[i]), 1), "%s", reads[i]);
    }
    cr_expect(zero(i64, forwards(GET)));
}

Test(near_read, read_without_a_value_serves_only_its_like)
{
    say(&d, "mg @ s\r\n");
    cr_expect(zero(i64, forwards("mg @ f\r\n")));
    cr_expect(got(&d, "HD f5\r\n"));
    say(&d, GET);
    cr_expect(got(&d, OLD));
}

Test(near_read, one_client_wins_a_stale_item)
{
    say(&primary, "md @ I\r\n");
    say(&d, GET);
    say(&d, "mg @\r\nmg @\r\n");
    cr_expect(got(&d, "HD X W\r\nHD Z X\r\n"));
}

Test(near_read, age_counts_from_the_request)
{
    m.mute[0][1] = true;
    say(&d, GET);
    set(1, '2');
    mesh_wait(&m, MS(600));
    m.mute[0][1] = false;
    mesh_wait(&m, MS(399));
    say(&d, GET);
    cr_expect(got(&d, OLD));
    mesh_wait(&m, MS(1));
    say(&d, GET);
    cr_expect(got_reply_to(&d, GET));
}

Test(near_read, copy_ends_with_its_item)
{
    static const char *const ends[] = { "touch @ 1\r\n", "flush_all 1\r\n" };

    for (size_t i = 0; i < 2; i++) {
        mesh_wait(&m, MS(1000));
        set(1, '1');
        say(&primary, ends[i]);
        mesh_wait(&m, MS(500));
        say(&d, GET);
        mesh_wait(&m, MS(499));
        cr_expect(zero(i64, forwards("mg @ t\r\n")));
        cr_expect(got_reply_to(&d, "mg @ t\r\n"));
        mesh_wait(&m, MS(1));
        say(&d, GET);
        cr_expect(got(&d, "END\r\n"), "%s", ends[i]);
    }
}

Test(near_read, write_shows_at_once_and_later_reads_are_near_again)
{
    static const char *const writes[] = {
        "set @ 0 0 1\r\n2\r\n", "add @ 0 0 1\r\n2\r\n", "incr @ 1 noreply\r\n",
        "delete @\r\n",         "touch @ 50\r\n",       "gat 50 @\r\n",
        "mg @ T50\r\n",         "ms @ 1 MA q\r\n2\r\n", "flush_all\r\n",
        "delete_prefix n\r\n",
    };

    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        mesh_wait(&m, MS(1000));
        set(1, '1');
        say(&d, GET);
        say(&other, writes[i]);
        cr_expect(eq(i64, forwards(GET), 1), "%s", writes[i]);
        cr_expect(zero(i64, forwards("mg @ v t\r\n")), "%s", writes[i]);
        cr_expect(got_reply_to(&d, "mg @ v t\r\n"), "%s", writes[i]);
    }
}

Test(near_read, deletion_in_another_pool_keeps_the_copies)
{
    say(&d, GET);
    say(&other, "delete_prefix far\r\n");
    cr_expect(zero(i64, forwards(GET)));
}

Test(near_read, write_in_flight_shows)
{
    say(&d, GET);
    say(&d, "delete @ noreply\r\n" GET);
    cr_expect(got(&d, "END\r\n"));
}

Test(near_read, reply_from_before_a_write_is_not_used)
{
    say(&d, GET "delete @\r\n");
    say(&d, GET);
    cr_expect(got(&d, "END\r\n"));
}

Test(near_read, write_is_followed_through_its_retry)
{
    say(&d, GET);
    send_only(&other, "delete @\r\n");
    mesh_break(&m, 0, 1);
    mesh_wait(&m, MS(100));
    cr_expect(got(&other, "DELETED\r\n"));
    cr_expect(eq(i64, forwards(GET), 1));
    cr_expect(zero(i64, forwards(GET)));
}

Test(near_read, unanswered_write_suspends_the_copies_of_its_key)
{
    m.held[0][1] = true;
    say(&other, "delete @\r\n");
    mesh_wait(&m, MS(1000));
    m.held[0][1] = false;
    cr_expect(eq(i64, forwards(GET) + forwards(GET), 2));
    mesh_wait(&m, MS(1002));
    cr_expect(eq(i64, forwards(GET) + forwards(GET), 1));
}

Test(near_read, concurrent_reads_are_joined)
{
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        mesh_wait(&m, MS(1000));
        set(sizes[i], 'x');
        send_only(&other, "mg @ v\r\n");
        cr_expect(zero(i64, forwards(GET)), "%zu", sizes[i]);
        cr_expect(got_reply_to(&d, GET), "%zu", sizes[i]);
    }
    cr_expect(eq(i64, metric(M_NEAR_JOINED), 7));
}

Test(near_read, joined_read_survives_the_close_of_either_client)
{
    for (size_t i = 0; i < 2 * sizeof sizes / sizeof *sizes; i++) {
        mesh_wait(&m, MS(1000));
        set(sizes[i / 2], 'x');
        send_only(i % 2 ? &d : &other, GET);
        send_only(i % 2 ? &other : &d, GET);
        drive_fini(&other);
        mesh_client(&m, 0, &other);
        mesh_pump(&m);
        cr_expect(got_reply_to(&d, GET), "%zu", i);
    }
}

Test(near_read, silent_primary_gives_the_copy_and_then_misses)
{
    say(&d, GET);
    m.held[0][1] = true;
    say(&d, GET);
    cr_expect(got(&d, OLD));
    mesh_wait(&m, MS(1000));
    say(&other, GET);
    say(&d, GET);
    mesh_wait(&m, MS(251));
    mesh_wait(&m, MS(1000));
    cr_expect(got(&d, "END\r\n") && got(&other, "END\r\n"));
    m.held[0][1] = false;
    mesh_wait(&m, MS(100));
    say(&d, GET);
    cr_expect(got(&d, OLD), "that miss is not kept");
}

Test(near_read, long_value_is_confirmed_without_being_sent)
{
    set(60000, 'x');
    say(&d, GET);
    mesh_wait(&m, MS(1000));
    cr_expect(eq(i64, forwards(GET) + forwards(GET), 1));
    cr_expect(eq(i64, metric(M_SAME_READS), 1));
    cr_expect(got_reply_to(&d, GET));
}

Test(near_read, hot_key_reaches_its_primary_a_few_times_a_second)
{
    pools_set("near prefix=n near=60s\n");
    for (unsigned i = 0; i < 1000; i++) {
        say(&d, GET);
        mesh_wait(&m, MS(1));
    }
    cr_expect(eq(i64, metric(M_FORWARDED), 4));
}

Test(near_read, change_of_the_pools_hides_no_write)
{
    say(&d, GET);
    pools_set("near prefix=n\n");
    cr_expect(eq(i64, forwards(GET), 1));
    say(&other, "incr @ 1\r\n");
    pools_set(POOLS);
    say(&d, GET);
    cr_expect(got_reply_to(&d, GET));
}

Test(near_read, counts_reach_the_pool_of_the_same_name_once)
{
    static struct app_report sent, received;
    struct node *n = m.node[1].node;
    char body[APP_CODEC_MAX];

    pools_give(n, "another prefix=a\n" POOLS);
    say(&d, "get @ @ @ none none\r\n");
    for (unsigned i = 0; i < 2; i++) {
        app_stats_take_news(m.node[0].node, m.node[0].now, &sent);
        cr_assert(app_codec_read(slice_of(body, app_codec_write(&sent, 0, body)), 0, &received));
        pool_report_add(m.node[1].worker, &received, NULL);
    }
    cr_expect(eq(u64, node_pools_count(n, 2, POOL_NEAR_HITS), 2));
    cr_expect(eq(u64, node_pools_count(n, 2, POOL_NEAR_MISSES), 1));
}

Test(near_read, joined_read_survives_the_end_of_near)
{
    send_only(&other, GET);
    send_only(&d, GET);
    pools_set("");
    mesh_pump(&m);
    cr_expect(got(&d, OLD));
    cr_expect(not(session_is_begun(d.session)));
}
