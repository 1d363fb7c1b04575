/*
 * cmd_config.c - checks a configuration file or converts memcached's: `magpiectl config`.
 *
 * Tested in t/system/ctl.py and t/system/convert.py.
 */
#include "base/lines.h"
#include "crypto/keyring.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_choice.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/config_convert.h"
#include "ctl/commands/pools_check.h"
#include "net/listen_addr.h"
#include "settings/login_names.h"
#include <stdio.h>

static const struct text_table_column columns[] = {
    { "LINE", "line", .kind = TEXT_TABLE_NUMBER },
    { "ERROR", "error", .kind = TEXT_TABLE_TEXT },
    { "FILE", "file", .kind = TEXT_TABLE_TEXT },
};

static const struct text_table_column warning_columns[] = { { "WARNING", "warning",
                                                              .kind = TEXT_TABLE_TEXT } };

/* line 0: the error concerns the whole file. */
static void
wrong_add(struct text_table *wrong, const char *path, unsigned line, const struct err_detail *why)
{
    text_table_addf(wrong, "%.0u", line);
    text_table_add(wrong, slice_of(why->text, strlen(why->text)));
    text_table_add(wrong, slice_of(path, strlen(path)));
}

/* Checks the file cluster_keys, which only a process in a cluster reads. */
static void
keys_check(struct settings *s, const char *path, struct text_table *wrong,
           struct text_table *warnings)
{
    struct buf text = { 0 };
    struct err_detail why;
    struct keyring ring;

    if (server_request_path(s->cluster.cluster_keys, &text, &why)) {
        text_table_add(warnings, SLICE("cluster_keys cannot be read, so it is not checked"));
    } else if (keyring_parse(stat_query_of(&text), &ring, &why)) {
        wrong_add(wrong, s->cluster.cluster_keys, 0, &why);
    } else if (login_names_imply_tenant(s, ring.tenant, &why)) {
        wrong_add(wrong, path, 0, &why);
    }
    buf_free(&text);
}

/* Checks the pools and logins that the settings of the file at path name. */
static void
pools_check(const struct settings *s, const char *path, struct text_table *wrong,
            struct text_table *warnings)
{
    struct pools_check check = {
        .path = s->cluster.pools_file, .wrong = wrong, .warnings = warnings, .has_settings = true
    };
    struct buf text = { 0 }, users = { 0 };
    struct err_detail why;

    if (s->auth.auth_file[0] && server_request_path(s->auth.auth_file, &users, &why)) {
        text_table_add(warnings, SLICE("auth_file cannot be read, so users are not checked"));
    } else if (s->auth.auth_file[0] && login_names_check_file(stat_query_of(&users), &why)) {
        wrong_add(wrong, s->auth.auth_file, 0, &why);
    }
    if (check.path[0] != '\0' && server_request_path(check.path, &text, &why)) {
        wrong_add(wrong, path, 0, &why);
    } else {
        check.text = stat_query_of(&text);
        check.users = stat_query_of(&users);
        if (pools_check_run(&check, s) > 0 && s->auth.auth_file[0] == '\0') {
            text_table_add(warnings, SLICE("without auth_file, the pools' users are not checked"));
        }
    }
    buf_free(&text);
    buf_free(&users);
}

/* Checks each line and, if all are valid, the combination of settings. */
static void
text_check(const char *path, struct slice text, struct text_table *wrong,
           struct text_table *warnings)
{
    static struct settings s; /* too large for the stack */
    struct err_detail why;
    const char *warning;

    settings_defaults(&s);
    if (lines_begin(&text, &why)) {
        wrong_add(wrong, path, 0, &why);
        return;
    }
    if (pools_check_recognizes(text)) {
        struct pools_check check = { path, text, SLICE(""), wrong, warnings, false };

        if (pools_check_run(&check, &s) > 0) {
            text_table_add(warnings, SLICE("to check the users too, name the configuration file"));
        }
        return;
    }
    for (unsigned line = 1; text.len > 0; line++) {
        if (settings_parse_line(&s, lines_take(&text), &why)) {
            wrong_add(wrong, path, line, &why);
        }
    }
    if (wrong->cells == 0 && (settings_check(&s, &why) || settings_refuse(&s, &why) ||
                              listen_addr_check(s.net.listen, &why))) {
        wrong_add(wrong, path, 0, &why);
    }
    if (wrong->cells == 0 && settings_has_cluster(&s) && s.cluster.cluster_keys[0] != '\0') {
        keys_check(&s, path, wrong, warnings);
    }
    if (s.cluster.pools_file[0] || s.auth.operators[0] || s.auth.auth_file[0]) {
        pools_check(&s, path, wrong, warnings);
    }
    for (unsigned i = 0; wrong->cells == 0 && (warning = settings_warning(&s, i)) != NULL; i++) {
        text_table_add(warnings, slice_of(warning, strlen(warning)));
    }
}

