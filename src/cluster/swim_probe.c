#include "cluster/swim_impl.h"

#include <assert.h>

/* -- one probe --------------------------------------------------------------------------------- */

static void
probe_begin(struct swim *s, struct probe *p, const struct member *m)
{
    usec_t        scale = (usec_t)s->awareness + 1;
    struct draft *d = swim_draft(s, &m->info->addr, GOSSIP_PING);

    assert(p->phase == PROBE_FREE && member_is_here(m));
    swim_pause_ask(s);
    *p = (struct probe){
        .phase = PROBE_DIRECT,
        .seq = ++s->seq,
        .id = m->info->id,
        .ask_at = s->now + s->config.probe_timeout * scale,
        .end_at = s->now + s->config.probe_interval * scale,
    };
    if (d != NULL) {
        d->seq = p->seq;
        d->id = p->id;
        if (cluster_member_is_stripped(m->info)) {
            d->accuse = p->id; /* suspected at incarnation 0: it replies with its info */
        }
        swim_accuse(s, d, m);
    }
}

/* Picks a new helper: alive, and not the target. Returns MEMBER_TABLE_NONE on a failed draw. */
static uint16_t
helper_draw(struct swim *s, const struct probe *p)
{
    const struct member_table *r = &s->table;
    uint16_t                   index = r->round[rng_below(&s->rng, r->round_count)];
    node_id                    id = r->at[index].info->id;

    if (r->at[index].state != MEMBER_ALIVE || id == p->id) {
        return MEMBER_TABLE_NONE;
    }
    for (unsigned i = 0; i < p->helpers; i++) {
        if (p->helper[i] == id) {
            return MEMBER_TABLE_NONE;
        }
    }
    return index;
}

/* Returns a live witness, or MEMBER_TABLE_NONE. If the link between two sites fails, no other
 * helper reaches both, and random ones would let each side declare the other dead. */
static uint16_t
helper_witness(const struct swim *s, const struct probe *p)
{
    for (size_t i = 1; i < s->table.count; i++) {
        const struct member *m = &s->table.at[i];

        if (m->state == MEMBER_ALIVE && cluster_member_is_witness(m->info) &&
            m->info->id != p->id) {
            return (uint16_t)i;
        }
    }
    return MEMBER_TABLE_NONE;
}

void
swim_ask_by_tcp(struct swim *s, const struct member *m)
{
    if (!s->config.no_tcp && s->tcp_count < CALLS_MAX) {
        s->tcp[s->tcp_count].id = m->info->id;
        s->tcp[s->tcp_count++].addr = m->info->addr;
    }
}

void
swim_ask_helpers(struct swim *s, struct probe *p, const struct member *m)
{
    unsigned wanted = s->config.indirect < HELPERS_MAX ? s->config.indirect : HELPERS_MAX;
    uint16_t first = helper_witness(s, p);

    for (unsigned tries = 0; tries < 10 * wanted && p->helpers < wanted; tries++) {
        uint16_t      helper = tries == 0 && first != MEMBER_TABLE_NONE ? first : helper_draw(s, p);
        struct draft *d;

        if (helper == MEMBER_TABLE_NONE) {
            continue;
        }
        p->helper[p->helpers++] = s->table.at[helper].info->id;
        d = swim_draft(s, &s->table.at[helper].info->addr, GOSSIP_PING_REQ);
        if (d != NULL) {
            d->seq = p->seq;
            d->id = p->id;
            d->about = m->info->addr;
        }
    }
}

/* After the direct ping has timed out: starts indirect pings and a TCP probe. */
static void
probe_ask_others(struct swim *s, struct probe *p)
{
    uint16_t index = member_table_find(&s->table, p->id);
    usec_t   late = s->now - p->ask_at;

    swim_pause_ask(s);
    p->phase = PROBE_INDIRECT;
    p->end_at += late; /* the helpers need their time */
    if (index != MEMBER_TABLE_NONE) {
        swim_ask_helpers(s, p, &s->table.at[index]);
        swim_ask_by_tcp(s, &s->table.at[index]);
    }
}

