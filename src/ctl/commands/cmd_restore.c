/*
 * cmd_restore.c - loads a backup or a data directory into a server: `magpiectl restore`.
 *
 * The records of a directory keep their versions. The items of a backup are written as new ones,
 * so that an earlier flush_all does not apply to them, and only if the server lacks the key.
 * Tested in t/system/backup.py and aside.py.
 */
#include "ctl/cli/copy_target.h"
#include "ctl/cli/interrupt.h"
#include "ctl/commands/backup_stream.h"
#include "ctl/commands/commands.h"
#include "disk/backup_file.h"
#include "disk/file_list.h"
#include "disk/recovery_scan.h"

#include <errno.h>

#define BATCH_BYTES (256u << 10) /* of values that are sent before replies are read */
#define BATCH_ITEMS 1000u
#define HOPELESS    10000u /* give up after this many failures without a success */

struct restoring {
    struct subcommand_call *call;
    struct copy_target target;
    bool is_dry;
    struct slice prefix;
    uint64_t count;       /* upper bound of the items; 0: unknown */
    uint64_t batch_bytes; /* of values */
    struct copy_progress tally;
    struct copy_progress_line line;
    bool has_begun;  /* items may have been sent */
    bool is_damaged; /* the source */
    bool had_items;  /* the target */
    err_t error;     /* the first fatal error within a scan */
    struct err_detail detail;
};

/* -- the target -------------------------------------------------------------------------------- */

static err_t
target_open(struct restoring *r, const char *spare, struct err_detail *d)
{
    err_t e = r->is_dry ? ERR_OK : copy_target_greet(r->target.link, d);

    if (!e && !r->is_dry &&
        keylist_has_keys(&(struct keylist){ 0 }, r->target.link, &r->had_items, d)) {
        r->had_items = false; /* the server does not list its keys */
    }
    e = e || r->is_dry ? e : copy_target_connect(&r->target, d);
    e = e || r->is_dry ? e : copy_check_open(&r->target.check, spare, d);
    r->has_begun = !e;
    return e;
}

/* Sends the batch and reads the replies. */
static err_t
batch_send(struct restoring *r, struct err_detail *d)
{
    struct copy_progress *t = &r->tally;
    err_t e = copy_target_end_batch(&r->target, d);

    r->batch_bytes = 0;
    e = e ? e : copy_check_settle(&r->target.check, r->target.link, t, d);
    if (!e && t->failed - t->too_large > HOPELESS && t->copied + t->present == 0) {
        e = err_set(d, ERR_DENIED, "%s", r->target.check.complaint.text);
    }
    copy_progress_line_show(&r->line, t, r->count);
    return e || !interrupt_came() ? e : err_set(d, ERR_IO, "interrupted");
}

static bool
key_is_selected(const struct restoring *r, struct slice key)
{
    return key.len >= r->prefix.len && memcmp(key.ptr, r->prefix.ptr, r->prefix.len) == 0;
}

/* Counts an item, and completes *item but for its version. Returns false if it is not sent. */
static bool
item_select(struct restoring *r, const struct backup_file_item *from, struct copy_item *item)
{
    int64_t now = clock_wall() / USEC_PER_SEC;

    if (!key_is_selected(r, from->key)) {
        return false;
    }
    if (from->expires != 0 && from->expires <= now) {
        r->tally.gone++;
        r->tally.expired++;
        return false;
    }
    r->tally.bytes += from->size;
    r->tally.copied += r->is_dry;
    r->batch_bytes += from->size;
    keylist_key_set(&item->key, from->key, from->key_binary);
    item->size = from->size;
    item->flags = from->flags;
    item->ttl = from->expires != 0 ? from->expires - now : -1;
    return !r->is_dry;
}

static err_t
item_end(struct restoring *r, struct err_detail *d)
{
    err_t e = copy_target_end_item(&r->target, d);

    return e || (r->target.count < BATCH_ITEMS && r->batch_bytes < BATCH_BYTES) ? e
                                                                                : batch_send(r, d);
}

static err_t
target_finish(struct restoring *r, struct err_detail *d)
{
    err_t e = batch_send(r, d);

    return e || r->is_dry ? e : copy_check_run(&r->target.check, r->target.link, &r->tally, d);
}

/* -- a data directory -------------------------------------------------------------------------- */

static void
record_see(void *arg, const struct record *record)
{
    struct restoring *r = arg;
    const struct backup_file_item from = { .key = record->key,
                                           .key_binary = record->key_binary,
                                           .flags = record->client_flags,
                                           .size = (uint32_t)record->value.len,
                                           .expires = record->expires };
    struct copy_item item = { .version = record->version, .is_stale = record->stale };

    if (r->error || record->tombstone || !item_select(r, &from, &item)) {
        return;
    }
    err_t e = copy_target_begin_item(&r->target, &item, &r->detail);

    e = e ? e : copy_target_write(&r->target, record->value, &r->detail);
    r->error = e ? e : item_end(r, &r->detail);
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
        .dir = &dir, .now = clock_wall() / USEC_PER_SEC, .report = recall_tell, .arg = r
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
    e = e ? e : target_finish(r, d);
    if (!e) {
        recovery_scan_get_sum(recall, &sum);
        r->is_damaged = sum.damaged > 0;
    }
    recovery_scan_free(recall);
    file_list_free(&files);
    return e;
}

static err_t
dir_restore(struct restoring *r, struct subcommand_call *c, struct err_detail *d)
{
    struct buf path = { 0 };
    struct vfs *v = NULL;
    err_t e = cmd_aside_open(c, c->argv[0], &path, &v, d);

    e = e ? e : target_open(r, path.ptr, d);
    e = e ? e : dir_send(r, v, d);
    vfs_close(v);
    buf_free(&path);
    return e;
}

