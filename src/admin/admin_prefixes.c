/*
 * admin_prefixes.c - serves /prefixes and /pools, which add up the nodes' figures by prefix.
 *
 * Tested in t/cluster/usage.py and t/cluster/pools.py.
 */
#include "admin/admin_handler.h"
#include "encoding/pool_sum.h"
#include "encoding/prefix_report.h"
#include <math.h>

/* Adds a node's reply.  Returns NULL, or why it cannot.  is_hidden: this server hides keys. */
typedef const char *report_add_fn(void *report, struct slice rows, bool is_hidden);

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

/* Adds up the replies, and lists the members that give no figures.  Returns how many were asked. */
static unsigned
report_fill(const struct call *c, const struct admin_poll *p, report_add_fn *add, void *report,
            struct json *j)
{
    unsigned asked = 0;

    json_open(j, "missing", '[');
    for (const struct admin_reply *r = p->reply; r < p->reply + p->count; r++) {
        const char *why = r->status == 501 ? "it runs an older release" : "it does not answer";

        if (r->status == 0) {
            why = add(report, stat_lists_find(&r->rows, p->commands),
                      !r->is_self && c->admin->hides_keys);
        }
        if (why && !r->is_skipped) {
            json_open(j, NULL, '{');
            admin_json_text(j, "name", r->member.name);
            json_put_text(j, "error", why);
            json_close(j, '}');
        }
        asked += !r->is_skipped;
    }
    json_close(j, ']');
    return asked;
}

void
admin_prefixes(struct call *c)
{
    struct prefix_report report = { .tree = NULL };
    struct admin_poll poll = { .commands = "stats prefixes" };
    struct buf cluster = { 0 };

    if (admin_ask_rows(c, "stats cluster", &cluster) &&
        admin_poll_run(c, slice_of(cluster.ptr, cluster.len), &poll)) {
        struct json j = admin_json(c);
        unsigned asked = report_fill(c, &poll, prefixes_add, &report, &j);

        j.failed = j.failed || !prefix_report_finish(&report);
        json_put_int(&j, "nodes", asked);
        json_put_bool(&j, "hidden", report.hidden > 0 && report.hidden == report.nodes);
        bool is_known = asked > 0 && report.nodes == asked;

        json_put_real(&j, "distinct_keys", is_known ? report.keys : (double)NAN, 0);
        json_put_real(&j, "keys_with_copies", is_known ? report.items : (double)NAN, 0);
        prefix_report_json_misses(report.total, &j);
        prefix_report_json(&report, &j, "prefixes");
        admin_json_end(c, &j);
    }
    prefix_report_fini(&report);
    admin_poll_fini(&poll);
    buf_free(&cluster);
}

void
admin_pools(struct call *c)
{
    struct pool_sum report = { .row = NULL };
    struct admin_poll poll = { .commands = "stats pools" };
    struct buf cluster = { 0 };

    if (admin_ask_rows(c, "stats cluster", &cluster) &&
        admin_poll_run(c, slice_of(cluster.ptr, cluster.len), &poll)) {
        struct json j = admin_json(c);

        (void)report_fill(c, &poll, pools_add, &report, &j);
        json_put_int(&j, "nodes", report.nodes);
        pool_sum_json(&report, &j, "pools");
        admin_json_end(c, &j);
    }
    pool_sum_fini(&report);
    admin_poll_fini(&poll);
    buf_free(&cluster);
}
