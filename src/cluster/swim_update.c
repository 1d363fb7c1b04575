#include "cluster/swim_impl.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

/* -- member state ------------------------------------------------------------------------------ */

uint64_t
swim_digest_part(const struct member *m)
{
    return rng_mix(m->info->id * UINT64_C(0x9e3779b97f4a7c15) + member_incarnation(m));
}

/* Wrap each change to another member in member_lift() and member_lay(), for counts and digest. */
static void
member_lift(struct swim *s, const struct member *m)
{
    assert(m != swim_self(s) && s->state_count[m->state] > 0);
    s->state_count[m->state]--;
    if (member_is_here(m)) {
        s->digest -= swim_digest_part(m);
    }
}

static void
member_lay(struct swim *s, struct member *m, enum member_state state)
{
    if (m->state != state) {
        m->since = s->now;
    }
    m->state = (uint8_t)state;
    s->state_count[state]++;
    if (member_is_here(m)) {
        s->digest += swim_digest_part(m);
    }
}

void
swim_broadcast(struct swim *s, uint16_t index, enum gossip_kind kind, node_id from)
{
    struct member *m = &s->table.at[index];
    uint16_t       slot = broadcast_queue_about(&s->broadcasts, m->broadcast, index, kind, from);

    s->starved |= slot == BROADCAST_QUEUE_NONE;
    m->broadcast = slot;
}

static void
broadcast_cancel(struct swim *s, struct member *m)
{
    if (m->broadcast != BROADCAST_QUEUE_NONE) {
        broadcast_queue_drop(&s->broadcasts, m->broadcast);
        m->broadcast = BROADCAST_QUEUE_NONE;
    }
}

static void
suspicion_cancel(struct swim *s, struct member *m)
{
    if (m->suspicion != SUSPICION_NONE) {
        suspicion_remove(&s->suspicions, m->suspicion);
        m->suspicion = SUSPICION_NONE;
    }
}

/* -- this node --------------------------------------------------------------------------------- */

void
swim_announce(struct swim *s, const struct member_info *info, uint64_t above)
{
    struct member            *self = swim_self(s);
    struct member_info        next = *info;
    const struct member_info *kept;

    next.id = self->info->id;
    next.nonce = self->info->nonce;
    next.incarnation = (above > self->info->incarnation ? above : self->info->incarnation) + 1;
    kept = member_table_share(&s->table, &next);
    if (kept == NULL) {
        s->starved = true;
        return;
    }
    s->digest -= swim_digest_part(self);
    member_table_release(&s->table, self->info);
    self->info = kept;
    s->digest += swim_digest_part(self);
    swim_broadcast(s, 0, GOSSIP_ALIVE, 0);
}

void
swim_score(struct swim *s, int delta)
{
    int score = (int)s->awareness + delta;

    if (s->config.no_awareness) {
        return;
    }
    score = score < 0 ? 0 : score;
    s->awareness = score > SWIM_AWARENESS_MAX ? SWIM_AWARENESS_MAX : (unsigned)score;
}

/* Refutes a report that this node is suspect, dead, or has left. */
static void
self_refute(struct swim *s, uint64_t incarnation, node_id from, bool is_dead)
{
    struct member_info info = *swim_self(s)->info;

    if (s->leaving || (info.features & CLUSTER_UNREACHABLE) != 0 ||
        incarnation < info.incarnation ||
        incarnation - info.incarnation > AHEAD_SELF_MAX) {
        return;
    }
    swim_announce(s, &info, incarnation);
    swim_score(s, 1);
    swim_notify(s, SWIM_SELF_REFUTED, info.id, from, NULL);
    if (s->change_count > 0) {
        s->change[s->change_count - 1].is_dead = is_dead;
    }
}

static void
conflict_tell(struct swim *s, node_id id, const struct addr *addr)
{
    if (s->conflict != id || s->now - s->conflict_at >= CONFLICT_TOLD) {
        s->conflict = id;
        s->conflict_at = s->now;
        swim_notify(s, SWIM_CONFLICT, id, 0, addr);
    }
}

