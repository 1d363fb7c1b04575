/*
 * stats_hotkeys.c - answers "stats hotkeys".
 *
 * Tested in t/system/inside.py.
 */
#include "encoding/uri.h"
#include "node/stats/hotkeys.h"
#include "node/stats/stats.h"

void
stats_hotkeys_emit(struct stats_sink *s)
{
    struct hotkeys_row row[HOTKEYS_SHOWN];
    struct node *n = s->worker->node;
    int count = n->settings->admin.dump_enabled ? hotkeys_list(n, s->worker->now, row) : 0;

    s->failed = s->failed || count < 0;
    for (int i = 0; i < count; i++) {
        char key[URI_TEXT_MAX(KEY_MAX) + 1];

        key[uri_encode(slice_of(row[i].key, row[i].len), key)] = '\0';
        stats_set_prefix(s, "%d", i);
#define STATS_ROWS ROWS_OF_HOTKEY
#include "node/stats/stats_rows.def"
    }
}
