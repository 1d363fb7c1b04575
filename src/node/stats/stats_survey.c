/*
 * stats_survey.c - answers "stats prefixes" from a census of the store and the recent traffic.
 *
 * A survey runs only when a client asks, in short steps on that client's worker.  Clients that ask
 * while one runs share the next.  Its reply is reused for two seconds unless the store has changed
 * notably, so that the cost does not grow with the number of dashboards.
 *
 * A key counts as distinct at its primary, so the replies of all nodes add up.
 */
#include "encoding/stat_rows.h"
#include "encoding/tokenize.h"
#include "encoding/uri.h"
#include "node/stats/miss_causes.h"
#include "node/stats/prefix_traffic.h"
#include "node/stats/stats.h"
#include "store/store_census.h"
#include "store/store_replication.h"

#include <stdio.h>
#include <stdlib.h>

#define NODES       512u
#define REUSE_FOR   (2 * USEC_PER_SEC)
#define REUSE_ITEMS 4096               /* a survey of fewer is cheap */
#define ABANDONED   (5 * USEC_PER_SEC) /* without a step: its clients have gone */

#define LARGEST_TEXT_MAX (PREFIX_TREE_LARGEST * (URI_TEXT_MAX(KEY_MAX) + 16))

/* The state of the node when a survey began. */
struct survey_marks {
    usec_t time;
    uint64_t flush, view;
    int64_t items, bytes, reads, writes;
};

struct stats_survey {
    struct spin lock; /* protects all; a worker only tries it */
    uint64_t begun;   /* number of the latest survey, from 1 */
    uint64_t ended;   /* number of the survey in reply */
    struct survey_marks marks;
    double items, bytes, reads; /* in reply, without dead items; reads per second */
    struct buf reply;
    /* While a survey runs. */
    struct prefix_tree *tree; /* else NULL */
    struct store_census census;
    usec_t stepped;
};

struct stats_survey *
stats_survey_new(void)
{
    return calloc(1, sizeof(struct stats_survey));
}

void
stats_survey_free(struct stats_survey *p)
{
    if (p) {
        free(p->tree);
        buf_free(&p->reply);
        free(p);
    }
}

/* -- counting ---------------------------------------------------------------------------------- */

static void
survey_count(void *arg, const struct store_sample *sample)
{
    const struct worker *w = arg;
    struct prefix_tree *t = w->node->stats_survey->tree;
    struct prefix_tree_node *n =
        w->node->settings->admin.dump_enabled ? prefix_tree_of_key(t, sample->key) : t->node;
    double items = sample->is_piece ? 0 : sample->weight;
    uint64_t hash = store_hash(sample->key);

    n->own[PREFIX_ITEMS] += items;
    n->own[PREFIX_MEMORY] += sample->weight * sample->memory_bytes;
    n->own[PREFIX_FLASH] += sample->weight * sample->flash_bytes;
    if (!w->view || view_primary(w->view, sample->key, hash) == w->view->self) {
        n->own[PREFIX_KEYS] += items;
        n->own[PREFIX_BYTES] += sample->weight * sample->plain_bytes;
        n->own[PREFIX_NO_TTL] += sample->has_ttl ? 0 : items;
        prefix_tree_note_size(n, hash, sample->value_len);
    }
}

/* -- the reply --------------------------------------------------------------------------------- */

/* Appends "SIZE KEY" to a text of LARGEST_TEXT_MAX bytes. */
static void
largest_append(void *arg, const struct store_record *r)
{
    char *text = arg;
    size_t len = strlen(text);

    if (!r->tombstone) {
        len += (size_t)snprintf(text + len, 16, len > 0 ? " %u " : "%u ", (unsigned)r->value.len);
        text[len + uri_encode(r->key, text + len)] = '\0';
    }
}

static void
survey_emit_row(struct stats_sink *s, const struct prefix_tree_node *n, unsigned number)
{
    char prefix[URI_TEXT_MAX(KEY_PREFIX_MAX) + 1];
    char largest[LARGEST_TEXT_MAX] = "";
    const double *own = n->own;

    prefix[uri_encode(slice_of(n->text, n->len), prefix)] = '\0';
    for (unsigned i = 0; i < PREFIX_TREE_LARGEST && n->largest_size[i] > 0; i++) {
        store_show(s->worker->ctx, n->largest_id[i], STORE_VERIFIED | STORE_NO_VALUES,
                   largest_append, largest);
    }
    stats_set_prefix(s, "%u", number);
#define STATS_ROWS ROWS_OF_PREFIX
#include "node/stats/stats_rows.def"
}

static void
survey_emit(struct stats_sink *s, struct stats_survey *p)
{
    struct prefix_tree *t = p->tree;
    bool is_hidden = !s->worker->node->settings->admin.dump_enabled;
    bool lacks_history = miss_causes_lack_history(s->worker);
    double all[PREFIX_MEASURES] = { 0 };
    unsigned rows = 0;

    for (unsigned i = 0; i < t->count; i++) {
        miss_causes_resolve(t->node[i].own, lacks_history);
        for (unsigned m = 0; m < PREFIX_MEASURES; m++) {
            all[m] += t->node[i].own[m];
        }
    }
    p->items = all[PREFIX_ITEMS];
    p->bytes = all[PREFIX_MEMORY];
    p->reads = all[PREFIX_READS];
#define STATS_ROWS ROWS_OF_PREFIXES
#include "node/stats/stats_rows.def"
    for (unsigned i = 0; i < t->count && !is_hidden; i++) {
        if (prefix_tree_is_row(&t->node[i])) {
            survey_emit_row(s, &t->node[i], rows++);
        }
    }
}

