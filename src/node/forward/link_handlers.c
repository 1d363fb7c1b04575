#include "node/forward/link_handlers.h"
#include "node/forward/forward.h"
#include "node/forward/forward_retry.h"
#include "node/replication/handoff.h"
#include "node/replication/invalidation.h"
#include "node/replication/replica_heat.h"
#include "node/replication/replica_wait.h"
#include "node/replication/replicate.h"
#include "node/replication/resync.h"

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
    free(l->invalidation);
}

static bool
on_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    switch (f->type) {
    case PEER_ANSWERS:
        breaker_success(&l->breaker, now);
        return forward_on_replies(l, f, body);
    case PEER_PART:
        return resync_awaits(l, f->id) ? resync_on_chunk(l, f, body, now)
                                       : forward_on_chunk(l, f, body);
    case PEER_RECORDS:
    case PEER_LATER:
        return resync_on_page(l, f, body, now);
    case PEER_MERGED:
        breaker_success(&l->breaker, now);
        replicate_acked(l, f);
        return true;
    case PEER_FLOORS:
    case PEER_REMOVALS:
        return resync_on_removals(l, f, body, now);
    case PEER_VERDICTS:
        return handoff_on_reply(l, f, body);
    case PEER_PONG:
    case PEER_COMMANDS:
    case PEER_PING:
    case PEER_RESYNC:
    case PEER_HOT:
    case PEER_OFFER:
        break;
    }
    return false;
}

static bool
on_peers_init(struct peers *p)
{
    p->offers = calloc(1, sizeof *p->offers);
    return p->offers != NULL;
}

static void
on_peers_fini(struct peers *p)
{
    forward_retry_drop(p);
    free(p->offers);
}

static void
on_peers_tick(struct peers *p, usec_t now)
{
    forward_retry_step(p, now);
    resync_run(p, now);
    replica_heat_flush(p, now);
    replica_wait_step(p->worker);
    invalidation_step(p);
}

const struct link_ops link_handlers = {
    .init = on_init,
    .fini = on_fini,
    .frame = on_frame,
    .flush_records = replicate_flush,
    .disconnected = resync_disconnected,
    .reroute = forward_retry_link,
    .hand_over = replicate_hand_over,
    .expire = forward_expire,
    .report_gap = replicate_report_gap,
    .peers_init = on_peers_init,
    .peers_fini = on_peers_fini,
    .peers_tick = on_peers_tick,
};
