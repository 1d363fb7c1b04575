/*
 * cmd_warm_from.c - warms a cache from a live server for a migration. Tested in t/system/warm.py.
 */
#include "ctl/cli/copy_run.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include <stdio.h>

#define SAFE_WAY "; \"magpiectl takeover\" leaves no outdated value\n"

struct warming {
    struct copy_run run; /* first: its steps get the call from it */
    struct subcommand_call *call;
};

static uint64_t
deletes_of(const struct buf *rows)
{
    return stat_query_number(stat_query_of(rows), "delete_misses") +
           stat_query_number(stat_query_of(rows), "delete_hits");
}

/* The source has not seen the deletes that went to the target. Their keys cannot be skipped,
 * because the delete of an absent key leaves no trace but these counts. */
static void
deletes_warn(struct subcommand_call *c)
{
    struct member_poll poll = { .link = &c->link, .connector = &c->members,
                                .timeout = c->link.timeout, .skips = member_poll_is_idle,
                                .commands = "stats" };
    struct err_detail d = { "" };
    struct buf own = { 0 }, cluster = { 0 };
    unsigned long long count = 0;
    err_t e = stat_query_ask(&c->link, "stats", &own, &d);

    e = e ? e : cmd_cluster_rows(&c->link, &cluster, &d);
    poll.cluster = stat_query_of(&cluster);
    if (!e && cluster.len > 0 && !member_poll_run_for_keys(&poll, &d)) {
        for (size_t i = 0; i < poll.count; i++) {
            count += deletes_of(&poll.reply[i].first);
        }
    }
    count = count > deletes_of(&own) ? count : deletes_of(&own); /* nodes may be out of reach */
    if (count > 0) {
        fprintf(stderr, "magpiectl: the cache at %s has received %llu deletes; a key that was "
                "deleted there before it was copied is back; remove keys that must not be stale "
                "with \"magpiectl delete --prefix\"" SAFE_WAY,
                c->link.address, count);
    }
    member_poll_fini(&poll);
    buf_free(&own);
    buf_free(&cluster);
}

/* before: the source's statistics at the start, or NULL. */
static void
outdated_warn(struct subcommand_call *c, struct copy_run *w, const struct buf *before)
{
    struct err_detail d = { "" };
    struct buf rows = { 0 };

    if (w->tally.copied > 0) {
        deletes_warn(c);
    }
    if (before && !stat_query_ask(&w->from, "stats", &rows, &d) &&
        copy_run_writes(stat_query_of(&rows)) != copy_run_writes(stat_query_of(before))) {
        fprintf(stderr, "magpiectl: clients still write to %s, so copies may be outdated" SAFE_WAY,
                w->from.address);
    } else if (w->tally.present > 0) {
        fprintf(stderr,
                "magpiectl: the values that were present are outdated if their keys have since "
                "changed at %s" SAFE_WAY,
                w->from.address);
    }
    buf_free(&rows);
}

static err_t
warm_list(struct copy_run *w, struct err_detail *d)
{
    bool more = true;
    err_t e = keylist_ask(&w->list, &w->from, d);

    while (!e && more) {
        e = keylist_take(&w->list, &w->from, &more, d);
        copy_progress_line_show(&w->line, NULL, w->list.count);
    }
    return e;
}

/* Fails if the source has listed no key because it is a gateway of an older release. */
static err_t
source_check(struct copy_run *w, struct err_detail *d)
{
    struct buf rows = { 0 };
    bool is_gateway = w->list.count == 0 && !w->list.open_end &&
                      !cmd_cluster_rows(&w->from, &rows, d) &&
                      slice_is(stat_rows_find(stat_query_of(&rows), "gateway"), "yes");

    buf_free(&rows);
    return is_gateway ? err_set(d, ERR_DENIED, "%s is a gateway and has no keys; name its nodes",
                                w->from.address)
                      : ERR_OK;
}

static err_t
regions_check(struct copy_run *w, struct err_detail *d)
{
    return cmd_regions_check_copy(((struct warming *)w)->call, d);
}

err_t
cmd_warm_from_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct warming warming = { .call = c };
    struct copy_run *w = &warming.run;
    struct buf rows = { 0 };
    err_t e = copy_run_open(w, c, d);

    e = e ? e : copy_run_list(w, warm_list, d);
    e = e ? e : source_check(w, d);
    e = e || w->dry ? e : copy_run_retry(w, regions_check, d);
    if (!e) {
        bool has_stats =
            !w->dry && !w->list.open_end && !stat_query_ask(&w->from, "stats", &rows, d);

        e = copy_run_copy(w, d);
        if ((c->given & SUBCOMMAND_JSON) == 0) {
            copy_progress_print(&w->tally, clock_nsec() - w->line.begin, w->dry);
        } else if (!e) {
            e = copy_progress_say(&w->tally, w->dry, d);
        }
        if (!e && !w->dry) {
            outdated_warn(c, w, has_stats ? &rows : NULL);
        }
    }
    *ret = w->tally.failed > 0 ? SUBCOMMAND_FAILED : SUBCOMMAND_OK;
    copy_run_close(w);
    buf_free(&rows);
    return e;
}
