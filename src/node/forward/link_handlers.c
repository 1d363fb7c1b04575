#include "node/forward/link_handlers.h"
#include "node/flash/flash_health.h"
#include "node/flash/flash_loss.h"
#include "node/forward/eviction_relay.h"
#include "node/forward/forward.h"
#include "node/forward/forward_retry.h"
#include "node/forward/gateway_server.h"
#include "node/forward/overload.h"
#include "node/forward/refill_read.h"
#include "node/peer/link_gateway.h"
#include "node/peer/link_ping.h"
#include "node/replication/copies/copy_fetch.h"
#include "node/replication/copies/copy_keep.h"
#include "node/replication/copies/eviction_report.h"
#include "node/replication/copies/key_lookup.h"
#include "node/replication/copies/replica_heat.h"
#include "node/replication/invalidation.h"
#include "node/replication/prefix_sync.h"
#include "node/replication/replica_wait.h"
#include "node/replication/replicate.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/resync.h"
#include "node/stats/sync_verdict.h"

#include <stdlib.h>

static bool
on_init(struct link *l)
{
    l->resync = resync_new();
    return l->resync != NULL;
}

static void
on_fini(struct link *l)
{
    resync_free(l);
    copy_fetch_free(l);
    eviction_report_free(l);
    free(l->invalidation);
    free(l->lookups);
}

static void
on_disconnected(struct link *l)
{
    resync_disconnected(l);
    copy_fetch_disconnected(l);
    eviction_report_disconnected(l);
    refill_read_resume(l->peers, l, l->peers->worker->now);
    l->prefixes_sent = 0;
}

/* Gossip tells a member of a new ring. A gateway asks; its flush_all may have missed a node. */
static void
ring_differs(struct link *l, const struct peer_frame *f, usec_t now)
{
    const struct request *r = peers_request(l->peers, f->id);

    if (f->ring == 0) {
        return;
    }
    link_gateway_doubt(l, now);
    if (r && r->kind == REQUEST_FLUSH && r->deferred.client) {
        r->deferred.client->flush_failed = true;
    }
}

static bool
on_answers(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    breaker_success(&l->breaker, now);
    return forward_on_replies(l, f, body);
}

static bool
on_part(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    if (copy_fetch_awaits(l, f->id)) {
        return copy_fetch_on_frame(l, f, body, now);
    }
    return resync_awaits(l, f->id) ? resync_on_page(l, f, body, now) : forward_on_chunk(l, f, body);
}

static bool
on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    return (copy_fetch_awaits(l, f->id) ? copy_fetch_on_frame : resync_on_page)(l, f, body, now);
}

static bool
on_found(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    (void)now;
    return key_lookup_on_reply(l, f, body);
}

static bool
on_merged(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    (void)body;
    breaker_success(&l->breaker, now);
    replicate_acked(l, f);
    return true;
}

static bool
on_verdicts(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    (void)now;
    return handoff_on_reply(l, f, body);
}

static bool
on_view(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    (void)f;
    (void)now;
    if (l->peers->worker->view->is_gateway) {
        link_gateway_on_view(l, body);
    }
    return l->peers->worker->view->is_gateway;
}

static bool
on_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    static bool (*const handler[])(struct link *, const struct peer_frame *, struct slice,
                                   usec_t) = {
#define FRAME(name, number, feature, tenants, serve, receive) [number] = (receive),
#include "proto/peer_frames.def"
    };

    return handler[f->type] != NULL && handler[f->type](l, f, body, now);
}

static inline __attribute__((always_inline)) bool
gateway_frame_take(struct link *l, const struct peer_frame *f, struct slice body, usec_t now,
                   const bool has_prefix)
{
    if (f->type != PEER_ANSWERS) {
        return on_frame(l, f, body, now);
    }
    breaker_success(&l->breaker, now);
    if (__builtin_expect(f->ring != l->peers->worker->view->ring_digest, 0)) {
        ring_differs(l, f, now);
    }
    return (has_prefix ? forward_on_prefixed_replies : forward_on_gateway_replies)(l, f, body);
}

static bool
on_gateway_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    return gateway_frame_take(l, f, body, now, false);
}

static bool
on_prefixed_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    return gateway_frame_take(l, f, body, now, true);
}

static bool
on_peers_init(struct peers *p)
{
    p->offers = calloc(1, sizeof *p->offers);
    p->heat = replica_heat_new();
    if (!p->offers || !p->heat) {
        free(p->offers);
        free(p->heat);
        p->offers = NULL;
        p->heat = NULL;
    }
    return p->offers != NULL;
}

static void
on_peers_fini(struct peers *p)
{
    copy_keep_attach(p->worker, NULL);
    refill_read_resume(p, NULL, INT64_MAX);
    forward_retry_drop(p);
    free(p->offers);
    free(p->heat);
}

static void
device_watch(struct peers *p)
{
    flash_health_update(p->worker);
    if (flash_loss_needs_offers(p->worker)) {
        for (struct link *l = p->first; l; l = l->next) {
            l->gap |= GAP_COMPARE;
        }
    }
}

static void
on_peers_tick(struct peers *p, usec_t now)
{
    struct worker *w = p->worker;

    refill_read_resume(p, NULL, now);
    forward_retry_step(p, now);
    if (w->view->is_gateway) {
        eviction_relay_step(p, now);
        return; /* it has no records */
    }
    blocked_end_if(w, BLOCKED_NETWORK, overload_network_wait_is_over);
    gateway_server_step(p);
    resync_run(p, now);
    copy_fetch_run(p, now);
    copy_keep_attach(w, w->view);
    if (w->flash && w->index == 0) {
        device_watch(p);
    }
    replica_heat_run(p, now);
    key_lookup_run(p, now);
    replica_wait_step(w);
    invalidation_step(p);
    if (p->invalidated_at != 0 && now - p->invalidated_at > LINK_PING_TRUST &&
        sync_verdict_of_worker(w, NULL).is_settled) {
        p->invalidated_at = 0; /* the records have followed */
    }
    prefix_sync_step(p);
}

#define SHARED_HANDLERS \
    .init = on_init, .fini = on_fini, .flush_records = replicate_flush, \
    .disconnected = on_disconnected, .reroute = forward_retry_link, \
    .hand_over = replicate_hand_over, .expire = forward_expire, \
    .report_gap = replicate_report_gap, .peers_init = on_peers_init, \
    .peers_fini = on_peers_fini, .peers_tick = on_peers_tick

const struct link_ops link_handlers = { SHARED_HANDLERS, .frame = on_frame };
const struct link_ops link_handlers_of_gateway = { SHARED_HANDLERS, .frame = on_gateway_frame };
const struct link_ops link_handlers_with_prefix = { SHARED_HANDLERS, .frame = on_prefixed_frame };
