/*
 * swim_pause.c - suspends verdicts while this node hears no member at all.
 *
 * A switch that fails over drops all packets for some seconds. Each node would declare all others
 * dead, and serve alone. So a probe or a watch counts only if this node has heard some member
 * meanwhile. The death of one member is not delayed, because the helpers send nacks.
 *
 * A node with a single peer has no helper. A gateway that still reaches the node takes that part.
 * Without gateways, the node cannot tell a pause from a death, and assumes the death.
 *
 * After config.pause the node is cut off, or the last one. It then suspects its peers together.
 */
#include "cluster/swim_impl.h"

#define SUSPECTS_MAX 16u /* each one will have to refute; probes find the others */

void
swim_pause_ask(struct swim *s)
{
    s->pause.asked_at = s->pause.asked_at != 0 ? s->pause.asked_at : s->now;
}

/* True if helpers or gateways would have been heard after the death of a single member. */
static bool
silence_may_be_local(const struct swim *s)
{
    const struct swim_pause *p = &s->pause;

    return swim_peers(s) > 1 || (p->gateway_at != 0 && p->gateway_at <= p->asked_at &&
                                 p->asked_at - p->gateway_at < SWIM_GATEWAY_GAP);
}

bool
swim_pause_holds(struct swim *s, usec_t least)
{
    struct swim_pause *p = &s->pause;
    usec_t silent = p->asked_at != 0 ? s->now - p->asked_at : 0;

    p->is_on |= silent >= least && silent < s->config.pause && silence_may_be_local(s);
    return p->is_on;
}

/* The pings that are under way may have been lost in the pause, so they prove nothing. */
static void
pause_end(struct swim *s)
{
    usec_t length = s->now - s->pause.asked_at;

    s->pause.is_on = false;
    s->probe.phase = PROBE_FREE;
    suspicion_shift(&s->suspicions, length);
    for (size_t i = 0; i < s->suspicions.count; i++) {
        struct member *m = &s->table.at[s->suspicions.slot[s->suspicions.heap[i]].member];

        m->since = num_min_i64(m->since + length, s->now);
    }
}

void
swim_pause_heard(struct swim *s)
{
    if (s->pause.is_on) {
        pause_end(s);
        s->silence_count = 0; /* the links report again what is still silent */
    }
    s->pause.asked_at = 0;
}

void
swim_note_gateway(struct swim *s, usec_t heard_at)
{
    s->pause.gateway_at = heard_at;
}

bool
swim_is_paused(const struct swim *s)
{
    return s->pause.is_on;
}

static void
peers_suspect(struct swim *s)
{
    node_id self = swim_self(s)->info->id;
    unsigned count = 0;

    for (size_t i = 1; i < s->table.count && count < SUSPECTS_MAX; i++) {
        struct member *m = &s->table.at[i];

        if (m->state == MEMBER_ALIVE) {
            swim_update_suspect(s, m->info->id, member_incarnation(m), self);
            m->since = m->state == MEMBER_SUSPECT ? s->pause.asked_at : m->since;
            count++;
        }
    }
}

void
swim_pause_run(struct swim *s)
{
    if (s->pause.is_on && !silence_may_be_local(s)) {
        pause_end(s);
        swim_silence_repeat(s);
    } else if (s->now >= swim_pause_wake(s)) {
        s->pause.is_on = false;
        if (!s->leaving) {
            peers_suspect(s);
        }
    }
}

usec_t
swim_pause_wake(const struct swim *s)
{
    return s->pause.is_on ? s->pause.asked_at + s->config.pause : NEVER;
}
