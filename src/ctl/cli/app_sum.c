#include "ctl/cli/app_sum.h"
#include "base/num.h"
#include "ctl/cli/stat_query.h"

#include <math.h>
#include <stdio.h>

#define TIMEOUT     (2 * USEC_PER_SEC)
#define TIME_MAX    24 /* bytes of a duration as text */
#define ROOT_WEIGHT 3

/* Merges a delay into the list, which has one struct app_sum_delay for each name. */
static void
delay_add(struct buf *list, const struct listed_member *entry, const char *server)
{
    struct slice name = slice_is(entry->name, "-") ? slice_of(server, strlen(server)) : entry->name;
    struct slice cause = member_list_value(entry, "cause");
    struct app_sum_delay *all = (struct app_sum_delay *)(void *)list->ptr;
    struct app_sum_delay one = { .is_gateway = slice_is(cause, "gateway"),
                                 .was_paused = slice_is(cause, "pause"),
                                 .is_replica = slice_is(cause, "replica") };

    if (!num_parse_u64(member_list_value(entry, "longest_us"), &one.took_us)) {
        return;
    }
    snprintf(one.name, sizeof one.name, "%.*s", (int)name.len, name.ptr);
    for (size_t i = 0; i < list->len / sizeof one; i++) {
        if (all[i].is_gateway == one.is_gateway && strcmp(all[i].name, one.name) == 0) {
            all[i].took_us = num_max_u64(all[i].took_us, one.took_us);
            all[i].was_paused |= one.was_paused;
            all[i].is_replica |= one.is_replica;
            return;
        }
    }
    (void)!buf_add(list, &one, sizeof one); /* if out of memory, another one is named */
}

/* A paused node or a late replica also delays the commands for other nodes, so it weighs more. */
static uint64_t
delay_weight(const struct app_sum_delay *d)
{
    return d->took_us * (d->was_paused || d->is_replica ? ROOT_WEIGHT : 1);
}

/* own: this program's connections to the server.  Returns false if the server does not report. */
static bool
server_add(struct app_sum *s, struct buf *delays, const char *server, struct slice rows,
           unsigned own)
{
    struct listed_member entry;

    s->connections += num_max_u64(stat_query_number(rows, "curr_connections"), own) - own;
    if (stat_rows_find(rows, "minute_count").len == 0) {
        return false;
    }
    s->gateway_connections =
        num_max_u64(s->gateway_connections, stat_query_number(rows, "gateway_connections"));
    s->older_gateways = num_max_u64(s->older_gateways, stat_query_number(rows, "older_gateways"));
    s->errors += stat_query_number(rows, "minute_errors");
    s->unanswered += stat_query_number(rows, "minute_unanswered");
    s->rejected += stat_query_number(rows, "minute_rejected");
    stat_sample_add_latency(&s->latency, rows, SLICE("minute_"));
    while (member_list_next(&rows, &entry)) {
        delay_add(delays, &entry, server);
    }
    return true;
}

/* is_new: this program has just connected, so the last report of its gateway does not count it. */
static void
sum_make(const struct member_poll *poll, bool is_new, struct app_sum *ret)
{
    bool asks_gateway = slice_is(stat_rows_find(poll->cluster, "gateway"), "yes");
    struct buf own = { 0 };
    struct buf delays = { 0 };

    *ret = (struct app_sum){ .asked = 0 };
    for (const struct member_reply *r = poll->reply; r && r < poll->reply + poll->count; r++) {
        ret->asked += !r->is_skipped;
        if (!r->is_skipped && !r->error) {
            ret->answered +=
                server_add(ret, &delays, r->name, stat_query_of(&r->first), r->is_direct);
        }
    }
    if (asks_gateway && ret->answered == 0 && !stat_query_ask(poll->link, "stats", &own, NULL) &&
        !stat_query_try(poll->link, "stats apps", &own, NULL)) {
        ret->connections = 0;
        ret->is_of_gateway = server_add(ret, &delays, poll->link->address, stat_query_of(&own), 1);
    }
    ret->gateway_connections -= asks_gateway && !is_new && ret->gateway_connections > 0;
    ret->connections += ret->gateway_connections;
    for (size_t at = 0; at < delays.len; at += sizeof ret->delay) {
        const struct app_sum_delay *d = (const void *)(delays.ptr + at);

        ret->longest_us = num_max_u64(ret->longest_us, d->took_us);
        if (delay_weight(d) > delay_weight(&ret->delay)) {
            ret->delay = *d;
        }
    }
    buf_free(&own);
    buf_free(&delays);
}

void
app_sum_of_poll(const struct member_poll *poll, struct app_sum *ret)
{
    sum_make(poll, false, ret);
}

