/*
 * exec_admin.c - executes server commands such as flush_all, version, stats and shutdown.
 *
 * Tested in t/unit/node/session/conversations.c.
 */
#include "config.h"

#include "encoding/tokenize.h"
#include "node/auth/login_check.h"
#include "node/auth/refusal.h"
#include "node/command/exec_impl.h"
#include "node/core/regions.h"
#include "node/command/tenant_link.h"
#include "node/core/tenant.h"
#include "node/replication/quorum.h"
#include "node/stats/stats.h"
#include "node/wal/wal_buffer.h"
#include "proto/peer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#ifdef MAGPIE_DEBUG
#include "base/num.h"
#include "store/store_admin.h"
#include "store/store_replication.h"
#endif

#define VERBOSITY_MAX   2    /* the highest level that clients may set */
#define MEMLIMIT_MB_MIN 8    /* as memcached */
#define MEMLIMIT_MB_MAX 1000000000

void
exec_error(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    (void)x;
    r->code = c->error;
}

void
exec_meta_noop(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    (void)x;
    (void)c;
    r->code = RPL_META_NOOP;
}

void
exec_noop(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    (void)x;
    (void)c;
    r->code = RPL_OK;
}

uint64_t
exec_flush_round(struct worker *w, const struct command *c)
{
    /* A missing or past time means now. */
    uint32_t at = c->has_exptime && c->exptime > 0 ? store_expiry(w->ctx, c->exptime) : 0, pending;
    uint64_t own, floor, later;
    bool again;

    store_flush_state(w->node->store, &floor, &pending, &later);
    if (c->client_flags > 1 && at > store_seconds(w->ctx) && pending != 0) {
        at = pending; /* the delay counts from the first round */
    }
    store_flush_begin(w->node->store);
    own = store_flush_stamp(w->ctx, at);
    own = own > c->cas ? own : c->cas; /* the sender's version also covers records in flight */
    again = c->client_flags != 0 &&
            (uint64_t)(store_time_of(own) - store_time_of(c->cas)) >= c->delta;
    store_flush_below(w->ctx, at, again ? c->cas : own);
    store_flush_end(w->node->store);
    refill_deleted_prefix(w, SLICE(""));
    if (store_flush_floor(w->node->store) > floor) {
        regions_queue_deletion(w, SLICE(""), store_flush_floor(w->node->store), true);
    }
    if (w->node->wal) {
        wal_buffer_put_flush(w->node->wal, w->index);
    }
    return again ? own | PEER_FLUSH_AGAIN : own;
}

void
exec_flush(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    bool refused = !SETTINGS_LIVE(w->node->settings->admin.flush_enabled);
    struct command of_client = { .exptime = c->exptime, .has_exptime = c->has_exptime };
    const struct command *round = x->request != 0 ? c : &of_client;

    /* As memcached counts. */
    if (round->client_flags <= 1 && (!refused || c->protocol != PROTO_BINARY)) {
        metric_add(&w->metrics, M_CMD_FLUSH, 1);
    }
    if (refused) {
        r->code = RPL_FLUSH_REFUSED;
        return;
    }
    if (c->error == RPL_BAD_EXPTIME) {
        r->code = c->error;
        return;
    }
    if (round->client_flags == PEER_FLUSH_PROBE) {
        r->code = quorum_may_have_rival(w) ? RPL_FLUSH_UNREACHED : RPL_OK;
        return;
    }
    r->number = exec_flush_round(w, round);
    r->code = round->client_flags != 0 ? RPL_NUMBER : RPL_OK;
    if (round->client_flags == PEER_FLUSH_LAST && quorum_may_have_rival(w)) {
        r->code = RPL_FLUSH_INCOMPLETE;
    }
}

void
exec_version(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    (void)x;
    (void)c;
    r->code = RPL_VERSION;
    r->value = SLICE(MEMCACHED_VERSION);
}

void
exec_verbosity(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    char level[] = { (char)('0' + (c->delta < VERBOSITY_MAX ? c->delta : VERBOSITY_MAX)), '\0' };

    r->code = client_tune(x->client, "verbosity", level) ? RPL_OK : RPL_ERROR;
}

void
exec_quit(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    (void)x;
    /* The binary protocol replies to quit. */
    r->code = c->protocol == PROTO_BINARY && c->close_after ? RPL_OK : RPL_CLOSE;
}

void
exec_stats(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    stats_run(x, c, r);
}

