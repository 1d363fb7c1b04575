/*
 * cmd_prefixes.c - shows what the cache holds, by key prefix: `magpiectl prefixes`.
 *
 * Tested in t/cluster/usage.py.
 */
#include "ctl/cli/output.h"
#include "ctl/cli/prefix_poll.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"

#include <math.h>
#include <stdio.h>

#define LARGEST_SHOWN  5u
#define MISS_SHARE_MIN 0.005

static const struct text_table_column columns[] = {
    { "PREFIX", .kind = TEXT_TABLE_TEXT },
    { "KEYS", .kind = TEXT_TABLE_NUMBER },
    { "BYTES", .kind = TEXT_TABLE_BYTES, .spare = 3 },
    { "MEMORY", .kind = TEXT_TABLE_BYTES },
    { "SHARE", .kind = TEXT_TABLE_SHARE },
    { "FLASH", .kind = TEXT_TABLE_BYTES, .spare = 5, .usual = "0" },
    { "READS/S", .kind = TEXT_TABLE_NUMBER },
    { "HITS", .kind = TEXT_TABLE_SHARE },
    { "WRITES/S", .kind = TEXT_TABLE_NUMBER, .spare = 2 },
    { "EVICTED/S", .kind = TEXT_TABLE_NUMBER, .spare = 1 },
    { "NO TTL", .kind = TEXT_TABLE_SHARE, .spare = 4 },
    { "LARGEST", .kind = TEXT_TABLE_BYTES, .spare = 6 },
};

static const struct text_table_column largest_columns[] = {
    { "LARGEST KEY", .kind = TEXT_TABLE_TEXT },
    { "VALUE", .kind = TEXT_TABLE_BYTES },
};

static void
cell_add_rate(struct text_table *t, double rate)
{
    text_table_add_real(t, rate, rate >= 0.05 && rate < 9.95);
}

static void
cell_add_key(struct text_table *t, struct slice key)
{
    char text[KEY_PREFIX_TEXT_MAX(PREFIX_REPORT_KEY_MAX)];

    key_prefix_print(key, text);
    text_table_add(t, slice_of(text, strlen(text)));
}

static void
row_add(struct text_table *t, const struct prefix_report *r, const struct prefix_tree_node *row)
{
    cell_add_key(t, slice_of(row->text, row->len));
    text_table_add_real(t, row->own[PREFIX_KEYS], 0);
    text_table_add_real(t, row->own[PREFIX_BYTES], 0);
    text_table_add_real(t, row->own[PREFIX_MEMORY], 0);
    text_table_add_real(t, r->memory > 0 ? row->own[PREFIX_MEMORY] / r->memory : 0, 4);
    text_table_add_real(t, row->own[PREFIX_FLASH], 0);
    cell_add_rate(t, row->own[PREFIX_READS]);
    text_table_add_real(t, prefix_report_hit_ratio(row), 4);
    cell_add_rate(t, row->own[PREFIX_WRITES]);
    cell_add_rate(t, row->own[PREFIX_EVICTIONS]);
    text_table_add_real(t, prefix_report_no_ttl(row), 4);
    text_table_add_real(t, row->largest_size[0] > 0 ? (double)row->largest_size[0] : (double)NAN,
                        0);
}

/* Adds the largest key of each of the first prefixes. */
static void
largest_add(struct text_table *t, const struct prefix_report *r)
{
    for (unsigned i = 0; i < r->rows && i < LARGEST_SHOWN; i++) {
        if (r->row[i]->largest_size[0] > 0) {
            cell_add_key(t, prefix_report_largest(r, r->row[i], 0));
            text_table_add_real(t, r->row[i]->largest_size[0], 0);
        }
    }
}

