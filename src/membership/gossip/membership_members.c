#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_life.h"
#include "node/core/node.h"

#include <string.h>

static const enum metric change_metric[] = {
    [SWIM_JOINED] = M_CLUSTER_JOINED,
    [SWIM_CHANGED] = METRICS,
    [SWIM_SUSPECTED] = M_CLUSTER_SUSPECTED,
    [SWIM_REFUTED] = M_CLUSTER_REFUTED,
    [SWIM_DIED] = M_CLUSTER_DIED,
    [SWIM_RETURNED] = M_CLUSTER_RETURNED,
    [SWIM_LEFT] = M_CLUSTER_LEFT,
    [SWIM_FORGOTTEN] = METRICS,
    [SWIM_SELF_REFUTED] = M_CLUSTER_ACCUSED,
    [SWIM_CONFLICT] = M_CLUSTER_CONFLICTS,
    [SWIM_REFUSED] = M_CLUSTER_REFUSED,
    [SWIM_REPORTED] = METRICS,
};

/* True if the member differs from the view in a field that workers use. */
static bool
view_cares(const struct membership *c, const struct member_info *m)
{
    uint16_t i = view_find(c->view, m->id);
    const struct member_info *old = i == VIEW_NO_NODE ? NULL : &c->view->node[i].info;

    return !old || memcmp(&old->addr, &m->addr, sizeof m->addr) != 0 || old->nonce != m->nonce ||
           old->client_port != m->client_port || old->weight != m->weight ||
           old->workers != m->workers || old->phase != m->phase ||
           old->version_max != m->version_max || old->features != m->features ||
           old->keys != m->keys || old->voter_run != m->voter_run || old->search != m->search ||
           cluster_config_diff(&old->asks, &m->asks) != 0 || old->unsaved != m->unsaved ||
           old->rights != m->rights || old->operators != m->operators || old->guards != m->guards ||
           old->first_run != m->first_run || (c->view->is_reshaping && old->ready != m->ready) ||
           ((old->ring_ops ^ m->ring_ops) & CLUSTER_START_BITS) != 0 ||
           strcmp(old->host, m->host) != 0 || strcmp(old->zone, m->zone) != 0 ||
           strcmp(old->name, m->name) != 0 || strcmp(old->release, m->release) != 0;
}

/* True if the change becomes an event. Rate-limits kinds that any sender can trigger. */
static bool
change_is_noted(struct membership *c, const struct swim_change *ch, bool matters, usec_t now)
{
    return ch->kind == SWIM_SELF_REFUTED ? membership_may_note(&c->members->accused_next, now)
           : ch->kind == SWIM_REFUSED    ? membership_may_note(&c->members->refused_next, now)
                                         : ch->kind != SWIM_REPORTED && matters;
}

void
membership_fetch(struct membership *c, node_id id, usec_t now)
{
    struct swim_member m;

    if (now >= c->out.differs_next && swim_member_find(c->swim, id, &m)) {
        c->out.differs_next = now + MEMBERSHIP_DIFFERS_EVERY + membership_exchange_pause(c);
        membership_call(c, &m.info->addr);
    }
}

static void
change_take(struct membership *c, const struct swim_change *ch, usec_t now)
{
    struct swim_member m = { 0 };
    bool known = swim_member_find(c->swim, ch->id, &m);
    bool matters = !known || ch->kind != SWIM_CHANGED || view_cares(c, m.info);

    if (change_metric[ch->kind] != METRICS) {
        metric_add(c->metrics, change_metric[ch->kind], 1);
    }
    (void)membership_added(c, array_append(&c->out.changed, &ch->id, sizeof ch->id));
    c->out.has_lost_member |= ch->kind == SWIM_SUSPECTED || ch->kind == SWIM_DIED;
    c->out.was_dead |= ch->kind == SWIM_SELF_REFUTED && ch->is_dead;
    if (known && c->crypto) {
        gossip_crypto_set_run(c->crypto, ch->id, m.info->nonce);
    }
    c->out.members_moved = true;
    c->out.view_stale |= matters;
    if (ch->kind == SWIM_DIED && c->out.view_soon < c->out.view_next) {
        c->out.view_next = c->out.view_soon; /* the suspicion may just have caused a view */
    }
    if (change_is_noted(c, ch, matters, now)) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_MEMBER, .change = (int)ch->kind, .from = ch->from,
                        .addr = ch->addr,
                        .info = known ? *m.info : (struct member_info){ .id = ch->id });
    }
}

void
membership_swim_step(struct membership *c, const struct swim_event *ev, usec_t now)
{
    struct swim_out out = { 0 };

    c->swim_now = now;
    if (c->node) {
        swim_note_gateway(c->swim, atomic_load(&c->node->gateway_heard_at));
    }
    if (swim_step(c->swim, ev, now, &out)) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
    }
    for (size_t i = 0; i < out.send_count; i++) {
        membership_send_sealed(c, &out.send[i], membership_send_key(c));
    }
    for (size_t i = 0; i < out.sync_count; i++) {
        membership_call(c, &out.sync[i]);
    }
    for (size_t i = 0; i < out.tcp_count; i++) {
        (void)membership_added(c, array_append(&c->out.tcp, &out.tcp[i], sizeof *out.tcp));
    }
    for (size_t i = 0; i < out.change_count; i++) {
        change_take(c, &out.change[i], now);
    }
    c->members->wake_at = out.wake_at;
}

void
membership_announce(struct membership *c, usec_t now)
{
    struct member_info said = c->self;

    if (c->life->reach == UNREACHABLE_OUT) {
        return; /* a new incarnation would end its death */
    }
    said.phase = c->life->stage == STOP_ANNOUNCED ? PHASE_DRAINING : said.phase;
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_INFO, .info = &said }, now);
}

void
membership_announce_ring(struct membership *c, usec_t now)
{
    c->self.ring_ops = ring_entries_count(c->ops) | (c->self.ring_ops & CLUSTER_START_BITS);
    c->self.ring_digest = c->digest;
    membership_announce(c, now);
}

void
membership_announce_caught_up(struct membership *c, usec_t now)
{
    c->self.ring_ops =
        ring_entries_count(c->ops) | (c->self.ring_ops & CLUSTER_START_BITS) | CLUSTER_CAUGHT_UP;
    c->self.ring_digest = c->digest;
    membership_announce(c, now);
}

/* Tells the findings about the live members from which no datagram arrives. */
static void
udp_publish(struct membership *c)
{
    unsigned count = 0;
    node_id first = 0;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state == MEMBER_ALIVE && m.lacks_udp) {
            first = count++ == 0 || m.info->id < first ? m.info->id : first;
        }
    }
    atomic_store(&c->node->no_udp_first, first);
    atomic_store(&c->node->no_udp_count, count);
}

void
membership_members_step(struct membership *c)
{
    if (c->node != NULL && c->swim_now >= c->members->udp_next) {
        c->members->udp_next = c->swim_now + USEC_PER_SEC;
        udp_publish(c);
    }
    if (swim_is_isolated(c->swim) != c->members->is_isolated) {
        c->members->is_isolated = !c->members->is_isolated;
        c->out.members_moved = true;
        MEMBERSHIP_NOTE(c, MEMBERSHIP_ISOLATED, .on = c->members->is_isolated, .info = c->self);
    }
}
