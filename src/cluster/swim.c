#include "cluster/swim.h"
#include "cluster/swim_impl.h"

#include <assert.h>
#include <stdlib.h>

void
swim_config_defaults(struct swim_config *c)
{
    *c = (struct swim_config){
        .self = c->self,
        .seed = c->seed,
        .probe_interval = 400 * USEC_PER_MSEC,
        .probe_timeout = 200 * USEC_PER_MSEC,
        .silence = 650 * USEC_PER_MSEC,
        .gossip_interval = 100 * USEC_PER_MSEC,
        .sync_interval = 15 * USEC_PER_SEC,
        .rejoin_interval = 10 * USEC_PER_SEC,
        .remember = 72 * 3600 * USEC_PER_SEC,
        .indirect = 3,
        .eager = 3,
        .fanout = 3,
        .alpha = 4,
        .beta = 6,
        .retransmit = 4,
    };
}

static bool
config_is_legal(const struct swim_config *c)
{
    return c->self.id != 0 && c->probe_timeout > 0 && c->probe_interval >= 2 * c->probe_timeout &&
           c->gossip_interval > 0 && c->sync_interval > 0 && c->rejoin_interval > 0 &&
           c->silence >= USEC_PER_MSEC && c->remember > 0 && c->alpha > 0 && c->beta > 0;
}

struct swim *
swim_new(const struct swim_config *config, usec_t now)
{
    struct swim              *s = calloc(1, sizeof *s);
    const struct member_info *self;
    struct member_table_share store;

    assert(config_is_legal(config));
    if (s == NULL) {
        return NULL;
    }
    s->config = *config;
    s->now = s->wake_at = now;
    store = (struct member_table_share){ config->share, config->release, config->share_arg };
    rng_init(&s->rng, config->seed ^ config->self.id);
    member_table_init(&s->table, &store, rng_next(&s->rng));
    broadcast_queue_init(&s->broadcasts);
    self = member_table_share(&s->table, &config->self);
    if (self == NULL || member_table_add(&s->table, self, now) == MEMBER_TABLE_NONE) {
        swim_free(s);
        return NULL;
    }
    s->seq = (uint32_t)rng_next(&s->rng);
    s->relay_at = s->gossip_at = s->forget_at = s->again_at = NEVER;
    s->gossip_phase = (usec_t)rng_below(&s->rng, (uint64_t)config->gossip_interval);
    s->probe_at = now + (usec_t)rng_below(&s->rng, (uint64_t)config->probe_interval);
    swim_sync_init(s);
    swim_broadcast(s, 0, GOSSIP_ALIVE, 0);
    s->digest = swim_digest_part(swim_self(s));
    return s;
}

void
swim_free(struct swim *s)
{
    if (s == NULL) {
        return;
    }
    member_table_fini(&s->table);
    suspicion_fini(&s->suspicions);
    broadcast_queue_fini(&s->broadcasts);
    free(s->relay);
    free(s->seed);
    free(s->fallen);
    free(s->draft);
    free(s->send);
    free(s->message);
    free(s->change);
    free(s);
}

/* -- gossip rounds ----------------------------------------------------------------------------- */

static bool
has_gossip_target(const struct swim *s)
{
    return swim_peers(s) + s->fallen_count > 0;
}

/* Picks a gossip target, live or recently dead. Returns MEMBER_TABLE_NONE on a failed draw. */
static uint16_t
listener_draw(struct swim *s)
{
    size_t   total = s->table.round_count + s->fallen_count;
    size_t   i = total == 0 ? 0 : (size_t)rng_below(&s->rng, total);
    uint16_t index;

    if (total == 0) {
        return MEMBER_TABLE_NONE;
    }
    if (i < s->table.round_count) {
        index = s->table.round[i];
        return member_is_here(&s->table.at[index]) ? index : (uint16_t)MEMBER_TABLE_NONE;
    }
    index = member_table_find(&s->table, s->fallen[i - s->table.round_count].id);
    if (index == MEMBER_TABLE_NONE || s->table.at[index].state != MEMBER_DEAD) {
        return MEMBER_TABLE_NONE;
    }
    return index;
}

static void
gossip_round(struct swim *s)
{
    uint16_t chosen[16];
    unsigned fanout = s->config.fanout < 16 ? s->config.fanout : 16;
    unsigned count = 0;

    for (unsigned tries = 0; tries < 10 * fanout && count < fanout; tries++) {
        uint16_t      index = listener_draw(s);
        bool          again = index == MEMBER_TABLE_NONE;
        struct draft *d;

        for (unsigned i = 0; i < count; i++) {
            again |= chosen[i] == index;
        }
        if (again) {
            continue;
        }
        chosen[count++] = index;
        d = swim_draft(s, &s->table.at[index].info->addr, (enum gossip_kind)0);
        if (d != NULL && s->table.at[index].state == MEMBER_DEAD) {
            swim_accuse(s, d, &s->table.at[index]);
        }
    }
}

