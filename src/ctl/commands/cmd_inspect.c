/*
 * cmd_inspect.c - lists, verifies and dumps a data directory or a backup: `magpiectl inspect`.
 *
 * Read-only and takes no lock, so the node may be running. A write in progress does not count as
 * damage. Tested in t/system/persist.py and backup.py.
 */
#include "base/buf.h"
#include "ctl/cli/output.h"
#include "ctl/commands/backup_stream.h"
#include "ctl/commands/commands.h"
#include "disk/backup_file.h"
#include "disk/block_reader.h"
#include "disk/damage.h"
#include "disk/datadir.h"
#include "disk/file_list.h"
#include "disk/truncation.h"
#include "encoding/uri.h"
#include <stdio.h>
#include <time.h>

#define CHUNK 4096u /* bytes of a value that are encoded at once */
#define TIME_TEXT 32

struct inspect {
    struct vfs *vfs;
    uint64_t    node;     /* ID of the node that wrote the files */
    bool        is_whole; /* true if snapshot payloads are read too */
    bool        dumps, with_values;
    bool        has_json; /* true to print one JSON object per line */
    uint64_t    damaged;  /* number of problems found */
    bool        has_skipped; /* a file could not be opened, or has a format that it cannot read */
};

/* The summary of one file. */
struct tally {
    uint64_t blocks, records, notes;
    uint64_t end; /* offset after the last block or damaged range */
    bool     has_index;
};

static void
inspect_complain(struct inspect *i, const char *what)
{
    i->damaged++;
    fprintf(stderr, "magpiectl: %s\n", what);
}

/* -- records ----------------------------------------------------------------------------------- */

/* Prints percent-encoded text, in chunks because values may be long. */
static void
text_print(struct slice s)
{
    char text[URI_TEXT_MAX(CHUNK)];

    while (s.len > 0) {
        size_t n = s.len < CHUNK ? s.len : CHUNK;
        fwrite(text, 1, uri_encode(slice_of(s.ptr, n), text), stdout);
        s = slice_from(s, n);
    }
}

static void
entry_print(const struct entry *e, bool with_value)
{
    const struct record *r = &e->record;

    if (e->is_note) {
        printf("evicted hash=%016llx version=%llu\n", (unsigned long long)e->hash,
               (unsigned long long)e->version);
        return;
    }
    fputs(record_is_touch(r) ? "touched key=" : r->tombstone ? "deleted key=" : "record key=",
          stdout);
    text_print(r->key);
    printf(" version=%llu touches=%u exp=%lld", (unsigned long long)r->version, r->touches,
           r->expires != 0 ? (long long)r->expires : -1);
    if (!r->tombstone) {
        printf(" flags=%u size=%zu", r->client_flags, r->value.len);
    }
    if (with_value && !r->tombstone) {
        fputs(" value=", stdout);
        text_print(r->value);
    }
    putchar('\n');
}

/* Prints an entry as JSON. */
static err_t
entry_say(const struct entry *e, bool with_value)
{
    const struct record *r = &e->record;
    char text[24];
    struct output s;

    output_begin(&s);
    snprintf(text, sizeof text, "%llu",
             (unsigned long long)(e->is_note ? e->version : r->version));
    json_put_text(&s.json, "version", text);
    if (e->is_note) {
        snprintf(text, sizeof text, "%016llx", (unsigned long long)e->hash);
        json_put_text(&s.json, "evicted_hash", text);
        return output_end(&s, NULL);
    }
    stat_json_put_bytes(&s.json, "key", r->key);
    json_put_bool(&s.json, "deleted", r->tombstone && !record_is_touch(r));
    if (record_is_touch(r)) {
        json_put_bool(&s.json, "touched", true);
    }
    json_put_int(&s.json, "touches", r->touches);
    json_put_int(&s.json, "expires", r->expires != 0 ? (int64_t)r->expires : -1);
    if (!r->tombstone) {
        json_put_int(&s.json, "flags", r->client_flags);
        json_put_int(&s.json, "size", (int64_t)r->value.len);
    }
    if (with_value && !r->tombstone) {
        stat_json_put_bytes(&s.json, "value", r->value);
    }
    return output_end(&s, NULL);
}

