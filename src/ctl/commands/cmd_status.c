/*
 * cmd_status.c - implements status. Tested in t/system/ctl.py.
 */
#include "ctl/cli/app_sum.h"
#include "ctl/cli/flash_text.h"
#include "ctl/cli/output.h"
#include "ctl/cli/prefix_poll.h"
#include "ctl/cli/sizing_text.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/stat_sample.h"
#include "ctl/cli/state_text.h"
#include "ctl/cli/verdict_poll.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/status_cluster.h"
#include "encoding/stat_json.h"
#include "findings/finding_text.h"
#include <stdio.h>
#include <stdlib.h>

#define MIB     (1024.0 * 1024.0)
#define INDENT  13 /* columns of a label */
#define REPEATS 2  /* of the findings, while members change */

static double
percent(uint64_t part, uint64_t whole)
{
    return whole > 0 ? 100.0 * (double)part / (double)whole : 0;
}

/* self: the rows of "stats node". */
static void
status_print_server(FILE *out, const char *place, struct slice rows, struct slice self,
                    bool is_gateway)
{
    struct slice name = stat_rows_find(self, "name"), version = stat_rows_find(rows, "version");
    struct slice release = stat_rows_find(self, "magpie_version");

    fprintf(out, "server       %s", place);
    if (name.len > 0 && !slice_is(name, "-") && !slice_is(name, place)) {
        fprintf(out, ", %s %.*s", is_gateway && state_text_is_shown(false) ? "gateway" : "node",
                (int)name.len, name.ptr);
    }
    fputs("\nversion      ", out);
    if (release.len > 0) {
        fprintf(out, "Magpie %.*s, compatible with memcached ", (int)release.len, release.ptr);
    }
    fprintf(out, "%.*s\n", (int)version.len, version.ptr);
}

static void
status_print_items(FILE *out, struct slice rows, struct slice self)
{
    uint64_t bytes = stat_query_number(rows, "bytes"),
             limit = stat_query_number(rows, "limit_maxbytes");
    uint64_t gets = stat_query_number(rows, "cmd_get");
    bool is_shown = state_text_is_shown(false);

    fprintf(out, "items        %llu%s %.1f of %.0f MiB (%.1f %% full), %llu evicted\n",
            (unsigned long long)stat_query_number(rows, "curr_items"),
            is_shown ? " stored, memory" : ",", (double)bytes / MIB, (double)limit / MIB,
            100 * stat_sample_used(rows, self),
            (unsigned long long)stat_query_number(rows, "evictions"));
    fprintf(out, "requests     %llu gets (%.2f %% hits), %llu sets\n", (unsigned long long)gets,
            percent(stat_query_number(rows, "get_hits"), gets),
            (unsigned long long)stat_query_number(rows, "cmd_set"));
}

/* A gateway has no items, and the primaries count its requests. cluster: its "stats cluster". */
static void
status_print_gateway(FILE *out, struct slice cluster)
{
    struct slice problem = stat_rows_find(cluster, "problem");
    bool is_ready = slice_is(stat_rows_find(cluster, "ready"), "yes");
    uint64_t failed =
        stat_query_number(cluster, "forward_misses") + stat_query_number(cluster, "forward_errors");

    fprintf(out, "gateway      %llu commands forwarded, %llu failed%s\n",
            (unsigned long long)stat_query_number(cluster, "forwarded"), (unsigned long long)failed,
            is_ready || problem.len > 0 ? "" : "; it reaches no node");
}

static void
status_print(FILE *out, struct slice rows, struct slice self, struct slice cluster)
{
    unsigned long long uptime = stat_query_number(rows, "uptime");
    unsigned long long threads = stat_query_number(rows, "threads");

    fprintf(out, "process      pid %llu, up %llu d %02llu:%02llu:%02llu, %llu thread%s\n",
            (unsigned long long)stat_query_number(rows, "pid"), uptime / 86400, uptime / 3600 % 24,
            uptime / 60 % 60, uptime % 60, threads,
            threads == 1 && state_text_is_shown(false) ? "" : "s");
    if (slice_is(stat_rows_find(cluster, "gateway"), "yes")) {
        status_print_gateway(out, cluster);
    } else {
        status_print_items(out, rows, self);
    }
    fprintf(out, "connections  %llu of %llu, %llu rejected\n",
            (unsigned long long)stat_query_number(rows, "curr_connections"),
            (unsigned long long)stat_query_number(rows, "max_connections"),
            (unsigned long long)stat_query_number(rows, "rejected_connections"));
}

/* rows: those of "stats compression". Prints nothing if no item is compressed. */
static void
status_print_compression(FILE *out, struct slice rows)
{
    uint64_t items = stat_query_number(rows, "compressed_items");
    uint64_t plain = stat_query_number(rows, "bytes") + stat_query_number(rows, "saved_bytes");

    if (items > 0) {
        fprintf(out, "compression  %llu items; without it, all items would take %.1f MiB\n",
                (unsigned long long)items, (double)plain / MIB);
    }
}

