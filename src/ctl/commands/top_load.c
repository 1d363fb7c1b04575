#include "ctl/commands/top_load.h"
#include "base/num.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "encoding/key_prefix.h"
#include "encoding/member_list.h"
#include "encoding/stat_lists.h"
#include "encoding/uri.h"
#include "types/cluster.h"
#include "types/limits.h"

#include <stdio.h>
#include <stdlib.h>

#define ROWS_TEXT 5u  /* of each ranking, if the screen has room */
#define ROWS_JSON 20u /* likewise */
#define RECENT_MS 60000u
#define KEY_WIDTH 48u /* bytes on the screen */

struct source {
    char name[KEY_PREFIX_TEXT_MAX(KEY_MAX)];
    char gateway[CLUSTER_NAME_MAX]; /* of a client on that gateway's machine */
    uint64_t rate, byte_rate;
    uint64_t gateway_rate, gateway_byte_rate; /* their parts through gateways */
    bool has_bytes;                           /* an older node reports none */
    bool is_shown;
};

struct slow {
    uint64_t age_ms, time_ms, took_us, commands;
    char node[CLUSTER_NAME_MAX], primary[CLUSTER_NAME_MAX];
    char command[24], key[KEY_PREFIX_TEXT_MAX(KEY_MAX)];
};

static const struct text_table_column client_columns[] = {
    { "BUSIEST CLIENTS", "address", .kind = TEXT_TABLE_TEXT },
    { "COMMANDS/S", "ops_per_second", .kind = TEXT_TABLE_NUMBER },
    { "BYTES/S", "bytes_per_second", .kind = TEXT_TABLE_BYTES },
    { "GATEWAY", "gateway", TEXT_TABLE_TEXT, .usual = "" },
};

static const struct text_table_column key_columns[] = {
    { "HOT KEYS", "key", .kind = TEXT_TABLE_TEXT },
    { "COMMANDS/S", "ops_per_second", .kind = TEXT_TABLE_NUMBER },
    { "BYTES/S", "bytes_per_second", .kind = TEXT_TABLE_BYTES },
};

static const struct text_table_column slow_columns[] = {
    { "SLOW COMMANDS", "command", .kind = TEXT_TABLE_TEXT },
    { "KEY", "key", TEXT_TABLE_TEXT, .usual = "" },
    { "TOOK US", "us", .kind = TEXT_TABLE_NUMBER },
    { "BATCH", "commands", TEXT_TABLE_NUMBER, .spare = 1, .usual = "1" },
    { "NODE", "name", TEXT_TABLE_TEXT, .spare = 2 },
    { "PRIMARY", "primary", TEXT_TABLE_TEXT, .spare = 3, .usual = "-" },
    { "AGO", "age", .kind = TEXT_TABLE_SECONDS },
    { NULL, "time", .kind = TEXT_TABLE_NUMBER },
};

err_t
top_load_ask(struct text_client *l, struct buf *ret, struct err_detail *d)
{
    struct slice commands = SLICE(TOP_LOAD_COMMANDS);
    err_t e = ERR_OK;

    for (struct slice one; !e && (one = stat_lists_next(&commands)).len > 0;) {
        char line[sizeof TOP_LOAD_COMMANDS];

        snprintf(line, sizeof line, "%.*s", (int)one.len, one.ptr);
        /* Each list numbers its entries from 0, so a heading must separate them. */
        e = stat_lists_write_heading(one, ret) ? stat_query_try(l, line, ret, d)
                                               : err_set(d, ERR_NOMEM, "out of memory");
    }
    return e;
}

bool
top_load_has_apps(struct slice rows)
{
    return stat_rows_find(rows, "minute_count").len > 0;
}

/* -- adding up --------------------------------------------------------------------------------- */

static uint64_t
number_of(const struct listed_member *entry, const char *name)
{
    uint64_t n = 0;

    return num_parse_u64(member_list_value(entry, name), &n) ? n : 0;
}

static void
text_copy(char *out, size_t size, struct slice text)
{
    snprintf(out, size, "%.*s", (int)text.len, text.len > 0 ? text.ptr : "");
}

/* Makes a percent-encoded key readable. */
static void
key_copy(char out[KEY_PREFIX_TEXT_MAX(KEY_MAX)], struct slice text)
{
    char key[KEY_MAX];
    size_t len;

    out[0] = '\0';
    if (uri_decode(text, key, sizeof key, &len) && len > 0) {
        key_prefix_print(slice_of(key, len), out);
    }
}

/* Each node reports all gateways, so only the highest figure counts.  Raises *highest, and returns
 * the part of figure that has been counted. */
static uint64_t
overlap(uint64_t *highest, uint64_t figure)
{
    uint64_t counted = figure < *highest ? figure : *highest;

    *highest += figure - counted;
    return counted;
}

