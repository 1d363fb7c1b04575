#include "membership/gossip/membership_clock.h"
#include "membership/gossip/membership_send.h"
#include "node/core/node.h"
#include "store/store_replication.h"

#define COMPARE_EVERY USEC_PER_SEC
#define REPAIR_QUIET  USEC_PER_SEC        /* without a refusal, before the resync */
#define REPAIR_EVERY  (10 * USEC_PER_SEC) /* nodes of older versions do not send their time */
#define WARN_EVERY    (60 * USEC_PER_SEC)

static struct membership_skew *
skew_find(struct membership *c, node_id id)
{
    for (unsigned i = 0; i < MEMBERSHIP_SKEWS_MAX; i++) {
        if (c->clock->skew[i].id == id) {
            return &c->clock->skew[i];
        }
    }
    return NULL;
}

/* Sends a member the time, and whether this node has found a skew between the two. */
static void
clock_send(struct membership *c, const struct member_info *to, usec_t now)
{
    struct gossip_message m = membership_send_clock(c, now);

    m.id = skew_find(c, to->id) ? to->id : 0;
    membership_send(c, &to->addr, &m, 1);
}

/* A member's writes may have versions that seem older by so much. */
static void
lag_note(struct membership *c, node_id from, usec_t lag)
{
    struct swim_member slowest;

    if (from == c->clock->slowest || lag > atomic_load(&c->node->skew.lag) ||
        !membership_find_live(c, c->clock->slowest, &slowest)) {
        c->clock->slowest = from;
        atomic_store(&c->node->skew.lag, lag > 0 ? lag : 0);
    }
}

void
membership_clock_received(struct membership *c, node_id from, const struct gossip_message *m,
                          usec_t now)
{
    usec_t max = c->settings->cluster.max_clock_ahead, ahead;
    struct membership_skew *s = skew_find(c, from);
    struct swim_member peer;

    if (!c->node || !membership_find_live(c, from, &peer)) {
        return;
    }
    ahead = m->stamp - membership_clock_wall(c, node_time(c->node, now));
    lag_note(c, from, membership_clock_past(c, node_time(c->node, now)) - m->stamp);
    if (max == 0 || ahead <= max) {
        store_accept(c->node->store, m->digest, node_time(c->node, now));
    }
    if (max == 0 || llabs(ahead) <= max) {
        if (s) {
            *s = (struct membership_skew){ 0 };
            MEMBERSHIP_NOTE(c, MEMBERSHIP_CLOCK, .info = *peer.info, .ahead = 0);
        }
        if (s || m->id == c->self.id) {
            clock_send(c, peer.info, now);
        }
        return;
    }
    if (!s && (ahead > 0 || m->id == c->self.id)) {
        s = skew_find(c, 0);
    }
    if (s) {
        s->id = from;
        s->ahead = ahead;
        s->refuses = m->refused && ahead < 0;
    }
}

static void
skew_step(struct membership *c, struct membership_skew *s, usec_t now)
{
    struct swim_member peer;

    if (!membership_find_live(c, s->id, &peer)) {
        *s = (struct membership_skew){ 0 };
        return;
    }
    if (now >= s->warn_next) {
        s->warn_next = now + WARN_EVERY;
        MEMBERSHIP_NOTE(c, MEMBERSHIP_CLOCK, .info = *peer.info, .ahead = s->ahead);
    }
    if (now >= s->send_next) {
        s->send_next = now + COMPARE_EVERY;
        clock_send(c, peer.info, now);
    }
    membership_wake_by(c, s->send_next);
}

/* Warns of refused records, and starts a resync unless a member's clock is still ahead. */
static void
repair_step(struct membership *c, bool is_behind, usec_t now)
{
    struct clock_skew *k = &c->node->skew;
    usec_t at = atomic_load(&k->refused_at);

    if (at == 0) {
        return;
    }
    if (at != c->clock->refused_at) {
        c->clock->refused_at = at;
        if (c->clock->repair_next < now + REPAIR_QUIET) {
            c->clock->repair_next = now + REPAIR_QUIET;
        }
        if (now >= c->clock->warn_next) {
            c->clock->warn_next = now + WARN_EVERY;
            MEMBERSHIP_NOTE(c, MEMBERSHIP_FUTURE, .info = c->self, .ahead = k->refused_ahead);
        }
    }
    if (membership_is_due(c, c->clock->repair_next, now) && !is_behind) {
        c->clock->repair_next = now + REPAIR_EVERY;
        atomic_fetch_or(&c->node->gap, GAP_MISSED);
        (void)atomic_compare_exchange_strong(&k->refused_at, &at, 0); /* a newer one stays */
        MEMBERSHIP_NOTE(c, MEMBERSHIP_FUTURE, .info = c->self);
    }
}

void
membership_clock_step(struct membership *c, usec_t now)
{
    struct membership_skew worst = { 0 };
    bool is_behind = false, is_refused = false;

    if (!c->node) {
        return;
    }
    for (struct membership_skew *s = c->clock->skew; s < c->clock->skew + MEMBERSHIP_SKEWS_MAX;
         s++) {
        if (s->id != 0) {
            skew_step(c, s, now);
        }
        worst = llabs(s->ahead) > llabs(worst.ahead) ? *s : worst;
        is_behind |= s->ahead > 0;
        is_refused |= s->refuses;
    }
    atomic_store(&c->node->skew.peer, worst.id);
    atomic_store(&c->node->skew.is_refused, is_refused);
    metric_set(c->metrics, M_CLUSTER_CLOCK_SKEW, clock_round(-worst.ahead));
    repair_step(c, is_behind, now);
}
