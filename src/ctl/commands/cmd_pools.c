/*
 * cmd_pools.c - shows the pools of a cluster, and what each uses: `magpiectl pools`.
 *
 * Tested in t/system/pools.py and t/cluster/pools.py.
 */
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "encoding/pool_sum.h"

#include <stdio.h>

/* After the name, in the order of enum pool_figure. */
static const struct text_table_column columns[] = {
    { "POOL", .kind = TEXT_TABLE_TEXT },
    { "ITEMS", .kind = TEXT_TABLE_NUMBER },
    { "MEMORY", .kind = TEXT_TABLE_BYTES },
    { "FLASH", .kind = TEXT_TABLE_BYTES, .usual = "0" },
    { "RESERVE", .kind = TEXT_TABLE_BYTES, .spare = 1, .usual = "" },
    { "MAX", .kind = TEXT_TABLE_BYTES, .spare = 2, .usual = "" },
    { "HITS", .kind = TEXT_TABLE_NUMBER },
    { "MISSES", .kind = TEXT_TABLE_NUMBER },
    { "NEAR", .kind = TEXT_TABLE_NUMBER, .spare = 3, .usual = "0" },
    { "EVICTIONS", .kind = TEXT_TABLE_NUMBER },
    { "REFUSALS", .kind = TEXT_TABLE_NUMBER },
    { "SAVED", .kind = TEXT_TABLE_NUMBER, .usual = "0" },
    { "IN_VAIN", .kind = TEXT_TABLE_NUMBER, .usual = "0" },
};

/* A gateway is not asked either: it reports its counts to the nodes. */
static bool
member_has_no_pools(const struct member_reply *r)
{
    return member_list_is_witness(&r->member) || (!r->is_self && member_list_is_down(&r->member));
}

/* Words the error of a server that does not know the command.  memcached's list is empty. */
static err_t
replies_check(struct member_poll *p, struct err_detail *d)
{
    for (struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        bool is_empty = !r->error && stat_lists_find(&r->first, p->commands).len == 0;

        if (!r->is_skipped && (r->error == ERR_UNKNOWN || is_empty)) {
            r->error = err_set(&r->why, ERR_DENIED, "%s runs a release without pools", r->client);
        }
    }
    bool is_alone = p->count > 0 && p->cluster.len == 0;

    return is_alone && p->reply->error ? err_set(d, p->reply->error, "%s", p->reply->why.text)
                                       : ERR_OK;
}

/* Returns false, and says why, if a node is missing. */
static bool
report_fill(const struct member_poll *poll, struct pool_sum *report)
{
    bool is_whole = true;

    for (size_t i = 0; i < poll->count; i++) {
        const struct member_reply *r = &poll->reply[i];

        if (!r->is_skipped && (r->error || pool_sum_add(report, stat_query_of(&r->first)))) {
            fprintf(stderr, "magpiectl: the figures lack %s: %s\n", r->name,
                    r->error ? r->why.text : "its reply is malformed");
            is_whole = false;
        }
    }
    return is_whole;
}

/* Prints the pools as in their file, and what limits the figures. */
static void
lines_print(const struct pool_sum *r)
{
    bool is_counting = false;
    int width = 0;

    putchar('\n');
    for (const struct pool_sum_row *row = r->row; row < r->row + r->rows; row++) {
        width = (int)strlen(row->name) > width ? (int)strlen(row->name) : width;
        is_counting |= row->is_counting;
    }
    for (const struct pool_sum_row *row = r->row; row < r->row + r->rows; row++) {
        if (row->options[0] != '\0') {
            printf("%-*s  %s\n", width, row->name, row->options);
        }
        if (row->is_reserve_cut) {
            printf(
                "warning: the reserve of %s is cut, because the reserves exceed 90 %% of a node; "
                "lower them or add memory\n",
                row->name);
        }
    }
    if (is_counting) {
        puts("The prefixes have just changed; items and bytes are estimates until they are "
             "counted.");
    }
}