static void
source_add(struct top_load *t, struct buf *list, const struct listed_member *entry,
           struct slice name)
{
    struct source *all = (struct source *)(void *)list->ptr;
    struct slice via = member_list_value(entry, "via");
    struct source one = { .rate = number_of(entry, "rate"),
                          .byte_rate = number_of(entry, "byte_rate"),
                          .has_bytes = member_list_value(entry, "byte_rate").len > 0 };

    key_copy(one.name, name);
    text_copy(one.gateway, sizeof one.gateway, slice_is(via, "-") ? SLICE("") : via);
    if (via.len > 0) {
        one.gateway_rate = one.rate;
        one.gateway_byte_rate = one.byte_rate;
    }
    for (size_t i = 0; i < list->len / sizeof one; i++) {
        if (strcmp(all[i].name, one.name) == 0 && strcmp(all[i].gateway, one.gateway) == 0) {
            all[i].rate += one.rate - overlap(&all[i].gateway_rate, one.gateway_rate);
            all[i].byte_rate +=
                one.byte_rate - overlap(&all[i].gateway_byte_rate, one.gateway_byte_rate);
            return;
        }
    }
    t->failed = t->failed || !buf_add(list, &one, sizeof one);
}

static void
slow_add(struct top_load *t, const char *node, const struct listed_member *entry)
{
    struct slow one = { .age_ms = number_of(entry, "age_ms"),
                        .time_ms = number_of(entry, "time_ms"),
                        .took_us = number_of(entry, "us"),
                        .commands = number_of(entry, "commands") };
    struct slice key = member_list_value(entry, "key");
    struct slice via = member_list_value(entry, "via");
    bool is_own = via.len == 0 || slice_is(via, "-");

    text_copy(one.node, sizeof one.node, is_own ? slice_of(node, strlen(node)) : via);
    text_copy(one.primary, sizeof one.primary, member_list_value(entry, "primary"));
    text_copy(one.command, sizeof one.command, member_list_value(entry, "command"));
    key_copy(one.key, slice_is(key, "-") ? SLICE("") : key);
    t->failed = t->failed || !buf_add(&t->slow, &one, sizeof one);
}

/* True for "(pause)" and the like, which never have a key. */
static bool
command_is_wait(struct slice command)
{
    return command.len > 0 && command.ptr[0] == '(';
}

void
top_load_add(struct top_load *t, const char *name, struct slice rows)
{
    struct slice logged = stat_rows_find(rows, "logged");
    const char *slow_mark = top_load_has_apps(rows) ? "via" : "us"; /* else "stats slow" */
    struct listed_member entry;

    t->servers++;
    t->older += logged.len == 0;
    while (member_list_next(&rows, &entry)) {
        if (member_list_value(&entry, "address").len > 0) {
            source_add(t, &t->clients, &entry, member_list_value(&entry, "address"));
        } else if (member_list_value(&entry, "rate").len > 0) {
            source_add(t, &t->keys, &entry, member_list_value(&entry, "key"));
        } else if (member_list_value(&entry, slow_mark).len > 0) {
            slow_add(t, name, &entry);
            t->lacks_slow_keys |= slice_is(logged, "no") &&
                                  slice_is(member_list_value(&entry, "key"), "-") &&
                                  slice_is(member_list_value(&entry, "primary"), "-") &&
                                  !command_is_wait(member_list_value(&entry, "command"));
        }
    }
}

void
top_load_fini(struct top_load *t)
{
    buf_free(&t->clients);
    buf_free(&t->keys);
    buf_free(&t->slow);
    *t = (struct top_load){ .servers = 0 };
}

/* -- tables ------------------------------------------------------------------------------------ */

static int
by_rate(const void *a, const void *b)
{
    const struct source *x = a;
    const struct source *y = b;
    int order = (x->rate < y->rate) - (x->rate > y->rate);

    return order != 0 ? order : strcmp(x->name, y->name);
}

static int
by_bytes(const void *a, const void *b)
{
    const struct source *x = a;
    const struct source *y = b;
    int order = (x->byte_rate < y->byte_rate) - (x->byte_rate > y->byte_rate);

    return order != 0 ? order : by_rate(a, b);
}

static int
by_age(const void *a, const void *b)
{
    const struct slow *x = a;
    const struct slow *y = b;

    return (x->age_ms > y->age_ms) - (x->age_ms < y->age_ms);
}

/* The slowest of the last minute come first, then the newest. */
static int
by_weight(const void *a, const void *b)
{
    const struct slow *x = a;
    const struct slow *y = b;

    if (x->age_ms >= RECENT_MS || y->age_ms >= RECENT_MS) {
        return by_age(a, b);
    }
    return (x->took_us < y->took_us) - (x->took_us > y->took_us);
}

/* Shortens a long text, between two characters, unless it is for JSON. */
static void
cell_add_name(struct text_table *table, const char *text, bool is_json)
{
    int len = KEY_WIDTH - 3;

    if (is_json || strlen(text) <= KEY_WIDTH) {
        text_table_add(table, slice_of(text, strlen(text)));
        return;
    }
    while (len > 0 && ((unsigned char)text[len] & 0xc0) == 0x80) {
        len--;
    }
    text_table_addf(table, "%.*s...", len, text);
}

