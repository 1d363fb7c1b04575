/*
 * cmd_stats.c - implements stats, for one node or all. Tested in t/system/ctl.py.
 */
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "types/cluster.h"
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
        output_text(&s, "client", slice_of(c->link.address, strlen(c->link.address)));
        json_name(&s.json, SLICE("stats"));
        json_open(&s.json, '{');
        stat_query_json(&s.json, text);
        json_close(&s.json, '}');
        e = output_end(&s, d);
    }
    buf_free(&rows);
    return e;
}

/* -- stats of all nodes, side by side ---------------------------------------------------------- */

struct one {
    char       client[CLUSTER_NAME_MAX], name[CLUSTER_NAME_MAX];
    char       id[17];
    struct buf rows;
    struct err_detail why; /* empty if the node replied */
};

struct all {
    struct one *one;
    size_t      count;
};

static void
all_free(struct all *a)
{
    for (size_t i = 0; i < a->count; i++) {
        buf_free(&a->one[i].rows);
    }
    free(a->one);
}

/* Returns NULL if out of memory. */
static struct one *
all_add(struct all *a, struct slice id, struct slice client, struct slice name)
{
    struct one *grown = realloc(a->one, (a->count + 1) * sizeof *grown);

    if (!grown) {
        return NULL;
    }
    a->one = grown;
    grown = &a->one[a->count++];
    *grown = (struct one){ .client = "" };
    snprintf(grown->client, sizeof grown->client, "%.*s", (int)client.len, client.ptr);
    snprintf(grown->name, sizeof grown->name, "%.*s", (int)name.len, name.ptr);
    snprintf(grown->id, sizeof grown->id, "%.*s", (int)id.len, id.ptr);
    return grown;
}

static err_t
all_ask(struct subcommand_call *c, const char *line, struct all *a, struct err_detail *d)
{
    struct buf cluster = { 0 };
    struct slice rest, id, client;
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    rest = stat_query_of(&cluster);
    while (!e && stat_query_member(&rest, &id, &client)) {
        struct one *one;
        struct text_client l = { 0 };

        if (slice_is(stat_rows_find_of(rest, id, "state"), "dead") &&
            slice_is(stat_rows_find_of(rest, id, "place"), "-")) {
            continue;
        }
        one = all_add(a, id, client, stat_query_name(rest, id, client));
        if (!one) {
            e = err_set(d, ERR_NOMEM, "out of memory for the answers");
        } else if (text_client_open(&l, &c->members, one->client, c->link.timeout, &one->why) ||
                   stat_query_ask(&l, line, &one->rows, &one->why)) {
            one->rows.len = 0;
        } else {
            one->why.text[0] = '\0';
        }
        text_client_close(&l);
    }
    if (!e && cluster.len == 0) {
        struct slice place = slice_of(c->link.address, strlen(c->link.address));
        struct one *one = all_add(a, SLICE("0"), place, place);

        e = one ? stat_query_ask(&c->link, line, &one->rows, d)
                : err_set(d, ERR_NOMEM, "out of memory");
    }
    buf_free(&cluster);
    return e;
}

static err_t
all_say(const struct all *a, struct err_detail *d)
{
    struct output s;

    output_begin(&s);
    json_name(&s.json, SLICE("nodes"));
    json_open(&s.json, '[');
    for (size_t i = 0; i < a->count; i++) {
        const struct one *one = &a->one[i];

        json_open(&s.json, '{');
        output_text(&s, "node", slice_of(one->id, strlen(one->id)));
        output_text(&s, "client", slice_of(one->client, strlen(one->client)));
        output_text(&s, "name", slice_of(one->name, strlen(one->name)));
        if (one->why.text[0] != '\0') {
            output_text(&s, "error", slice_of(one->why.text, strlen(one->why.text)));
        } else {
            json_name(&s.json, SLICE("stats"));
            json_open(&s.json, '{');
            stat_query_json(&s.json, stat_query_of(&one->rows));
            json_close(&s.json, '}');
        }
        json_close(&s.json, '}');
    }
    json_close(&s.json, ']');
    return output_end(&s, d);
}

/* Fills a table with one column for each of the nodes. rows determines the rows. */
static void
all_fill(struct text_table *t, const struct one *one, struct slice rows)
{
    struct slice name, value;

    while (stat_rows_next(&rows, &name, &value)) {
        char text[128];

        snprintf(text, sizeof text, "%.*s", (int)name.len, name.ptr);
        text_table_add(t, name);
        for (size_t i = 0; i + 1 < t->columns; i++) {
            text_table_add(t, stat_rows_find(stat_query_of(&one[i].rows), text));
        }
    }
}

/* Prints one column per node, in as many tables as the terminal's width needs. The first node that
 * replied determines the rows. */
static err_t
all_list(const struct all *a, struct err_detail *d)
{
    struct text_table_column *column = calloc(a->count + 1, sizeof *column);
    struct slice rows = SLICE("");
    size_t room = text_table_room(), most = room / COLUMN_MIN + 1;
    err_t e = column ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the table");

    for (size_t i = 0; column && i < a->count; i++) {
        column[i + 1] =
            (struct text_table_column){ .title = a->one[i].name, .kind = TEXT_TABLE_NUMBER };
        rows = rows.len > 0 ? rows : stat_query_of(&a->one[i].rows);
    }
    for (size_t first = 0, count; column && !e && first < a->count; first += count) {
        struct text_table t = { .column = column + first };

        /* It replaces the column of a node that is printed already. */
        column[first] = (struct text_table_column){ .title = "NAME", .kind = TEXT_TABLE_TEXT };
        count = a->count - first < most ? a->count - first : most;
        for (;; count--) {
            t.columns = count + 1;
            all_fill(&t, a->one + first, rows);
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
    struct all all = { .count = 0 };
    char line[256];
    err_t e;

    if (strpbrk(about, "\r\n") || strlen(about) > sizeof line - sizeof "stats ") {
        return err_set(d, ERR_INVALID, "unknown statistics group");
    }
    snprintf(line, sizeof line, "stats%s%s", *about ? " " : "", about);
    if ((c->given & SUBCOMMAND_ALL) == 0) {
        return stats_of_one(c, line, d);
    }
    e = all_ask(c, line, &all, d);
    e = e ? e : (c->given & SUBCOMMAND_JSON) != 0 ? all_say(&all, d) : all_list(&all, d);
    for (size_t i = 0; !e && i < all.count; i++) {
        if (all.one[i].why.text[0] != '\0') {
            fprintf(stderr, "magpiectl: %s\n", all.one[i].why.text);
            *ret = SUBCOMMAND_FAILED;
        }
    }
    all_free(&all);
    return e;
}