void
app_sum_fetch(struct member_poll *poll, struct app_sum *ret)
{
    struct err_detail ignored;

    *ret = (struct app_sum){ .asked = 0 };
    poll->timeout = poll->link->timeout < TIMEOUT ? poll->link->timeout : TIMEOUT;
    poll->skips = member_poll_is_down;
    poll->commands = "stats,stats apps";
    if (!member_poll_run(poll, &ignored)) {
        sum_make(poll, true, ret);
    }
    member_poll_fini(poll);
}

/* -- output ------------------------------------------------------------------------------------ */

static bool
sum_is_known(const struct app_sum *s)
{
    return s->answered > 0 || s->is_of_gateway;
}

/* Returns microseconds, or NAN without commands. */
static double
quantile_of(const struct app_sum *s, double share)
{
    double us = stat_sample_quantile(&(struct stat_sample){ .when = 0 }, &s->latency, share);

    if (s->longest_us > 0 && us > (double)s->longest_us) { /* interpolated in a wide bucket */
        return (double)s->longest_us;
    }
    return us >= 0 ? us : (double)NAN;
}

static const char *
time_text(double us, char out[TIME_MAX])
{
    if (us < 1000) {
        snprintf(out, TIME_MAX, "%.0f us", us);
    } else {
        snprintf(out, TIME_MAX, "%.*f ms", us < 10000, us / 1000);
    }
    return out;
}

const char *
app_sum_delay_text(const struct app_sum *s, char out[APP_SUM_TEXT_MAX])
{
    const struct app_sum_delay *d = &s->delay;
    char time[TIME_MAX];

    snprintf(out, APP_SUM_TEXT_MAX, "Commands %s %s took up to %s in the last minute%s",
             d->is_gateway ? "through gateway" : "for", d->name,
             time_text((double)d->took_us, time), d->was_paused ? "; it was paused" : "");
    return d->took_us > 0 ? out : NULL;
}

const char *
app_sum_connections_text(const struct app_sum *s, char out[APP_SUM_TEXT_MAX])
{
    char where[48] = "";
    char gap[80] = "";

    if (s->gateway_connections > 0) {
        snprintf(where, sizeof where, ", %llu at gateways",
                 (unsigned long long)s->gateway_connections);
    }
    if (s->is_of_gateway) {
        snprintf(gap, sizeof gap, "; only this gateway reports");
    } else if (s->answered < s->asked) {
        snprintf(gap, sizeof gap, "; only %u of %u nodes report", s->answered, s->asked);
    } else if (s->older_gateways > 0) {
        snprintf(gap, sizeof gap, "; gateways too old to report more: %llu",
                 (unsigned long long)s->older_gateways);
    }
    snprintf(out, APP_SUM_TEXT_MAX, "%llu connection%s%s%s", (unsigned long long)s->connections,
             s->connections == 1 ? "" : "s", where, gap);
    return sum_is_known(s) ? out : NULL;
}

const char *
app_sum_minute_text(const struct app_sum *s, char out[APP_SUM_TEXT_MAX])
{
    char latency[3 * TIME_MAX] = "no commands";
    char time[2][TIME_MAX];

    if (s->latency.timed > 0) {
        snprintf(latency, sizeof latency, "p99 %s, p99.9 %s",
                 time_text(quantile_of(s, 0.99), time[0]),
                 time_text(quantile_of(s, 0.999), time[1]));
    }
    snprintf(out, APP_SUM_TEXT_MAX, "%s, %llu errors, %llu unanswered, %llu rejected", latency,
             (unsigned long long)s->errors, (unsigned long long)s->unanswered,
             (unsigned long long)s->rejected);
    return sum_is_known(s) ? out : NULL;
}

void
app_sum_json(const struct app_sum *s, struct json *j)
{
    if (!sum_is_known(s)) {
        json_put_null(j, "applications");
        return;
    }
    json_open(j, "applications", '{');
    json_put_bool(j, "complete",
                  !s->is_of_gateway && s->answered == s->asked && s->older_gateways == 0);
    json_put_int(j, "connections", (int64_t)s->connections);
    json_put_int(j, "commands", (int64_t)s->latency.timed);
    json_put_int(j, "errors", (int64_t)s->errors);
    json_put_int(j, "unanswered", (int64_t)s->unanswered);
    json_put_int(j, "rejected_connections", (int64_t)s->rejected);
    json_put_real(j, "p50_us", quantile_of(s, 0.5), 0);
    json_put_real(j, "p99_us", quantile_of(s, 0.99), 0);
    json_put_real(j, "p999_us", quantile_of(s, 0.999), 0);
    if (s->delay.took_us > 0) {
        json_open(j, "delay", '{');
        json_put_text(j, "name", s->delay.name);
        json_put_int(j, "us", (int64_t)s->delay.took_us);
        json_put_bool(j, "gateway", s->delay.is_gateway);
        json_put_bool(j, "paused", s->delay.was_paused);
        json_close(j, '}');
    } else {
        json_put_null(j, "delay");
    }
    json_close(j, '}');
}
