#include "ctl/cli/stat_query.h"
#include "encoding/stat_json.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static const char cluster[] = "STAT cluster yes\r\n"
                              "STAT self 0123456789012345\r\n"
                              "STAT alive 2\r\n"
                              "STAT 00aa:client 127.0.0.1:1\r\n"
                              "STAT 00aa:state alive\r\n"
                              "STAT 00aa:zone -\r\n"
                              "STAT 0123456789012345:client [::1]:2\r\n"
                              "STAT 0123456789012345:state dead\r\n";

static void
expect_json(const char *rows, const char *want)
{
    struct buf out = { 0 };
    struct json j = json_to(&out);

    stat_json_put_rows(&j, NULL, slice_of(rows, strlen(rows)));
    cr_expect(slice_is(stat_query_of(&out), want) && !j.failed, "%s becomes %.*s, not %s", rows,
              (int)out.len, out.ptr, want);
    buf_free(&out);
}

Test(stat_query, finds_the_stats_of_a_node)
{
    struct slice rows = SLICE(cluster);

    cr_expect(slice_is(stat_rows_find(rows, "alive"), "2"));
    cr_expect(eq(u64, stat_query_number(rows, "alive"), 2));
    cr_expect(eq(u64, stat_query_number(rows, "cluster"), 0), "no number");
    cr_expect(eq(sz, stat_rows_find(rows, "aliv").len, 0), "part of a name");
    cr_expect(slice_is(stat_rows_find_of(rows, SLICE("0123456789012345"), "state"), "dead"));
    cr_expect(eq(sz, stat_rows_find_of(rows, SLICE("0123"), "state").len, 0), "part of an id");
}

/* Programs read what HTTP says, and what we say, alike. */
Test(stat_query, become_json)
{
    expect_json("", "{}");
    expect_json("STAT a 1\r\nSTAT b 0.25\r\nSTAT c yes\r\nSTAT d no\r\nSTAT e -\r\nSTAT f\r\nSTAT "
                "g a b\r\nSTAT h 01\r\n",
                "{\"a\":1,\"b\":0.25,\"c\":true,\"d\":false,\"e\":null,\"f\":null,\"g\":\"a b\","
                "\"h\":\"01\"}");
    expect_json("STAT self 1234567890123456\r\n", "{\"self\":\"1234567890123456\"}");
    expect_json("STAT get:count 3\r\nSTAT get:max_us 9\r\nSTAT set:count 1\r\nSTAT all 4\r\n",
                "{\"get\":{\"count\":3,\"max_us\":9},\"set\":{\"count\":1},\"all\":4}");
    expect_json("STAT items:1:number 2\r\nSTAT items:1:age 3\r\nSTAT items:2:number 4\r\n",
                "{\"items\":{\"1\":{\"number\":2,\"age\":3},\"2\":{\"number\":4}}}");
}

/* A server may say anything. */
Test(stat_query, stats_of_a_foreign_server_become_json)
{
    expect_json("STAT a:b:c:d:e:f:g 1\r\n", "{\"a\":{\"b\":{\"c\":{\"d:e:f:g\":1}}}}");
    expect_json("STAT :: 1\r\n", "{\"\":{\"\":{\"\":1}}}");
    expect_json("STAT x \xff\r\n", "{\"x\":\"(not text)\"}");
    expect_json("STAT \xff 1\r\n", "{\"(not text)\":1}");
    expect_json("STAT x 1\r\nno line end", "{\"x\":1}");
}
