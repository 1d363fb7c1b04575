#include "ctl/cli/state_text.h"

#include <unistd.h>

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
