/*
 * admin_prefixes.c - serves /prefixes and /pools, which add up the nodes' figures by prefix.
 *
 * Tested in t/cluster/usage.py and t/cluster/pools.py.
 */
#include "admin/admin_handler.h"
#include "encoding/pool_sum.h"
#include "encoding/prefix_report.h"

#include <stdio.h>

struct survey {
    const char *command;
    /* Adds a node's reply.  Returns NULL, or why it cannot.  is_hidden: this server hides keys. */
    const char *(*add)(void *report, struct slice rows, bool is_hidden);
    void *report;
};

static const char *
prefixes_add(void *arg, struct slice rows, bool is_hidden)
{
    struct prefix_report *report = arg;
    unsigned hidden = report->hidden;

    if (prefix_report_add(report, rows)) {
        return "its reply cannot be read";
    }
    if (report->hidden > hidden) {
        return is_hidden ? "the server of this request hides keys (-X)" : "it hides its keys (-X)";
    }
    return NULL;
}

static const char *
pools_add(void *report, struct slice rows, bool is_hidden)
{
    (void)is_hidden;
    return pool_sum_add(report, rows) ? "its reply cannot be read" : NULL;
}

/* Asks a node.  Returns NULL, or why the report lacks it.  place: NULL for this node. */
static const char *
report_add(const struct call *c, const char *place, const struct survey *s)
{
    struct admin_response failure = { 0 };
    struct call one = *c;
    struct buf rows = { 0 };
    const char *why;

    one.response = &failure;
    if (!admin_ask_rows(&one, place, s->command, &rows)) {
        why = failure.status == 501 ? "it runs an older release" : "it does not answer";
    } else {
        why = s->add(s->report, slice_of(rows.ptr, rows.len), place && c->admin->hides_keys);
    }
    buf_free(&failure.body);
    buf_free(&rows);
    return why;
}

static void
put_missing(struct json *j, struct slice name, const char *why)
{
    if (why) {
        json_open(j, NULL, '{');
        admin_json_text(j, "name", name);
        json_put_text(j, "error", why);
        json_close(j, '}');
    }
}

/* Asks the live members, and lists those that give no figures.  Returns how many it asked. */
static unsigned
report_fill(const struct call *c, struct slice members, const struct survey *s, struct json *j)
{
    struct slice self = stat_rows_find(members, "self");
    struct listed_member m;
    unsigned asked = 0;

    if (!admin_row_equals(members, "cluster", "yes")) {
        put_missing(j, slice_of(c->admin->name, strlen(c->admin->name)), report_add(c, NULL, s));
        return 1;
    }
    while (member_list_next(&members, &m)) {
        struct slice address = member_list_value(&m, "cluster");
        char place[CLUSTER_NAME_MAX];

        if (slice_eq(m.id, self) || !member_list_is_down(&m)) {
            snprintf(place, sizeof place, "%.*s", (int)address.len, address.ptr);
            put_missing(j, m.name, report_add(c, slice_eq(m.id, self) ? NULL : place, s));
            asked++;
        }
    }
    return asked;
}

static void
put_total(struct json *j, const char *name, double value, bool is_known)
{
    if (is_known) {
        json_put_real(j, name, value, 0);
    } else {
        json_put_null(j, name);
    }
}

void
admin_prefixes(struct call *c)
{
    struct prefix_report report = { .tree = NULL };
    struct buf cluster = { 0 };

    if (admin_ask_rows(c, NULL, "stats cluster", &cluster)) {
        struct json j = admin_json(c);
        unsigned asked;

        json_open(&j, "missing", '[');
        asked = report_fill(c, slice_of(cluster.ptr, cluster.len),
                            &(struct survey){ "stats prefixes", prefixes_add, &report }, &j);
        json_close(&j, ']');
        j.failed = j.failed || !prefix_report_finish(&report);
        json_put_int(&j, "nodes", asked);
        json_put_bool(&j, "hidden", report.hidden > 0 && report.hidden == report.nodes);
        put_total(&j, "distinct_keys", report.keys, asked > 0 && report.nodes == asked);
        put_total(&j, "keys_with_copies", report.items, asked > 0 && report.nodes == asked);
        prefix_report_json_misses(report.total, &j);
        prefix_report_json(&report, &j, "prefixes");
        admin_json_end(c, &j);
    }
    prefix_report_fini(&report);
    buf_free(&cluster);
}

void
admin_pools(struct call *c)
{
    struct pool_sum report = { .row = NULL };
    struct buf cluster = { 0 };

    if (admin_ask_rows(c, NULL, "stats cluster", &cluster)) {
        struct json j = admin_json(c);

        json_open(&j, "missing", '[');
        (void)report_fill(c, slice_of(cluster.ptr, cluster.len),
                          &(struct survey){ "stats pools", pools_add, &report }, &j);
        json_close(&j, ']');
        json_put_int(&j, "nodes", report.nodes);
        pool_sum_json(&report, &j, "pools");
        admin_json_end(c, &j);
    }
    pool_sum_fini(&report);
    buf_free(&cluster);
}