/* Adds the first sources by commands and the first by bytes, in the order of their commands. */
static void
sources_fill(struct text_table *table, struct buf *list, size_t most)
{
    struct source *all = (struct source *)(void *)list->ptr;
    size_t count = list->len / sizeof *all;

    if (count == 0) {
        return;
    }
    qsort(all, count, sizeof *all, by_bytes);
    for (size_t i = 0; i < count; i++) {
        all[i].is_shown = i < most;
    }
    qsort(all, count, sizeof *all, by_rate);
    for (size_t i = 0; i < count; i++) {
        if (i >= most && !all[i].is_shown) {
            continue;
        }
        cell_add_name(table, all[i].name, most == ROWS_JSON);
        text_table_addf(table, "%llu", (unsigned long long)all[i].rate);
        if (all[i].has_bytes) {
            text_table_addf(table, "%llu", (unsigned long long)all[i].byte_rate);
        } else {
            text_table_add(table, SLICE(""));
        }
        if (table->columns == sizeof client_columns / sizeof *client_columns) {
            text_table_addf(table, "%s", all[i].gateway);
        }
    }
}

static void
slow_fill(struct text_table *table, struct buf *list, size_t most)
{
    struct slow *all = (struct slow *)(void *)list->ptr;
    size_t count = list->len / sizeof *all;

    if (count > 0) {
        qsort(all, count, sizeof *all, by_weight);
        qsort(all, count < most ? count : most, sizeof *all, by_age);
    }
    for (size_t i = 0; i < count && i < most; i++) {
        text_table_addf(table, "%s", all[i].command);
        cell_add_name(table, all[i].key, most == ROWS_JSON);
        text_table_addf(table, "%llu", (unsigned long long)all[i].took_us);
        text_table_addf(table, "%llu", (unsigned long long)all[i].commands);
        text_table_addf(table, "%s", all[i].node);
        text_table_addf(table, "%s", all[i].primary);
        text_table_addf(table, "%llu", (unsigned long long)all[i].age_ms / 1000);
        text_table_addf(table, "%llu", (unsigned long long)all[i].time_ms / 1000);
    }
}

#define TABLES 3

static void
tables_fill(struct top_load *t, struct text_table table[TABLES], size_t most)
{
    table[0] = TABLE(client_columns);
    table[1] = TABLE(key_columns);
    table[2] = TABLE(slow_columns);
    sources_fill(&table[0], &t->clients, most);
    sources_fill(&table[1], &t->keys, most);
    slow_fill(&table[2], &t->slow, most);
}

/* Appends what the tables lack.  Returns false if out of memory. */
static bool
notes_print(const struct top_load *t, struct buf *ret)
{
    return (!t->lacks_slow_keys ||
            buf_printf(ret, "set slow_log to see the keys of all slow commands\n")) &&
           (t->older == 0 ||
            buf_printf(ret, "%u of %u servers are too old to report clients and slow commands\n",
                       t->older, t->servers)) &&
           (t->gateways == 0 ||
            buf_printf(ret, "with older releases, run top on each gateway too (%u missing)\n",
                       t->gateways));
}

static err_t
tables_print(struct top_load *t, size_t most, struct buf *ret, struct err_detail *d)
{
    struct text_table table[TABLES];
    err_t e = ERR_OK;

    tables_fill(t, table, most);
    for (size_t i = 0; i < TABLES; i++) {
        if (!e && table[i].cells > 0) {
            t->failed = t->failed || !buf_add(ret, "\n", 1);
            e = text_table_print(&table[i], ret, d);
        }
        text_table_free(&table[i]);
    }
    if (!e && (t->failed || !notes_print(t, ret))) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    return e;
}

static size_t
lines_count(const struct buf *text)
{
    size_t lines = 0;

    for (size_t i = 0; i < text->len; i++) {
        lines += text->ptr[i] == '\n';
    }
    return lines;
}

err_t
top_load_print(struct top_load *t, size_t lines, struct buf *ret, struct err_detail *d)
{
    size_t before = ret->len;
    err_t e = tables_print(t, ROWS_TEXT, ret, d);

    for (size_t most = ROWS_TEXT - 1; !e && most > 0 && lines_count(ret) > lines; most--) {
        ret->len = before;
        e = tables_print(t, most, ret, d);
    }
    return e;
}

void
top_load_json(struct top_load *t, struct json *j)
{
    static const char *const names[TABLES] = { "clients", "hot_keys", "slow_commands" };
    struct text_table table[TABLES];

    j->failed = j->failed || t->failed;
    tables_fill(t, table, ROWS_JSON);
    for (size_t i = 0; i < TABLES; i++) {
        text_table_json(j, names[i], &table[i]);
        text_table_free(&table[i]);
    }
}
