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
voters_text_print(FILE *out, struct slice cluster)
{
    struct slice rest = cluster;
    struct listed_member m;

    while (member_list_next(&rest, &m)) {
        if (member_list_is_witness(&m) && !member_list_is_down(&m)) {
            fprintf(out, "witness      %.*s %s\n", (int)m.name.len, m.name.ptr,
                    vote_text(cluster, &m));
        }
    }
}