/* Prints the causes of misses, the commonest first, unless too few were sampled. */
static void
misses_print(const char *before, const char *name, const double *own)
{
    double share[PREFIX_CAUSES];
    unsigned count = 0;

    for (enum prefix_cause c = PREFIX_EVICTED; c < PREFIX_CAUSES; c++) {
        share[c] = prefix_report_miss_share(own, c);
        count += share[c] > MISS_SHARE_MIN;
    }
    for (unsigned i = 0; i < count; i++) {
        enum prefix_cause top = PREFIX_EVICTED;

        for (enum prefix_cause c = PREFIX_EVICTED; c < PREFIX_CAUSES; c++) {
            top = share[c] > share[top] ? c : top;
        }
        if (i == 0) {
            printf("%s%s, %.0f %% were ", before, name, 100 * share[top]);
        } else {
            printf("%s %.0f %% ", i + 1 < count ? "," : " and", 100 * share[top]);
        }
        printf("%s%s", top == PREFIX_NEVER_STORED ? "never stored" : prefix_report_cause(top),
               i + 1 < count ? "" : ".\n");
        share[top] = 0;
    }
}

static void
misses_print_all(const struct prefix_report *r)
{
    char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];

    misses_print("\nOf all misses", "", r->total);
    for (unsigned i = 0; i < r->rows; i++) {
        key_prefix_print(slice_of(r->row[i]->text, r->row[i]->len), text);
        misses_print("Of the misses of ", text, r->row[i]->own);
    }
}

static err_t
prefixes_print(const struct prefix_poll *p, struct err_detail *d)
{
    const struct prefix_report *r = &p->report;
    struct prefix_poll_keys keys = { r->keys, r->items, p->asked, r->nodes };
    struct text_table t = TABLE(columns);
    struct text_table largest = TABLE(largest_columns);
    char text[PREFIX_POLL_TEXT_MAX];
    err_t e;

    for (unsigned i = 0; i < r->rows; i++) {
        row_add(&t, r, r->row[i]);
    }
    largest_add(&largest, r);
    if (p->asked > 1) {
        printf("%s; MEMORY includes the copies\n", prefix_poll_keys_text(&keys, text));
    } else {
        printf("%.0f keys\n", r->keys);
    }
    e = output_list(&t, d);
    if (!e && largest.cells > 0) {
        putchar('\n');
        e = output_list(&largest, d);
    }
    if (!e) {
        misses_print_all(r);
    }
    text_table_free(&t);
    text_table_free(&largest);
    return e;
}

static err_t
prefixes_say(const struct prefix_report *r, struct err_detail *d)
{
    struct buf text = { 0 };
    struct json j = json_to(&text);

    prefix_report_json(r, &j, NULL);
    if (!j.failed) {
        output_plain(stat_query_of(&text));
        putchar('\n');
    }
    buf_free(&text);
    return j.failed ? err_set(d, ERR_NOMEM, "out of memory for the JSON") : ERR_OK;
}

/* Says on standard error what the figures lack.  Returns true if they lack anything. */
static bool
prefixes_warn(const struct prefix_poll *p)
{
    unsigned counted = p->report.nodes - p->report.hidden;

    if (counted == p->asked) {
        return false;
    }
    fflush(stdout);
    fprintf(stderr, "magpiectl: incomplete: the prefixes are those of %u of %u nodes\n%.*s",
            counted, p->asked, (int)p->missing.len, stat_query_of(&p->missing).ptr);
    if (p->report.hidden > 0) {
        fprintf(stderr, "keys are hidden by dump_enabled=no (-X) on %u\n", p->report.hidden);
    }
    return true;
}

err_t
cmd_prefixes_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct prefix_poll p = { .asked = 0 };
    struct buf cluster = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    e = e ? e : prefix_poll_run(&p, c, stat_query_of(&cluster), c->link.timeout, d);
    if (!e && p.report.nodes == 0) {
        (void)prefixes_warn(&p);
        e = err_set(d, ERR_DENIED, "no node reports its prefixes");
    } else if (!e && p.report.hidden == p.report.nodes) {
        e = err_set(d, ERR_DENIED, "keys and their prefixes are hidden by dump_enabled=no (-X)");
    } else if (!e) {
        e = (c->given & SUBCOMMAND_JSON) != 0 ? prefixes_say(&p.report, d) : prefixes_print(&p, d);
        *ret = prefixes_warn(&p) ? SUBCOMMAND_FAILED : *ret;
    }
    prefix_poll_fini(&p);
    buf_free(&cluster);
    return e;
}
