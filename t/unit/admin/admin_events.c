/* Lines of watchers, and what a client is shown of them. */
#include "admin/admin_events.h"
#include "fake_node.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct admin_events
begin(const char *target)
{
    struct admin_request q = { .method = SLICE("GET"), .target = slice_of(target, strlen(target)) };
    struct admin_response r;
    struct admin_events e;

    admin_answer(&fake_admin, &q, &r);
    cr_assert(r.stream);
    admin_events_init(&e, &fake_admin, &r);
    buf_free(&r.body);
    return e;
}

static void
expect(struct admin_events *e, const char *line, const char *want)
{
    struct buf out = { 0 };

    cr_assert(admin_events_line(e, slice_of(line, strlen(line)), true, &out));
    cr_expect(slice_is(slice_of(out.ptr, out.len), want), "%s: %.*s", line, (int)out.len, out.ptr);
    buf_free(&out);
}

Test(admin_events, members_and_the_ring)
{
    struct admin_events e = begin("/events");

    cr_expect(strcmp(admin_events_command(&e, true), "watch members\r\n") == 0);
    expect(&e, "ts=17.42 gid=1 type=member event=died node=a1 client=127.0.0.1%3A11211",
           "event: member\ndata: {\"time\":17.000042,\"event\":\"died\",\"node\":\"a1\","
           "\"client\":\"127.0.0.1:11211\"}\n\n");
    cr_expect(not(e.joined));
    expect(&e, "ts=1.2 gid=1 type=member event=joined node=1234567890123456 client=h:1",
           "event: member\ndata: {\"time\":1.000002,\"event\":\"joined\","
           "\"node\":\"1234567890123456\",\"client\":\"h:1\"}\n\n");
    cr_expect(e.joined);
    expect(&e, "ts=1.2 gid=1 type=ring node=a1 place=up",
           "event: ring\ndata: {\"time\":1.000002,\"node\":\"a1\",\"place\":\"up\"}\n\n");
}

Test(admin_events, other_events_need_a_subscription)
{
    static const char stored[] = "ts=1.2 gid=3 type=item_store key=a%0Ab status=stored cmd=set "
                                 "ttl=5 clsid=2 cfd=7 size=1";
    static const char deleted[] = "ts=1.2 gid=3 type=deleted key=a cmd=md clsid=2 size=1";
    static const char evicted[] = "ts=1.2 gid=3 type=eviction key=b fetch=yes ttl=-1 la=3 clsid=1 "
                                  "size=9";
    struct admin_events none = begin("/events"), writes = begin("/events?mutations=a"),
                        all = begin("/events?mutations=&evictions=");

    expect(&none, stored, "");
    expect(&none, deleted, "");
    expect(&none, evicted, "");
    expect(&writes, stored,
           "event: mutation\ndata: {\"time\":1.000002,\"key\":\"a\\nb\",\"event\":\"stored\","
           "\"command\":\"set\",\"ttl\":5,\"size\":1}\n\n");
    expect(&writes, deleted,
           "event: mutation\ndata: {\"time\":1.000002,\"key\":\"a\",\"event\":\"deleted\","
           "\"command\":\"md\",\"size\":1}\n\n");
    expect(&writes, "ts=1.2 type=item_store key=b status=stored cmd=set", "");
    expect(&writes, "ts=1.2 type=item_store key=a status=not_stored cmd=add", "");
    expect(&all, evicted,
           "event: eviction\ndata: {\"time\":1.000002,\"key\":\"b\",\"fetch\":true,\"ttl\":-1,"
           "\"la\":3,\"size\":9}\n\n");
    expect(&all, "skipped=3", "");
    expect(&all, "", "");
}

Test(admin_events, evictions_are_counted_once_a_second)
{
    struct fake_answer answers[] = { { "stats\r\n", "STAT evictions 5\r\nEND\r\n" }, { 0 } };
    struct admin_events e = begin("/events");
    struct buf out = { 0 };

    fake_answers = answers;
    cr_assert(admin_events_tick(&e, &out) && admin_events_tick(&e, &out));
    cr_expect(eq(sz, out.len, 0));
    answers[0].answer = "STAT evictions 12\r\nEND\r\n";
    cr_assert(admin_events_tick(&e, &out));
    cr_expect(slice_is(slice_of(out.ptr, out.len), "event: eviction\ndata: {\"count\":7}\n\n"));
    out.len = 0;
    answers[0].answer = "STAT evictions 1\r\nEND\r\n"; /* "stats reset" */
    for (int i = 0; i < 14; i++) {
        cr_assert(admin_events_tick(&e, &out));
    }
    cr_expect(eq(sz, out.len, 0));
    cr_assert(admin_events_tick(&e, &out));
    cr_expect(eq(sz, out.len, strlen(": still here\n\n")), "an idle stream gets a keep-alive");
    buf_free(&out);
}

Test(admin_events, mutations_are_collected_from_all_live_nodes)
{
    static const struct fake_answer answers[] = {
        { "stats cluster",
          "STAT self a\r\nSTAT a:cluster h:1\r\nSTAT a:state alive\r\nSTAT b:cluster h:2\r\n"
          "STAT b:state suspect\r\nSTAT c:cluster h:3\r\nSTAT c:state dead\r\n"
          "STAT d:cluster h:4\r\nSTAT d:state alive\r\nEND\r\n" },
        { 0 },
    };
    struct admin_events none = begin("/events"), e = begin("/events?mutations=x");
    struct buf places = { 0 };

    fake_answers = answers;
    cr_assert(admin_events_addresses(&none, &places));
    cr_expect(eq(sz, places.len, 0));
    cr_assert(admin_events_addresses(&e, &places));
    cr_expect(slice_eq(slice_of(places.ptr, places.len), slice_of("h:2\0h:4\0", 8)));
    cr_expect(strcmp(admin_events_command(&e, false), "watch mutations deletions\r\n") == 0);
    buf_free(&places);
}
