/*
 * cmd_top.c - shows the live load of each node, and what causes it: `magpiectl top`.
 *
 * Tested in t/system/ctl.py and t/integration/shell_terminal.py.
 */
#include "base/array.h"
#include "ctl/cli/app_sum.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/prefix_poll.h"
#include "ctl/cli/screen.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/stat_sample.h"
#include "ctl/cli/state_text.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/top_load.h"
#include "types/cluster.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT  (2 * USEC_PER_SEC) /* timeout per node */
#define EVERY_MAX 3600               /* seconds */
#define KEYS_EVERY (5 * USEC_PER_SEC) /* counting distinct keys costs each node a survey */

/* A node, identified by its client address. */
struct place {
    char               client[CLUSTER_NAME_MAX], name[CLUSTER_NAME_MAX];
    char               state[24];
    struct stat_sample before, now;
    bool               is_listed;
};

struct top {
    struct subcommand_call *call;
    struct place           *place;
    size_t                  places, room;
    char                    asked[CLUSTER_NAME_MAX]; /* fallback source of the member list */
    struct top_load         load;
    struct app_sum          apps;
    struct prefix_poll_keys keys;
    usec_t                  keys_at; /* when they were counted; 0: never */
    bool                    is_cluster;
};

static const struct text_table_column columns[] = {
    { "NODE", "name", .kind = TEXT_TABLE_TEXT },
    { NULL, "client", .kind = TEXT_TABLE_TEXT },
    { "STATE", "state", .kind = TEXT_TABLE_STATE },
    { "OPS/S", "ops_per_second", .kind = TEXT_TABLE_NUMBER },
    { "HITS", "hit_ratio", .kind = TEXT_TABLE_SHARE },
    { "P99 US", "p99_us", TEXT_TABLE_NUMBER, .spare = 2 },
    { "ITEMS", "curr_items", TEXT_TABLE_NUMBER, .spare = 3 },
    { "MEMORY", "bytes", TEXT_TABLE_BYTES, .spare = 5 },
    { "USED", "used", .kind = TEXT_TABLE_SHARE },
    { "EVICTED/S", "evictions_per_second", TEXT_TABLE_NUMBER, .spare = 1 },
    { "CONNS", "curr_connections", TEXT_TABLE_NUMBER, .spare = 4 },
};

/* -- sampling ---------------------------------------------------------------------------------- */

/* Finds or adds a node. Returns NULL if out of memory. */
static struct place *
place_find(struct top *t, struct slice client)
{
    struct place *p;

    for (size_t i = 0; i < t->places; i++) {
        if (slice_is(client, t->place[i].client)) {
            return &t->place[i];
        }
    }
    if (!array_reserve(&t->place, &t->room, t->places, sizeof *p)) {
        return NULL;
    }
    p = &t->place[t->places++];
    *p = (struct place){ .is_listed = false };
    snprintf(p->client, sizeof p->client, "%.*s", (int)client.len, client.ptr);
    return p;
}

static void
place_update(struct place *p, const struct member_reply *r, bool is_json)
{
    struct slice state = r->error ? SLICE("silent") : r->member.state;

    if (state_text_is_shown(is_json)) {
        const char *text = r->error ? "not answering" : member_summary_of(&r->member);

        state = slice_of(text, strlen(text));
    }
    p->is_listed = true;
    snprintf(p->name, sizeof p->name, "%.*s", (int)r->member.name.len, r->member.name.ptr);
    snprintf(p->state, sizeof p->state, "%.*s", (int)state.len, state.ptr);
    p->before = p->now;
    p->now = (struct stat_sample){ .when = 0 };
    if (!r->error && !r->is_skipped) {
        stat_sample_read(&p->now, r->when, stat_query_of(&r->first),
                         stat_lists_find(&r->first, "stats latency"));
    }
}

/* Fetches the member list. Fails over to another node if the connection is lost. */
static err_t
top_ask(struct top *t, struct buf *ret, struct err_detail *d)
{
    struct text_client *l = &t->call->link;
    usec_t timeout = l->timeout;
    err_t e = cmd_cluster_rows(l, ret, d);

    for (size_t i = 0; (e == ERR_IO || e == ERR_TIMEOUT) && i < t->places; i++) {
        ret->len = 0;
        text_client_close(l);
        memcpy(t->asked, t->place[i].client, sizeof t->asked);
        if (!text_client_open(l, &t->call->members, t->asked, timeout, NULL)) {
            e = cmd_cluster_rows(l, ret, d);
        }
    }
    return e;
}

