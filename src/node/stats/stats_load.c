/*
 * stats_load.c - answers "stats hotkeys", "stats clients" and "stats slow".
 *
 * Tested in t/system/inside.py and t/cluster/usage.py.
 */
#include "encoding/uri.h"
#include "node/stats/client_load.h"
#include "node/stats/hotkeys.h"
#include "node/stats/slow_commands.h"
#include "node/stats/stats.h"
#include "proto/key_namespace.h"

void
stats_hotkeys_emit(struct stats_sink *s)
{
    struct heavy_hitters_list list;

    s->failed = !hotkeys_list(s->worker->node, s->worker->now, &list) || s->failed;
    for (unsigned i = 0, rank = 0; i < list.count; i++) {
        const struct heavy_hitters_row *row = &list.row[i];
        char key[URI_TEXT_MAX(KEY_MAX) + 1];

        if (!tenant_reads(s->tenant, slice_of(row->name, row->len))) {
            continue;
        }
        key[uri_encode(slice_of(row->name, row->len), key)] = '\0';
        stats_set_prefix(s, "%u", rank++);
#define STATS_ROWS ROWS_OF_HOTKEY
#include "node/stats/stats_rows.def"
    }
}

void
stats_clients_emit(struct stats_sink *s)
{
    struct heavy_hitters_list list;

    s->failed = !client_load_list(s->worker->node, s->worker->now, &list) || s->failed;
    for (unsigned i = 0; i < list.count; i++) {
        const struct heavy_hitters_row *row = &list.row[i];

        stats_set_prefix(s, "%u", i);
#define STATS_ROWS ROWS_OF_CLIENT
#include "node/stats/stats_rows.def"
    }
}

struct slice
stats_slow_key(const struct stats_sink *s, struct slice key)
{
    struct slice rest = key_namespace_strip(s->worker->key_prefix, key);

    return rest.len > 0 ? rest : key; /* arguments are as the client has sent them */
}

bool
stats_shows_slow(const struct stats_sink *s, const char *word, struct slice key)
{
    if (!s->tenant || key.len == 0) {
        return true;
    }
    for (enum op op = 0; word && op < OPS; op++) {
        if (op_word(op) && strcmp(op_word(op), word) == 0) {
            return op_has(op, CMD_KEY) && tenant_reads(s->tenant, key);
        }
    }
    return false;
}

static void
slow_emit(struct stats_sink *s, const struct slow_commands_note *note)
{
    const char *word = note->op != OP_ERROR ? op_word(note->op) : NULL;
    char key[URI_TEXT_MAX(KEY_MAX) + 1];
    char primary[CLUSTER_NAME_MAX] = "";

    key[uri_encode(stats_slow_key(s, slice_of(note->key, note->key_len)), key)] = '\0';
    if (note->node != 0) {
        view_name(s->worker->view, note->node, primary);
    }
#define STATS_ROWS ROWS_OF_SLOW_COMMAND
#include "node/stats/stats_rows.def"
}

void
stats_slow_emit(struct stats_sink *s)
{
    struct slow_commands_note note[SLOW_COMMANDS_KEPT];
    unsigned count = slow_commands_list(s->worker->node, note);

#define STATS_ROWS ROWS_OF_SLOW
#include "node/stats/stats_rows.def"
    for (unsigned i = 0, rank = 0; i < count; i++) {
        if (stats_shows_slow(s, op_word(note[i].op), slice_of(note[i].key, note[i].key_len))) {
            stats_set_prefix(s, "%u", rank++);
            slow_emit(s, &note[i]);
        }
    }
}
