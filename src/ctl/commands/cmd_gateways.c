/*
 * cmd_gateways.c - lists the gateways that are connected to the cluster.
 *
 * Every gateway connects to every node, so one node's list is enough. Tested in
 * t/cluster/gateways.py.
 */
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "encoding/member_list.h"
#include "types/cluster.h"

#include <stdio.h>

/* The JSON names are the keys of "stats gateways". */
static const struct text_table_column columns[] = {
    { "GATEWAY", "name", .kind = TEXT_TABLE_TEXT },
    { "ADDRESS", "address", TEXT_TABLE_TEXT, .spare = 2 },
    { "ZONE", "zone", TEXT_TABLE_TEXT, .spare = 4, .usual = "-" },
    { "VERSION", "magpie_version", TEXT_TABLE_TEXT, .spare = 3 },
    { "TENANT KEY", "tenant", TEXT_TABLE_TEXT, .usual = "-" },
    { "UP", "uptime", TEXT_TABLE_SECONDS, .spare = 5 },
    { "CLIENTS", "connections", .kind = TEXT_TABLE_NUMBER },
    { "COMMANDS/S", "command_rate", .kind = TEXT_TABLE_NUMBER },
    { "BYTES/S", "byte_rate", TEXT_TABLE_BYTES, .spare = 1 },
    { "SEEN", "seen", .kind = TEXT_TABLE_SECONDS },
    { NULL, "workers", .kind = TEXT_TABLE_NUMBER },
};

static err_t
list_ask(struct text_client *l, struct buf *ret, struct err_detail *d)
{
    err_t e = stat_query_ask(l, "stats gateways", ret, d);

    return e == ERR_UNKNOWN
               ? err_set(d, ERR_DENIED, "%s runs a release without gateways", l->address)
               : e;
}

/* Takes the list of the first member that answers. rows: the gateway's "stats cluster". */
static err_t
list_ask_member(struct subcommand_call *c, struct slice rows, struct buf *ret, struct err_detail *d)
{
    struct member_poll poll = { .link = &c->link,
                                .connector = &c->members,
                                .timeout = c->link.timeout,
                                .cluster = rows,
                                .skips = member_poll_is_down,
                                .commands = "stats gateways",
                                .is_full = true };
    err_t e = member_poll_run(&poll, d);
    size_t count = e ? 0 : poll.count;

    e = e ? e : err_set(d, ERR_DENIED, "the gateway %s knows no live node", c->link.address);
    for (size_t i = 0; e && i < count; i++) {
        struct member_reply *r = &poll.reply[i];

        if (r->error) {
            e = err_set(d, r->error, "%s", r->why.text);
        } else if (!r->is_skipped) {
            *ret = r->first;
            r->first = (struct buf){ 0 };
            e = ERR_OK;
        }
    }
    member_poll_fini(&poll);
    return e;
}

static err_t
list_print(const struct subcommand_call *c, struct slice rows, struct err_detail *d)
{
    struct text_table t = TABLE(columns);
    struct listed_member g;
    struct output s;
    err_t e = ERR_OK;

    while (member_list_next(&rows, &g)) {
        for (size_t i = 0; i < t.columns; i++) {
            text_table_add(&t, member_list_value(&g, t.column[i].name));
        }
    }
    text_table_sort(&t);
    if ((c->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        text_table_json(&s.json, "gateways", &t);
        e = output_end(&s, d);
    } else if (t.cells > 0) {
        e = output_list(&t, d);
    } else {
        puts("no gateway is connected");
    }
    text_table_free(&t);
    return e;
}

err_t
cmd_gateways_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct buf cluster = { 0 };
    struct buf list = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    (void)ret;
    if (!e && cluster.len == 0) {
        e = cmd_cluster_refuse(d);
    } else if (!e && slice_is(stat_rows_find(stat_query_of(&cluster), "gateway"), "yes")) {
        e = list_ask_member(c, stat_query_of(&cluster), &list, d);
    } else if (!e) {
        e = list_ask(&c->link, &list, d);
    }
    e = e ? e : list_print(c, stat_query_of(&list), d);
    buf_free(&cluster);
    buf_free(&list);
    return e;
}