static void
fallen_expire(struct swim *s)
{
    size_t gone = 0;

    while (gone < s->fallen_count && s->fallen[gone].until <= s->now) {
        gone++;
    }
    if (gone > 0) {
        s->fallen_count -= gone;
        memmove(s->fallen, s->fallen + gone, s->fallen_count * sizeof *s->fallen);
    }
}

/* Schedules the next gossip round, if needed. The first round after an idle period runs at once,
 * so that an update crosses the cluster before the second. */
static void
gossip_plan(struct swim *s)
{
    usec_t interval = s->config.gossip_interval;

    if (s->broadcasts.count == 0 || !has_gossip_target(s)) {
        s->gossip_at = NEVER;
    } else if (s->gossip_at != NEVER) {
        return;
    } else if (s->config.no_haste) {
        s->gossip_at = s->now + interval - (s->now - s->gossip_phase) % interval;
    } else {
        s->gossip_at = s->gossip_last + interval;
    }
}

static void
gossip_run(struct swim *s)
{
    if (s->fallen_count > 0) {
        fallen_expire(s);
    }
    gossip_plan(s);
    if (s->gossip_at <= s->now) {
        gossip_round(s);
        s->gossip_last = s->now;
        s->gossip_at = NEVER;
    }
}

/* -- events ------------------------------------------------------------------------------------ */

/* Handles a SUSPECT or DEAD.  *refuted: this datagram has been answered with an ALIVE. */
static void
accusation_step(struct swim *s, const struct swim_event *ev, const struct gossip_message *m,
                bool *refuted)
{
    if (m->id == swim_self(s)->info->id &&
        m->incarnation < member_incarnation(swim_self(s)) && !s->leaving) {
        /* The sender has missed this node's current incarnation. */
        if (!*refuted) {
            swim_bare(s, swim_draft(s, &ev->addr, GOSSIP_ALIVE), ev->from);
        }
        *refuted = true;
    } else if (m->kind == GOSSIP_SUSPECT && m->refused) {
        swim_refused_received(s, ev, m);
    } else if (m->kind == GOSSIP_SUSPECT) {
        swim_update_suspect(s, m->id, m->incarnation, m->from);
    } else {
        swim_update_dead(s, m->id, m->incarnation, m->from);
    }
}

static void
datagram_heard(struct swim *s, node_id from)
{
    uint16_t index = member_table_find(&s->table, from);

    if (index != MEMBER_TABLE_NONE) {
        s->table.at[index].answers = 0;
    }
    swim_pause_heard(s);
    swim_silence_heard(s, from);
}

/* Handles a datagram. Answers only its first request, to prevent amplification attacks. Real
 * nodes send one request per datagram. */
static void
packet_step(struct swim *s, const struct swim_event *ev)
{
    bool asked = false, refuted = false;

    if (ev->from == swim_self(s)->info->id) {
        return;
    }
    datagram_heard(s, ev->from);
    for (size_t i = 0; i < ev->count; i++) {
        const struct gossip_message *m = &ev->message[i];

        switch (m->kind) {
        case GOSSIP_PING:
            if (!asked) {
                swim_ping(s, ev, m);
            }
            asked = true;
            break;
        case GOSSIP_ACK:
            swim_ack(s, m->seq);
            swim_silence_answer(s, m, ev->from);
            break;
        case GOSSIP_NACK:
            swim_nack(s, m->seq, ev->from);
            swim_silence_answer(s, m, ev->from);
            break;
        case GOSSIP_PING_REQ:
            if (!asked) {
                swim_ping_req(s, ev, m);
            }
            asked = true;
            break;
        case GOSSIP_ALIVE:
            swim_update_alive(s, m->info);
            break;
        case GOSSIP_SUSPECT:
        case GOSSIP_DEAD:
            accusation_step(s, ev, m, &refuted);
            break;
        case GOSSIP_RING:
        case GOSSIP_DIGEST:
        case GOSSIP_AGREE:
        case GOSSIP_AGREED:
        case GOSSIP_KEYS:
        case GOSSIP_GONE:
        case GOSSIP_CLOCK:
        case GOSSIP_VOTE:
        case GOSSIP_VOTED:
        case GOSSIP_ORIGIN:
        case GOSSIP_FORMER_SIZE:
        case GOSSIP_LINK:
        case GOSSIP_RELAYED:
        case GOSSIP_CONFIG:
        case GOSSIP_RIGHTS:
            break;
        }
    }
}

