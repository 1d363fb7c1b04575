#include "ctl/cli/slow_text.h"

#include "encoding/stat_rows.h"
#include <stdio.h>

#define SECONDS_MAX 1e5

const char *
slow_text_of(const struct listed_member *m, char out[SLOW_TEXT_MAX])
{
    const char *state = member_list_is_demoted(m) ? "is demoted for being slow" : "is slow";
    double ms = 1000 * stat_rows_real(member_list_value(m, "round_trip"));

    /* A short round trip does not explain a demotion. */
    if (ms > (member_list_is_demoted(m) ? 10 : 0) && ms < 1000 * SECONDS_MAX) {
        snprintf(out, SLOW_TEXT_MAX, "%s, round trip %.*f ms", state, ms < 10, ms);
    } else {
        snprintf(out, SLOW_TEXT_MAX, "%s",
                 member_list_is_demoted(m) ? "is demoted for being slow, or for its flash device"
                                           : state);
    }
    return out;
}
