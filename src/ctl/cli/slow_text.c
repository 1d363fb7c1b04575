#include "ctl/cli/slow_text.h"

#include <stdio.h>
#include <stdlib.h>

#define SECONDS_MAX 1e5

/* Returns 0 if the server has given no valid number. */
static double
seconds_parse(struct slice value)
{
    char text[24], *end;
    double seconds;

    if (value.len == 0 || value.len >= sizeof text) {
        return 0;
    }
    snprintf(text, sizeof text, "%.*s", (int)value.len, value.ptr);
    seconds = strtod(text, &end);
    return *end == '\0' && seconds > 0 && seconds < SECONDS_MAX ? seconds : 0;
}

const char *
slow_text_of(const struct listed_member *m, char out[SLOW_TEXT_MAX])
{
    const char *state = member_list_is_demoted(m) ? "is demoted for being slow" : "is slow";
    double ms = 1000 * seconds_parse(member_list_value(m, "round_trip"));

    /* A short round trip does not explain a demotion. */
    if (ms > (member_list_is_demoted(m) ? 10 : 0)) {
        snprintf(out, SLOW_TEXT_MAX, "%s, round trip %.*f ms", state, ms < 10, ms);
    } else {
        snprintf(out, SLOW_TEXT_MAX, "%s",
                 member_list_is_demoted(m) ? "is demoted for being slow, or for its flash device"
                                           : state);
    }
    return out;
}