/* Merges one member of a full state. DEAD counts only as a suspicion, since the peer may be
 * wrong. It confirms no existing suspicion, since the peer may have it from this node. It only ends
 * the further wait of an isolated node that is the sole accuser. */
static void
state_hear(struct swim *s, const struct gossip_message *m, node_id from)
{
    const struct member_info *info = m->info;
    uint16_t                  index = member_table_find(&s->table, info->id);
    bool                      known = index != MEMBER_TABLE_NONE;
    bool suspected = known && s->table.at[index].state == MEMBER_SUSPECT &&
                     info->incarnation <= member_incarnation(&s->table.at[index]);

    switch (m->state) {
    case MEMBER_ALIVE:
        swim_update_alive(s, info);
        break;
    case MEMBER_SUSPECT:
        swim_update_alive(s, info);
        if (!suspected) {
            swim_update_suspect(s, info->id, info->incarnation, from);
        }
        break;
    case MEMBER_DEAD:
        if (index == 0) {
            swim_update_dead(s, info->id, info->incarnation, from); /* refutes it */
        } else if (known && !suspected) {
            swim_update_suspect(s, info->id, info->incarnation, from);
        } else if (suspected && info->incarnation == member_incarnation(&s->table.at[index])) {
            /* The datagrams with that verdict may all have gone to dead members. */
            s->suspicions.slot[s->table.at[index].suspicion].seconded = true;
        }
        break;
    case MEMBER_LEFT:
        if (known) {
            swim_update_dead(s, info->id, info->incarnation, info->id);
        }
        break;
    }
}

static void
state_step(struct swim *s, const struct swim_event *ev)
{
    uint16_t sender;

    for (size_t i = 0; i < ev->count; i++) {
        const struct gossip_message *m = &ev->message[i];

        if (m->kind == GOSSIP_ALIVE) {
            state_hear(s, m, ev->from);
        } else if (m->kind == GOSSIP_GONE) {
            swim_update_gone(s, m);
        } else if (m->kind == GOSSIP_SUSPECT) {
            swim_update_suspect(s, m->id, m->incarnation, m->from);
        } else if (m->kind == GOSSIP_DEAD && m->from == m->id) {
            swim_update_dead(s, m->id, m->incarnation, m->from);
        }
    }
    sender = member_table_find(&s->table, ev->from);
    if (sender != MEMBER_TABLE_NONE) { /* a seed need not be the address that it announces */
        swim_seed_taken(s, &ev->addr, s->table.at[sender].info);
    }
}

static void
leave_step(struct swim *s)
{
    struct member *self = swim_self(s);

    if (s->leaving) {
        return;
    }
    s->leaving = true;
    self->state = MEMBER_LEFT;
    self->since = s->now;
    s->digest -= swim_digest_part(self);
    swim_broadcast(s, 0, GOSSIP_DEAD, self->info->id);
    s->gossip_last = 0; /* there may not be much time */
    s->gossip_at = NEVER;
}

static void
event_step(struct swim *s, const struct swim_event *ev)
{
    switch (ev->kind) {
    case SWIM_TICK:
        break;
    case SWIM_PACKET:
        packet_step(s, ev);
        break;
    case SWIM_STATE:
        swim_pause_heard(s);
        state_step(s, ev);
        break;
    case SWIM_TCP_ACK:
        swim_heard(s, ev->id, false);
        break;
    case SWIM_HEARD:
        swim_heard(s, ev->id, true);
        break;
    case SWIM_PEER_SILENT:
        swim_silence_begin(s, ev->id);
        break;
    case SWIM_CALL_REFUSED:
        swim_pause_heard(s);
        swim_refused(s, ev->id);
        break;
    case SWIM_SEED:
        swim_seed(s, &ev->addr);
        break;
    case SWIM_JOIN:
        swim_seed_join(s, &ev->addr);
        break;
    case SWIM_SEEDS_FORGET:
        swim_seeds_forget(s);
        break;
    case SWIM_INFO:
        if (!s->leaving) {
            swim_announce(s, ev->info, 0);
        }
        break;
    case SWIM_FORGET:
        swim_dismiss(s, ev->id);
        break;
    case SWIM_LEAVE:
        leave_step(s);
        break;
    }
}

/* -- a step ------------------------------------------------------------------------------------ */

/* Extends timeouts after a pause of the process, during which it could receive nothing. */
static void
sleep_notice(struct swim *s)
{
    usec_t late = s->now - s->wake_at;

    if (late > s->config.probe_interval) {
        s->resumed_at = s->now;
        suspicion_shift(&s->suspicions, late);
        swim_probe_shift(s, late);
        s->pause.asked_at += s->pause.asked_at != 0 ? late : 0;
    }
}

