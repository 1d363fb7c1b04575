/*
 * cmd_sync_status.c - checks that all replicas are in sync, as a rolling restart requires.
 *
 * The servers decide (node/stats/sync_verdict.h). This file asks them all, because each knows of
 * the others only after a delay, and it puts their reasons into words.
 *
 * Tested in t/system/ctl.py, t/cluster/operators.py and t/cluster/setup_check.py.
 */
#include "base/num.h"
#include "ctl/cli/copies_text.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/settings_text.h"
#include "ctl/cli/slow_text.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "encoding/duration.h"
#include "findings/cluster_rules.h"
#include "types/sync_fault.h"
#include <stdio.h>
#include <unistd.h>

#define ASK_EVERY (250 * USEC_PER_MSEC)
#define LONE_WAIT (5 * USEC_PER_SEC) /* without --wait, for a node that has just started alone */
#define WAIT_MAX  86400 /* seconds */

struct round {
    struct member_poll    poll;     /* its link is to the server that the user named */
    struct buf            cluster;  /* that server's "stats cluster" */
    struct buf            report;   /* "STAT name client problem" for each node not in sync */
    bool                  asks_settled; /* dead members and clocks do not count */
    size_t                replaced; /* dead members without a ring entry, unless superseded */
    size_t                nodes;    /* members that are not superseded */
    enum copies_text_keys keys;     /* by all members that have answered */
};

/* -- asking ------------------------------------------------------------------------------------ */

static err_t
answer_read(struct text_client *l, struct buf *ret, struct err_detail *d)
{
    err_t e = stat_query_ask(l, "stats cluster", ret, d);

    if (e == ERR_UNKNOWN || (!e && stat_rows_find(stat_query_of(ret), "in_sync").len == 0)) {
        return err_set(d, ERR_DENIED, "%s is not in a cluster", l->address);
    }
    return e;
}

/* Returns a member's own "stats cluster". */
static struct slice
answer_of(const struct member_poll *p, const struct member_reply *m)
{
    return m->is_self ? p->cluster : stat_lists_find(&m->first, "stats cluster");
}

/* Returns which keys have their copies on the node that gave this answer. */
static enum copies_text_keys
answer_keys(struct slice a)
{
    struct listed_member self = member_list_find(a, stat_rows_find(a, "self"));

    return copies_text_parse(member_list_value(&self, "partial_copies"));
}

static bool
member_is_down(const struct member_reply *m)
{
    return member_list_is_replaced(&m->member) || (!m->is_self && member_list_is_down(&m->member));
}

/* -- checking all nodes ------------------------------------------------------------------------ */

/* True if only one of two nodes knows what a member asks for. */
static bool
settings_differ(struct slice a, struct slice first)
{
    return stat_rows_says(a, "settings", "stable") && stat_rows_says(first, "settings", "stable") &&
           !slice_eq(stat_rows_find(a, "settings_digest"),
                     stat_rows_find(first, "settings_digest"));
}

static bool
rings_differ(struct slice a, struct slice first)
{
    return !slice_eq(stat_rows_find(a, "ring_digest"), stat_rows_find(first, "ring_digest"));
}

/* True if a server says yes, and means the same ring and settings as the first one. */
static bool
answer_confirms(const struct round *r, struct slice a)
{
    bool is_yes = r->asks_settled ? stat_rows_says(a, "settled", "yes")
                                  : slice_is(member_list_sync_status(a), "all");

    return is_yes && !rings_differ(a, r->poll.cluster) && !settings_differ(a, r->poll.cluster);
}

