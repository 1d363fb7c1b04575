#include "ctl/commands/shadow_verdict.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/stat_sample.h"
#include "ctl/commands/commands.h"
#include <math.h>

#define LOGIN_BYTES 160 /* at most, on average */

#define UPTIME_SLACK 3 /* seconds, for rounding and slow replies */

struct figures {
    double errors, unanswered, p50_us, p99_us, mib, items, nodes, lost_nodes, unknown_nodes;
};

err_t
shadow_verdict_sample(struct subcommand_call *c, struct shadow_sample *ret, struct err_detail *d)
{
    err_t e = stat_query_ask(&c->link, "stats apps", &ret->apps, d);

    e = e ? e : cmd_cluster_rows(&c->link, &ret->cluster, d);
    ret->nodes = (struct member_poll){ .link = &c->link, .connector = &c->members };
    ret->nodes.timeout = c->link.timeout;
    ret->nodes.cluster = stat_query_of(&ret->cluster);
    ret->nodes.skips = member_poll_is_idle;
    ret->nodes.commands = "stats,stats apps";
    e = e ? e : member_poll_run(&ret->nodes, d);
    return e ? e : member_poll_check_asked(&ret->nodes, d);
}

void
shadow_verdict_sample_fini(struct shadow_sample *s)
{
    member_poll_fini(&s->nodes);
    buf_free(&s->apps);
    buf_free(&s->cluster);
}

static double
number(const struct buf *rows, const char *name)
{
    return stat_rows_number(stat_query_of(rows), name);
}

/* A gateway reports its errors to the nodes later, so each process counts only its own. */
static double
errors_between(const struct buf *before, const struct buf *now)
{
    return fmax(0, number(now, "own_errors") - number(before, "own_errors"));
}

/* False if the node could not be asked, or runs a release before 0.5.0. */
static bool
has_told(const struct member_reply *r)
{
    return stat_rows_find(stat_query_of(&r->first), "own_errors").len > 0;
}

/* Returns the later reply of the same process, or NULL if the node has died or restarted. */
static const struct member_reply *
survivor_find(const struct member_reply *old, const struct member_poll *now)
{
    for (const struct member_reply *r = now->reply; r < now->reply + now->count; r++) {
        double elapsed = (double)(r->when - old->when) / USEC_PER_SEC;
        double aged = number(&r->first, "uptime") - number(&old->first, "uptime");

        if (r->first.len > 0 && strcmp(r->name, old->name) == 0 && aged + UPTIME_SLACK >= elapsed &&
            number(&r->first, "pid") == number(&old->first, "pid")) {
            return r;
        }
    }
    return NULL;
}

static struct figures
figures_between(const struct shadow_sample *before, const struct shadow_sample *now)
{
    struct stat_sample from = { 0 }, to = { 0 };
    struct figures f = { 0 };

    for (size_t i = 0; i < before->nodes.count; i++) {
        const struct member_reply *old = &before->nodes.reply[i];
        const struct member_reply *r = survivor_find(old, &now->nodes);

        if (!has_told(old)) {
            f.unknown_nodes += !old->is_skipped;
        } else if (r) {
            f.errors += errors_between(&old->first, &r->first);
        } else {
            f.lost_nodes++;
        }
    }
    for (size_t i = 0; i < now->nodes.count; i++) {
        const struct buf *rows = &now->nodes.reply[i].first;

        f.items += number(rows, "curr_items");
        f.mib += number(rows, "bytes") / (1 << 20);
        f.nodes += rows->len > 0;
    }
    if (stat_rows_says(stat_query_of(&now->cluster), "gateway", "yes")) {
        f.errors += errors_between(&before->apps, &now->apps);
    }
    f.unanswered = fmax(0, number(&now->apps, "unanswered") - number(&before->apps, "unanswered"));
    stat_sample_add_latency(&from, stat_query_of(&before->apps), SLICE(""));
    stat_sample_add_latency(&to, stat_query_of(&now->apps), SLICE(""));
    f.p50_us = stat_sample_quantile(&from, &to, 0.5);
    f.p99_us = stat_sample_quantile(&from, &to, 0.99);
    return f;
}

