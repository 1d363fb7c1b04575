/*
 * cmd_delete_prefix.c - deletes the keys with a prefix on all nodes: `magpiectl delete --prefix`.
 *
 * The server does the work, and reports its progress. Tested in t/cluster/walk.py.
 */
#include "base/num.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include "encoding/base64.h"
#include "types/limits.h"
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#define LOG_EVERY (5 * NSEC_PER_SEC) /* between two lines of progress without a terminal */

struct progress {
    bool is_terminal, is_shown;
    nsec_t logged_at;
};

/* Shows a line "STAT stage percent keys". */
static void
progress_show(struct progress *p, struct slice line)
{
    struct slice stage = server_request_word(line, 1), percent = server_request_word(line, 2);
    struct slice keys = server_request_word(line, 3);

    if (!p->is_terminal && clock_nsec() - p->logged_at < LOG_EVERY) {
        return;
    }
    p->logged_at = clock_nsec();
    p->is_shown = true;
    fprintf(stderr, "%s%.*s: %.*s %%, %.*s keys found%s", p->is_terminal ? "\r" : "",
            (int)stage.len, stage.ptr, (int)percent.len, percent.ptr, (int)keys.len, keys.ptr,
            p->is_terminal ? "\033[K" : "\n");
}

/* Writes the prefix in base64, so that it may have any bytes. */
static err_t
prefix_encode(const struct subcommand_call *c, char *out, size_t *ret_len, struct err_detail *d)
{
    struct slice prefix = slice_of(c->prefix, strlen(c->prefix));
    char raw[KEY_MAX];

    if ((c->given & SUBCOMMAND_BASE64) != 0 && prefix.len > 0) {
        if (!base64_decode(prefix, raw, sizeof raw, &prefix.len)) {
            return err_set(d, ERR_INVALID, "--prefix: expected base64 of 1 to %d bytes", KEY_MAX);
        }
        prefix.ptr = raw;
    }
    if (prefix.len == 0) {
        return err_set(d, ERR_INVALID, "--prefix is empty; \"flush\" deletes all keys");
    }
    if (prefix.len > KEY_MAX || !base64_encode(prefix, out, BASE64_TEXT_LEN(KEY_MAX), ret_len)) {
        return err_set(d, ERR_INVALID, "--prefix: a key has at most %d bytes", KEY_MAX);
    }
    return ERR_OK;
}

void
cmd_delete_prefix_hint(const char *prefix)
{
    size_t len = prefix ? strlen(prefix) : 0;

    if (len > 0 && prefix[len - 1] == '*') {
        fputs("magpiectl: a prefix is no pattern; its * stands for itself\n", stderr);
    }
    if (len > 0 && strchr(prefix, '%') != NULL) {
        fputs("magpiectl: \"prefixes\" shows % as %25 and unprintable bytes as %XX; "
              "--prefix takes the bytes themselves\n",
              stderr);
    }
}

static err_t
result_print(const struct subcommand_call *c, uint64_t count, struct err_detail *d)
{
    bool is_dry_run = (c->given & SUBCOMMAND_DRY_RUN) != 0;
    bool counts = (c->given & SUBCOMMAND_NO_COUNT) == 0;
    struct output o;

    if (count == 0) {
        cmd_delete_prefix_hint(c->prefix);
    }
    if ((c->given & SUBCOMMAND_JSON) == 0 && !counts) {
        puts("deleted");
        return ERR_OK;
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        printf("%s %" PRIu64 " key%s\n", is_dry_run ? "would delete" : "deleted", count,
               count == 1 ? "" : "s");
        return ERR_OK;
    }
    output_begin(&o);
    json_put_bool(&o.json, "dry_run", is_dry_run);
    if (counts) {
        json_put_int(&o.json, "keys", (int64_t)count);
    }
    return output_end(&o, d);
}

static err_t
prefix_delete(struct subcommand_call *c, struct err_detail *d)
{
    bool is_dry_run = (c->given & SUBCOMMAND_DRY_RUN) != 0;
    bool counts = (c->given & SUBCOMMAND_NO_COUNT) == 0;
    const char *option = is_dry_run ? " dry_run" : counts ? "" : " no_count";
    struct progress p = { .is_terminal = isatty(STDERR_FILENO), .logged_at = clock_nsec() };
    char coded[BASE64_TEXT_LEN(KEY_MAX)];
    struct slice line = { 0 };
    uint64_t count = 0;
    size_t len = 0;
    err_t e = prefix_encode(c, coded, &len, d);

    e = e ? e : text_client_reopen(&c->link, d);
    e = e ? e
          : server_request_line(&c->link, &line, d, "delete_prefix %.*s b progress%s", (int)len,
                                coded, option);
    while (!e && slice_is(server_request_word(line, 0), "STAT")) {
        progress_show(&p, line);
        e = text_client_text(&c->link, &line, d);
    }
    if (p.is_terminal && p.is_shown) {
        fputs("\r\033[K", stderr);
    }
    if (!e && (!slice_is(server_request_word(line, 0), is_dry_run ? "FOUND" : "DELETED") ||
               (counts && !num_parse_u64(server_request_word(line, 1), &count)))) {
        e = server_request_refuse(&c->link, line, d);
    }
    return e ? e : result_print(c, count, d);
}

err_t
cmd_delete_prefix_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    if ((c->prefix != NULL) == (c->argc > 0)) {
        return err_set(d, ERR_INVALID, "delete takes either a key or --prefix");
    }
    if (c->prefix == NULL && (c->given & SUBCOMMAND_DRY_RUN) != 0) {
        return err_set(d, ERR_INVALID, "--dry-run needs --prefix");
    }
    if ((c->given & SUBCOMMAND_NO_COUNT) &&
        (c->prefix == NULL || (c->given & SUBCOMMAND_DRY_RUN))) {
        return err_set(d, ERR_INVALID, "--no-count needs --prefix, and excludes --dry-run");
    }
    if (c->prefix != NULL) {
        return prefix_delete(c, d);
    }
    err_t e = text_client_reopen(&c->link, d);

    return e ? e : cmd_keys_delete(c, ret, d);
}
