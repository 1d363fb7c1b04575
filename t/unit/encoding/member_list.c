#include "encoding/member_list.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

/* The second member is listed as by 0.1.0, without a name. */
static const char cluster[] = "STAT cluster yes\r\n"
                              "STAT name birds\r\n"
                              "STAT aa:client 127.0.0.1:1\r\n"
                              "STAT aa:name one\r\n"
                              "STAT aa:state suspect\r\n"
                              "STAT aa:place -\r\n"
                              "STAT aab:client [::1]:2\r\n"
                              "STAT aab:state dead\r\n"
                              "STAT aab:place -\r\n"
                              "STAT aab:zone east\r\n"
                              "STAT :client none\r\n"
                              "STAT c:state dead\r\n"
                              "STAT c:place lost\r\n"
                              "STAT d:state left\r\n"
                              "END\r\n"
                              "STAT e:state alive\r\n";

Test(member_list, members_come_in_the_order_of_the_reply)
{
    static const struct {
        const char *id, *name, *client, *zone;
        bool is_down, is_replaced;
    } row[] = {
        { "aa", "one", "127.0.0.1:1", "", false, false },
        { "aab", "[::1]:2", "[::1]:2", "east", true, true },
        { "c", "", "", "", true, false },
        { "d", "", "", "", true, false },
    };
    struct slice rest = SLICE(cluster);
    struct listed_member m;

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_assert(member_list_next(&rest, &m), "%s", row[i].id);
        cr_expect(slice_is(m.id, row[i].id) && slice_is(m.name, row[i].name) &&
                      slice_is(m.client, row[i].client) &&
                      slice_is(member_list_value(&m, "zone"), row[i].zone),
                  "%s", row[i].id);
        cr_expect(member_list_is_down(&m) == row[i].is_down, "%s", row[i].id);
        cr_expect(member_list_is_replaced(&m) == row[i].is_replaced, "%s", row[i].id);
    }
    cr_expect(not(member_list_next(&rest, &m)), "nothing after END counts");
}

Test(member_list, a_member_is_found_by_its_whole_id_only)
{
    struct listed_member m = member_list_find(SLICE(cluster), SLICE("a"));

    cr_expect(m.id.len == 0 && member_list_value(&m, "state").len == 0);
    cr_expect(slice_is(member_list_name(SLICE(cluster), SLICE("a"), SLICE("?")), "?"));
    cr_expect(slice_is(member_list_name(SLICE(cluster), SLICE("aa"), SLICE("?")), "one"));
}

Test(member_list, a_member_is_called_by_name_id_or_address)
{
    struct listed_member m = member_list_find(SLICE(cluster), SLICE("aa"));

    cr_expect(member_list_is_called(&m, SLICE("one")));
    cr_expect(member_list_is_called(&m, SLICE("aa")));
    cr_expect(member_list_is_called(&m, SLICE("127.0.0.1:1")));
    cr_expect(not(member_list_is_called(&m, SLICE("birds"))));
}

Test(member_list, verdict_of_an_older_server_includes_dead_members_and_clocks)
{
#define DEAD "STAT in_sync all\r\nSTAT 1:state dead\r\nSTAT 1:place -\r\n"
    static const char *const row[][2] = {
        { "STAT sync_status no\r\nSTAT in_sync all\r\n", "no" },
        { "STAT in_sync all\r\nSTAT clock_skew 0\r\n", "all" },
        { "STAT in_sync all\r\nSTAT clock_skew -9\r\n", "no" },
        { DEAD, "no" },
        { DEAD "STAT 1:superseded yes\r\n", "all" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct slice reply = slice_of(row[i][0], strlen(row[i][0]));

        cr_expect(slice_is(member_list_sync_status(reply), row[i][1]), "row %zu", i);
    }
}