/* Leaves *ret empty if the server lacks the command or denies it. */
static err_t
status_ask_optional(struct text_client *l, const char *line, struct buf *ret, struct err_detail *d)
{
    err_t e = stat_query_ask(l, line, ret, d);

    if (e) {
        ret->len = 0;
    }
    return e == ERR_UNKNOWN || e == ERR_DENIED ? ERR_OK : e;
}

/* Gets the rows of "stats persist" if the node is reading its disk; else leaves *ret empty. */
static err_t
status_ask_recovery(struct text_client *l, struct buf *ret, struct err_detail *d)
{
    err_t e = status_ask_optional(l, "stats persist", ret, d);
    struct slice progress = stat_rows_find(stat_query_of(ret), "recovery_progress");

    if (progress.len == 0 || slice_is(progress, "100")) {
        ret->len = 0;
    }
    return e;
}

/* The answers of a node. */
struct status {
    struct buf rows, self, cluster, recovery, compression, sizing;
    struct buf flash, latency; /* empty without flash */
    struct prefix_poll_keys keys; /* of a cluster */
    struct app_sum apps;
    bool is_magpie; /* else it has no findings */
    const char *summary; /* static */
    struct finding_list findings;
};

/* text may be NULL. */
static void
status_print_line(FILE *out, const char *label, const char *text)
{
    if (text) {
        fprintf(out, "%-12s %s\n", label, text);
    }
}

static err_t
status_ask_flash(struct text_client *l, struct status *st, struct err_detail *d)
{
    err_t e = status_ask_optional(l, "stats flash", &st->flash, d);

    if (e || !slice_is(stat_rows_find(stat_query_of(&st->flash), "flash"), "yes")) {
        st->flash.len = 0;
        return e;
    }
    return status_ask_optional(l, "stats latency", &st->latency, d);
}

static void
status_say_flash(struct output *s, const struct status *st)
{
    static const char *const own[] = { "state", "limited_by", "items", "bytes", "limit_bytes" };
    struct slice rows = stat_query_of(&st->rows), latency = stat_query_of(&st->latency);

    json_open(&s->json, "flash", '{');
    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        stat_json_put(&s->json, own[i], stat_rows_find(stat_query_of(&st->flash), own[i]));
    }
    stat_json_put(&s->json, "hits", stat_rows_find(rows, "get_extstore"));
    stat_json_put(&s->json, "bytes_written", stat_rows_find(rows, "extstore_bytes_written"));
    stat_json_put(&s->json, "p50_us", stat_rows_find(latency, "flash_p50_us"));
    stat_json_put(&s->json, "p99_us", stat_rows_find(latency, "flash_p99_us"));
    json_close(&s->json, '}');
}

/* A delay has the first line of all, and the other findings have the last ones. */
static void
status_print_findings(FILE *out, const struct status *st, bool is_top)
{
    char text[FINDING_TEXT_MAX];

    if (!is_top && st->is_magpie) {
        status_print_line(out, "health", finding_text_health(&st->findings));
    }
    for (size_t i = 0; i < st->findings.count; i++) {
        const struct finding *f = &st->findings.row[i];

        if ((f->id == FINDING_delayed) == is_top) {
            fprintf(out, "%-12s %s  [%s: %s]\n", finding_text_label(f), finding_text_line(f, text),
                    finding_level_word(f->level), f->name);
        }
    }
}

static err_t
status_say(struct member_poll *poll, const struct status *st, struct err_detail *d)
{
    static const char *const plain[] = {
        "version", "pid", "uptime", "threads", "curr_items", "bytes", "limit_maxbytes",
        "evictions", "cmd_get", "get_hits", "cmd_set", "curr_connections", "max_connections",
        "rejected_connections",
    };
    struct slice rows = stat_query_of(&st->rows), self = stat_query_of(&st->self);
    struct output s;

    output_begin(&s);
    json_put_text(&s.json, "server", poll->link->address);
    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
        stat_json_put(&s.json, plain[i], stat_rows_find(rows, plain[i]));
    }
    stat_json_put(&s.json, "magpie_version", stat_rows_find(self, "magpie_version"));
    stat_json_put(&s.json, "node_name", stat_rows_find(self, "name"));
    if (st->recovery.len > 0) {
        stat_json_put(&s.json, "recovery_progress",
                      stat_rows_find(stat_query_of(&st->recovery), "recovery_progress"));
    }
    if (st->compression.len > 0) {
        struct slice compression = stat_query_of(&st->compression);

        stat_json_put(&s.json, "compressed_items", stat_rows_find(compression, "compressed_items"));
        stat_json_put(&s.json, "saved_bytes", stat_rows_find(compression, "saved_bytes"));
    }
    if (st->flash.len > 0) {
        status_say_flash(&s, st);
    }
    app_sum_json(&st->apps, &s.json);
    sizing_text_say(&s.json, stat_query_of(&st->sizing));
    json_put_bool(&s.json, "cluster", st->cluster.len > 0);
    if (st->cluster.len > 0) {
        status_cluster_say(&s, stat_query_of(&st->cluster), &st->keys);
    }
    if (st->is_magpie) {
        json_put_text(&s.json, "summary", st->summary);
        finding_text_json(&st->findings, true, &s.json);
    } else {
        json_put_raw(&s.json, "findings", SLICE("[]"));
        json_put_raw(&s.json, "normal_states", SLICE("[]"));
    }
    return output_end(&s, d);
}

