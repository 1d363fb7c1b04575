/*
 * cmd_regions.c - shows how the cluster stands with each other region: `magpiectl regions`.
 *
 * Each node knows only its own part, so this file asks all that hold keys, and shows the worst.
 * A node without an answer makes the state unknown. The table has all regions, even if the command
 * names some; only the named ones decide the verdict.
 *
 * Tested in t/scenarios/regions_display.py and t/system/ctl_regions.py.
 */
#define _GNU_SOURCE /* memmem() */
#include "ctl/cli/interrupt.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "encoding/duration.h"
#include "findings/finding_list.h"
#include "settings/region_list.h"
#include "types/region.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <unistd.h>

#define ASK_EVERY (250 * USEC_PER_MSEC)
#define WAIT_MAX  86400             /* seconds */
#define SUMS_MAX  (4 * REGIONS_MAX) /* the nodes may list different regions */
#define TEXT_MAX  512               /* bytes */

/* What all nodes say of one region. */
struct sum {
    struct slice name;
    enum region_state state;
    char reason[TEXT_MAX];
    double percent, queued, gaps;
    double behind;      /* seconds; INFINITY: unknown */
    double flushed_for; /* seconds */
    bool is_full;
    bool has_all; /* it and this region have each other's changes from before the first poll */
};

struct survey {
    struct member_poll poll;
    struct buf cluster;
    struct buf clocks; /* "STAT id clock" of the first poll that a node has answered */
    double last_clock; /* the highest of those */
    struct sum sum[SUMS_MAX];
    unsigned count;
    char **names;   /* of the regions that decide the verdict */
    int name_count; /* 0: all decide */
};

/* -- asking ------------------------------------------------------------------------------------ */

static bool
member_holds_keys(const struct listed_member *m)
{
    return !member_list_is_witness(m) &&
           !(member_list_is_down(m) && slice_is(member_list_value(m, "place"), "-"));
}

static bool
member_is_skipped(const struct member_reply *r)
{
    return !member_holds_keys(&r->member) || member_poll_is_down(r);
}

static struct slice
rows_of(const struct member_reply *r)
{
    return r->is_skipped || r->error ? SLICE("") : stat_lists_find(&r->first, "stats regions");
}

/* Returns true, and the cause, if the member's answer is needed but missing. */
static bool
member_is_missing(const struct member_reply *r, char out[TEXT_MAX])
{
    if (!member_holds_keys(&r->member) || stat_rows_find(rows_of(r), "clock").len > 0) {
        return false;
    }
    if (r->is_skipped) {
        snprintf(out, TEXT_MAX, "%.100s is %s", r->name,
                 slice_is(r->member.state, "dead") ? "dead" : "stopped");
    } else if (r->error && r->error != ERR_UNKNOWN) {
        snprintf(out, TEXT_MAX, "%.100s cannot be queried (%.300s)", r->name, r->why.text);
    } else {
        snprintf(out, TEXT_MAX, "%.100s runs a release without regions", r->name);
    }
    return true;
}

/* Returns false if out of memory. */
static bool
clocks_note(struct survey *s)
{
    bool ok = true;

    for (size_t i = 0; ok && i < s->poll.count; i++) {
        const struct member_reply *r = &s->poll.reply[i];
        double clock = stat_rows_number(rows_of(r), "clock");

        s->last_clock = clock > s->last_clock ? clock : s->last_clock;
        ok = clock <= 0 || buf_printf(&s->clocks, "STAT %.*s:clock %.0f\r\n", (int)r->member.id.len,
                                      r->member.id.ptr, clock);
    }
    return ok;
}

/* -- adding up --------------------------------------------------------------------------------- */

static void
sum_lower(struct sum *sum, enum region_state state, struct slice reason)
{
    if (state < sum->state || (state == sum->state && sum->reason[0] == '\0')) {
        sum->state = state;
        sum->reason[0] = '\0';
        finding_list_append(sum->reason, sizeof sum->reason,
                            slice_is(reason, "-") ? SLICE("") : reason);
    }
}

static double
figure_of(const struct listed_member *region, const char *name)
{
    return stat_rows_real(member_list_value(region, name));
}