/* Describes the problem that a node reports about itself; empty if there is none. */
static void
answer_explain(struct slice a, struct slice first, char *out, size_t size)
{
    struct slice skew = stat_rows_find(a, "clock_skew");
    bool refusals = stat_rows_says(a, "clock_refusals", "yes");
    bool pending = stat_rows_says(a, "epoch_pending", "yes");
    bool joins = stat_rows_says(a, "phase", "joining"); /* it may still load its files */
    struct slice seeds = stat_rows_find(a, "seeds");
    bool lacks_seeds = !slice_is(seeds, "ok") && !slice_is(seeds, "none");

    out[0] = '\0';
    if (!joins && cluster_rules_awaits_calls(a)) {
        snprintf(out, size, "has started alone, and waits for members of an earlier run");
    } else if (stat_rows_says(a, "isolated", "yes") && (!joins || lacks_seeds)) {
        snprintf(out, size, "%shas not found its cluster: %s (join)",
                 joins ? "is not ready (joining) and " : "",
                 slice_is(seeds, "unresolved") ? "a seed does not resolve"
                 : slice_is(seeds, "stale")    ? "too few seeds answer as members"
                                               : "it or its peers reach too few of their seeds");
    } else if (skew.len > 0 && !slice_is(skew, "0")) {
        struct slice id = stat_rows_find(a, "clock_peer"), peer = member_list_name(a, id, id);
        bool behind = skew.ptr[0] == '-';

        snprintf(out, size, "has a clock %.*s s %s %.*s%s", (int)skew.len - behind,
                 skew.ptr + behind, behind ? "behind" : "ahead of", (int)peer.len, peer.ptr,
                 refusals ? "; replicas are missing" : "");
    } else if (refusals) {
        snprintf(out, size, "lacks replicas that it refused because of clock skew");
    } else if (pending && stat_rows_says(a, "majority", "no")) {
        snprintf(out, size, "reaches no majority of the voters and refuses quorum keys");
    } else if (stat_rows_says(a, "copying", "yes")) {
        snprintf(out, size, "is resyncing, %llu records and %llu bytes so far",
                 (unsigned long long)stat_query_number(a, "copied_records"),
                 (unsigned long long)stat_query_number(a, "copied_bytes"));
    } else if (!stat_rows_says(a, "ready", "yes")) {
        snprintf(out, size, "is not ready (%s)", member_summary_of_server(a, SLICE("")));
    } else if (rings_differ(a, first)) {
        struct slice id = stat_rows_find(first, "self"), name = member_list_name(first, id, id);

        snprintf(out, size, "has a different ring than %.*s", (int)name.len, name.ptr);
    } else if (pending) {
        snprintf(out, size, "waits until the voters agree on the ring of quorum keys");
    } else if (stat_rows_says(a, "settings", "adopting") ||
               stat_rows_says(a, "settings", "moving") || settings_differ(a, first)) {
        snprintf(out, size, "waits for a change of the cluster's settings");
    }
}

/* Reports the links of m that fail, and the nodes that lack its writes, from its answer. Returns
 * false if out of memory. */
static bool
member_report_links(struct round *r, const struct member_reply *m)
{
    struct slice rest = answer_of(&r->poll, m);
    struct listed_member peer;
    bool ok = true;

    while (member_list_next(&rest, &peer)) {
        bool lacks_writes = slice_is(member_list_value(&peer, "lacks_writes"), "yes");
        const char *phrase[] = {
            sync_fault_phrase(sync_fault_parse(member_list_value(&peer, "link"))),
            lacks_writes ? sync_fault_phrase(SYNC_FAULT_WRITES) : NULL,
        };

        for (size_t k = 0; k < sizeof phrase / sizeof *phrase; k++) {
            ok = ok && (!phrase[k] ||
                        buf_printf(&r->report, "STAT %s %s %s %.*s\r\n", m->name, m->client,
                                   phrase[k], (int)peer.name.len, peer.name.ptr));
        }
    }
    return ok;
}