/* Returns false if the payload contains an invalid entry. */
static bool
entries_take(struct inspect *i, struct slice payload, struct tally *t)
{
    struct entry e;

    while (payload.len > 0) {
        if (entry_read(&payload, &e) != BLOCK_OK) {
            return false;
        }
        t->notes += e.is_note;
        t->records += !e.is_note;
        if (e.is_note && e.removal.kind >= REMOVAL_NOTE_WORD) {
            continue; /* part of a filter, or a prefix: it names no key */
        }
        if (i->dumps && i->has_json) {
            if (entry_say(&e, i->with_values)) {
                inspect_complain(i, "out of memory; cannot print an entry");
            }
        } else if (i->dumps) {
            entry_print(&e, i->with_values);
        }
    }
    return true;
}

/* -- files ------------------------------------------------------------------------------------- */

/* Reads all blocks. Collects their offsets in *offsets to verify a snapshot's index. */
static err_t
blocks_take(struct inspect *i, struct block_reader *w, struct tally *t, struct damage_list *losses,
            struct buf *offsets)
{
    enum block_reader_found found;
    bool is_sound;

    while (!t->has_index && (found = block_reader_next(w)) != BLOCK_READER_END) {
        losses->synced = w->block.synced > losses->synced ? w->block.synced : losses->synced;
        t->end = (w->offset + w->bytes + BLOCK_ALIGN - 1) / BLOCK_ALIGN * BLOCK_ALIGN;
        is_sound = found == BLOCK_READER_BLOCK;
        if (is_sound && w->block.kind == BLOCK_INDEX) {
            uint64_t index_check = w->block.payload_check;
            t->has_index = true;
            is_sound = losses->count > 0 ||
                       (index_check == block_check(slice_of(offsets->ptr, offsets->len)) &&
                        (!i->is_whole || w->block.count == t->records));
            t->records = w->block.count;
        } else if (is_sound) {
            t->blocks++;
            is_sound = entries_take(i, w->payload, t);
            if (!buf_add(offsets, &w->offset, sizeof w->offset)) {
                return ERR_NOMEM;
            }
        }
        if ((!is_sound || w->is_mended) && !damage_add(losses, damage_found(w))) {
            return ERR_NOMEM;
        }
    }
    return ERR_OK;
}

static void
losses_print(struct inspect *i, const struct damage_list *losses, bool is_log, const char *name)
{
    struct err_detail text;

    for (size_t n = 0; n < losses->count; n++) {
        const struct damage *loss = &losses->list[n];
        if (is_log && damage_is_torn(losses, loss)) {
            fprintf(stderr, "magpiectl: %s, offset %llu: incomplete write of %llu bytes\n", name,
                    (unsigned long long)loss->offset, (unsigned long long)loss->bytes);
        } else {
            damage_describe(loss, name, &text);
            inspect_complain(i, text.text);
        }
    }
}

/* Formats Unix seconds; "?" if they are unknown. */
static void
time_format(int64_t seconds, char ret[TIME_TEXT])
{
    time_t time = (time_t)seconds;
    struct tm tm;

    if (seconds <= 0 || !gmtime_r(&time, &tm) ||
        strftime(ret, TIME_TEXT, "%Y-%m-%dT%H:%M:%SZ", &tm) == 0) {
        memcpy(ret, "?", sizeof "?");
    }
}

static err_t
tally_print(const struct inspect *i, const struct file_list_file *f, const struct block_reader *w,
            const char *name, const struct tally *t, struct err_detail *d)
{
    char when[TIME_TEXT];
    struct output s;

    time_format(w->head.created / USEC_PER_SEC, when);
    if (!i->has_json) {
        printf("%-21s %-20s %11llu %6llu %9llu %8llu\n", name, when, (unsigned long long)f->bytes,
               (unsigned long long)t->blocks, (unsigned long long)t->records,
               (unsigned long long)t->notes);
        return ERR_OK;
    }
    output_begin(&s);
    json_put_text(&s.json, "file", name);
    json_put_text(&s.json, "written", when);
    json_put_int(&s.json, "bytes", (int64_t)f->bytes);
    json_put_int(&s.json, "blocks", (int64_t)t->blocks);
    json_put_int(&s.json, "records", (int64_t)t->records);
    json_put_int(&s.json, "evicted", (int64_t)t->notes);
    json_put_int(&s.json, "format", w->head.is_compressed ? FILE_FORMAT : FILE_FORMAT_PLAIN);
    return output_end(&s, d);
}