static void
sum_add(struct sum *sum, const struct survey *s, const struct member_reply *r)
{
    struct listed_member m = member_list_find(rows_of(r), sum->name);
    struct slice first = stat_rows_find_of(stat_query_of(&s->clocks), r->member.id, "clock");
    bool has_lag = json_valid_number(member_list_value(&m, "behind"));
    double behind = has_lag ? figure_of(&m, "behind") : (double)INFINITY;
    enum region_state state = REGION_IN_SYNC;
    char why[TEXT_MAX];

    while (state > REGION_UNKNOWN && !slice_is(m.state, region_state_name(state))) {
        state--;
    }
    if (m.id.len > 0) {
        sum_lower(sum, state, member_list_value(&m, "reason"));
    } else {
        if (!member_is_missing(r, why)) {
            snprintf(why, sizeof why, "%.100s lacks it in the setting regions", r->name);
        }
        /* This cause is more exact than what the other nodes say of that one. */
        sum->reason[0] = '\0';
        sum_lower(sum, REGION_UNKNOWN, slice_of(why, strlen(why)));
    }
    if (state == REGION_COMPARING && figure_of(&m, "percent") < sum->percent) {
        sum->percent = figure_of(&m, "percent");
    }
    sum->behind = behind > sum->behind ? behind : sum->behind;
    sum->gaps = figure_of(&m, "gaps") > sum->gaps ? figure_of(&m, "gaps") : sum->gaps;
    sum->flushed_for = figure_of(&m, "flushed_for") > sum->flushed_for
                           ? figure_of(&m, "flushed_for")
                           : sum->flushed_for;
    sum->queued += figure_of(&m, "queued");
    sum->is_full |= slice_is(member_list_value(&m, "queue_full"), "yes");
    sum->has_all &=
        figure_of(&m, "synced_until") > (first.len > 0 ? stat_rows_real(first) : s->last_clock);
}

/* Adds the regions that the member is the first to list. False if they are too many. */
static bool
sums_begin(struct survey *s, const struct member_reply *r)
{
    struct slice rest = rows_of(r);

    for (struct listed_member m; member_list_next(&rest, &m);) {
        unsigned at = 0;

        while (at < s->count && !slice_eq(s->sum[at].name, m.id)) {
            at++;
        }
        if (at == SUMS_MAX) {
            return false;
        }
        s->count += at == s->count;
        s->sum[at] =
            (struct sum){ .name = m.id, .state = REGION_IN_SYNC, .percent = 100, .has_all = true };
    }
    return true;
}

static struct survey
survey_of(struct subcommand_call *c)
{
    return (struct survey){ .poll = { .link = &c->link,
                                      .connector = &c->members,
                                      .timeout = c->link.timeout,
                                      .skips = member_is_skipped,
                                      .commands = "stats regions" } };
}

static void
survey_fini(struct survey *s)
{
    member_poll_fini(&s->poll);
    buf_free(&s->cluster);
    buf_free(&s->clocks);
}

/* Asks each member once. Without an error, a count of 0 means that no node has regions. */
static err_t
survey_run(struct survey *s, struct err_detail *d)
{
    err_t e = text_client_reopen(s->poll.link, d);
    char why[TEXT_MAX];

    member_poll_fini(&s->poll);
    s->cluster.len = s->count = 0;
    e = e ? e : cmd_cluster_rows(s->poll.link, &s->cluster, d);
    if (e || s->cluster.len == 0) {
        return e; /* a standalone server has no regions */
    }
    s->poll.cluster = stat_query_of(&s->cluster);
    e = member_poll_run(&s->poll, d);
    e = e ? e : member_poll_check_asked(&s->poll, d);
    if (!e && s->clocks.len == 0 && !clocks_note(s)) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    for (size_t i = 0; !e && i < s->poll.count; i++) {
        if (!sums_begin(s, &s->poll.reply[i])) {
            return err_set(d, ERR_DENIED, "the nodes list more than %u regions", SUMS_MAX);
        }
    }
    for (size_t i = 0; !e && i < s->poll.count; i++) {
        const struct member_reply *r = &s->poll.reply[i];

        if (s->count == 0 && member_is_missing(r, why)) {
            return err_set(d, ERR_IO, "no verdict: %s", why);
        }
        for (unsigned k = 0; k < s->count && member_holds_keys(&r->member); k++) {
            sum_add(&s->sum[k], s, r);
        }
    }
    return e;
}