/* Reports a member if it is not in sync. Returns false if out of memory. */
static bool
member_report(struct round *r, const struct member_reply *m, bool *all)
{
    struct slice a = answer_of(&r->poll, m);
    char why[sizeof m->why.text + 20];

    if (m->is_skipped) {
        snprintf(why, sizeof why, "is %s", slice_is(m->member.state, "dead") ? "dead" : "stopped");
    } else if (m->error) {
        snprintf(why, sizeof why, "cannot be queried: %s", m->why.text);
    } else if (stat_rows_find(a, "in_sync").len == 0) {
        snprintf(why, sizeof why, "cannot be queried: %.200s is not in a cluster", m->client);
    } else {
        /* An older release has all copies unless it has evicted. "stats reset" leaves this
         * counter alone. */
        bool has_all = answer_keys(a) == COPIES_TEXT_UNKNOWN &&
                       stat_rows_says(stat_query_of(&m->first), "evictions_total", "0");
        enum copies_text_keys keys = has_all ? COPIES_TEXT_ALL : answer_keys(a);

        r->keys = keys > r->keys ? keys : r->keys;
        answer_explain(a, r->poll.cluster, why, sizeof why);
    }
    if (member_list_is_demoted(&m->member)) {
        (void)slow_text_of(&m->member, why);
    }
    *all = *all && (m->is_skipped || (!m->error && answer_confirms(r, a)));
    return (why[0] == '\0' ||
            buf_printf(&r->report, "STAT %s %s %s\r\n", m->name, m->client, why)) &&
           member_report_links(r, m);
}

/* Reports a dead member without a ring entry. Returns false if out of memory. */
static bool
member_report_replaced(struct round *r, const struct member_reply *m)
{
    uint64_t seconds = 0;
    char since[DURATION_MAX];

    r->replaced++;
    (void)num_parse_u64(member_list_value(&m->member, "since"), &seconds); /* 0 if invalid */
    (void)duration_of_seconds((double)seconds, since);
    return buf_printf(&r->report,
                      "STAT %s %s is dead for %s and not in the ring; start it or forget it\r\n",
                      m->name, m->client, since);
}

/* Names the busy nodes, for a round that has found no clearer cause. Returns false if out of
 * memory. */
static bool
round_report_busy(struct round *r)
{
    bool ok = true;

    for (size_t i = 0; ok && i < r->poll.count; i++) {
        const struct member_reply *m = &r->poll.reply[i];

        ok = sync_fault_parse(member_list_value(&m->member, "sync")) != SYNC_FAULT_BUSY ||
             buf_printf(&r->report, "STAT %s %s compares records or waits for other nodes\r\n",
                        m->name, m->client);
    }
    return ok;
}

static struct round
round_of(struct text_client *l, const struct connector *members)
{
    return (struct round){ .poll = { .link = l, .connector = members, .timeout = l->timeout,
                                     .skips = member_is_down,
                                     .commands = "stats cluster,stats metrics,stats persist" } };
}

static void
round_fini(struct round *r)
{
    member_poll_fini(&r->poll);
    buf_free(&r->cluster);
    buf_free(&r->report);
}

/* Queries each member once. *ret_all: true if all confirm the verdict. */
static err_t
round_run(struct round *r, bool *ret_all, struct err_detail *d)
{
    err_t e = text_client_reopen(r->poll.link, d);

    member_poll_fini(&r->poll);
    r->cluster.len = r->report.len = 0;
    r->replaced = r->nodes = 0;
    r->keys = COPIES_TEXT_ALL;
    e = e ? e : answer_read(r->poll.link, &r->cluster, d);
    r->poll.cluster = stat_query_of(&r->cluster);
    *ret_all = answer_confirms(r, r->poll.cluster);
    e = e ? e : member_poll_run(&r->poll, d);
    for (size_t i = 0; !e && i < r->poll.count; i++) {
        const struct member_reply *m = &r->poll.reply[i];

        if (member_list_is_superseded(&m->member)) {
            continue;
        }
        if (m->is_refused && m->error && answer_confirms(r, r->poll.cluster)) {
            return err_set(d, ERR_IO, "no verdict: %s cannot be queried: %s", m->name, m->why.text);
        }
        r->nodes++;
        if (!(member_list_is_replaced(&m->member) ? member_report_replaced(r, m)
                                                  : member_report(r, m, ret_all))) {
            return err_set(d, ERR_NOMEM, "out of memory for the report");
        }
    }
    if (!e && stat_rows_says(r->poll.cluster, "gateway", "yes")) {
        struct member_reply own = { .name = "gateway", .client = "-", .is_self = true };

        e = member_report_links(r, &own) ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory");
    }
    if (!e && !*ret_all && r->report.len == 0 && !round_report_busy(r)) {
        return err_set(d, ERR_NOMEM, "out of memory for the report");
    }
    return e;
}

