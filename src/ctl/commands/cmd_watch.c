/*
 * cmd_watch.c - streams a node's events: `magpiectl watch`. Tested in t/system/ctl.py.
 */
#include "ctl/cli/screen.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/watch_all.h"
#include "encoding/sanitize.h"
#include "encoding/stat_json.h"
#include <stdio.h>

#define STANDARD "sysevents" /* default log */

void
cmd_watch_json(struct json *j, struct slice line)
{
    json_open(j, NULL, '{');
    while (line.len > 0) {
        struct slice word = slice_take(&line, ' '), value = word, name = slice_take(&value, '=');

        if (name.len < word.len && json_valid_text(word)) {
            stat_json_put_row(j, name, value);
        }
    }
    json_close(j, '}');
}

static err_t
line_print(const struct subcommand_call *c, struct slice line, struct err_detail *d)
{
    struct buf text = { 0 };
    struct json j = json_to(&text);

    if ((c->given & SUBCOMMAND_JSON) == 0) {
        printf("%.*s\n", (int)line.len, line.ptr);
        return ERR_OK;
    }
    cmd_watch_json(&j, line);
    if (!j.failed) {
        printf("%.*s\n", (int)text.len, text.ptr);
    }
    buf_free(&text);
    return j.failed ? err_set(d, ERR_NOMEM, "out of memory for a line") : ERR_OK;
}

/* Prints and consumes at most *left complete lines. */
static err_t
lines_print(const struct subcommand_call *c, struct buf *come, uint32_t *left, struct err_detail *d)
{
    struct slice rest = stat_query_of(come);
    const char *end;
    err_t e = ERR_OK;

    while (!e && *left > 0 && (end = rest.len > 0 ? memchr(rest.ptr, '\n', rest.len) : NULL)) {
        struct slice line = slice_of(rest.ptr, (size_t)(end - rest.ptr));

        rest = slice_from(rest, line.len + 1);
        line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
        sanitize_text(come->ptr + (line.ptr - come->ptr), line.len);
        e = line_print(c, line, d);
        *left -= *left < UINT32_MAX;
    }
    buf_shift(come, come->len - rest.len);
    fflush(stdout);
    return e                                  ? e
           : come->len > TEXT_CLIENT_LINE_MAX ? err_set(d, ERR_CORRUPT, "unterminated line")
                                              : e;
}

/* Leaves words unchanged if the user has named no log. */
static err_t
words_join(const struct subcommand_call *c, char *words, size_t size, struct err_detail *d)
{
    size_t len = 0;
    err_t e = ERR_OK;

    for (int i = 0; !e && i < c->argc; i++) {
        e = server_request_check(c->argv[i], "a log name", d);
        if (!e && len + strlen(c->argv[i]) + 2 > size) {
            e = err_set(d, ERR_INVALID, "too many logs to watch");
        }
        len += e ? 0 : (size_t)snprintf(words + len, size - len, "%s%s", len > 0 ? " " : "",
                                        c->argv[i]);
    }
    return e;
}

static err_t
watch_one(struct subcommand_call *c, const char *words, uint32_t left, struct err_detail *d)
{
    struct buf come = { 0 };
    struct slice part;
    struct screen live;
    err_t e = watch_all_subscribe(&c->link, words, d);

    if (e) {
        return e;
    }
    screen_begin(&live);
    /* Data received with the OK is already buffered, so poll() does not report it. */
    while (!e && left > 0 && !ferror(stdout)) {
        if (!text_client_has_more(&c->link)) {
            enum screen_event event = screen_wait(&live, c->link.link.fd, USEC_PER_SEC);

            if (event == SCREEN_QUIT) {
                break;
            }
            if (event == SCREEN_TIME) {
                continue;
            }
        }
        e = text_client_some(&c->link, TEXT_CLIENT_LINE_MAX, &part, d);
        if (!e && !buf_add(&come, part.ptr, part.len)) {
            e = err_set(d, ERR_NOMEM, "out of memory for a line");
        }
        e = e ? e : lines_print(c, &come, &left, d);
    }
    screen_end(&live);
    buf_free(&come);
    return e;
}

err_t
cmd_watch_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    char words[512] = STANDARD;
    struct buf cluster = { 0 };
    uint32_t left;
    err_t e = server_request_number(c->count, "count", 1, UINT32_MAX, UINT32_MAX, &left, d);

    (void)ret;
    e = e ? e : words_join(c, words, sizeof words, d);
    if (!e && (c->given & SUBCOMMAND_ALL) != 0) {
        e = cmd_cluster_rows(&c->link, &cluster, d);
    }
    if (!e && cluster.len > 0) {
        struct watch_all_job job = { .call = c, .logs = words, .count = left, .print = line_print };

        e = watch_all_run(&job, stat_query_of(&cluster), d);
    } else if (!e) {
        e = watch_one(c, words, left, d);
    }
    buf_free(&cluster);
    return e;
}