static err_t
report_print(const struct pool_sum *r, struct err_detail *d)
{
    struct text_table t = TABLE(columns);

    if (r->rows == 0) {
        puts("no pools; the setting pools_file defines them");
        return ERR_OK;
    }
    for (const struct pool_sum_row *row = r->row; row < r->row + r->rows; row++) {
        text_table_addf(&t, "%s", row->name);
        for (enum pool_figure i = 0; i < POOL_FIGURES; i++) {
            if ((i == POOL_FIGURE_RESERVE || i == POOL_FIGURE_MAX) && row->of[i] == 0) {
                text_table_add(&t, SLICE(""));
            } else {
                text_table_addf(&t, "%lld", (long long)row->of[i]);
            }
        }
    }
    if (r->nodes > 1) {
        printf("%u nodes; items, bytes and evictions include the copies\n", r->nodes);
    }
    err_t e = output_list(&t, d);

    lines_print(r);
    text_table_free(&t);
    return e;
}

/* A tenant's gateway knows the options of its pools, but not what the nodes have counted. */
static err_t
options_print(const struct pool_sum *r, bool is_json, struct err_detail *d)
{
    struct output s;

    if (!is_json) {
        printf("This gateway's tenant has %u pool%s. For figures, use the gateway's GET /pools, or "
               "ask a node.\n",
               r->rows, r->rows == 1 ? "" : "s");
        for (unsigned i = 0; i < r->rows; i++) {
            printf("%s  %s\n", r->row[i].name, r->row[i].options);
        }
        return ERR_OK;
    }
    output_begin(&s);
    json_put_int(&s.json, "nodes", 0);
    json_open(&s.json, "pools", '[');
    for (unsigned i = 0; i < r->rows; i++) {
        json_open(&s.json, NULL, '{');
        json_put_text(&s.json, "name", r->row[i].name);
        json_put_text(&s.json, "options", r->row[i].options);
        json_close(&s.json, '}');
    }
    json_close(&s.json, ']');
    return output_end(&s, d);
}

/* The pools in force are not those of a file that has just been edited. */
static void
change_print(struct slice cluster)
{
    struct listed_member m;
    unsigned count = 0;

    while (member_list_next(&cluster, &m)) {
        struct slice asks = member_list_value(&m, "asks");
        char text[256];

        snprintf(text, sizeof text, "%.*s", (int)asks.len, asks.len > 0 ? asks.ptr : "");
        count += strstr(text, "pools_file") != NULL;
    }
    if (count > 0) {
        printf("%u %s other pools, which apply once all have them; see magpiectl status\n", count,
               count > 1 ? "nodes have" : "node has");
    }
}

err_t
cmd_pools_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct pool_sum report = { .row = NULL };
    struct buf cluster = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);
    struct member_poll poll = { .link = &c->link,
                                .connector = &c->members,
                                .timeout = c->link.timeout,
                                .cluster = stat_query_of(&cluster),
                                .skips = member_has_no_pools,
                                .commands = "stats pools",
                                .is_full = true,
                                .ignores_key_prefix = true };

    e = e ? e : member_poll_run_for_keys(&poll, d);
    e = !e || e == ERR_UNKNOWN ? replies_check(&poll, d) : e;
    if (!e && !report_fill(&poll, &report)) {
        *ret = SUBCOMMAND_FAILED;
    }
    if (!e && report.nodes == 0) {
        e = err_set(d, ERR_DENIED, "no node reports its pools");
    } else if (!e && poll.is_of_gateway) {
        e = options_print(&report, (c->given & SUBCOMMAND_JSON) != 0, d);
    } else if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        struct output s;

        output_begin(&s);
        json_put_int(&s.json, "nodes", report.nodes);
        pool_sum_json(&report, &s.json, "pools");
        e = output_end(&s, d);
    } else if (!e) {
        e = report_print(&report, d);
        change_print(poll.cluster);
    }
    member_poll_fini(&poll);
    pool_sum_fini(&report);
    buf_free(&cluster);
    return e;
}