bool
cmd_sync_status_is_settled(struct text_client *l, size_t nodes)
{
    struct round r = round_of(l, l->way);
    bool all = false;

    r.asks_settled = true;
    all = !round_run(&r, &all, NULL) && all && r.nodes - r.replaced == nodes;
    round_fini(&r);
    return all;
}

/* -- the subcommand ---------------------------------------------------------------------------- */

/* Takes the next row of the report. */
static bool
report_next(struct slice *rest, struct slice *ret_name, struct slice *ret_client,
            struct slice *ret_problem)
{
    if (!stat_rows_next(rest, ret_name, ret_problem)) {
        return false;
    }
    *ret_client = server_request_word(*ret_problem, 0);
    *ret_problem = slice_from(*ret_problem, ret_client->len + 1);
    return true;
}

/* Returns the value as in "stats cluster". A cluster that is not in sync may lack any copy. */
static struct slice
partial_copies_of(const struct round *r, bool all)
{
    if (!all || r->keys == COPIES_TEXT_UNKNOWN) {
        return SLICE("-");
    }
    return r->keys == COPIES_TEXT_HOT ? SLICE("yes") : SLICE("no");
}

/* Prints the line of a cluster that is in sync. It has the share of hits only if keys may lack
 * copies. */
static void
round_print_in_sync(const struct round *r)
{
    struct slice a = r->poll.cluster;
    char text[COPIES_TEXT_MAX];
    uint64_t replicas = stat_query_number(a, "replicas");
    size_t holders = member_list_count_holders(a);

    printf("in sync: %zu nodes, %s", r->nodes,
           state_text_is_shown(false) ? copies_text_sentence(r->keys, replicas, holders, text)
                                      : copies_text_keys(r->keys, replicas, holders, text));
    if (r->keys != COPIES_TEXT_ALL &&
        copies_text_survival(stat_rows_find(a, "surviving_hits"), text)) {
        printf("; %s a node", text);
    }
    putchar('\n');
}

/* Adds a warning to the JSON member "warnings", which the first one opens. Without j, prints it. */
static void
warning_say(struct json *j, size_t *count, const char *text)
{
    if (!j) {
        fflush(stdout);
        fprintf(stderr, "magpiectl: warning: %s\n", text);
        return;
    }
    if ((*count)++ == 0) {
        json_open(j, "warnings", '[');
    }
    json_put_text(j, NULL, text);
}

/* Warns of what is wrong although the replicas are in sync; j may be NULL. The exit status stays 0,
 * because a restart may be the cure. */