/* Handles an ALIVE with this node's id, from an earlier run or another node. In a conflict, the
 * node that started first keeps the id. */
static void
self_hear_alive(struct swim *s, const struct member_info *info)
{
    struct member_info self = *swim_self(s)->info;
    bool               elsewhere = !addr_equal(&info->addr, &self.addr);

    if (s->leaving || (info->nonce == self.nonce && info->incarnation <= self.incarnation)) {
        return;
    }
    if (elsewhere && info->nonce != self.nonce) {
        conflict_tell(s, info->id, &info->addr);
    }
    if (info->incarnation >= self.incarnation &&
        info->incarnation - self.incarnation <= AHEAD_SELF_MAX &&
        (!elsewhere || self.nonce <= info->nonce)) {
        swim_announce(s, &self, info->incarnation);
    }
}

/* -- alive ------------------------------------------------------------------------------------- */

/* Makes room in a full table: drops the member that died or left longest ago. */
static bool
oldest_forget(struct swim *s)
{
    usec_t   since = NEVER;
    uint16_t oldest = MEMBER_TABLE_NONE;

    if (s->state_count[MEMBER_DEAD] + s->state_count[MEMBER_LEFT] == 0) {
        return false;
    }
    for (size_t i = 1; i < s->table.count; i++) {
        const struct member *m = &s->table.at[i];

        if (!member_is_here(m) && m->since < since) {
            since = m->since;
            oldest = (uint16_t)i;
        }
    }
    assert(oldest != MEMBER_TABLE_NONE);
    swim_member_forget(s, oldest);
    return true;
}

static void
member_join(struct swim *s, const struct member_info *info)
{
    const struct member_info *kept;
    struct member            *m;
    uint16_t                  index;

    if (s->table.count >= CLUSTER_MEMBERS_MAX && !oldest_forget(s)) {
        if (!s->refused) {
            swim_notify(s, SWIM_REFUSED, info->id, 0, &info->addr);
            s->refused = true;
        }
        return;
    }
    kept = member_table_share(&s->table, info);
    index = kept == NULL ? (uint16_t)MEMBER_TABLE_NONE : member_table_add(&s->table, kept, s->now);
    if (index == MEMBER_TABLE_NONE) {
        s->starved = true;
        return;
    }
    m = &s->table.at[index];
    member_lay(s, m, MEMBER_ALIVE);
    s->starved |= !member_table_round_add(&s->table, index, &s->rng);
    swim_seed_taken(s, &info->addr, info);
    swim_notify(s, SWIM_JOINED, info->id, 0, &info->addr);
    if (!s->lonely) { /* else this node is joining, and the others know the member */
        swim_broadcast(s, index, GOSSIP_ALIVE, 0);
    }
}

/* Ignores the incarnation. */
static bool
info_equal(const struct member_info *a, const struct member_info *b)
{
    return a->nonce == b->nonce && addr_equal(&a->addr, &b->addr) &&
           a->client_port == b->client_port && a->weight == b->weight &&
           a->workers == b->workers && a->phase == b->phase && a->search == b->search &&
           a->version_min == b->version_min && a->version_max == b->version_max &&
           a->features == b->features && a->ring_ops == b->ring_ops &&
           a->ring_digest == b->ring_digest && a->ready == b->ready && a->keys == b->keys &&
           cluster_config_diff(&a->asks, &b->asks) == 0 && a->unsaved == b->unsaved &&
           strcmp(a->host, b->host) == 0 && strcmp(a->zone, b->zone) == 0 &&
           a->guards == b->guards && a->rights == b->rights && a->operators == b->operators &&
           a->first_run == b->first_run &&
           strcmp(a->name, b->name) == 0 && strcmp(a->release, b->release) == 0;
}

