/*
 * cmd_aside.c - lists and restores quarantined data: `magpiectl aside` and `magpiectl restore`.
 *
 * Both read the files directly, so they must run on the node's machine, as root or as the node's
 * user. Tested in t/system/aside.py.
 */
#include "ctl/cli/copy_check.h"
#include "ctl/cli/copy_progress.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "disk/file_list.h"
#include "disk/recovery_scan.h"
#include "encoding/base64.h"
#include "proto/meta.h"

#include <stdio.h>
#include <time.h>

#define BATCH_BYTES   (256u << 10) /* sent before replies are read */
#define BATCH_RECORDS 1000u        /* the replies must fit into the socket buffers */
#define HOPELESS      10000u       /* give up after this many failures without a success */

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

/* Opens a directory. A bare quarantine folder name is relative to the server's data directory. */
static err_t
dir_open(struct subcommand_call *c, const char *name, struct buf *path, struct vfs **ret,
         struct err_detail *d)
{
    bool is_listed = !name || (strncmp(name, VFS_FOLDER, strlen(VFS_FOLDER)) == 0 &&
                               strchr(name, '/') == NULL);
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
    err_t e = dir_open(c, c->argc > 0 ? c->argv[0] : NULL, &path, &v, d);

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

/* -- restore ----------------------------------------------------------------------------------- */

struct restoring {
    struct text_client       *to; /* NULL in a dry run */
    int64_t                   now;   /* unix seconds */
    uint64_t                  count; /* upper bound of the record count */
    struct buf                out;
    unsigned                  sent; /* records in out */
    struct copy_progress      tally;
    struct copy_progress_line line;
    err_t                     error; /* the first fatal error */
    struct err_detail         detail;
    struct copy_check         check;
    bool                      is_damaged; /* the directory */
};

/* Sends the batch and reads the replies. */
static err_t
batch_send(struct restoring *r, struct err_detail *d)
{
    err_t e;

    if (r->sent == 0) {
        return ERR_OK;
    }
    e = buf_add(&r->out, "mn\r\n", 4) ? text_client_send(r->to, stat_query_of(&r->out), d)
                                      : err_set(d, ERR_NOMEM, "out of memory for requests");
    r->out.len = 0;
    e = e ? e : copy_check_settle(&r->check, r->to, &r->tally, d);
    r->sent = 0;
    if (!e && r->tally.failed > HOPELESS && r->tally.copied + r->tally.present == 0) {
        e = err_set(d, ERR_DENIED, "%s", r->check.complaint.text);
    }
    return e;
}

/* Appends "ms" in mode V (keeps newer versions). Returns false if the encoded key is too long. */
static bool
record_write(struct restoring *r, const struct record *record, bool *ret_short)
{
    char coded[BASE64_TEXT_LEN(KEY_MAX)];
    bool is_coded = record->key_binary || !meta_key_plain(record->key);
    struct slice key = record->key;
    size_t len;

    if (is_coded) {
        if (!base64_encode(record->key, coded, sizeof coded, &len) || len > KEY_MAX) {
            return false;
        }
        key = slice_of(coded, len);
    }
    *ret_short = !buf_printf(&r->out, "ms %.*s %zu MV E%llu F%u%s%s", (int)key.len, key.ptr,
                             record->value.len, (unsigned long long)record->version,
                             record->client_flags, is_coded ? " b" : "",
                             record->stale ? " I" : "") ||
                 (record->expires != 0 &&
                  !buf_printf(&r->out, " T%lld",
                              (long long)server_request_ttl(record->expires - r->now))) ||
                 !buf_add(&r->out, "\r\n", 2) ||
                 !buf_add(&r->out, record->value.ptr, record->value.len) ||
                 !buf_add(&r->out, "\r\n", 2) ||
                 !copy_check_add(&r->check, key, is_coded,
                                 record->expires != 0 ? record->expires - r->now : -1);
    return true;
}

static void
record_see(void *arg, const struct record *record)
{
    struct restoring *r = arg;
    bool is_short = false;

    if (r->error || record->tombstone) {
        return;
    }
    r->tally.bytes += record->value.len;
    if (!r->to) {
        r->tally.copied++;
    } else if (!record_write(r, record, &is_short)) {
        r->tally.failed++;
        (void)err_set(&r->check.complaint, ERR_RANGE,
                      "a key with blanks or control characters is too long to be sent");
    } else if (is_short) {
        r->error = err_set(&r->detail, ERR_NOMEM, "out of memory for requests");
    } else if (++r->sent == BATCH_RECORDS || r->out.len >= BATCH_BYTES) {
        r->error = batch_send(r, &r->detail);
        copy_progress_line_show(&r->line, &r->tally, r->count);
    }
}

static void
recall_tell(void *arg, const char *text)
{
    (void)arg;
    fprintf(stderr, "magpiectl: %s\n", text);
}

static err_t
dir_send(struct restoring *r, struct vfs *v, struct err_detail *d)
{
    struct datadir dir = { .vfs = v };
    struct recovery_scan_config config = {
        .dir = &dir, .now = r->now, .report = recall_tell, .arg = r
    };
    struct recovery_scan *recall = NULL;
    struct recovery_scan_sum sum;
    struct file_list files = { 0 };
    err_t e = datadir_check_formats(v, d);

    e = e ? e : file_list_read(v, &files, d);
    if (!e && files.count == 0) {
        e = err_set(d, ERR_UNKNOWN, "%s has no segments and no snapshots", v->path);
    }
    dir.node = e ? 0 : file_list_find_node(&files, v);
    e = e ? e : recovery_scan_open(&config, &recall, d);
    if (!e) {
        recovery_scan_get_sum(recall, &sum);
        r->count = sum.records;
    }
    while (!e && !r->error && recovery_scan_step(recall, record_see, r, &e, d)) {
    }
    if (!e && r->error) {
        *d = r->detail;
        e = r->error;
    }
    e = e ? e : batch_send(r, d);
    e = e || !r->to ? e : copy_check_run(&r->check, r->to, &r->tally, d);
    if (!e) {
        recovery_scan_get_sum(recall, &sum);
        r->is_damaged = sum.damaged > 0;
    }
    recovery_scan_free(recall);
    file_list_free(&files);
    return e;
}

err_t
cmd_aside_restore(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    bool is_dry = (c->given & SUBCOMMAND_DRY_RUN) != 0;
    struct restoring r = { .to = is_dry ? NULL : &c->link, .now = clock_now() / USEC_PER_SEC };
    struct buf path = { 0 };
    struct vfs *v = NULL;
    err_t e = is_dry ? ERR_OK : text_client_reopen(&c->link, d);

    copy_progress_line_begin(&r.line);
    e = e ? e : dir_open(c, c->argv[0], &path, &v, d);
    e = e || is_dry ? e : copy_check_open(&r.check, path.ptr, d);
    e = e ? e : dir_send(&r, v, d);
    copy_progress_line_clear(&r.line);
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        copy_progress_print(&r.tally, clock_nsec() - r.line.begin, is_dry);
    } else if (!e) {
        e = copy_progress_say(&r.tally, is_dry, d);
    }
    if (r.check.complaint.text[0] != '\0') {
        fprintf(stderr, "magpiectl: %s\n", r.check.complaint.text);
    }
    *ret = r.tally.failed > 0 ? SUBCOMMAND_FAILED : r.is_damaged ? SUBCOMMAND_NO : SUBCOMMAND_OK;
    copy_check_close(&r.check);
    vfs_close(v);
    buf_free(&path);
    buf_free(&r.out);
    return e;
}
