#include "ctl/cli/voters_text.h"
#include "ctl/cli/stat_query.h"
#include "encoding/member_list.h"

#include <stdio.h>

static const char *
vote_text(struct slice cluster, const struct listed_member *witness)
{
    if (slice_is(stat_rows_find(cluster, "gateway"), "yes")) {
        return "holds no keys"; /* a gateway does not know the voters */
    }
    return slice_is(member_list_value(witness, "voter"), "yes")
               ? "votes, and holds no keys"
               : "has no vote: the voters are enough without it, or too few, or a node is older "
                 "than 0.4.0";
}

void
voters_text_print(struct slice cluster)
{
    struct slice rest = cluster, zone = stat_rows_find(cluster, "critical_zone");
    bool is_whole = stat_query_number(cluster, "dead") == 0;
    const char *advice = is_whole ? "; a witness must vote in a third zone" : "";
    struct listed_member m;

    while (member_list_next(&rest, &m)) {
        if (member_list_is_witness(&m) && !member_list_is_down(&m)) {
            printf("witness      %.*s %s\n", (int)m.name.len, m.name.ptr, vote_text(cluster, &m));
        }
    }
    if (slice_is(zone, "-")) {
        puts("zones        the loss of the nodes without a zone would leave no majority");
    } else if (zone.len > 0) {
        printf("zones        the loss of zone %.*s would leave no majority%s\n", (int)zone.len,
               zone.ptr, advice);
    }
}