/* True if info is the stored announcement, with the fields that an older node has dropped. */
static bool
info_completes(const struct member_info *old, const struct member_info *info)
{
    return cluster_member_is_stripped(old) && !cluster_member_is_stripped(info) &&
           info->nonce == old->nonce && info->incarnation == old->incarnation;
}

/* True if info is of another node with the member's id, and must be rejected. */
static bool
member_usurped(struct swim *s, const struct member *m, const struct member_info *info)
{
    if (info->nonce == m->info->nonce || addr_equal(&info->addr, &m->info->addr)) {
        return false;
    }
    if (info->nonce < m->info->nonce) { /* the stored run is the later one */
        conflict_tell(s, info->id, &m->info->addr);
        return false;
    }
    if (m->state == MEMBER_LEFT ||
        (m->state == MEMBER_DEAD && s->now - m->since >= CONFLICT_DEAD)) {
        return false;
    }
    conflict_tell(s, info->id, &info->addr);
    return true;
}

/* Call before news replaces the member's info. Silence is no evidence of a crash, because a
 * partition also hides a clean stop. */
static void
exit_judge(struct member *m, const struct member_info *news)
{
    if (news->nonce != m->info->nonce) {
        m->last_exit = SWIM_EXIT_UNKNOWN;
        if (m->state == MEMBER_LEFT || m->info->phase >= PHASE_DRAINING ||
            (m->state == MEMBER_DEAD && !m->has_refused)) {
            m->last_exit = SWIM_EXIT_STOP;
        } else if (m->has_refused) {
            m->last_exit = SWIM_EXIT_CRASH;
        }
    }
    m->has_refused = false;
}

/* Applies an ALIVE with a newer incarnation. */
static void
member_renew(struct swim *s, uint16_t index, const struct member_info *kept)
{
    struct member    *m = &s->table.at[index];
    enum member_state was = (enum member_state)m->state;
    bool              same = info_equal(m->info, kept);

    exit_judge(m, kept);
    swim_refusals_void(s, m, kept, same);
    if (was != MEMBER_ALIVE) {
        m->was_cut = was == MEMBER_DEAD && kept->nonce == m->info->nonce;
    }
    member_lift(s, m);
    member_table_release(&s->table, m->info);
    m->info = kept;
    m->ahead = 0;
    m->reported = false;
    swim_seed_taken(s, &kept->addr, kept);
    suspicion_cancel(s, m);
    member_lay(s, m, MEMBER_ALIVE);
    if (was == MEMBER_SUSPECT) {
        swim_notify(s, SWIM_REFUTED, kept->id, 0, &kept->addr);
    } else if (was != MEMBER_ALIVE) {
        swim_notify(s, SWIM_RETURNED, kept->id, was == MEMBER_LEFT ? kept->id : 0, &kept->addr);
        s->starved |= !member_table_round_add(&s->table, index, &s->rng);
    }
    if (!same && (was == MEMBER_ALIVE || was == MEMBER_SUSPECT)) {
        swim_notify(s, SWIM_CHANGED, kept->id, 0, &kept->addr);
    }
    swim_broadcast(s, index, GOSSIP_ALIVE, 0);
}

/* Stores the info for an incarnation that is already known from a SUSPECT or DEAD. */
static void
member_describe(struct swim *s, uint16_t index, const struct member_info *kept)
{
    struct member *m = &s->table.at[index];
    uint64_t       held = member_incarnation(m);
    bool           same = info_equal(m->info, kept);

    exit_judge(m, kept);
    member_table_release(&s->table, m->info);
    m->info = kept;
    m->ahead = (uint32_t)(held - kept->incarnation);
    swim_seed_taken(s, &kept->addr, kept);
    if (!same) {
        swim_notify(s, SWIM_CHANGED, kept->id, 0, &kept->addr);
    }
}

