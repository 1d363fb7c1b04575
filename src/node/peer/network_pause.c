#include "node/peer/network_pause.h"
#include "base/num.h"
#include "cluster/swim.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"

#define ANSWER_WAIT (250 * USEC_PER_MSEC) /* for a pong */
#define HOLD_TIME   (10 * USEC_PER_SEC)
#define RECOVERY    (4 * USEC_PER_SEC) /* TCP retransmits after 3.0 s, and next after 6.2 s */
#define SILENCES    4                  /* the recovery takes at most so many times the silence */
#define PINGS_MAX   3u                 /* in one step */

static bool
is_reporter(const struct peers *p)
{
    return p->worker->index == LINK_PING_REPORTER;
}

/* since: the start of the silence, or 0 if it has ended. */
static void
pause_set(struct peers *p, usec_t since, usec_t until)
{
    struct node *n = p->worker->node;

    /* Answers that are always late must not prolong it for ever. */
    if (p->pause.late_since != 0) {
        until = num_min_i64(until, p->pause.late_since + HOLD_TIME + RECOVERY);
    }
    p->pause.until = until;
    if (is_reporter(p)) {
        atomic_store_explicit(&n->unheard_since, since, memory_order_relaxed);
        atomic_store_explicit(&n->paused_until, until, memory_order_relaxed);
    }
}

/* Returns the link to the i-th node of the view if that should answer, else NULL. */
static struct link *
live_link(const struct peers *p, unsigned i)
{
    bool is_live = p->at[i] != NULL && p->worker->view->node[i].state < MEMBER_DEAD;

    return is_live && !p->at[i]->is_refused ? p->at[i] : NULL;
}

static bool
is_unanswered(const struct peers *p, usec_t now)
{
    return p->pause.asked_at != 0 && now - p->pause.asked_at >= ANSWER_WAIT;
}

/* The backoff of a dial says nothing about a network that has just returned. */
static void
links_redial(struct peers *p, usec_t now)
{
    for (unsigned i = 0; i < p->at_count; i++) {
        struct link *l = live_link(p, i);

        if (l != NULL && l->state == LINK_DOWN) {
            l->dial_at = now;
        }
    }
    peers_wake_by(p, now);
}

void
network_pause_heard(struct peers *p, usec_t now)
{
    if (__builtin_expect(is_unanswered(p, now), 0)) {
        /* A full network stalls all links now and then, which must not disable its timeouts. */
        usec_t recovery = num_min_i64(RECOVERY, SILENCES * (now - p->pause.asked_at));

        p->pause.late_since = p->pause.late_since != 0 ? p->pause.late_since : p->pause.asked_at;
        pause_set(p, 0, now + recovery);
        links_redial(p, now);
    } else {
        p->pause.late_since = 0;
    }
    p->pause.heard_at = now;
    p->pause.asked_at = 0;
}

void
network_pause_answered(struct peers *p, bool hears_none, usec_t now)
{
    if (hears_none) {
        pause_set(p, 0, now + RECOVERY);
    }
}

static bool
link_waits_in_vain(const struct link *l, usec_t now)
{
    return (l->first != NULL && now - l->moved_at >= LINK_SILENCE) ||
           (l->pinged != 0 && now - l->pinged >= LINK_SILENCE) || (l->state != LINK_UP && l->stood);
}

/* Pings idle links. Many gateways may do so at once, so each worker begins at another one. */
static void
links_ask(struct peers *p, usec_t now)
{
    unsigned sent = 0;

    for (unsigned k = 0; k < p->at_count && sent < PINGS_MAX; k++) {
        struct link *l = live_link(p, (p->origin % p->at_count + k) % p->at_count);

        if (l != NULL && l->state == LINK_UP && l->pinged == 0) {
            link_ping_send(l, now);
            sent++;
        }
    }
}

/* Begins or prolongs the pause. */
static void
pause_begin(struct peers *p)
{
    usec_t since = atomic_load_explicit(&p->worker->node->unheard_since, memory_order_relaxed);

    since = since != 0 && since < p->pause.asked_at ? since : p->pause.asked_at;
    pause_set(p, since, since + HOLD_TIME);
}

/* A gateway that hears some node learns from the pongs whether the nodes hear each other. */
static void
nodes_poll(struct peers *p, usec_t now)
{
    bool waits = false;

    for (const struct link *l = p->first; l != NULL; l = l->next) {
        waits |= l->first != NULL && now - l->moved_at >= ANSWER_WAIT;
    }
    if (waits && now - p->pause.polled_at >= LINK_SILENCE) {
        p->pause.polled_at = now;
        links_ask(p, now);
    }
    if (waits) {
        peers_wake_by(p, p->pause.polled_at + LINK_SILENCE);
    }
}

void
network_pause_step(struct peers *p, usec_t now)
{
    struct network_pause *s = &p->pause;
    usec_t gateway_at = atomic_load(&p->worker->node->gateway_heard_at);
    unsigned live = 0;
    bool waits = false;

    if (now - s->heard_at < LINK_SILENCE) {
        if (p->worker->view->is_gateway) {
            nodes_poll(p, now);
        }
        return;
    }
    for (unsigned i = 0; i < p->at_count; i++) {
        const struct link *l = live_link(p, i);

        live += l != NULL;
        waits |= l != NULL && link_waits_in_vain(l, now);
    }
    if (live == 0) { /* the silence has an explanation */
        s->asked_at = 0;
        pause_set(p, 0, 0);
        return;
    }
    bool needs_gateway = live == 1 && !p->worker->view->is_gateway;
    bool has_gateway = gateway_at != 0 && now - gateway_at < SWIM_GATEWAY_GAP;

    if (s->asked_at == 0 && waits && (!needs_gateway || has_gateway)) {
        s->asked_at = now;
    }
    if (s->asked_at == 0) {
        return;
    }
    links_ask(p, now);
    if (needs_gateway && gateway_at > s->asked_at) {
        pause_set(p, 0, num_min_i64(s->until, now + RECOVERY));
    } else if (is_unanswered(p, now)) {
        pause_begin(p);
    } else {
        peers_wake_by(p, s->asked_at + ANSWER_WAIT);
    }
}

bool
network_pause_lasts(const struct peers *p)
{
    const struct worker *w = p->worker;

    return w->now < p->pause.until ||
           w->now < atomic_load_explicit(&w->node->paused_until, memory_order_relaxed);
}

bool
network_pause_holds(const struct peers *p)
{
    return p != NULL && network_pause_lasts(p) &&
           !SETTINGS_LIVE(p->worker->node->settings->chosen[SETTING_peer_timeout]);
}

bool
network_pause_may_begin(const struct peers *p)
{
    return p->pause.asked_at != 0 && !is_unanswered(p, p->worker->now);
}

bool
network_pause_hears_none(const struct peers *p)
{
    return p != NULL && network_pause_lasts(p) &&
           atomic_load_explicit(&p->worker->node->unheard_since, memory_order_relaxed) != 0;
}

bool
network_pause_is_overdue(const struct peers *p)
{
    return p != NULL && is_unanswered(p, p->worker->now) && !network_pause_lasts(p);
}

bool
network_pause_affects(const struct link *l)
{
    return network_pause_lasts(l->peers) && !l->is_refused && !l->is_gone;
}

bool
network_pause_holds_link(const struct link *l)
{
    return network_pause_affects(l) && network_pause_holds(l->peers);
}