/* Users that are moved here would lose their sessions, although all changes travel. */
static void
survey_lower_flushed(struct survey *s)
{
    char time[DURATION_MAX];

    for (struct sum *sum = s->sum; sum < s->sum + s->count; sum++) {
        if (sum->flushed_for > 0 && sum->state == REGION_IN_SYNC) {
            sum->state = REGION_BEHIND;
            snprintf(sum->reason, sizeof sum->reason,
                     "its older values miss here, because of a local flush; shown for %s more",
                     duration_of_seconds(sum->flushed_for, time));
        }
    }
}

static bool
survey_lists(const struct survey *s, const char *name)
{
    for (unsigned i = 0; i < s->count; i++) {
        if (slice_is(s->sum[i].name, name)) {
            return true;
        }
    }
    return false;
}

/* Fails if the command names a region that no node lists. */
static err_t
survey_check_names(const struct survey *s, struct err_detail *d)
{
    char known[TEXT_MAX] = "";

    for (unsigned i = 0; i < s->count; i++) {
        finding_list_append(known, sizeof known, i > 0 ? SLICE(", ") : SLICE(""));
        finding_list_append(known, sizeof known, s->sum[i].name);
    }
    for (int i = 0; i < s->name_count; i++) {
        if (!survey_lists(s, s->names[i])) {
            return err_set(d, ERR_INVALID, "%.40s is not one of the other regions; %s%s",
                           s->names[i], s->count > 0 ? "they are: " : "there are none", known);
        }
    }
    return ERR_OK;
}

static bool
sum_decides(const struct sum *sum, const struct survey *s)
{
    for (int i = 0; i < s->name_count; i++) {
        if (slice_is(sum->name, s->names[i])) {
            return true;
        }
    }
    return s->name_count == 0;
}

static bool
survey_is_in_sync(const struct survey *s, bool needs_all)
{
    bool is_in_sync = s->count > 0;

    for (const struct sum *sum = s->sum; sum < s->sum + s->count; sum++) {
        if (sum_decides(sum, s)) {
            is_in_sync &= sum->state == REGION_IN_SYNC && (sum->has_all || !needs_all);
        }
    }
    return is_in_sync;
}

/* -- printing ---------------------------------------------------------------------------------- */

static void
sum_print(const struct sum *sum, struct text_table *t)
{
    const char *colon = sum->reason[0] != '\0' ? ": " : "";
    char time[DURATION_MAX] = "unknown";

    text_table_add(t, sum->name);
    if (sum->state == REGION_COMPARING) {
        text_table_addf(t, "comparing %.0f %%%s%s", sum->percent, colon, sum->reason);
    } else {
        text_table_addf(t, "%s%s%s",
                        sum->state == REGION_IN_SYNC ? "in sync" : region_state_name(sum->state),
                        colon, sum->reason);
    }
    if (sum->behind < 10) {
        text_table_addf(t, "%.1f s", sum->behind);
    } else {
        text_table_addf(t, "%s",
                        isinf(sum->behind) ? time : duration_of_seconds(sum->behind, time));
    }
    if (sum->is_full) {
        text_table_add(t, SLICE("full"));
    } else {
        text_table_add_real(t, sum->queued, 0);
    }
    text_table_add_real(t, sum->gaps, 0);
}

static err_t
survey_print(const struct survey *s, bool is_in_sync, struct err_detail *d)
{
    static const struct text_table_column columns[] = {
        { "REGION", .kind = TEXT_TABLE_TEXT }, { "STATE", .kind = TEXT_TABLE_STATE },
        { "BEHIND", .kind = TEXT_TABLE_TEXT }, { "QUEUED", .kind = TEXT_TABLE_TEXT },
        { "GAPS", .kind = TEXT_TABLE_TEXT },
    };
    struct text_table t = TABLE(columns);

    if (s->count == 0) {
        puts("no other regions; the setting regions names them");
        return ERR_OK;
    }
    for (unsigned i = 0; i < s->count; i++) {
        sum_print(&s->sum[i], &t);
    }
    err_t e = output_list(&t, d);

    if (!is_in_sync && survey_is_in_sync(s, false)) {
        puts("the changes from before the call are not confirmed yet");
    }
    text_table_free(&t);
    return e;
}

