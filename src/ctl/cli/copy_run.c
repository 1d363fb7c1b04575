#include "ctl/cli/copy_run.h"
#include "ctl/cli/stat_query.h"
#include <stdio.h>

#define RATE       "64m"
#define TTL_MIN    3                  /* seconds; items with a shorter TTL are skipped */
#define TRIES      6                  /* consecutive attempts without progress */
#define TRY_WAIT   (NSEC_PER_SEC / 4) /* initial backoff; doubles with each retry */
#define BUSY_TRIES 120                /* a second apart */
#define HOPELESS   1000               /* failures, and nothing copied: give up */
#define RATE_MIN   (4u << 20)         /* bytes per second that a node can compress */
#define LOOK_EVERY (512u << 10)       /* bytes between two looks at the target */

/* -- batches ----------------------------------------------------------------------------------- */

/* Requests the next keys of the list. */
static err_t
batch_ask(struct copy_run *w, struct err_detail *d)
{
    w->read = (struct copy_run_batch){ .place = keylist_position(&w->list) };
    err_t e = copy_source_fill(&w->source, &w->list, d);

    w->read.count = w->source.count;
    return e ? e : copy_source_ask(&w->source, d);
}

/* Reads the target's replies to the last batch. */
static err_t
batch_settle(struct copy_run *w, struct err_detail *d)
{
    struct copy_run_batch *b = &w->sent;
    err_t e = copy_check_settle(&w->target.check, w->target.link, &b->tally, d);

    if (e) {
        return e;
    }
    w->tries = b->count > 0 ? 0 : w->tries;
    copy_progress_add(&w->tally, &b->tally);
    *b = (struct copy_run_batch){ 0 };
    return ERR_OK;
}

static err_t
value_pass(void *arg, struct slice part, struct err_detail *d)
{
    struct copy_run *w = arg;

    copy_progress_line_show(&w->line, &w->tally, w->list.count);
    return copy_target_write(&w->target, part, d);
}

static err_t
item_copy(struct copy_run *w, unsigned index, struct err_detail *d)
{
    struct copy_progress *t = &w->read.tally;
    enum copy_source_answer answer;
    struct copy_item item;
    err_t e = copy_source_answer(&w->source, &w->source.keys[index], &answer, &item, d);

    if (e) {
        return e;
    }
    bool wanted = answer == COPY_SOURCE_ITEM && (item.ttl < 0 || item.ttl >= TTL_MIN);

    item.version = w->target.check.version;
    t->failed += answer == COPY_SOURCE_ERROR;
    t->gone += answer != COPY_SOURCE_ERROR && !wanted;
    t->bytes += wanted ? item.size : 0;
    t->present += wanted && w->is_withheld[index];
    wanted = wanted && !w->is_withheld[index];
    t->copied += wanted && w->dry;
    if (answer == COPY_SOURCE_MISS || answer == COPY_SOURCE_ERROR || w->dry) {
        return ERR_OK;
    }
    e = wanted ? copy_target_begin_item(&w->target, &item, d) : ERR_OK;
    e = e ? e : copy_source_value(&w->source, item.size, wanted ? value_pass : NULL, w, d);
    return e || !wanted ? e : copy_target_end_item(&w->target, d);
}

/* -- the target's statistics ------------------------------------------------------------------- */

/* Call only while no replies of the target are due. */
static err_t
pace_adjust(struct copy_run *w, struct err_detail *d)
{
    struct copy_run_governor *g = &w->governor;
    uint64_t *rate = &w->target.pace.rate;
    struct buf rows = { 0 };

    if (g->rate_max == 0 || w->tally.bytes < g->look_at) {
        return ERR_OK;
    }
    /* The first row of a name counts, so a gateway's sums of its nodes hide its own figures. */
    err_t e = stat_query_ask(w->target.link, "stats totals", &rows, d);

    if (!e || e == ERR_UNKNOWN || e == ERR_DENIED) {
        e = stat_query_ask(w->target.link, "stats compression", &rows, d);
    }
    e = e ? e : stat_query_ask(w->target.link, "stats", &rows, d);
    uint64_t compressions = stat_query_number(stat_query_of(&rows), "compressions");
    uint64_t evictions = stat_query_number(stat_query_of(&rows), "evictions");
    bool compresses = g->look_at != 0 && compressions > g->compressions;

    buf_free(&rows);
    if (e == ERR_UNKNOWN || e == ERR_DENIED) {
        g->rate_max = 0;
        return ERR_OK;
    }
    if (e) {
        return e;
    }
    if (compresses && !g->has_slowed) {
        copy_progress_line_clear(&w->line);
        fprintf(stderr, "magpiectl: %s is full and compresses; slowing down (--rate overrides)\n",
                w->target.link->address);
    }
    *rate =
        compresses && (!g->has_slowed || evictions > g->evictions) ? RATE_MIN : *rate + *rate / 256;
    *rate = *rate < g->rate_max ? *rate : g->rate_max;
    g->has_slowed |= compresses;
    g->compressions = compressions;
    g->evictions = evictions;
    g->look_at = w->tally.bytes + LOOK_EVERY;
    return ERR_OK;
}

/* -- main loop --------------------------------------------------------------------------------- */