/* Turns the census into p->reply.  Returns false if out of memory. */
static bool
survey_end(struct stats_survey *p, struct worker *w)
{
    static const struct command text = { .protocol = PROTO_TEXT };
    struct stats_sink s = { .worker = w, .command = &text };
    bool ok;

    prefix_traffic_read(w->node->prefix_traffic, w->now, p->tree);
    ok = prefix_tree_choose(p->tree, PREFIX_TREE_TO_MERGE);
    if (ok) {
        survey_emit(&s, p);
    }
    buf_free(&p->reply);
    ok = ok && !s.failed && buf_add(&w->blob, "END\r\n", 5) &&
         buf_add(&p->reply, w->blob.ptr, w->blob.len);
    w->blob.len = 0;
    p->ended = ok ? p->begun : 0;
    free(p->tree);
    p->tree = NULL;
    return ok;
}

/* True if the tenant may read each key of a row "largest". */
static bool
largest_is_shown(const struct tenant *tenant, struct slice pairs)
{
    while (token_next(&pairs).len > 0) {
        if (!tenant_reads_encoded(tenant, token_next(&pairs))) {
            return false;
        }
    }
    return true;
}

/* Copies the shared reply without the prefixes of others.  Returns false if out of memory. */
static bool
reply_copy_for(const struct tenant *tenant, struct slice rows, struct buf *out)
{
    struct slice name;
    struct slice value;
    unsigned shown = 0;
    bool is_shown = true;
    bool ok = true;

    while (ok && stat_rows_next(&rows, &name, &value)) {
        const char *colon = memchr(name.ptr, ':', name.len);

        name = slice_from(name, colon ? (size_t)(colon - name.ptr) : 0);
        if (slice_is(name, ":prefix")) {
            is_shown = tenant_reads_encoded(tenant, value);
            shown += is_shown;
        } else if (slice_is(name, ":largest") && !largest_is_shown(tenant, value)) {
            value = SLICE("-");
        }
        ok = !is_shown ||
             (buf_add(out, "STAT ", 5) && (!colon || buf_printf(out, "%u", shown - 1)) &&
              buf_printf(out, "%.*s %.*s\r\n", (int)name.len, name.ptr, (int)value.len, value.ptr));
    }
    return ok && buf_add(out, "END\r\n", 5);
}

/* -- sharing ----------------------------------------------------------------------------------- */

static struct survey_marks
survey_marks_of(const struct worker *w)
{
    struct metrics_sum counts;

    node_metrics(w->node, &counts);
    return (struct survey_marks){ .time = w->now,
                                  .flush = store_flush_mark(w->node->store),
                                  .view = w->view ? w->view->number : 0,
                                  .items = counts.value[M_CURR_ITEMS],
                                  .bytes = counts.value[M_CURR_BYTES],
                                  .reads = counts.value[M_CMD_GET],
                                  .writes = counts.value[M_CMD_SET] };
}

/* True if a new survey would find much the same as the latest one. */
static bool
survey_is_current(const struct stats_survey *p, const struct worker *w)
{
    const struct survey_marks *then = &p->marks;
    struct survey_marks now = survey_marks_of(w);

    return p->ended == p->begun && p->items >= REUSE_ITEMS &&
           llabs(now.time - then->time) < REUSE_FOR && now.flush == then->flush &&
           now.view == then->view && (double)llabs(now.items - then->items) <= p->items / 100 &&
           (double)llabs(now.bytes - then->bytes) <= p->bytes / 100 &&
           (double)(now.writes - then->writes) <= p->items / 20 &&
           (double)(now.reads - then->reads) <= 2 * p->reads * REUSE_FOR / USEC_PER_SEC;
}

/* Does a step of the running survey, or begins the next.  Returns false if out of memory. */
static bool
survey_advance(struct stats_survey *p, struct worker *w)
{
    if (!p->tree || llabs(w->now - p->stepped) > ABANDONED) {
        free(p->tree);
        p->tree = prefix_tree_new(NODES);
        if (!p->tree) {
            return false;
        }
        p->begun++;
        p->marks = survey_marks_of(w);
        p->census = (struct store_census){ .round = 0 };
    }
    p->stepped = w->now;
    return !store_census_step(w->ctx, &p->census, survey_count, w) || survey_end(p, w);
}

bool
stats_survey_step(struct worker *w, const struct tenant *tenant, uint64_t *ticket, bool *ret_done)
{
    struct stats_survey *p = w->node->stats_survey;
    bool ok = true;

    *ret_done = false;
    if (!spin_try(&p->lock)) {
        return true;
    }
    if (*ticket == 0) {
        *ticket = survey_is_current(p, w) ? p->begun : p->begun + 1;
    }
    if (p->ended < *ticket) {
        ok = survey_advance(p, w);
    }
    if (ok && p->ended >= *ticket) {
        ok = tenant ? reply_copy_for(tenant, slice_of(p->reply.ptr, p->reply.len), &w->blob)
                    : buf_add(&w->blob, p->reply.ptr, p->reply.len);
        *ret_done = true;
    }
    spin_unlock(&p->lock);
    return ok;
}