static void
probe_succeed(struct swim *s, struct probe *p)
{
    uint16_t index = member_table_find(&s->table, p->id);

    if (index != MEMBER_TABLE_NONE && s->table.at[index].answers < NO_UDP_PROBES) {
        s->table.at[index].answers++;
    }
    p->phase = PROBE_FREE;
    swim_score(s, -1);
}

/* Suspects the target. Each missing nack worsens the local health score; without helpers, the
 * failure itself does. */
static void
probe_fail(struct swim *s, struct probe *p)
{
    uint16_t index = member_table_find(&s->table, p->id);

    p->phase = PROBE_FREE;
    if (swim_pause_holds(s, s->config.probe_timeout)) {
        return;
    }
    if (index != MEMBER_TABLE_NONE && !s->leaving) {
        swim_update_suspect(s, p->id, member_incarnation(&s->table.at[index]),
                            swim_self(s)->info->id);
    }
    swim_score(s, p->helpers > 0 ? p->helpers - p->nacks : 1);
}

/* Returns the next member to probe. Skips one with recent traffic up to SKIPS_MAX times. */
static uint16_t
round_take(struct swim *s)
{
    size_t   tries = swim_peers(s) < 16 ? swim_peers(s) : 16;
    uint32_t now = (uint32_t)(s->now >> 10), recent = (uint32_t)(s->config.probe_interval >> 10);

    for (; tries > 0; tries--) {
        uint16_t       index = member_table_round_next(&s->table, &s->rng);
        struct member *m = &s->table.at[index == MEMBER_TABLE_NONE ? 0 : index];

        if (index == MEMBER_TABLE_NONE) {
            return MEMBER_TABLE_NONE;
        }
        if (m->state == MEMBER_ALIVE && now - m->heard < recent && m->skips < SKIPS_MAX) {
            m->skips++;
            continue;
        }
        m->skips = 0;
        return index;
    }
    return MEMBER_TABLE_NONE;
}

/* Starts the next round-robin probe. */
static void
round_step(struct swim *s)
{
    usec_t   interval = s->config.probe_interval;
    usec_t   late = s->now - s->probe_at;
    uint16_t index;

    if (late > interval) { /* there were no peers, or the process was paused */
        s->probe_at = s->now + interval - late % interval;
        return;
    }
    s->probe_at = s->now + interval * ((usec_t)s->awareness + 1);
    index = s->leaving ? (uint16_t)MEMBER_TABLE_NONE : round_take(s);
    if (index != MEMBER_TABLE_NONE) {
        probe_begin(s, &s->probe, &s->table.at[index]);
    } else if (swim_peers(s) == 0) {
        swim_score(s, -1); /* no sign of a local problem */
    }
}

/* -- indirect pings ---------------------------------------------------------------------------- */

static void
relays_run(struct swim *s)
{
    size_t kept = 0;

    s->relay_at = NEVER;
    for (size_t i = 0; i < s->relay_count; i++) {
        struct relay *r = &s->relay[i];

        if (r->nack_at <= s->now) {
            struct draft *d = swim_draft(s, &r->addr, GOSSIP_NACK);

            r->nack_at = NEVER;
            if (d != NULL) {
                d->seq = r->seq_asked;
                swim_bare(s, d, r->asked_by);
            }
        }
        if (r->end_at > s->now) {
            s->relay_at = num_min_i64(s->relay_at, num_min_i64(r->nack_at, r->end_at));
            s->relay[kept++] = *r;
        }
    }
    s->relay_count = kept;
}

