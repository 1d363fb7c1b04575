/*
 * cmd_report.c - writes the state of all members into one file, for a bug report.
 *
 * The file may be published, so it holds no key, prefix of keys, value or secret.  Tested in
 * t/scenarios/member_queries.py.
 */
#include "config.h"

#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"

#include <errno.h>

static const char commands[] =
    "stats,stats node,stats findings,stats settings all,stats cluster,stats ring,stats peers,"
    "stats gateways,stats metrics,stats latency,stats apps,stats pools,stats persist,stats flash,"
    "stats compression,stats sizing,stats slabs,stats items,stats history,stats regions";

static bool
row_is_private(struct slice name)
{
    static const char *const ends[] = { ":key",     ":prefix",      "key_prefix",
                                        ":options", "write_levels", "_token" };

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        size_t len = strlen(ends[i]);

        if (name.len >= len && slice_is(slice_from(name, name.len - len), ends[i])) {
            return true;
        }
    }
    return false;
}

/* Returns the number of processes that have not answered. */
static unsigned
poll_print(FILE *out, const char *kind, const struct member_poll *p)
{
    unsigned missing = 0;

    for (const struct member_reply *r = p->reply; r && r < p->reply + p->count; r++) {
        struct slice rest = stat_query_of(&r->first);

        fprintf(out, "\n# %s %s\n", kind, r->name);
        if (r->is_skipped || r->error) {
            fprintf(out, "missing: %s\n", r->is_skipped ? "it is dead or stopped" : r->why.text);
            missing++;
        }
        for (struct slice name, value; stat_rows_next(&rest, &name, &value);) {
            name = slice_is(name, STAT_LISTS_HEADING) ? SLICE("\n##") : name;
            if (!row_is_private(name)) {
                fprintf(out, "%.*s %.*s\n", (int)name.len, name.ptr, (int)value.len, value.ptr);
            }
        }
    }
    return missing;
}

static err_t
report_write(const struct subcommand_call *c, const struct member_poll *gateway,
             const struct member_poll *nodes, struct err_detail *d)
{
    const char *path = c->argc > 0 ? c->argv[0] : "magpie-report.txt";
    FILE *out = strcmp(path, "-") == 0 ? stdout : fopen(path, "wxe");
    struct output s;

    if (!out) {
        return err_set(d, ERR_IO, "cannot create %s: %s", path, strerror(errno));
    }
    fprintf(out, "Report of magpiectl " MAGPIE_VERSION ", through %s\n", c->link.address);
    (void)poll_print(out, "gateway", gateway);
    unsigned missing = poll_print(out, "node", nodes);
    bool has_failed = ferror(out) != 0;

    if (out == stdout) {
        return ERR_OK;
    }
    if (fclose(out) != 0 || has_failed) {
        return err_set(d, ERR_IO, "cannot write %s: %s", path, strerror(errno));
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        printf("wrote %s: %zu of %zu nodes answered\n", path, nodes->count - missing, nodes->count);
        return ERR_OK;
    }
    output_begin(&s);
    json_put_text(&s.json, "file", path);
    json_put_int(&s.json, "nodes", (int64_t)nodes->count);
    json_put_int(&s.json, "missing", missing);
    return output_end(&s, d);
}

err_t
cmd_report_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct member_poll nodes = { &c->link, &c->members, c->link.timeout, .commands = commands };
    struct member_poll gateway = nodes;
    struct buf cluster = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    (void)ret;
    nodes.cluster = stat_query_of(&cluster);
    nodes.skips = member_poll_is_down;
    if (!e && slice_is(stat_rows_find(nodes.cluster, "gateway"), "yes")) {
        e = member_poll_run(&gateway, d);
    }
    e = e ? e : member_poll_run(&nodes, d);
    e = e ? e : report_write(c, &gateway, &nodes, d);
    member_poll_fini(&gateway);
    member_poll_fini(&nodes);
    buf_free(&cluster);
    return e;
}
