/*
 * cmd_stats.c - implements stats, for one node or all. Tested in t/system/ctl.py.
 */
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include <stdio.h>
#include <stdlib.h>

#define COLUMN_MIN 8 /* width of a node's column that is tried first */

/* -- stats of one node ------------------------------------------------------------------------- */

static err_t
stats_of_one(struct subcommand_call *c, const char *line, struct err_detail *d)
{
    struct buf rows = { 0 };
    struct slice text;
    struct output s;
    err_t e = stat_query_ask(&c->link, line, &rows, d);

    text = stat_query_of(&rows);
    if (!e && (c->given & SUBCOMMAND_JSON) == 0) {
        struct slice name, value;

        while (stat_rows_next(&text, &name, &value)) {
            printf("%.*s %.*s\n", (int)name.len, name.ptr, (int)value.len, value.ptr);
        }
    } else if (!e) {
        output_begin(&s);
        json_put_text(&s.json, "client", c->link.address);
        stat_json_put_rows(&s.json, "stats", text);
        e = output_end(&s, d);
    }
    buf_free(&rows);
    return e;
}

/* -- stats of all nodes, side by side ---------------------------------------------------------- */

static bool
one_is_replaced(const struct member_reply *one)
{
    return member_list_is_replaced(&one->member);
}

/* Leaves only the members that were asked. */
static void
all_drop_skipped(struct member_poll *a)
{
    size_t kept = 0;

    for (size_t i = 0; i < a->count; i++) {
        if (!a->reply[i].is_skipped) {
            a->reply[kept++] = a->reply[i];
        }
    }
    a->count = kept;
}

static err_t
all_say(const struct member_poll *a, struct err_detail *d)
{
    struct output s;

    output_begin(&s);
    json_open(&s.json, "nodes", '[');
    for (size_t i = 0; i < a->count; i++) {
        const struct member_reply *one = &a->reply[i];

        json_open(&s.json, NULL, '{');
        json_put_string(&s.json, "node", one->member.id);
        json_put_text(&s.json, "client", one->client);
        json_put_text(&s.json, "name", one->name);
        if (one->error) {
            json_put_text(&s.json, "error", one->why.text);
        } else {
            stat_json_put_rows(&s.json, "stats", stat_lists_find(&one->first, a->commands));
        }
        json_close(&s.json, '}');
    }
    json_close(&s.json, ']');
    return output_end(&s, d);
}

/* Fills a table with one column for each of the nodes. rows determines the rows. */
static void
all_fill(struct text_table *t, const struct member_reply *one, struct slice rows)
{
    struct slice name, value;

    while (stat_rows_next(&rows, &name, &value)) {
        char text[128];

        snprintf(text, sizeof text, "%.*s", (int)name.len, name.ptr);
        text_table_add(t, name);
        for (size_t i = 0; i + 1 < t->columns; i++) {
            text_table_add(t, stat_rows_find(stat_query_of(&one[i].first), text));
        }
    }
}

/* Prints one column per node, in as many tables as the terminal's width needs. The first node that
 * replied determines the rows. */
static err_t
all_list(const struct member_poll *a, struct err_detail *d)
{
    struct text_table_column *column = calloc(a->count + 1, sizeof *column);
    struct slice rows = SLICE("");
    size_t room = text_table_room(), most = room / COLUMN_MIN + 1;
    err_t e = column ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the table");

    for (size_t i = 0; column && i < a->count; i++) {
        column[i + 1] =
            (struct text_table_column){ .title = a->reply[i].name, .kind = TEXT_TABLE_NUMBER };
        rows = rows.len > 0 ? rows : stat_lists_find(&a->reply[i].first, a->commands);
    }
    for (size_t first = 0, count; column && !e && first < a->count; first += count) {
        struct text_table t = { .column = column + first };

        /* It replaces the column of a node that is printed already. */
        column[first] = (struct text_table_column){ .title = "NAME", .kind = TEXT_TABLE_TEXT };
        count = a->count - first < most ? a->count - first : most;
        for (;; count--) {
            t.columns = count + 1;
            all_fill(&t, a->reply + first, rows);
            if (count == 1 || text_table_width(&t) <= room) {
                break;
            }
            text_table_free(&t);
        }
        fputs(first > 0 ? "\n" : "", stdout);
        e = output_list(&t, d);
        text_table_free(&t);
    }
    free(column);
    return e;
}

err_t
cmd_stats_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *about = c->argc > 0 ? c->argv[0] : "";
    const char *more = c->argc > 1 ? c->argv[1] : "";
    char line[256];
    struct member_poll all = { .link = &c->link, .connector = &c->members,
                               .timeout = c->link.timeout, .skips = one_is_replaced,
                               .commands = line, .is_full = true };
    struct buf cluster = { 0 };
    err_t e;

    if (snprintf(line, sizeof line, "stats%s%s%s%s", *about ? " " : "", about, *more ? " " : "",
                 more) >= (int)sizeof line ||
        strpbrk(line, "\r\n")) {
        return err_set(d, ERR_INVALID, "unknown statistics group");
    }
    if (strcmp(line, "stats detail dump") == 0) {
        return cmd_stats_detail_dump(c, ret, d);
    }
    if ((c->given & SUBCOMMAND_ALL) == 0) {
        return stats_of_one(c, line, d);
    }
    if (strchr(line, ',')) { /* it would separate two commands */
        return err_set(d, ERR_UNKNOWN, "unknown statistics group");
    }
    e = cmd_cluster_rows(&c->link, &cluster, d);
    all.cluster = stat_query_of(&cluster);
    e = e ? e : member_poll_run(&all, d);
    e = e ? e : member_poll_check_asked(&all, d);
    all_drop_skipped(&all);
    e = e ? e : (c->given & SUBCOMMAND_JSON) != 0 ? all_say(&all, d) : all_list(&all, d);
    for (size_t i = 0; !e && i < all.count; i++) {
        if (all.reply[i].error) {
            const struct member_reply *one = &all.reply[i];

            /* The server names a member by its cluster port. */
            fprintf(stderr, "magpiectl: %s%s%s\n", one->is_direct ? "" : one->client,
                    one->is_direct ? "" : ": ", one->why.text);
            *ret = SUBCOMMAND_FAILED;
        }
    }
    member_poll_fini(&all);
    buf_free(&cluster);
    return e;
}