static void
alive_apply(struct swim *s, const struct member_info *info)
{
    uint16_t                  index = member_table_find(&s->table, info->id);
    const struct member_info *kept;
    const struct member      *m;
    bool                      disproves;

    if (index == 0) {
        self_hear_alive(s, info);
        return;
    }
    if (index == MEMBER_TABLE_NONE) {
        member_join(s, info);
        return;
    }
    m = &s->table.at[index];
    disproves = m->reported && m->state == MEMBER_DEAD &&
                info->incarnation >= member_incarnation(m);
    if (!disproves && !info_completes(m->info, info) &&
        (info->incarnation <= m->info->incarnation || member_usurped(s, m, info))) {
        return;
    }
    kept = member_table_share_update(&s->table, m->info, info);
    if (kept == NULL) {
        s->starved = true;
    } else if (disproves || info->incarnation > member_incarnation(m)) {
        member_renew(s, index, kept);
    } else {
        member_describe(s, index, kept);
    }
}

void
swim_update_alive(struct swim *s, const struct member_info *info)
{
    node_id self = swim_self(s)->info->id;

    alive_apply(s, info);
    if ((info->features & CLUSTER_UNREACHABLE) != 0 && info->id != self) {
        swim_update_dead(s, info->id, info->incarnation, self);
    }
}

/* -- suspected --------------------------------------------------------------------------------- */

/* Begins to suspect a member that was thought alive. */
static void
member_suspect(struct swim *s, uint16_t index, node_id from)
{
    const struct swim_config *c = &s->config;
    struct member            *m = &s->table.at[index];
    size_t                    n = swim_alive(s);
    unsigned                  wanted = c->alpha > 2 ? c->alpha - 2 : 0;
    double                    scale = log10((double)n);
    usec_t                    min, max;

    min = (usec_t)((scale > 1 ? scale : 1) * (double)(c->alpha * c->probe_interval));
    max = min * c->beta;
    min = num_min_i64(max, min * ((usec_t)s->awareness + 1)); /* a slow node waits longer */
    wanted = wanted > SUSPICION_WANTED_MAX ? SUSPICION_WANTED_MAX : wanted;
    if (c->no_confirmation || n < 2 || n - 2 < wanted) {
        wanted = 0;
    }
    m->suspicion = suspicion_add(&s->suspicions, index, from, s->now, min, max, wanted);
    if (m->suspicion == SUSPICION_NONE) {
        s->starved = true;
        return;
    }
    s->suspicions.slot[m->suspicion].seconded = from != swim_self(s)->info->id;
    member_lift(s, m);
    member_lay(s, m, MEMBER_SUSPECT);
    swim_broadcast(s, index, GOSSIP_SUSPECT, from);
    swim_notify(s, SWIM_SUSPECTED, m->info->id, from, NULL);
}

/* Adopts a reported incarnation. Returns false if it is outdated or too far ahead. */
static bool
member_advance(struct swim *s, struct member *m, uint64_t incarnation)
{
    enum member_state state = (enum member_state)m->state;

    if (incarnation < member_incarnation(m) ||
        incarnation - m->info->incarnation > AHEAD_MAX) {
        return false;
    }
    if (incarnation > member_incarnation(m)) {
        member_lift(s, m);
        m->ahead = (uint32_t)(incarnation - m->info->incarnation);
        member_lay(s, m, state);
        if (m->suspicion != SUSPICION_NONE) { /* it was alive after those refusals */
            s->suspicions.slot[m->suspicion].refused_at = 0;
            s->suspicions.slot[m->suspicion].word_at = 0;
        }
    }
    return true;
}