void
exec_shutdown(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct words words;
    struct slice mode;
    int request = NODE_REQUEST_STOP;

    if (!x->worker->node->settings->admin.shutdown_command) {
        r->code = RPL_SHUTDOWN_REFUSED;
        return;
    }
    words_split(c->args, &words);
    mode = words.word[0];
    if (slice_is(mode, "graceful")) {
        request = NODE_REQUEST_STOP_GRACEFUL;
    } else if (mode.len > 0) {
        r->code = RPL_SHUTDOWN_MODE;
        return;
    }
    atomic_store_explicit(&x->worker->node->request, request, memory_order_relaxed);
    r->code = RPL_CLOSE;
}

void
exec_cache_memlimit(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    char text[NODE_CONFIG_VALUE];

    if (c->delta < MEMLIMIT_MB_MIN) {
        r->code = RPL_MEMLIMIT_SMALL;
        return;
    }
    if (c->delta > MEMLIMIT_MB_MAX) {
        r->code = RPL_MEMLIMIT_MEGABYTES;
        return;
    }
    snprintf(text, sizeof text, "%llum", (unsigned long long)c->delta);
    r->code = !x->worker->node->settings->store.preallocate &&
                      client_tune(x->client, "memory_limit", text)
                  ? RPL_OK
                  : RPL_MEMLIMIT_BOUNDS;
}

/* Lists the mechanisms.  On a node with users, logins go to login_sasl_step() instead. */
void
exec_sasl(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    if (x->worker->node->auth && c->op == OP_SASL_LIST) {
        r->code = RPL_BLOB;
        r->value = login_sasl_mechanisms(x->worker);
    } else {
        r->code = RPL_BIN_UNKNOWN;
    }
}

void
exec_act_as(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct client *d = x->client;
    bool is_open = d->accepts == SESSION_TRUSTED && (!d->tenant || d->key_tenant);
    struct tenant *tenant = is_open ? tenant_link_act_as(d, c->args) : NULL;

    if (!tenant) {
        r->code = tenant_follow(d->tenant) ? refusal_count(d, "act_as", SLICE("")) : RPL_ERROR;
        return;
    }
    /* The sender awaits the reply, because the rest of this batch is admitted already. */
    free(d->tenant);
    free(d->key_tenant);
    d->tenant = tenant;
    d->key_tenant = NULL; /* it works once */
    r->code = RPL_OK;
}

void
exec_refresh_certs(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    const struct node_certs *certs = &w->node->certs;
    struct err_detail d = { "" };

    (void)c;
    if (certs->refresh == NULL) {
        r->code = RPL_TLS_OFF;
    } else if (!certs->refresh(certs->arg, &d)) {
        r->code = RPL_OK;
    } else {
        w->blob.len = 0;
        r->code = buf_printf(&w->blob, "Error %s\r\n", d.text) ? RPL_BLOB : RPL_NO_MEMORY;
        r->value = slice_of(w->blob.ptr, w->blob.len);
    }
}

/* For tests, in debug builds: "debugtime N" advances the clock N seconds, "debugtime p" pauses
 * it and "debugtime r" resumes it. A resumed clock jumps to where it would have been. */
void
exec_debugtime(struct exec_ctx *x, const struct command *c, struct reply *r)
{
#ifdef MAGPIE_DEBUG
    struct node *n = x->worker->node;
    struct words words;
    struct slice what;
    int32_t seconds;

    words_split(c->args, &words);
    what = words.word[0];
    r->code = RPL_OK;
    atomic_store(&n->heartbeat.is_off, true);
    if (slice_is(what, "p")) {
        atomic_store_explicit(&n->clock_held, x->worker->now, memory_order_relaxed);
    } else if (slice_is(what, "r")) {
        atomic_store_explicit(&n->clock_held, 0, memory_order_relaxed);
    } else if (num_parse_i32(what, &seconds)) {
        atomic_fetch_add_explicit(&n->clock_shift, seconds * USEC_PER_SEC, memory_order_relaxed);
        if (atomic_load_explicit(&n->clock_held, memory_order_relaxed) != 0) {
            atomic_fetch_add_explicit(&n->clock_held, seconds * USEC_PER_SEC,
                                      memory_order_relaxed);
        }
    } else {
        r->code = RPL_ERROR;
    }
#else
    (void)x;
    (void)c;
    r->code = RPL_ERROR;
#endif
}