static usec_t
wake_reckon(const struct swim *s)
{
    uint16_t first = suspicion_first(&s->suspicions);
    usec_t   wake = num_min_i64(num_min_i64(s->gossip_at, s->forget_at), s->again_at);

    if (first != SUSPICION_NONE) {
        wake = num_min_i64(wake, s->suspicions.slot[first].deadline);
    }
    wake = num_min_i64(wake, swim_probe_wake(s));
    wake = num_min_i64(wake, swim_silence_wake(s));
    wake = num_min_i64(wake, swim_pause_wake(s));
    wake = num_min_i64(wake, swim_sync_wake(s));
    return wake < s->now ? s->now : wake;
}

static void
out_fill(const struct swim *s, struct swim_out *out)
{
    *out = (struct swim_out){
        .send = s->send,
        .send_count = s->draft_count,
        .change = s->change,
        .change_count = s->change_count,
        .sync = s->sync,
        .sync_count = s->sync_count,
        .tcp = s->tcp,
        .tcp_count = s->tcp_count,
        .wake_at = s->wake_at,
    };
}

/* Frees oversized output arrays, so that thousands of nodes fit into a simulation. */
static void
room_trim(struct swim *s)
{
    s->draft_count = s->message_count = s->change_count = s->sync_count = s->tcp_count = 0;
    if (s->message_capacity > ROOM_KEPT) {
        free(s->message);
        s->message = NULL;
        s->message_capacity = 0;
    }
    if (s->change_capacity > ROOM_KEPT) {
        free(s->change);
        s->change = NULL;
        s->change_capacity = 0;
    }
}

err_t
swim_step(struct swim *s, const struct swim_event *ev, usec_t now, struct swim_out *out)
{
    s->now = now > s->now ? now : s->now;
    s->starved = s->refused = false;
    s->lonely = s->table.count == 1;
    room_trim(s);
    sleep_notice(s);
    event_step(s, ev);
    swim_pause_run(s);
    swim_judge(s);
    swim_probe_run(s);
    swim_refused_run(s);
    swim_silence_run(s);
    gossip_run(s);
    swim_sync_run(s);
    if (s->forget_at <= s->now) {
        swim_forget(s);
    }
    if (s->draft_count > 0) {
        swim_output_write(s);
    }
    gossip_plan(s);
    s->wake_at = wake_reckon(s);
    assert(swim_alive(s) <= s->table.count);
    out_fill(s, out);
    return s->starved ? ERR_NOMEM : ERR_OK;
}

err_t
swim_spread(struct swim *s, const struct gossip_message *m)
{
    assert(m->kind == GOSSIP_RING);
    return broadcast_queue_of_ring(&s->broadcasts, &m->op) ? ERR_OK : ERR_NOMEM;
}

/* -- queries ----------------------------------------------------------------------------------- */

bool
swim_member_at(const struct swim *s, size_t i, struct swim_member *ret)
{
    const struct member *m;

    if (i >= s->table.count) {
        return false;
    }
    m = &s->table.at[i];
    *ret = (struct swim_member){ m->info, (enum member_state)m->state, m->since,
                                 member_incarnation(m), (enum swim_exit)m->last_exit,
                                 m->answers >= NO_UDP_PROBES, 0 };
    return true;
}

bool
swim_member_find(const struct swim *s, node_id id, struct swim_member *ret)
{
    uint16_t index = member_table_find(&s->table, id);

    return index != MEMBER_TABLE_NONE && !s->table.at[index].reported &&
           swim_member_at(s, index, ret);
}

bool
swim_state_at(const struct swim *s, size_t i, struct gossip_message *ret)
{
    const struct member *m;

    if (i >= s->table.count) {
        return false;
    }
    m = &s->table.at[i];
    *ret = (struct gossip_message){
        .kind = GOSSIP_ALIVE,
        .id = m->info->id,
        .from = swim_self(s)->info->id,
        .incarnation = member_incarnation(m),
        .state = (enum member_state)m->state,
        .info = m->info,
    };
    if (m->ahead > 0) { /* the info is older than the latest known incarnation */
        ret->kind = m->state == MEMBER_LEFT ? GOSSIP_DEAD : GOSSIP_SUSPECT;
        ret->from = m->state == MEMBER_LEFT ? ret->id : ret->from;
    }
    return true;
}

size_t
swim_alive(const struct swim *s)
{
    return 1 + swim_peers(s);
}

unsigned
swim_awareness(const struct swim *s)
{
    return s->awareness;
}

bool
swim_is_isolated(const struct swim *s)
{
    size_t peers = swim_peers(s);

    return s->awareness >= ISOLATION_SCORE ||
           (peers >= 3 && 2 * s->state_count[MEMBER_SUSPECT] > peers);
}

uint64_t
swim_digest(const struct swim *s)
{
    return s->digest;
}