/* Adds up the lists of the nodes that have answered, which include the gateways.  Adds those of
 * the gateway that was asked if it or the nodes are too old for that. */
static void
top_take_load(struct top *t, const struct member_poll *poll)
{
    struct err_detail ignored;
    struct buf own = { 0 };

    top_load_fini(&t->load);
    for (size_t i = 0; i < poll->count; i++) {
        const struct member_reply *r = &poll->reply[i];
        struct slice rows = stat_query_of(&r->first);

        if (!r->error && !r->is_skipped) {
            top_load_add(&t->load, r->name, rows);
        }
    }
    t->load.gateways = t->apps.answered > 0
                           ? (unsigned)t->apps.older_gateways
                           : (unsigned)stat_query_number(poll->cluster, "gateways");
    if (slice_is(stat_rows_find(poll->cluster, "gateway"), "yes") &&
        (t->apps.answered == 0 || t->load.gateways > 0) &&
        !top_load_ask(poll->link, &own, &ignored) &&
        (t->apps.answered == 0 || !top_load_has_apps(stat_query_of(&own)))) {
        top_load_add(&t->load, poll->link->address, stat_query_of(&own));
        t->load.gateways -= t->load.gateways > 0;
    }
    buf_free(&own);
}

/* Counts the distinct keys again if that is due. */
static void
top_count_keys(struct top *t, const struct member_poll *poll)
{
    t->is_cluster = poll->cluster.len > 0;
    if (t->keys_at == 0 || clock_now() - t->keys_at >= KEYS_EVERY) {
        t->keys = prefix_poll_count(t->call, poll->cluster);
        t->keys_at = clock_now();
    }
}

static err_t
top_look(struct top *t, struct err_detail *d)
{
    struct subcommand_call *c = t->call;
    struct buf cluster = { 0 };
    struct member_poll poll = { .link = &c->link, .connector = &c->members,
                                .timeout = c->link.timeout < TIMEOUT ? c->link.timeout : TIMEOUT,
                                .skips = member_poll_is_down, .is_full = true,
                                .commands = "stats,stats node,stats latency," TOP_LOAD_COMMANDS };
    err_t e = top_ask(t, &cluster, d);

    for (size_t i = 0; i < t->places; i++) {
        t->place[i].is_listed = false;
    }
    poll.cluster = stat_query_of(&cluster);
    e = e ? e : member_poll_run(&poll, d);
    e = poll.count > 0 ? ERR_OK : e; /* a single server that fails is shown as silent */
    for (size_t i = 0; !e && i < poll.count; i++) {
        struct place *p = place_find(t, poll.reply[i].member.client);

        if (p) {
            place_update(p, &poll.reply[i], (c->given & SUBCOMMAND_JSON) != 0);
        } else {
            e = err_set(d, ERR_NOMEM, "out of memory for the nodes");
        }
    }
    if (!e) {
        app_sum_of_poll(&poll, &t->apps);
        top_take_load(t, &poll);
        top_count_keys(t, &poll);
    }
    member_poll_fini(&poll);
    buf_free(&cluster);
    return e;
}

/* -- display ----------------------------------------------------------------------------------- */

static void
place_add(struct text_table *t, const struct place *p)
{
    const struct stat_sample *a = &p->before, *b = &p->now;
    double gets = stat_sample_rate(a, b, a->gets, b->gets), p99 = stat_sample_quantile(a, b, 0.99);
    double hits = stat_sample_rate(a, b, a->hits, b->hits);
    double commands = stat_sample_rate(a, b, a->commands, b->commands);

    text_table_add(t, slice_of(p->name, strlen(p->name)));
    text_table_add(t, slice_of(p->client, strlen(p->client)));
    text_table_add(t, slice_of(p->state, strlen(p->state)));
    if (b->when == 0) {
        for (size_t i = 3; i < t->columns; i++) {
            text_table_add(t, SLICE(""));
        }
        return;
    }
    text_table_add_real(t, a->when == 0 ? (double)NAN : commands, 0);
    text_table_add_real(t, a->when == 0 || gets == 0 ? (double)NAN : hits / gets, 4);
    text_table_add_real(t, a->when == 0 || p99 < 0 ? (double)NAN : p99, 0);
    text_table_addf(t, "%llu", (unsigned long long)b->items);
    text_table_addf(t, "%llu", (unsigned long long)b->bytes);
    text_table_addf(t, "%.4f",
                    p->before.when != 0 && b->evictions > p->before.evictions ? 1 : b->used);
    text_table_addf(t, "%.0f", stat_sample_rate(a, b, a->evictions, b->evictions));
    text_table_addf(t, "%llu", (unsigned long long)b->connections);
}

