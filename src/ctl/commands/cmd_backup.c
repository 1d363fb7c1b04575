/*
 * cmd_backup.c - writes the items of a running node or cluster to a file: `magpiectl backup`.
 *
 * It lists the keys first, and then reads them through the one server, so each value comes from its
 * primary. A read may miss although the key exists, for example during a failover. So a key counts
 * as gone only if "me" says so too, which fails instead of missing.
 * Tested in t/system/backup.py and t/cluster/cluster_backup.py.
 */
#include "ctl/cli/copy_pace.h"
#include "ctl/cli/copy_source.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/backup_stream.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/key_census.h"
#include "disk/backup_file.h"

#include <signal.h>

#define TRIES    9                   /* consecutive reads of a batch without progress */
#define TRY_WAIT (NSEC_PER_SEC / 32) /* initial backoff; doubles with each retry */

struct backup {
    struct backup_stream stream;
    struct backup_file file;
    struct key_census census;
    struct copy_source source;
    struct copy_pace pace;
    int64_t asked;    /* Unix seconds at which the batch was requested */
    uint64_t missing; /* keys that were listed, and absent later */
    struct copy_progress tally;
    struct copy_progress_line line;
    struct err_detail complaint; /* the first error for a single key of the batch */
};

/* -- items ------------------------------------------------------------------------------------- */

static err_t
interrupt_check(struct err_detail *d)
{
    return interrupt_came() ? err_set(d, ERR_IO, "interrupted") : ERR_OK;
}

static err_t
value_write(void *arg, struct slice part, struct err_detail *d)
{
    struct backup *b = arg;
    err_t e = backup_file_write_value(&b->file, part, d);

    copy_pace_wait(&b->pace, part.len);
    return e ? e : interrupt_check(d);
}

static err_t
item_write(struct backup *b, const struct copy_item *item, struct err_detail *d)
{
    char room[KEY_MAX];
    const struct backup_file_item saved = { .key = keylist_key_bytes(&item->key, room),
                                            .key_binary = item->key.form == KEYLIST_BASE64,
                                            .flags = (uint32_t)item->flags,
                                            .size = item->size,
                                            .expires = item->ttl < 0 ? 0 : b->asked + item->ttl };

    if (saved.key.len == 0 || item->flags > UINT32_MAX) {
        return err_set(d, ERR_CORRUPT, "%s has sent an invalid key, or flags beyond 32 bits",
                       b->source.link->address);
    }
    err_t e = backup_file_write_item(&b->file, &saved, d);

    b->tally.copied++;
    b->tally.bytes += item->size;
    copy_pace_wait(&b->pace, saved.key.len);
    return e ? e : copy_source_value(&b->source, item->size, value_write, b, d);
}

/* Reads the batch's items into the file. The keys without an item stay in the batch. */
static err_t
batch_read(struct backup *b, struct err_detail *d)
{
    struct copy_source *s = &b->source;
    unsigned left = 0;

    b->asked = clock_wall() / USEC_PER_SEC;
    err_t e = copy_source_ask(s, d);

    for (unsigned i = 0; !e && i < s->count; i++) {
        enum copy_source_answer answer;
        struct copy_item item;

        if ((e = copy_source_answer(s, &s->keys[i], &answer, &item, d))) {
            break;
        }
        if (answer == COPY_SOURCE_ITEM) {
            e = item_write(b, &item, d);
        } else if (answer == COPY_SOURCE_INVALID) {
            b->tally.gone++;
            e = copy_source_value(s, item.size, NULL, NULL, d);
        } else {
            s->keys[left++] = s->keys[i];
        }
    }
    s->count = left;
    return e;
}