static void
round_warn(const struct round *r, struct json *j)
{
    struct slice asking = settings_text_find_asking(r->poll.cluster);
    struct slice missing = stat_rows_find(r->poll.cluster, "missing_seeds");
    struct slice refusal = stat_rows_find(r->poll.cluster, "refusal");
    char text[MEMBER_POLL_NAME_MAX + 400];
    size_t count = 0;

    if (missing.len > 0) {
        snprintf(text, sizeof text,
                 "a node is missing: the setting join names %.*s, %s%.*s", (int)missing.len,
                 missing.ptr, refusal.len > 0 ? "and " : "where none has answered so far",
                 (int)refusal.len, refusal.len > 0 ? refusal.ptr : "");
        warning_say(j, &count, text);
    }
    if (asking.len > 0) {
        snprintf(text, sizeof text,
                 "%.*s asks for a value that is not in force; see \"magpiectl status\"",
                 (int)asking.len, asking.ptr);
        warning_say(j, &count, text);
    }
    for (const struct member_reply *m = r->poll.reply; m < r->poll.reply + r->poll.count; m++) {
        struct slice state = stat_rows_find(stat_lists_find(&m->first, "stats persist"), "state");

        if (slice_is(state, "failed") || slice_is(state, "behind")) {
            snprintf(text, sizeof text,
                     "the data directory of %s is outdated; a restart keeps only the keys that "
                     "other nodes have",
                     m->name);
            warning_say(j, &count, text);
        }
        if (stat_query_number(stat_lists_find(&m->first, "stats metrics"), "file_removed") > 0) {
            snprintf(text, sizeof text,
                     "the files of %s were removed or moved; a restart keeps only the keys that "
                     "other nodes have",
                     m->name);
            warning_say(j, &count, text);
        }
    }
    if (stat_rows_says(r->poll.cluster, "quorum", "refused")) {
        warning_say(j, &count, "quorum keys are refused; see \"magpiectl status\"");
    }
    if (count > 0) {
        json_close(j, ']');
    }
}

/* Prints the report as JSON. */
static err_t
round_say(const struct round *r, bool all, struct err_detail *d)
{
    static const struct text_table_column columns[] = {
        { .name = "name" }, { .name = "client" }, { .name = "problem" },
    };
    struct text_table t = TABLE(columns);
    struct slice rest = stat_query_of(&r->report), name, client, problem;
    struct output s;
    err_t e;

    while (report_next(&rest, &name, &client, &problem)) {
        text_table_add(&t, name);
        text_table_add(&t, client);
        text_table_add(&t, problem);
    }
    output_begin(&s);
    json_put_bool(&s.json, "in_sync", all);
    json_put_int(&s.json, "nodes", (int64_t)r->nodes);
    json_put_int(&s.json, "superseded", (int64_t)(r->poll.count - r->nodes));
    stat_json_put(&s.json, "replicas", stat_rows_find(r->poll.cluster, "replicas"));
    stat_json_put(&s.json, "partial_copies", partial_copies_of(r, all));
    stat_json_put(&s.json, "surviving_hits", stat_rows_find(r->poll.cluster, "surviving_hits"));
    text_table_json(&s.json, "problems", &t);
    if (all) {
        round_warn(r, &s.json);
    }
    e = output_end(&s, d);
    text_table_free(&t);
    return e;
}

err_t
cmd_sync_status_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct round r = round_of(&c->link, &c->members);
    uint32_t wait;
    usec_t began = clock_now(), until;
    bool all = false;
    err_t e = server_request_number(c->wait, "wait", 0, WAIT_MAX, 0, &wait, d);

    if (e) {
        return e;
    }
    until = began + wait * USEC_PER_SEC;
    for (;;) {
        e = round_run(&r, &all, d);
        if (!e && c->wait == NULL && cluster_rules_awaits_calls(r.poll.cluster)) {
            until = began + LONE_WAIT;
        }
        if ((!e && all) || (e && e != ERR_IO && e != ERR_TIMEOUT) || clock_now() >= until ||
            interrupt_came()) {
            break;
        }
        usleep(ASK_EVERY);
    }
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        e = round_say(&r, all, d);
    } else if (!e && all) {
        round_print_in_sync(&r);
        settings_text_print_change(r.poll.cluster);
        round_warn(&r, NULL);
    } else if (!e) {
        struct slice rest = stat_query_of(&r.report), name, client, problem;

        while (report_next(&rest, &name, &client, &problem)) {
            printf("%.*s %.*s\n", (int)name.len, name.ptr, (int)problem.len, problem.ptr);
        }
        settings_text_print_change(r.poll.cluster);
        puts("not in sync");
    }
    *ret = all ? SUBCOMMAND_OK : SUBCOMMAND_NO;
    round_fini(&r);
    return e;
}