/* Appends the summary line. */
static bool
top_sum(const struct top *t, struct buf *out)
{
    double commands = 0, gets = 0, hits = 0;
    unsigned count = 0, listed = 0;
    char keys[PREFIX_POLL_TEXT_MAX];

    for (size_t i = 0; i < t->places; i++) {
        const struct stat_sample *a = &t->place[i].before, *b = &t->place[i].now;

        listed += t->place[i].is_listed;
        if (t->place[i].is_listed && b->when != 0) {
            count++;
            commands += a->when != 0 ? stat_sample_rate(a, b, a->commands, b->commands) : 0;
            gets += a->when != 0 ? stat_sample_rate(a, b, a->gets, b->gets) : 0;
            hits += a->when != 0 ? stat_sample_rate(a, b, a->hits, b->hits) : 0;
        }
    }
    return buf_printf(out, "%u of %u nodes answer: %.0f commands a second, %.1f %% of reads hit\n",
                      count, listed, commands, gets > 0 ? 100 * hits / gets : 0) &&
           (!t->is_cluster || buf_printf(out, "%s\n", prefix_poll_keys_text(&t->keys, keys)));
}

/* text may be NULL.  Returns false if out of memory. */
static bool
line_add(struct buf *out, const char *label, const char *text)
{
    return !text || buf_printf(out, "%s%s\n", label, text);
}

/* Appends the lines above the table of nodes. */
static bool
top_head(const struct top *t, struct buf *out)
{
    char text[APP_SUM_TEXT_MAX];

    return line_add(out, "", app_sum_delay_text(&t->apps, text)) && top_sum(t, out) &&
           line_add(out, "applications: ", app_sum_connections_text(&t->apps, text)) &&
           line_add(out, "last minute: ", app_sum_minute_text(&t->apps, text));
}

static err_t
top_show(struct top *t, struct screen *live, struct err_detail *d)
{
    struct text_table table = TABLE(columns);
    struct buf text = { 0 };
    struct output s;
    err_t e;

    for (size_t i = 0; i < t->places; i++) {
        if (t->place[i].is_listed) {
            place_add(&table, &t->place[i]);
        }
    }
    text_table_sort(&table);
    if ((t->call->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        text_table_json(&s.json, "nodes", &table);
        prefix_poll_keys_json(&t->keys, &s.json);
        app_sum_json(&t->apps, &s.json);
        top_load_json(&t->load, &s.json);
        e = output_end(&s, d);
        fflush(stdout);
    } else {
        e = top_head(t, &text) ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory");
        e = e ? e : text_table_print(&table, &text, d);
        e = e ? e : top_load_print(&t->load, screen_room(live) - live->has_keys, &text, d);
        if (!e && live->has_keys && !buf_printf(&text, "q ends\n")) {
            e = err_set(d, ERR_NOMEM, "out of memory");
        }
        if (!e) {
            screen_show(live, slice_of(text.ptr, text.len));
        }
    }
    buf_free(&text);
    text_table_free(&table);
    return e;
}

err_t
cmd_top_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct top t = { .call = c };
    struct screen live;
    uint32_t every, count, shown = 0;
    err_t e = server_request_number(c->every, "every", 1, EVERY_MAX, 1, &every, d);

    (void)ret;
    e = e ? e : server_request_number(c->count, "count", 1, UINT32_MAX, UINT32_MAX, &count, d);
    if (e) {
        return e;
    }
    screen_begin(&live);
    e = top_look(&t, d);
    /* Rates need two samples. A terminal shows the other columns immediately. */
    e = e || !live.draws || (c->given & SUBCOMMAND_JSON) != 0 ? e : top_show(&t, &live, d);
    while (!e && !ferror(stdout) && shown < count &&
           screen_wait(&live, -1, every * USEC_PER_SEC) != SCREEN_QUIT) {
        e = top_look(&t, d);
        e = e ? e : top_show(&t, &live, d);
        shown += count < UINT32_MAX;
    }
    screen_end(&live);
    top_load_fini(&t.load);
    free(t.place);
    return e;
}