/* Drops the keys from the batch that are certainly absent, or that the server cannot address. */
static err_t
batch_confirm(struct backup *b, struct err_detail *d)
{
    struct copy_source *s = &b->source;
    struct buf ask = { 0 };
    struct slice line;
    unsigned left = 0;
    err_t e = ERR_OK;

    for (unsigned i = 0; !e && i < s->count; i++) {
        if (!buf_printf(&ask, "me %.*s%s\r\n", (int)s->keys[i].len, s->keys[i].text,
                        keylist_key_flag(&s->keys[i]))) {
            e = err_set(d, ERR_NOMEM, "out of memory for requests");
        }
    }
    e = e || ask.len == 0 ? e : text_client_send(s->link, slice_of(ask.ptr, ask.len), d);
    for (unsigned i = 0; !e && i < s->count && !(e = text_client_line(s->link, &line, d)); i++) {
        if (slice_is(line, "EN")) {
            b->tally.gone++;
            b->missing++;
        } else if (s->keys[i].len > KEY_MAX &&
                   slice_is(server_request_word(line, 0), "CLIENT_ERROR")) {
            b->tally.failed++;
        } else {
            s->keys[left++] = s->keys[i];
        }
    }
    s->count = left;
    buf_free(&ask);
    return e;
}

/* Repeats the reads until each key of the batch is saved or gone. */
static err_t
batch_save(struct backup *b, struct err_detail *d)
{
    struct copy_source *s = &b->source;

    for (unsigned tries = 0; tries < TRIES;) {
        unsigned before = s->count;

        b->complaint.text[0] = '\0';
        err_t e = batch_read(b, d);

        e = e ? e : batch_confirm(b, d);
        e = e ? e : interrupt_check(d);
        if (e || s->count == 0) {
            return e;
        }
        tries = s->count < before ? 0 : tries + 1;
        copy_pace_sleep(tries > 0 && tries < TRIES ? TRY_WAIT << (tries - 1) : 0);
    }
    return b->complaint.text[0] != '\0'
               ? err_set(d, ERR_IO, "%s", b->complaint.text)
               : err_set(d, ERR_IO,
                         "%s does not return the values of %u keys; check its log for "
                         "errors of flash",
                         s->link->address, s->count);
}

/* -- the whole backup -------------------------------------------------------------------------- */

static bool
backup_is_partial(const struct backup *b)
{
    return b->tally.failed > 0 || b->census.is_partial;
}

static err_t
backup_write(struct backup *b, struct subcommand_call *c, struct err_detail *d)
{
    struct backup_file_info info = { .created = clock_wall() / USEC_PER_SEC };
    const char *spare = b->stream.is_regular ? b->stream.folder : NULL;
    err_t e = text_client_reopen(&c->link, d);

    info.prefix_len = (uint8_t)(c->prefix ? strlen(c->prefix) : 0);
    memcpy(info.prefix, c->prefix ? c->prefix : "", info.prefix_len);
    e = e ? e : key_census_take(&b->census, c, spare, &b->line, d);
    e = e ? e : text_client_reopen(&c->link, d); /* it has been idle during the sort */
    e = e ? e : copy_source_open(&b->source, &c->link, &b->complaint, d);
    e = e ? e : backup_file_create(&b->file, b->stream.file, b->stream.name, &info, d);
    b->tally.failed = b->census.list.odd;
    while (!e && !(e = copy_source_fill(&b->source, &b->census.list, d)) && b->source.count > 0) {
        e = batch_save(b, d);
        copy_progress_line_show(&b->line, &b->tally, b->census.list.count);
    }
    /* Clients delete keys, and keys expire. But a failure must not pass for that. */
    e = e || b->missing == 0 ? e : key_census_confirm(&b->census, c, d);
    e = e ? e : backup_file_finish(&b->file, backup_is_partial(b), d);
    if (backup_is_partial(b) || b->tally.copied == 0) {
        backup_stream_divert(&b->stream);
    }
    return e ? e : backup_stream_commit(&b->stream, d);
}

/* Lets a signal or a file size limit end the backup in order, so that no temporary file stays. */
static void
signals_catch(void)
{
    struct sigaction hangup;

    sigaction(SIGHUP, NULL, &hangup);
    interrupt_catch();
    if (hangup.sa_handler == SIG_IGN) { /* nohup */
        sigaction(SIGHUP, &hangup, NULL);
    }
    signal(SIGXFSZ, SIG_IGN);
}