/* -- a backup ---------------------------------------------------------------------------------- */

/* Reads the whole file, counts the selected items and rewinds. */
static err_t
file_verify(struct restoring *r, const struct backup_stream *s, struct backup_file *f,
            struct err_detail *d)
{
    struct backup_file_info info;
    struct backup_file_item item;
    off_t start = ftello(s->file);
    bool some = true;
    err_t e = backup_file_open(f, s->file, s->name, &info, d);

    while (!e && !(e = backup_file_read_item(f, &item, &some, d)) && some) {
        r->count += key_is_selected(r, item.key);
        if (backup_file_is_drained(f)) {
            copy_progress_line_show(&r->line, NULL, r->count);
        }
    }
    backup_file_fini(f);
    return e || fseeko(s->file, start, SEEK_SET) == 0
               ? e
               : err_set(d, ERR_IO, "cannot rewind %.150s: %s", s->name, strerror(errno));
}

/* If the file fails within the value, the connection ends there, and the server drops the item. */
static err_t
item_send(struct restoring *r, struct backup_file *f, const struct copy_item *item,
          struct err_detail *d)
{
    struct slice part;
    err_t e = copy_target_begin_item(&r->target, item, d);

    while (!e && !(e = backup_file_read_value(f, &part, d)) && part.len > 0) {
        e = copy_target_write(&r->target, part, d);
    }
    return e ? e : item_end(r, d);
}

static err_t
file_send(struct restoring *r, const struct backup_stream *s, struct backup_file *f,
          struct err_detail *d)
{
    struct copy_item item = { .version = 0 };
    struct backup_file_info info;
    struct backup_file_item from;
    bool some = true;
    err_t e = backup_file_open(f, s->file, s->name, &info, d);

    /* Unlike those of a directory, these items get new versions. */
    e = e || r->is_dry ? e : cmd_regions_check_copy(r->call, d);
    e = e ? e : target_open(r, NULL, d);
    while (!e && !(e = backup_file_read_item(f, &from, &some, d)) && some) {
        e = item_select(r, &from, &item) ? item_send(r, f, &item, d) : ERR_OK;
        /* A TTL must not wait for a slow pipe. */
        e = e || !backup_file_is_drained(f) ? e : batch_send(r, d);
    }
    return e ? e : target_finish(r, d);
}

static err_t
file_restore(struct restoring *r, const char *path, struct err_detail *d)
{
    struct backup_stream s = { .file = NULL };
    struct backup_file f = { .items = 0 };
    err_t e = backup_stream_open(&s, path, d);

    e = e || !s.is_regular ? e : file_verify(r, &s, &f, d);
    e = e ? e : file_send(r, &s, &f, d);
    if (!e && f.is_partial) {
        copy_progress_line_clear(&r->line);
        fprintf(stderr, "magpiectl: %s is incomplete: it lacks keys that could not be read\n",
                s.name);
    }
    if (e && f.is_refused) {
        copy_progress_line_clear(&r->line);
        fprintf(stderr, "magpiectl: %s; %s\n", d->text,
                r->tally.copied > 0 && !r->is_dry ? "only the items before that were restored"
                                                  : "nothing was restored");
        r->is_damaged = true;
        e = ERR_OK;
    }
    backup_file_fini(&f);
    backup_stream_close(&s);
    return e;
}

err_t
cmd_restore_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *prefix = c->prefix ? c->prefix : "";
    struct restoring r = { .call = c,
                           .target = { .link = &c->link },
                           .is_dry = (c->given & SUBCOMMAND_DRY_RUN) != 0,
                           .prefix = slice_of(prefix, strlen(prefix)) };
    bool is_file = backup_stream_exists(c->argv[0]) ||
                   (backup_stream_is_missing(c->argv[0]) && !cmd_aside_is_listed(c->argv[0]));
    err_t e = copy_pace_parse(c->rate, &r.target.pace, d);

    copy_progress_line_begin(&r.line, is_file);
    e = e ? e : is_file ? file_restore(&r, c->argv[0], d) : dir_restore(&r, c, d);
    copy_progress_line_clear(&r.line);
    if (r.has_begun && (c->given & SUBCOMMAND_JSON) == 0) {
        copy_progress_print(&r.tally, clock_nsec() - r.line.begin, r.is_dry);
    } else if (r.has_begun && !e) {
        e = copy_progress_say(&r.tally, r.is_dry, d);
    }
    if (!e && r.tally.copied + r.tally.present + r.tally.gone + r.tally.failed == 0) {
        cmd_delete_prefix_hint(c->prefix);
    }
    if (is_file && (r.had_items || r.tally.present > 0)) {
        fprintf(stderr,
                "magpiectl: %s has kept the items that it had; they are outdated if the source has "
                "changed or deleted them; to rule that out, flush it and restore "
                "again\n",
                c->link.address);
    } else if (!is_file && !r.is_dry && r.tally.copied > 0) {
        fputs("magpiectl: keys that were deleted after these files were written may be back; "
              "remove those that must not be outdated with \"magpiectl delete --prefix\"\n",
              stderr);
    }
    if (r.target.check.complaint.text[0] != '\0') {
        fprintf(stderr, "magpiectl: %s\n", r.target.check.complaint.text);
    }
    *ret = r.tally.failed > 0 ? SUBCOMMAND_FAILED : r.is_damaged ? SUBCOMMAND_NO : SUBCOMMAND_OK;
    copy_target_close(&r.target);
    return e;
}
