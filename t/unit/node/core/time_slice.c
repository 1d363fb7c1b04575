/* A connection yields by time and by count, and its replies stay the same. */
#include "drive.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static struct drive_node node;
static struct drive client;
static struct buf in;
static unsigned readings;

/* A machine so slow that a quantum is over at the second reading. */
static nsec_t
slow_clock(void)
{
    return (nsec_t)++readings * 2 * TIME_SLICE_NSEC;
}

static void
start(const char *const *options)
{
    drive_node_init(&node, options);
    drive_init(&client, &node, SESSION_AUTO);
}

static void
stop(void)
{
    buf_free(&in);
    drive_fini(&client);
    drive_node_fini(&node);
}

static void
add(const char *text, unsigned times)
{
    while (times-- > 0) {
        cr_assert(buf_add(&in, text, strlen(text)));
    }
}

/* Sends what was added; the replies become a string.  Returns the number of turns. */
static unsigned
run(void)
{
    unsigned turns = 0;

    client.got.len = 0;
    for (size_t at = 0; client.session && (at < in.len || session_has_work(client.session));) {
        at += drive_turn(&client, in.ptr + at, in.len - at, DRIVE_ALL, DRIVE_ALL);
        turns++;
    }
    in.len = 0;
    cr_assert(buf_add(&client.got, "", 1));
    return turns;
}

static unsigned
replies(const char *text)
{
    unsigned count = 0;

    for (const char *p = client.got.ptr; *p != '\0'; p++) {
        count += *p == *text && strncmp(p, text, strlen(text)) == 0;
    }
    return count;
}

static void
fill(void)
{
    add("set big 0 0 400000\r\n", 1);
    add("0123456789", 40000);
    add("\r\n", 1);
    for (int i = 0; i < 3000; i++) {
        cr_assert(buf_printf(&in, "set k%04d 0 0 1\r\nx\r\n", i));
    }
    (void)run();
}

Test(time_slice, expensive_work_yields_when_time_is_up)
{
    static const struct {
        const char *request, *reply, *why;
        unsigned requests, replies, turns_min;
    } rows[] = {
        { "append big 0 0 1\r\n+\r\n", "STORED", "each copies 400 KB", 30, 30, 30 },
        { "ms big 1 MP\r\n+\r\n", "HD", "so does the meta form", 30, 30, 30 },
        { "stats slabs\r\n", "END", "the cost is unknown", 10, 10, 10 },
        { "set k0000 0 0 1\r\nx\r\n", "STORED", "writes may evict", 320, 320, 10 },
        { "get k0001\r\n", "VALUE", "many cheap commands", 1024, 1024, 4 },
        { "lru_crawler metadump all\r\n", "key=", "one command, many steps", 1, 3001, 25 },
        { "stats cachedump 1 0\r\nge", "ITEM k", "half a command does not stall it", 1, 3000, 10 },
    };

    start((const char *const[]){ "growth_factor=1.25", NULL });
    fill();
    node.worker->time_slice.clock = slow_clock;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        add(rows[i].request, rows[i].requests);
        cr_expect(ge(u32, run(), rows[i].turns_min), "%s", rows[i].why);
        cr_expect(eq(u32, replies(rows[i].reply), rows[i].replies), "%s", rows[i].why);
    }
    stop();
}

/* npm's memcached client discards the lines that it has read if the input ends with one. */
Test(time_slice, cachedump_never_pauses_at_a_line_end)
{
    static const char request[] = "stats cachedump 1 0\r\n";
    unsigned pauses = 0;

    start((const char *const[]){ "growth_factor=1.25", NULL });
    fill();
    node.worker->time_slice.clock = slow_clock;
    client.got.len = 0;
    (void)drive_turn(&client, request, strlen(request), DRIVE_ALL, DRIVE_ALL);
    for (; session_has_work(client.session); pauses++) {
        cr_assert(client.got.len == 0 || client.got.ptr[client.got.len - 1] != '\n');
        (void)drive_turn(&client, "", 0, DRIVE_ALL, DRIVE_ALL);
    }
    cr_expect(ge(u32, pauses, 10));
    stop();
}