static err_t
file_take(struct inspect *i, const struct file_list *files, size_t n, struct err_detail *d)
{
    const struct file_list_file *f = &files->list[n];
    struct file_head expected = f->head;
    bool is_log = f->head.kind == FILE_LOG, is_damaged;
    char name[DATADIR_NAME_MAX];
    struct damage_list losses = { 0 };
    struct buf offsets = { 0 };
    struct tally tally = { .end = FILE_HEAD };
    struct block_reader w;
    err_t e;

    expected.node = i->node;
    datadir_name(f->head.kind, f->head.number, false, name);
    e = block_reader_open(&w, i->vfs, name, &expected, f->bytes, &is_damaged, d);
    if (e) {
        return e;
    }
    w.heads_only = !is_log && !i->is_whole;
    if (i->dumps && !i->has_json) {
        printf("# %s\n", name);
    }
    if (is_damaged && f->bytes > 0 &&
        !damage_add(&losses, (struct damage){ 0, FILE_HEAD, w.error, false })) {
        e = ERR_NOMEM;
    }
    e = e ? e : blocks_take(i, &w, &tally, &losses, &offsets);
    if (!e && is_log && !truncation_look(&losses, tally.end, i->vfs, files, n)) {
        e = ERR_NOMEM;
    }
    losses_print(i, &losses, is_log, name);
    if (!e && !is_log && !tally.has_index) {
        (void)err_set(d, ERR_CORRUPT, "%s is incomplete: it has no index", name);
        inspect_complain(i, d->text);
    }
    if (!e && !i->dumps) {
        e = tally_print(i, f, &w, name, &tally, d);
    }
    damage_free(&losses);
    buf_free(&offsets);
    block_reader_close(&w);
    return e ? err_set(d, e, "out of memory for a list of damage") : ERR_OK;
}

/* An unreadable file counts as damage, and the scan continues. Skips files deleted meanwhile. */
static err_t
files_take(struct inspect *i, const struct file_list *files, struct err_detail *d)
{
    uint64_t last = 0;
    err_t e;

    for (size_t n = 0; n < files->count; n++) {
        const struct file_list_file *f = &files->list[n];
        if (n > 0 && n < files->segments && f->head.number > last + 1) {
            (void)err_set(d, ERR_CORRUPT, "segments %llu to %llu of the log are missing",
                          (unsigned long long)last + 1, (unsigned long long)f->head.number - 1);
            inspect_complain(i, d->text);
        }
        last = f->head.number;
        e = file_take(i, files, n, d);
        if (e == ERR_NOMEM) {
            return e;
        }
        if (e && e != ERR_UNKNOWN) {
            i->has_skipped = true;
            inspect_complain(i, d->text);
        }
    }
    return ERR_OK;
}

/* -- a backup ---------------------------------------------------------------------------------- */

/* Prints the item as a record without a version. */
static err_t
backup_item_dump(const struct inspect *i, struct backup_file *f,
                 const struct backup_file_item *item, struct err_detail *d)
{
    struct entry entry = { .record = { .client_flags = item->flags, .expires = item->expires } };
    struct buf bytes = { 0 };
    struct slice part = item->key;
    err_t e = ERR_OK;

    while (!e && part.len > 0) {
        e = buf_add(&bytes, part.ptr, part.len) ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory");
        part.len = 0;
        e = e || !i->with_values ? e : backup_file_read_value(f, &part, d);
    }
    if (!e) {
        entry.record.key = slice_of(bytes.ptr, item->key.len);
        entry.record.value = slice_of(bytes.ptr + item->key.len, item->size);
        if (!i->has_json) {
            entry_print(&entry, i->with_values);
        } else if (entry_say(&entry, i->with_values)) {
            e = err_set(d, ERR_NOMEM, "out of memory for the JSON");
        }
    }
    buf_free(&bytes);
    return e;
}

