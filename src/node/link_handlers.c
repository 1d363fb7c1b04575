#include "node/link_handlers.h"
#include "node/copies.h"
#include "node/forward.h"
#include "node/hints.h"
#include "node/offers.h"
#include "node/pull.h"
#include "node/roam.h"

#include <stdlib.h>

static bool
on_init(struct link *l)
{
    l->pull = pull_new();
    return l->pull != NULL;
}

static bool
on_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    switch (f->type) {
    case PEER_ANSWERS:
        breaker_good(&l->breaker, now);
        return forward_answers(l, f, body);
    case PEER_PART:
        return pull_awaits(l, f->id) ? pull_value(l, f, body, now) : forward_part(l, f, body);
    case PEER_RECORDS:
    case PEER_LATER:
        return pull_answered(l, f, body, now);
    case PEER_MERGED:
        breaker_good(&l->breaker, now);
        copies_merged(l, f);
        return true;
    case PEER_FLOORS:
        return pull_floors(l, f, body);
    case PEER_VERDICTS:
        return offers_answered(l, f, body);
    case PEER_PONG:
    case PEER_COMMANDS:
    case PEER_PING:
    case PEER_PULL:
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
    roam_drop(p);
    free(p->offers);
}

static void
on_peers_tick(struct peers *p, usec_t now)
{
    roam_step(p, now);
    pull_step(p, now);
    hints_step(p, now);
}

const struct link_ops link_handlers = {
    .init = on_init,
    .fini = pull_free,
    .frame = on_frame,
    .flush_records = copies_finish,
    .disconnected = pull_disconnected,
    .reroute = roam_link,
    .hand_over = copies_hand_over,
    .expire = forward_expire,
    .report_gap = copies_tell_gap,
    .peers_init = on_peers_init,
    .peers_fini = on_peers_fini,
    .peers_tick = on_peers_tick,
};