Test(time_slice, redis_commands_yield_and_keep_their_sums)
{
    start(NULL);
    fill();
    drive_fini(&client);
    drive_init(&client, &node, SESSION_RESP);
    node.worker->time_slice.clock = slow_clock;
    add("*1\r\n$4\r\nINFO\r\n", 10);
    cr_expect(ge(u32, run(), 5));
    add("*1001\r\n$3\r\nDEL\r\n", 1);
    for (int i = 0; i < 1000; i++) {
        cr_assert(buf_printf(&in, "$5\r\nk%04d\r\n", i));
    }
    cr_expect(ge(u32, run(), 20));
    cr_expect_str_eq(client.got.ptr, ":1000\r\n");
    stop();
}

Test(time_slice, short_pipeline_reads_no_clock)
{
    start(NULL);
    node.worker->time_slice.clock = slow_clock;
    add("get k\r\n", 100);
    cr_expect(eq(u32, run(), 1));
    cr_expect(zero(u32, readings));
    stop();
}

Test(time_slice, long_turn_names_its_longest_command_until_reset)
{
    start(NULL);
    fill();
    node.worker->time_slice.clock = slow_clock;
    add("get a\r\nappend big 0 0 1\r\n+\r\nget b\r\n", 1);
    (void)run();
    latency_turn(node.worker, 3000);
    latency_turn(node.worker, 700);
    latency_turn(node.worker, 5);
    add("stats latency\r\nstats reset\r\nstats latency\r\n", 1);
    (void)run();
    cr_expect(eq(u32, replies("turn_longest_us:append 3000\r"), 1));
    cr_expect(eq(u32, replies("turn_longest_us:none 700\r"), 1));
    cr_expect(eq(u32, replies("turn_le_1000 2\r"), 1));
    cr_expect(eq(u32, replies("turn_count 3\r"), 1));
    cr_expect(eq(u32, replies("turn_count 0\r"), 1));
    stop();
}

Test(time_slice, reqs_per_event_counts_a_multiget_as_one_request)
{
    start((const char *const[]){ "reqs_per_event=2", NULL });
    add("get a b c d e\r\n", 6);
    cr_expect(eq(u32, run(), 3));
    cr_expect(eq(i64, drive_metric(&node, M_CONN_YIELDS), 2));
    stop();
}

Test(time_slice, multiget_beyond_the_buffer_limit_is_refused_alone)
{
    start((const char *const[]){ "read_buf_mem_limit=1m", "threads=32", NULL });
    for (unsigned keys = 256; keys <= 257; keys++) {
        add("get", 1);
        add(" key", keys);
        add(" \r\nmn\r\n", 1);
    }
    (void)run();
    cr_expect_str_eq(client.got.ptr,
                     "END\r\nMN\r\nSERVER_ERROR out of memory writing get response\r\nMN\r\n");
    cr_expect(eq(i64, drive_metric(&node, M_RESP_BUF_OOM), 1));
    stop();
}

Test(time_slice, pipeline_beyond_the_buffer_limit_fails_only_if_it_may_not_yield)
{
    static const struct {
        const char *option;
        unsigned replies;
    } rows[] = { { NULL, 20000 }, { "reqs_per_event=20", 20000 }, { "reqs_per_event=500", 0 } };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        start((const char *const[]){ "read_buf_mem_limit=1m", "threads=32", rows[i].option, NULL });
        node.worker->time_slice.clock = slow_clock;
        add("mg key v\r\n", 20000);
        (void)run();
        cr_expect(eq(u32, replies("EN\r"), rows[i].replies));
        cr_expect(eq(i64, drive_metric(&node, M_RESP_BUF_OOM), rows[i].replies == 0));
        stop();
    }
}