static void
text_print(const struct shadow_counts *n, const struct figures *f)
{
    printf("commands     %llu\n", n->commands);
    printf("skipped      %.1f %%: %llu bytes not sent, %llu lost or unreadable\n",
           n->skipped_percent, n->unsent_bytes, n->lost_bytes);
    if (isnan(f->errors)) {
        printf("errors       unknown, because the target or its nodes do not answer\n");
        return;
    }
    printf("errors       %.0f; %.0f commands unanswered, %llu connections failed\n", f->errors,
           f->unanswered, n->failed_connections);
    printf("latency      p50 %.0f us, p99 %.0f us\n", f->p50_us, f->p99_us);
    printf("memory       %.1f MiB in %.0f items on %.0f nodes\n", f->mib, f->items, f->nodes);
    if (f->lost_nodes > 0) {
        printf("nodes lost   %.0f died or restarted; their errors are missing\n", f->lost_nodes);
    }
    if (f->unknown_nodes > 0) {
        printf("unknown      %.0f nodes could not be asked; they may have had errors, or died\n",
               f->unknown_nodes);
    }
}

static err_t
json_print(const struct shadow_counts *n, const struct figures *f, struct err_detail *d)
{
    struct output out;

    output_begin(&out);
    json_put_int(&out.json, "commands", (int64_t)n->commands);
    json_put_real(&out.json, "skipped_percent", n->skipped_percent, 2);
    json_put_int(&out.json, "unsent_bytes", (int64_t)n->unsent_bytes);
    json_put_int(&out.json, "lost_bytes", (int64_t)n->lost_bytes);
    json_put_real(&out.json, "errors", f->errors, 0);
    json_put_real(&out.json, "unanswered", f->unanswered, 0);
    json_put_int(&out.json, "failed_connections", (int64_t)n->failed_connections);
    json_put_real(&out.json, "p50_us", f->p50_us, 0);
    json_put_real(&out.json, "p99_us", f->p99_us, 0);
    json_put_real(&out.json, "memory_mib", f->mib, 6);
    json_put_real(&out.json, "items", f->items, 0);
    json_put_real(&out.json, "nodes", f->nodes, 0);
    json_put_real(&out.json, "lost_nodes", f->lost_nodes, 0);
    json_put_real(&out.json, "unknown_nodes", f->unknown_nodes, 0);
    return output_end(&out, d);
}

/* Returns the reason if most of the input was skipped, or else NULL. A real login is no loss. It
 * is short, and has a command after it. */
static const char *
skipped_explain(const struct shadow_counts *n)
{
    unsigned long long dropped = n->unsent_bytes - n->login_bytes;
    bool are_logins = n->logins <= n->commands && n->login_bytes <= n->logins * LOGIN_BYTES;

    if (!are_logins && n->unsent_bytes + n->lost_bytes > n->sent_bytes &&
        n->login_bytes >= dropped + n->lost_bytes) {
        return "a connection's first set looks like a login if its value has a blank; capture "
               "longer connections";
    }
    if ((are_logins ? dropped : n->unsent_bytes) + n->lost_bytes <= n->sent_bytes) {
        return NULL;
    }
    return dropped > n->lost_bytes
               ? "the target was too slow or out of reach; replay a file, which waits for it"
               : "packets are missing, truncated or of another protocol, or commands exceed "
                 "2 MiB; check tcpdump's filter, leave out its -s, and raise its -B";
}

err_t
shadow_verdict_print(struct subcommand_call *c, const struct shadow_sample *before,
                     const struct shadow_counts *n, enum subcommand_exit *ret, struct err_detail *d)
{
    struct figures f = { NAN, NAN, NAN, NAN, NAN, NAN, NAN, NAN, NAN }; /* null in JSON */
    struct shadow_sample now = { 0 };
    err_t e = text_client_reopen(&c->link, d), printed = ERR_OK;

    e = e ? e : shadow_verdict_sample(c, &now, d);
    if (!e) {
        f = figures_between(before, &now);
    }
    shadow_verdict_sample_fini(&now);
    if (c->given & SUBCOMMAND_JSON) {
        printed = json_print(n, &f, d);
    } else {
        text_print(n, &f);
    }
    const char *skipped = skipped_explain(n);
    bool has_trouble = f.errors > 0 || f.unanswered > 0 || f.lost_nodes > 0 ||
                       f.unknown_nodes > 0 || n->failed_connections || skipped != NULL;

    if (skipped) {
        fflush(stdout);
        fprintf(stderr, "magpiectl: most of the input was skipped: %s\n", skipped);
    }
    *ret = has_trouble || n->commands == 0 ? SUBCOMMAND_NO : SUBCOMMAND_OK;
    return e ? e : printed;
}