static err_t
backup_describe(const struct inspect *i, const struct backup_file *f,
                const struct backup_file_info *info, uint64_t expired, struct err_detail *d)
{
    struct slice prefix = slice_of(info->prefix, info->prefix_len);
    char when[TIME_TEXT];
    struct output s;

    time_format(info->created, when);
    if (!i->has_json) {
        printf("backup       format %u, written %s, undamaged\n", BACKUP_FILE_FORMAT, when);
        if (f->is_partial) {
            puts("incomplete   it lacks keys that could not be read");
        }
        if (prefix.len > 0) {
            fputs("prefix       ", stdout);
            text_print(prefix);
            putchar('\n');
        }
        printf("keys         %llu, of which %llu have expired\nvalues       %llu bytes\n"
               "file         %llu bytes\n", (unsigned long long)f->items,
               (unsigned long long)expired, (unsigned long long)f->value_bytes,
               (unsigned long long)f->offset);
        return ERR_OK;
    }
    output_begin(&s);
    json_put_int(&s.json, "format", BACKUP_FILE_FORMAT);
    json_put_text(&s.json, "written", when);
    stat_json_put_bytes(&s.json, "prefix", prefix);
    json_put_int(&s.json, "keys", (int64_t)f->items);
    json_put_int(&s.json, "expired", (int64_t)expired);
    json_put_int(&s.json, "bytes", (int64_t)f->value_bytes);
    json_put_int(&s.json, "file_bytes", (int64_t)f->offset);
    json_put_bool(&s.json, "complete", !f->is_partial);
    return output_end(&s, d);
}

/* Always reads and verifies the whole file. */
static err_t
backup_take(struct inspect *i, const char *path, enum subcommand_exit *ret, struct err_detail *d)
{
    int64_t now = clock_wall() / USEC_PER_SEC;
    struct backup_stream s = { .file = NULL };
    struct backup_file f = { .items = 0 };
    struct backup_file_info info;
    struct backup_file_item item;
    uint64_t expired = 0;
    bool some = true;
    err_t e = backup_stream_open(&s, path, d);

    e = e ? e : backup_file_open(&f, s.file, s.name, &info, d);
    while (!e && !(e = backup_file_read_item(&f, &item, &some, d)) && some) {
        expired += item.expires != 0 && item.expires <= now;
        e = i->dumps ? backup_item_dump(i, &f, &item, d) : ERR_OK;
    }
    e = e || i->dumps ? e : backup_describe(i, &f, &info, expired, d);
    if (e && f.is_refused) {
        inspect_complain(i, d->text);
        *ret = SUBCOMMAND_NO;
        e = ERR_OK;
    }
    backup_file_fini(&f);
    backup_stream_close(&s);
    return e;
}

err_t
cmd_inspect_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct inspect i = {
        .is_whole = (c->given & (SUBCOMMAND_VERIFY | SUBCOMMAND_DUMP)) != 0,
        .dumps = (c->given & SUBCOMMAND_DUMP) != 0,
        .with_values = (c->given & SUBCOMMAND_VALUES) != 0,
        .has_json = (c->given & SUBCOMMAND_JSON) != 0,
    };
    struct file_list files = { 0 };

    if (backup_stream_exists(c->argv[0]) || backup_stream_is_missing(c->argv[0])) {
        return backup_take(&i, c->argv[0], ret, d);
    }
    err_t e = vfs_open(c->argv[0], false, &i.vfs, d);

    if (e) {
        return e;
    }
    e = file_list_read(i.vfs, &files, d);
    if (!e && files.count == 0) {
        fprintf(stderr, "magpiectl: %s has no segments and no snapshots\n", c->argv[0]);
        *ret = SUBCOMMAND_NO;
    } else if (!e && !i.dumps && !i.has_json) {
        printf("%-21s %-20s %11s %6s %9s %8s\n", "file", "written", "bytes", "blocks", "records",
               "evicted");
    }
    i.node = e ? 0 : file_list_find_node(&files, i.vfs);
    e = e ? e : files_take(&i, &files, d);
    if (((c->given & SUBCOMMAND_VERIFY) != 0 && i.damaged > 0) || i.has_skipped) {
        *ret = SUBCOMMAND_NO;
    }
    file_list_free(&files);
    vfs_close(i.vfs);
    return e;
}