/* Uses the FILE:LINE: format of compilers, which editors can parse. */
static void
wrong_print(const char *path, const struct text_table *wrong, const struct text_table *warnings)
{
    const char *cell = wrong->text.ptr;

    for (size_t i = 0; i + 3 <= wrong->cells; i += 3) {
        const char *what = cell + strlen(cell) + 1, *file = what + strlen(what) + 1;

        fprintf(stderr, "%s:%s%s %s\n", file, cell, *cell != '\0' ? ":" : "", what);
        cell = file + strlen(file) + 1;
    }
    cell = warnings->text.ptr;
    for (size_t i = 0; i < warnings->cells; i++) {
        fprintf(stderr, "%s: warning: %s\n", path, cell);
        cell += strlen(cell) + 1;
    }
}

/* Prints the converted file, or the first error and no settings at all. */
static err_t
file_convert(const struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *path = c->argv[1];
    struct buf text = { 0 }, out = { 0 };
    struct err_detail why;
    struct output s;
    unsigned line;
    err_t e = server_request_path(path, &text, d);

    if (e) {
        goto out;
    }
    *ret = config_convert_text(stat_query_of(&text), &out, &line, &why) ? SUBCOMMAND_NO
                                                                        : SUBCOMMAND_OK;
    if ((c->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        json_put_text(&s.json, "file", path);
        json_put_bool(&s.json, "ok", *ret == SUBCOMMAND_OK);
        if (*ret == SUBCOMMAND_OK) {
            stat_json_put_bytes(&s.json, "config", stat_query_of(&out));
        } else {
            json_put_int(&s.json, "line", line);
            json_put_text(&s.json, "error", why.text);
        }
        e = output_end(&s, d);
    } else if (*ret == SUBCOMMAND_OK) {
        output_plain(stat_query_of(&out));
    } else if (line > 0) {
        fprintf(stderr, "%s:%u: %s\n", path, line, why.text);
    } else {
        fprintf(stderr, "%s: %s\n", path, why.text);
    }
out:
    buf_free(&text);
    buf_free(&out);
    return e;
}

static err_t
file_check(const struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct text_table wrong = TABLE(columns), warnings = TABLE(warning_columns);
    struct buf text = { 0 };
    struct output s;
    err_t e;

    e = server_request_path(c->argv[1], &text, d);
    if (!e) {
        text_check(c->argv[1], stat_query_of(&text), &wrong, &warnings);
        *ret = wrong.cells > 0 ? SUBCOMMAND_NO : SUBCOMMAND_OK;
        if ((c->given & SUBCOMMAND_JSON) != 0) {
            output_begin(&s);
            json_put_text(&s.json, "file", c->argv[1]);
            json_put_bool(&s.json, "ok", wrong.cells == 0);
            text_table_json(&s.json, "errors", &wrong);
            text_table_json(&s.json, "warnings", &warnings);
            e = output_end(&s, d);
        } else {
            wrong_print(c->argv[1], &wrong, &warnings);
        }
    }
    if (!e && (wrong.failed || warnings.failed)) {
        e = err_set(d, ERR_NOMEM, "out of memory for the errors");
    }
    text_table_free(&wrong);
    text_table_free(&warnings);
    buf_free(&text);
    return e;
}

err_t
cmd_config_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *what = c->argv[0];
    bool converts = strcmp(what, "convert") == 0, sets = strcmp(what, "set") == 0;

    if (sets || strcmp(what, "get") == 0 || strcmp(what, "diff") == 0) {
        bool changes_one_node = sets && (c->given & SUBCOMMAND_ALL) == 0;
        err_t e = server_choice_open(c, changes_one_node ? USE_LATER_ONE : USE_LATER, d);

        if (e) {
            return e;
        }
    }
    if (strcmp(what, "get") == 0) {
        return cmd_config_live_get(c, ret, d);
    }
    if (sets) {
        return cmd_config_live_set(c, ret, d);
    }
    if (strcmp(what, "diff") == 0) {
        return cmd_config_live_diff(c, ret, d);
    }
    if (!converts && strcmp(what, "check") != 0) {
        return err_set(d, ERR_INVALID, "config %s: expected get, set, diff, check or convert",
                       what);
    }
    if (c->argc != 2 || (c->given & SUBCOMMAND_ALL) != 0) {
        return err_set(d, ERR_INVALID, "usage: config %s FILE", what);
    }
    return converts ? file_convert(c, ret, d) : file_check(c, ret, d);
}