/* The source serves one batch while the target stores the previous one. This cannot deadlock: a
 * batch's requests and the target's short replies fit into the socket buffers. */
static err_t
batches_copy(struct copy_run *w, struct err_detail *d)
{
    err_t e = ERR_OK;

    while (!e) {
        e = batch_ask(w, d);
        e = e ? e : batch_settle(w, d);
        e = e ? e : pace_adjust(w, d);
        e = e || !w->guard ? e : w->guard(w, d);
        if (e || w->read.count == 0) {
            return e ? e : copy_check_run(&w->target.check, w->target.link, &w->tally, d);
        }
        if (w->tally.failed - w->list.odd >= HOPELESS && w->tally.copied + w->tally.present == 0) {
            return err_set(d, ERR_DENIED, "%s", w->target.check.complaint.text);
        }
        for (unsigned i = 0; !e && i < w->read.count; i++) {
            e = item_copy(w, i, d);
        }
        e = e ? e : copy_target_end_batch(&w->target, d);
        w->sent = e ? w->sent : w->read;
    }
    return e;
}

/* Reconnects to both servers and rewinds to the first unacknowledged key. */
static err_t
servers_reconnect(struct copy_run *w, struct err_detail *d)
{
    err_t e = copy_target_greet(&w->from, d);

    copy_target_reset(&w->target);
    e = e || w->dry ? e : copy_target_connect(&w->target, d);
    e = e ? e : keylist_go(&w->list, w->sent.count > 0 ? w->sent.place : w->read.place, d);
    if (!e) {
        w->read = w->sent = (struct copy_run_batch){ .place = keylist_position(&w->list) };
    }
    return e;
}

err_t
copy_run_retry(struct copy_run *w, copy_run_step *step, struct err_detail *d)
{
    w->tries = 0;
    for (unsigned busy = 0;; w->tries++) {
        err_t e = w->tries > 0 || step == batches_copy ? servers_reconnect(w, d) : ERR_OK;

        e = e ? e : step(w, d);
        if (e == ERR_INUSE && ++busy < BUSY_TRIES) {
            w->tries = 0;
            copy_pace_sleep(NSEC_PER_SEC);
        } else if ((e == ERR_IO || e == ERR_TIMEOUT) && w->tries + 1 < TRIES) {
            copy_progress_line_clear(&w->line);
            fprintf(stderr, "magpiectl: %s; trying again\n", d->text);
            copy_pace_sleep(TRY_WAIT << w->tries);
        } else {
            return e;
        }
    }
}

err_t
copy_run_open(struct copy_run *w, struct subcommand_call *c, struct err_detail *d)
{
    const char *prefix = c->prefix ? c->prefix : "";
    err_t e = copy_pace_parse(c->rate ? c->rate : RATE, &w->target.pace, d);

    w->target.link = &c->link;
    w->dry = (c->given & SUBCOMMAND_DRY_RUN) != 0;
    w->governor.rate_max = c->rate || w->dry ? 0 : w->target.pace.rate;
    copy_progress_line_begin(&w->line, w->guard != NULL);
    e = e ? e : copy_source_open(&w->source, &w->from, &w->target.check.complaint, d);
    w->source.sizes_only = w->dry;
    e = e ? e : keylist_open(&w->list, slice_of(prefix, strlen(prefix)), NULL, d);
    e = e ? e : copy_check_open(&w->target.check, NULL, d);
    return e ? e : text_client_open(&w->from, &c->outsider, c->argv[0], c->link.timeout, d);
}

err_t
copy_run_list(struct copy_run *w, copy_run_step *list, struct err_detail *d)
{
    err_t e = copy_run_retry(w, list, d);

    if (e || w->list.open_end) {
        copy_progress_line_clear(&w->line);
    }
    if (!e && w->list.open_end) {
        fprintf(stderr, "magpiectl: %s sent no end of its key list; received %llu keys\n",
                w->from.address, (unsigned long long)w->list.count);
    }
    return e;
}

err_t
copy_run_copy(struct copy_run *w, struct err_detail *d)
{
    w->tally.failed = w->list.odd;
    err_t e = copy_run_retry(w, batches_copy, d);

    copy_progress_line_clear(&w->line);
    return e;
}

void
copy_run_close(struct copy_run *w)
{
    if (w->list.odd > 0) {
        fprintf(stderr,
                "magpiectl: skipped %llu lines of the key list: no key, or too long for base64\n",
                (unsigned long long)w->list.odd);
    }
    if (w->target.check.complaint.text[0] != '\0') {
        fprintf(stderr, "magpiectl: %s\n", w->target.check.complaint.text);
    }
    text_client_close(&w->from);
    keylist_close(&w->list);
    copy_target_close(&w->target);
    copy_source_close(&w->source);
}

uint64_t
copy_run_writes(struct slice stats)
{
    static const char *const names[] = { "cmd_set",     "cmd_flush",     "cmd_touch",
                                         "delete_hits", "delete_misses", "incr_hits",
                                         "incr_misses", "decr_hits",     "decr_misses" };
    uint64_t sum = 0;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        sum += stat_query_number(stats, names[i]);
    }
    return sum;
}