static void
summary_print(const struct backup *b, FILE *out)
{
    fprintf(out, "saved        %llu\n", (unsigned long long)b->tally.copied);
    fprintf(out, "gone         %llu, expired, deleted or evicted meanwhile\n",
            (unsigned long long)b->tally.gone);
    fprintf(out, "failed       %llu\n", (unsigned long long)b->tally.failed);
    fprintf(out, "values       %llu bytes in %.1f s\n", (unsigned long long)b->tally.bytes,
            (double)(clock_nsec() - b->line.begin) / (double)NSEC_PER_SEC);
    fprintf(out, "file         %llu bytes\n", (unsigned long long)b->file.offset);
}

static err_t
summary_say(const struct backup *b, FILE *out, struct err_detail *d)
{
    struct output s;

    output_begin(&s);
    json_put_int(&s.json, "saved", (int64_t)b->tally.copied);
    json_put_int(&s.json, "gone", (int64_t)b->tally.gone);
    json_put_int(&s.json, "failed", (int64_t)b->tally.failed);
    json_put_int(&s.json, "bytes", (int64_t)b->tally.bytes);
    json_put_int(&s.json, "file_bytes", (int64_t)b->file.offset);
    json_put_int(&s.json, "absent_nodes", b->census.absent);
    json_put_bool(&s.json, "complete", !backup_is_partial(b));
    json_put_bool(&s.json, "kept_earlier", b->stream.is_diverted);
    return output_end_to(&s, out, d);
}

static err_t
backup_report(const struct backup *b, bool is_json, enum subcommand_exit *ret, struct err_detail *d)
{
    FILE *out = b->stream.is_standard ? stderr : stdout;

    if (b->census.absent > 0) {
        fprintf(stderr, "magpiectl: not serving: %s; %s\n", b->census.absent_names,
                b->census.is_partial ? "the backup lacks the keys that no other node has"
                                     : "their keys were read from the replicas");
    }
    if (b->tally.failed > 0) {
        fprintf(stderr,
                "magpiectl: the backup lacks %llu keys: the server cannot return them, "
                "because they are too long for base64\n",
                (unsigned long long)b->tally.failed);
    }
    if (b->stream.is_diverted) {
        fprintf(stderr, "magpiectl: the backup is %s, so %s stays as it was; the new file is %s\n",
                backup_is_partial(b) ? "incomplete" : "empty", b->stream.name, b->stream.path);
    }
    *ret = b->tally.failed > 0                             ? SUBCOMMAND_FAILED
           : b->census.is_partial || b->stream.is_diverted ? SUBCOMMAND_NO
                                                           : SUBCOMMAND_OK;
    if (is_json) {
        return summary_say(b, out, d);
    }
    summary_print(b, out);
    return ERR_OK;
}

err_t
cmd_backup_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct backup b = { .asked = 0 };
    err_t e = copy_pace_parse(c->rate, &b.pace, d);

    if (!e && c->prefix && strlen(c->prefix) > KEY_MAX) {
        e = err_set(d, ERR_INVALID, "--prefix: longer than the %d bytes of a key", KEY_MAX);
    }
    if (!c->session->in_shell && strcmp(c->argv[0], "-") != 0) {
        signals_catch();
    }
    e = e ? e : backup_stream_create(&b.stream, c->argv[0], d);
    if (!e) {
        copy_progress_line_begin(&b.line, true);
        e = backup_write(&b, c, d);
        copy_progress_line_clear(&b.line);
        if (e) {
            struct err_detail why = *d;

            e = err_set(d, e, "%.200s; the backup has failed", why.text);
        }
    }
    if (!e && b.census.list.count == 0) {
        cmd_delete_prefix_hint(c->prefix);
    }
    e = e ? e : backup_report(&b, (c->given & SUBCOMMAND_JSON) != 0, ret, d);
    backup_stream_close(&b.stream);
    backup_file_fini(&b.file);
    copy_source_close(&b.source);
    key_census_fini(&b.census);
    return e;
}