static void
status_print_all(FILE *out, const char *place, const struct status *st)
{
    char text[APP_SUM_TEXT_MAX];

    status_print_findings(out, st, true);
    status_print_server(out, place, stat_query_of(&st->rows), stat_query_of(&st->self),
                        stat_rows_says(stat_query_of(&st->cluster), "gateway", "yes"));
    if (st->is_magpie) {
        status_cluster_print_state(out, st->summary, stat_query_of(&st->cluster));
    }
    status_print(out, stat_query_of(&st->rows), stat_query_of(&st->self),
                 stat_query_of(&st->cluster));
    if (st->cluster.len > 0) {
        status_print_line(out, "applications", app_sum_connections_text(&st->apps, text));
    }
    status_print_line(out, "last minute", app_sum_minute_text(&st->apps, text));
    sizing_text_print(out, stat_query_of(&st->sizing), st->cluster.len > 0);
    status_print_compression(out, stat_query_of(&st->compression));
    if (st->flash.len > 0) {
        flash_text_print(out, stat_query_of(&st->rows), stat_query_of(&st->flash),
                         stat_query_of(&st->latency));
    }
    if (st->cluster.len > 0) {
        status_cluster_print(out, stat_query_of(&st->cluster), &st->keys);
    }
    status_print_findings(out, st, false);
}

static err_t
status_show(const char *place, const struct status *st, struct err_detail *d)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    bool ok = out != NULL;

    if (ok) {
        status_print_all(out, place, st);
        ok = fclose(out) == 0;
    }
    if (ok) {
        output_wrapped(slice_of(text, len), INDENT);
    }
    free(text);
    return ok ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the text");
}

/* Gets the findings. That takes seconds if a node is silent, and the node may be declared dead
 * meanwhile. The members and the findings must agree, so both are then read again. */
static err_t
status_judge(struct subcommand_call *c, struct status *st, struct err_detail *d)
{
    struct slice release = stat_rows_find(stat_query_of(&st->self), "magpie_version");

    for (unsigned round = 0;; round++) {
        struct member_poll poll = { .link = &c->link,
                                    .connector = &c->members,
                                    .cluster = stat_query_of(&st->cluster) };
        struct buf later = { 0 };
        err_t e = verdict_poll_run(&poll, release, &st->findings, d);

        if (e || st->cluster.len == 0 || round == REPEATS ||
            cmd_cluster_rows(&c->link, &later, d) ||
            stat_query_number(stat_query_of(&later), "alive") ==
                stat_query_number(stat_query_of(&st->cluster), "alive")) {
            buf_free(&later);
            return e;
        }
        finding_list_fini(&st->findings);
        buf_free(&st->cluster);
        st->cluster = later;
    }
}

err_t
cmd_status_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct status st = { .rows = { 0 } };
    struct member_poll poll = { .link = &c->link, .connector = &c->members };
    err_t e = stat_query_ask(&c->link, "stats", &st.rows, d);

    (void)ret;
    e = e ? e : cmd_cluster_self(&c->link, &st.self, d);
    e = e ? e : status_ask_recovery(&c->link, &st.recovery, d);
    e = e ? e : status_ask_optional(&c->link, "stats compression", &st.compression, d);
    e = e ? e : status_ask_optional(&c->link, "stats sizing", &st.sizing, d);
    e = e ? e : status_ask_flash(&c->link, &st, d);
    e = e ? e : cmd_cluster_rows(&c->link, &st.cluster, d);
    st.is_magpie = st.self.len > 0 || st.cluster.len > 0 || st.recovery.len > 0;
    if (!e && st.is_magpie) {
        e = status_judge(c, &st, d);
    }
    poll.cluster = stat_query_of(&st.cluster);
    st.summary = member_summary_of_server(poll.cluster, stat_query_of(&st.recovery));
    if (!e) {
        app_sum_fetch(&poll, &st.apps);
    }
    if (!e && st.cluster.len > 0) {
        st.keys = prefix_poll_count(c, poll.cluster);
    }
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        e = status_say(&poll, &st, d);
    } else if (!e) {
        e = status_show(c->link.address, &st, d);
    }
    finding_list_fini(&st.findings);
    buf_free(&st.rows);
    buf_free(&st.self);
    buf_free(&st.cluster);
    buf_free(&st.recovery);
    buf_free(&st.compression);
    buf_free(&st.sizing);
    buf_free(&st.flash);
    buf_free(&st.latency);
    return e;
}