static err_t
survey_print_json(const struct survey *s, bool is_in_sync, struct err_detail *d)
{
    struct output o;

    output_begin(&o);
    json_put_bool(&o.json, "in_sync", is_in_sync);
    json_open(&o.json, "regions", '[');
    for (const struct sum *sum = s->sum; sum < s->sum + s->count; sum++) {
        json_open(&o.json, NULL, '{');
        json_put_string(&o.json, "name", sum->name);
        json_put_text(&o.json, "state", region_state_name(sum->state));
        json_put_text(&o.json, "reason", sum->reason);
        json_put_real(&o.json, "percent",
                      sum->state == REGION_COMPARING ? sum->percent : (double)NAN, 0);
        json_put_real(&o.json, "behind", sum->behind, 3);
        json_put_real(&o.json, "queued", sum->queued, 0);
        json_put_bool(&o.json, "queue_full", sum->is_full);
        json_put_real(&o.json, "gaps", sum->gaps, 0);
        json_close(&o.json, '}');
    }
    json_close(&o.json, ']');
    return output_end(&o, d);
}

/* Reads --wait, in seconds. */
static err_t
wait_parse(const char *text, uint32_t *ret, struct err_detail *d)
{
    if (text && isalpha((unsigned char)text[0]) &&
        region_list_is_name(slice_of(text, strlen(text)))) {
        return err_set(d, ERR_INVALID,
                       "--wait %s: expected 0..%d seconds; to wait for a region, write "
                       "\"regions --wait 600 %s\"",
                       text, WAIT_MAX, text);
    }
    return server_request_number(text, "wait", 0, WAIT_MAX, 0, ret, d);
}

err_t
cmd_regions_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct survey s = survey_of(c);
    uint32_t wait = 0;
    err_t e = wait_parse(c->wait, &wait, d);
    usec_t until = clock_now() + wait * USEC_PER_SEC;
    bool is_in_sync;

    if (e) {
        return e;
    }
    s.names = c->argv;
    s.name_count = c->argc;
    for (;;) {
        e = survey_run(&s, d);
        e = e ? e : survey_check_names(&s, d);
        survey_lower_flushed(&s);
        is_in_sync = !e && survey_is_in_sync(&s, wait > 0);
        bool may_change = e ? e == ERR_IO || e == ERR_TIMEOUT : s.count > 0;

        if (is_in_sync || !may_change || clock_now() >= until || interrupt_came()) {
            break;
        }
        usleep(ASK_EVERY);
    }
    if (!e) {
        e = (c->given & SUBCOMMAND_JSON) != 0 ? survey_print_json(&s, is_in_sync, d)
                                              : survey_print(&s, is_in_sync, d);
    }
    *ret = is_in_sync ? SUBCOMMAND_OK : SUBCOMMAND_NO;
    survey_fini(&s);
    return e;
}

/* -- checks for other commands ----------------------------------------------------------------- */

static bool
pools_have(const struct buf *pools, const char *option)
{
    return pools->len > 0 && memmem(pools->ptr, pools->len, option, strlen(option)) != NULL;
}

/* Leaves the survey empty unless the caller sees a pool with regions=writes. or_deletes: one with
 * regions=deletes counts too. */
static err_t
survey_run_for(struct survey *s, bool or_deletes, struct err_detail *d)
{
    struct buf pools = { 0 };
    err_t e = text_client_reopen(s->poll.link, d);

    e = e ? e : stat_query_try(s->poll.link, "stats pools", &pools, d);
    if (!e && (pools_have(&pools, "regions=writes") ||
               (or_deletes && pools_have(&pools, "regions=deletes")))) {
        e = survey_run(s, d);
    }
    buf_free(&pools);
    return e;
}

err_t
cmd_regions_check_copy(struct subcommand_call *c, struct err_detail *d)
{
    struct survey s = survey_of(c);
    err_t e = survey_run_for(&s, false, d);

    if (!e && s.count > 0 && !survey_is_in_sync(&s, false)) {
        e = err_set(d, ERR_DENIED,
                    "the regions are not in sync, so these items could replace newer ones in all "
                    "of them; run \"magpiectl regions --wait 600\" first; a region gets its "
                    "sessions back from the others");
    }
    survey_fini(&s);
    return e;
}

err_t
cmd_regions_check_takeover(struct subcommand_call *c, struct err_detail *d)
{
    struct survey s = survey_of(c);
    err_t e = survey_run_for(&s, true, d);

    if (!e && s.count > 0) {
        e = err_set(d, ERR_DENIED,
                    "these keys travel between regions, where old items could undo logouts; take "
                    "over before you connect the regions, or before these pools get regions=");
    }
    survey_fini(&s);
    return e;
}