void
swim_ping_req(struct swim *s, const struct swim_event *ev, const struct gossip_message *m)
{
    struct relay *r;
    struct draft *d;

    if (member_table_find(&s->table, ev->from) == MEMBER_TABLE_NONE ||
        s->relay_count >= RELAYS_MAX ||
        !swim_room(s, &s->relay, &s->relay_capacity, s->relay_count, sizeof *r)) {
        return;
    }
    r = &s->relay[s->relay_count++];
    *r = (struct relay){
        .seq = ++s->seq,
        .seq_asked = m->seq,
        .asked_by = ev->from,
        .addr = ev->addr,
        .nack_at = s->now + s->config.probe_timeout * 4 / 5,
        .end_at = s->now + s->config.probe_interval,
    };
    s->relay_at = num_min_i64(s->relay_at, r->nack_at);
    d = swim_draft(s, &m->addr, GOSSIP_PING);
    if (d != NULL) {
        d->seq = r->seq;
        d->id = m->id;
        swim_bare(s, d, m->id);
    }
}

/* -- incoming messages ------------------------------------------------------------------------- */

void
swim_ping(struct swim *s, const struct swim_event *ev, const struct gossip_message *m)
{
    uint16_t      sender = member_table_find(&s->table, ev->from);
    struct draft *d;

    if (m->id != swim_self(s)->info->id) {
        return;
    }
    d = swim_draft(s, &ev->addr, GOSSIP_ACK);
    if (d == NULL) {
        return;
    }
    d->seq = m->seq;
    swim_bare(s, d, ev->from);
    if (sender != MEMBER_TABLE_NONE) {
        swim_accuse(s, d, &s->table.at[sender]);
    } else {
        d->accuse = ev->from; /* suspected at incarnation 0: it replies with its info */
    }
}

void
swim_ack(struct swim *s, uint32_t seq)
{
    struct draft *d;

    if (s->probe.phase != PROBE_FREE && s->probe.seq == seq) {
        probe_succeed(s, &s->probe);
        return;
    }
    for (size_t i = 0; i < s->relay_count; i++) {
        if (s->relay[i].seq == seq) {
            d = swim_draft(s, &s->relay[i].addr, GOSSIP_ACK);
            if (d != NULL) {
                d->seq = s->relay[i].seq_asked;
                swim_bare(s, d, s->relay[i].asked_by);
            }
            s->relay[i] = s->relay[--s->relay_count];
            return;
        }
    }
}

void
swim_nack(struct swim *s, uint32_t seq, node_id from)
{
    struct probe *p = &s->probe;

    for (unsigned k = 0; p->phase == PROBE_INDIRECT && p->seq == seq && k < p->helpers; k++) {
        if (p->helper[k] == from && from != 0) {
            p->helper[k] = 0;
            p->nacks++;
        }
    }
}

void
swim_heard(struct swim *s, node_id id, bool on_link)
{
    uint16_t index = member_table_find(&s->table, id);

    swim_pause_heard(s);
    if (index != MEMBER_TABLE_NONE && on_link) {
        s->table.at[index].heard = (uint32_t)(s->now >> 10);
    }
    if (s->probe.phase != PROBE_FREE && s->probe.id == id) {
        probe_succeed(s, &s->probe);
    }
    swim_silence_heard(s, id);
}

/* -- time -------------------------------------------------------------------------------------- */

void
swim_probe_run(struct swim *s)
{
    struct probe *p = &s->probe;

    if (p->phase == PROBE_DIRECT && p->ask_at <= s->now) {
        probe_ask_others(s, p);
    }
    if (p->phase == PROBE_INDIRECT && p->end_at <= s->now) {
        probe_fail(s, p);
    }
    if (s->relay_at <= s->now) {
        relays_run(s);
    }
    if (p->phase == PROBE_FREE && s->probe_at <= s->now) {
        round_step(s);
    }
}

usec_t
swim_probe_wake(const struct swim *s)
{
    const struct probe *p = &s->probe;

    if (p->phase != PROBE_FREE) {
        return num_min_i64(s->relay_at, p->phase == PROBE_DIRECT ? p->ask_at : p->end_at);
    }
    return num_min_i64(s->relay_at, swim_peers(s) > 0 || s->awareness > 0 ? s->probe_at : NEVER);
}

void
swim_probe_shift(struct swim *s, usec_t by)
{
    s->probe.ask_at += by;
    s->probe.end_at += by;
}