void
swim_update_suspect(struct swim *s, node_id id, uint64_t incarnation, node_id from)
{
    uint16_t       index = member_table_find(&s->table, id);
    struct member *m = &s->table.at[index == MEMBER_TABLE_NONE ? 0 : index];

    if (index == 0) {
        self_refute(s, incarnation, from, false);
        return;
    }
    if (index == MEMBER_TABLE_NONE || !member_is_here(m) || !member_advance(s, m, incarnation)) {
        return;
    }
    if (m->state == MEMBER_ALIVE) {
        member_suspect(s, index, from);
        return;
    }
    s->suspicions.slot[m->suspicion].seconded |= from != swim_self(s)->info->id;
    if (suspicion_confirm(&s->suspicions, m->suspicion, from)) {
        swim_broadcast(s, index, GOSSIP_SUSPECT, from);
    }
}

/* -- dead -------------------------------------------------------------------------------------- */

static void
fallen_add(struct swim *s, node_id id)
{
    if (s->fallen_count < CLUSTER_MEMBERS_MAX &&
        swim_room(s, &s->fallen, &s->fallen_capacity, s->fallen_count, sizeof *s->fallen)) {
        s->fallen[s->fallen_count].id = id;
        s->fallen[s->fallen_count++].until = s->now + DEAD_TOLD;
    }
}

static void
member_die(struct swim *s, uint16_t index, node_id from)
{
    struct member *m = &s->table.at[index];
    bool           left = from == m->info->id;
    enum swim_change_kind change = m->state == MEMBER_DEAD ? SWIM_FORGOTTEN
                                   : left                  ? SWIM_LEFT
                                                           : SWIM_DIED;

    suspicion_cancel(s, m);
    member_lift(s, m);
    member_lay(s, m, left ? MEMBER_LEFT : MEMBER_DEAD);
    swim_broadcast(s, index, GOSSIP_DEAD, from);
    swim_notify(s, change, m->info->id, from, NULL);
    if (!left) {
        fallen_add(s, m->info->id);
    }
    if (s->forget_at > m->since + s->config.remember) {
        s->forget_at = m->since + s->config.remember;
    }
}

/* True if the node is cut off, or was until a moment ago. It has then taken all others for dead,
 * and may still be spreading that. */
static bool
judge_was_cut_off(const struct swim *s, node_id id)
{
    uint16_t index = member_table_find(&s->table, id);

    if (index == 0 || index == MEMBER_TABLE_NONE) {
        return false;
    }
    const struct member *m = &s->table.at[index];

    return m->state == MEMBER_DEAD ||
           (m->was_cut && s->now - m->since < s->config.alpha * s->config.probe_interval);
}

void
swim_update_dead(struct swim *s, node_id id, uint64_t incarnation, node_id from)
{
    uint16_t       index = member_table_find(&s->table, id);
    struct member *m = &s->table.at[index == MEMBER_TABLE_NONE ? 0 : index];

    if (index == 0) {
        self_refute(s, incarnation, from, true);
        return;
    }
    if (from != id && judge_was_cut_off(s, from)) {
        swim_update_suspect(s, id, incarnation, from);
        return;
    }
    if (index == MEMBER_TABLE_NONE || m->state == MEMBER_LEFT ||
        (m->state == MEMBER_DEAD && from != id) || !member_advance(s, m, incarnation)) {
        return;
    }
    member_die(s, index, from);
}

void
swim_dismiss(struct swim *s, node_id id)
{
    uint16_t index = member_table_find(&s->table, id);

    if (index != MEMBER_TABLE_NONE && s->table.at[index].state == MEMBER_DEAD) {
        member_die(s, index, id);
    }
}

/* Adds a member as reported, or replaces the dead or left one at index. */
static void
member_report(struct swim *s, uint16_t index, const struct gossip_message *gone)
{
    const struct member_info *kept = member_table_share(&s->table, gone->info);
    bool                      known = index != MEMBER_TABLE_NONE;
    struct member            *m;

    if (kept == NULL ||
        (!known && (index = member_table_add(&s->table, kept, s->now)) == MEMBER_TABLE_NONE)) {
        s->starved = true;
        return;
    }
    m = &s->table.at[index];
    if (known) {
        exit_judge(m, kept);
        broadcast_cancel(s, m);
        member_lift(s, m);
        member_table_release(&s->table, m->info);
    }
    m->info = kept;
    m->reported = m->reported || !known;
    m->ahead = (uint32_t)(gone->incarnation - kept->incarnation);
    member_lay(s, m, gone->state);
    m->since = s->now - gone->stamp;
    s->forget_at = num_min_i64(s->forget_at, m->since + s->config.remember);
    if (swim_seed_invitation(s, &kept->addr) == CLUSTER_SEEDS_ANY) {
        swim_seed_taken(s, &kept->addr, kept);
    }
    swim_notify(s, SWIM_REPORTED, kept->id, 0, &kept->addr);
}

