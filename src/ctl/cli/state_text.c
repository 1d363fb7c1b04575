#include "ctl/cli/state_text.h"

#include <unistd.h>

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
        { "slow", "demoted", "demoted" },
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

bool
state_text_is_shown(bool is_json)
{
    return !is_json && isatty(STDOUT_FILENO);
}

void
state_text_columns(struct text_table *t, struct text_table_column *room)
{
    const char *title = "STATE";

    for (size_t i = 0; i < t->columns; i++) {
        room[i] = t->column[i];
        if (room[i].kind == TEXT_TABLE_STATE) {
            room[i].name = "summary";
            room[i].title = title;
            title = NULL;
        }
    }
    t->column = room;
}
