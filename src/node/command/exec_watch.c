/*
 * exec_watch.c - reports executed commands to "stats detail" and to watchers.
 *
 * Runs only while one of them is active. Tested in t/unit/node/stats/watch.c.
 */
#include "node/command/exec_impl.h"
#include "node/core/conn_table.h"
#include "node/replication/copies/copy_keep.h"
#include "node/stats/stats_prefix.h"

static int
client_fd(const struct client *d)
{
    return d->row ? d->row->fd : -1;
}

static struct watch_from
from_worker(struct worker *w)
{
    return (struct watch_from){
        .all = w->node->watches, .metrics = &w->metrics, .now = w->now };
}

/* Counts a command for "stats detail". Only a binary touch counts as a get. */
static void
detail_count(const struct worker *w, const struct command *c, const struct reply *r)
{
    char delimiter = w->node->settings->admin.detail_prefix[0];
    bool hit = r->code == RPL_HIT || r->code == RPL_ON_FLASH || r->code == RPL_DONE ||
               r->code == RPL_TOUCHED;

    if (op_has(c->op, CMD_MULTIGET) || c->op == OP_META_GET ||
        (c->op == OP_TOUCH && c->protocol == PROTO_BINARY)) {
        stats_prefix_count(w->node->prefixes, c->key, delimiter,
                           hit ? STATS_PREFIX_HIT : STATS_PREFIX_GET);
    } else if (op_has(c->op, CMD_VALUE) && op_has(c->op, CMD_WRITE)) {
        stats_prefix_count(w->node->prefixes, c->key, delimiter, STATS_PREFIX_SET);
    } else if (c->op == OP_DELETE || c->op == OP_META_DELETE) {
        stats_prefix_count(w->node->prefixes, c->key, delimiter, STATS_PREFIX_DELETE);
    }
}

static const char *
status_word(enum reply_code code)
{
    switch ((int)code) {
    case RPL_STORED:
        return "stored";
    case RPL_EXISTS:
        return "exists";
    case RPL_NOT_FOUND:
        return "not_found";
    case RPL_TOO_LARGE:
        return "too_large";
    case RPL_NO_MEMORY:
    case RPL_NO_MEMORY_READ:
        return "no_memory";
    default:
        return "not_stored";
    }
}

static enum watch_found
found_word(enum store_found found)
{
    switch (found) {
    case STORE_HIT:
    case STORE_ON_FLASH:
        return WATCH_FOUND;
    case STORE_EXPIRED:
        return WATCH_EXPIRED;
    case STORE_FLUSHED:
        return WATCH_FLUSHED;
    case STORE_MISS:
        break;
    }
    return WATCH_NOT_FOUND;
}

/* In memcached's order: every command looks its key up first. */
static void
notify_watchers(struct exec_ctx *x, const struct command *c, const struct reply *r)
{
    struct worker *w = x->worker;
    const struct exec_trace *sight = &x->trace;
    struct watch_from from = from_worker(w);
    int fd = client_fd(x->client);

    if (sight->looked && (w->observed & WATCH_FETCHERS)) {
        watch_fetch(&from, c->key, found_word(sight->found), sight->class_id, fd,
                    sight->value_len);
    }
    if (sight->stored && (w->observed & WATCH_MUTATIONS)) {
        watch_store(&from, c->key, status_word(sight->status), sight->command, sight->ttl,
                    sight->new_class, fd, sight->new_len);
    }
    if ((r->code == RPL_DELETED || sight->deleted) && (w->observed & WATCH_DELETIONS)) {
        watch_delete(&from, c->key, c->op == OP_META_DELETE ? "md" : "delete", sight->class_id,
                     sight->value_len);
    }
}

void
exec_watch_store(struct worker *w)
{
    struct watch_from from = from_worker(w);

    watch_store_events(&from, w->ctx, copy_keep_is_primary, w->node);
}

void
exec_watch_command(struct exec_ctx *x, const struct command *c, const struct reply *r)
{
    struct worker *w = x->worker;

    if (w->observed & WORKER_DETAIL) {
        detail_count(w, c, r);
    }
    notify_watchers(x, c, r);
    if (w->observed & (WATCH_ANY_EVICTIONS | WATCH_SYSEVENTS)) {
        exec_watch_store(w);
    }
}

void
exec_watch_line(struct exec_ctx *x, struct slice in)
{
    const char *end = memchr(in.ptr, '\n', in.len);
    struct watch_from from = from_worker(x->worker);

    watch_raw(&from, client_fd(x->client),
              slice_of(in.ptr, end ? (size_t)(end - in.ptr) : in.len));
}