void
swim_update_gone(struct swim *s, const struct gossip_message *gone)
{
    uint16_t             index = member_table_find(&s->table, gone->info->id);
    const struct member *m = index == MEMBER_TABLE_NONE ? NULL : &s->table.at[index];

    /* The margin keeps nodes from handing back a member that one of them has just dropped. */
    if (index == 0 || gone->stamp >= s->config.remember - s->config.sync_interval ||
        gone->incarnation < gone->info->incarnation ||
        gone->incarnation - gone->info->incarnation > AHEAD_MAX) {
        return;
    }
    if (m == NULL ? s->table.count < CLUSTER_MEMBERS_MAX
                  : !member_is_here(m) && gone->incarnation > member_incarnation(m)) {
        member_report(s, index, gone);
    }
}

/* True if this node seems isolated and is the only accuser. The wait is limited, since it may
 * really be the last node. */
static bool
judgement_waits(const struct swim *s, const struct suspicion *one)
{
    size_t peers = swim_peers(s);

    return !s->config.no_isolation && !one->seconded && swim_is_isolated(s) &&
           s->now - one->start < ISOLATION_WAITS * one->max &&
           (peers >= 3 || s->state_count[MEMBER_ALIVE] > 0);
}

void
swim_judge(struct swim *s)
{
    uint16_t slot;

    while ((slot = suspicion_first(&s->suspicions)) != SUSPICION_NONE) {
        const struct suspicion *one = &s->suspicions.slot[slot];

        if (one->deadline > s->now) {
            break;
        }
        if (swim_pause_holds(s, s->config.probe_interval) || judgement_waits(s, one)) {
            suspicion_delay(&s->suspicions, slot, s->now + s->config.probe_interval);
        } else {
            member_die(s, one->member, swim_self(s)->info->id);
        }
    }
}

/* -- forgotten --------------------------------------------------------------------------------- */

void
swim_member_forget(struct swim *s, uint16_t index)
{
    struct member *m = &s->table.at[index];
    uint16_t       moved;

    assert(index != 0 && !member_is_here(m) && m->suspicion == SUSPICION_NONE);
    swim_notify(s, SWIM_FORGOTTEN, m->info->id, 0, &m->info->addr);
    broadcast_cancel(s, m);
    member_lift(s, m);
    member_table_remove(&s->table, index, &moved);
    swim_sync_moved(s, index, MEMBER_TABLE_NONE);
    if (moved == index) {
        return;
    }
    m = &s->table.at[index];
    if (m->suspicion != SUSPICION_NONE) {
        s->suspicions.slot[m->suspicion].member = index;
    }
    if (m->broadcast != BROADCAST_QUEUE_NONE) {
        s->broadcasts.slot[m->broadcast].member = index;
    }
    swim_sync_moved(s, moved, index);
}

void
swim_forget(struct swim *s)
{
    usec_t next = NEVER;

    for (size_t i = s->table.count; i > 1; i--) {
        const struct member *m = &s->table.at[i - 1];
        usec_t               at = m->since + s->config.remember;

        if (member_is_here(m)) {
            continue;
        }
        if (at <= s->now) {
            swim_member_forget(s, (uint16_t)(i - 1));
        } else if (at < next) {
            next = at;
        }
    }
    s->forget_at = next;
}
