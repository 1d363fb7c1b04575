/*
 * cmd_aside.c - finds and lists quarantined data: `magpiectl aside`.
 *
 * It reads the files directly, so it must run on the node's machine, as root or as the node's
 * user. Tested in t/system/aside.py.
 */
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "disk/datadir.h"
#include "disk/quarantine.h"

#include <stdio.h>
#include <time.h>

/* -- paths ------------------------------------------------------------------------------------- */

/* Appends the path of the server's data directory. */
static err_t
dir_ask(struct subcommand_call *c, struct buf *path, struct err_detail *d)
{
    struct buf rows = { 0 };
    struct slice dir = { 0 };
    err_t e = c->link.link.fd > 0 ? ERR_OK : text_client_reopen(&c->link, d);

    e = e ? e : stat_query_ask(&c->link, "stats persist", &rows, d);
    if (!e) {
        dir = stat_rows_find(stat_query_of(&rows), "data_dir");
        e = dir.len == 0 ? err_set(d, ERR_UNKNOWN, "%s has no data directory", c->link.address)
            : buf_add(path, dir.ptr, dir.len) ? ERR_OK
                                              : err_set(d, ERR_NOMEM, "out of memory for a path");
    }
    buf_free(&rows);
    return e;
}

bool
cmd_aside_is_listed(const char *name)
{
    return strncmp(name, VFS_FOLDER, strlen(VFS_FOLDER)) == 0 && strchr(name, '/') == NULL;
}

err_t
cmd_aside_open(struct subcommand_call *c, const char *name, struct buf *path, struct vfs **ret,
               struct err_detail *d)
{
    bool is_listed = !name || cmd_aside_is_listed(name);
    err_t e = is_listed ? dir_ask(c, path, d) : ERR_OK;

    if (!e && !(buf_printf(path, "%s%s", is_listed && name ? "/" : "", name ? name : "") &&
                buf_add(path, "", 1))) {
        e = err_set(d, ERR_NOMEM, "out of memory for a path");
    }
    return e ? e : vfs_open(path->ptr, false, ret, d);
}

/* -- the list ---------------------------------------------------------------------------------- */

static const struct text_table_column columns[] = {
    { "FOLDER", "folder", .kind = TEXT_TABLE_TEXT },
    { "SIZE", "bytes", .kind = TEXT_TABLE_BYTES },
    { "SET ASIDE", "time", TEXT_TABLE_TEXT, .spare = 2 }, /* FOLDER tells it too */
    { "REASON", "because", TEXT_TABLE_TEXT, .spare = 1 },
};

static void
table_add_aside(struct text_table *t, const struct quarantine *a)
{
    const char *text = quarantine_text(a->why);
    time_t at = (time_t)a->time;
    char when[32] = "-";
    struct tm tm;

    if (a->time > 0 && gmtime_r(&at, &tm)) {
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
    }
    text_table_add(t, slice_of(a->name, strlen(a->name)));
    text_table_addf(t, "%llu", (unsigned long long)a->bytes);
    text_table_add(t, slice_of(when, strlen(when)));
    text_table_add(t, slice_of(text, strlen(text)));
}

err_t
cmd_aside_list(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct text_table table = TABLE(columns);
    struct quarantine_folders there = { 0 };
    struct buf path = { 0 };
    struct vfs *v = NULL;
    struct output s;
    err_t e = cmd_aside_open(c, c->argc > 0 ? c->argv[0] : NULL, &path, &v, d);

    (void)ret;
    e = e ? e : quarantine_list(v, &there, d);
    for (size_t i = 0; i < there.count; i++) {
        table_add_aside(&table, &there.list[i]);
    }
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        json_put_text(&s.json, "directory", path.ptr);
        text_table_json(&s.json, "folders", &table);
        e = output_end(&s, d);
    } else if (!e && there.count == 0) {
        printf("nothing is set aside in %s\n", path.ptr);
    } else if (!e) {
        e = output_list(&table, d);
        printf("\nRestore a folder with \"magpiectl restore %s/FOLDER\", or delete it with \"rm "
               "-r\".\n",
               path.ptr);
    }
    quarantine_free(&there);
    text_table_free(&table);
    vfs_close(v);
    buf_free(&path);
    return e;
}
