#include "ctl/cli/state_text.h"

const char *
state_text_of(const struct listed_member *m)
{
    /* The first match counts. */
    static const struct {
        const char *row, *value, *text;
    } states[] = {
        { "superseded", "yes", "superseded" },
        { "state", "left", "stopped" },
        { "unreachable", "yes", "unreachable" },
        { "state", "dead", "dead" },
        { "state", "suspect", "not answering" },
        { "place", "leaving", "leaving" },
        { "phase", "draining", "stopping" },
        { "slow", "demoted", "too slow to serve" },
        { "phase", "joining", "joining" },
        { "place", "joining", "joining" },
        { "place", "-", "joining" },
        { "witness", "yes", "voting" },
        { "acts", "no", "catching up" },
        { "slow", "yes", "slow" },
    };

    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        if (slice_is(member_list_value(m, states[i].row), states[i].value)) {
            return states[i].text;
        }
    }
    return "serving";
}
