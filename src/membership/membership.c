#include "membership/membership.h"
#include "gateway/gateway_state.h"
#include "membership/membership_impl.h"
#include <assert.h>
#include <string.h>

#define ROUTINE_FROM 64u /* members; with more, most calls skip the steps that visit all */
#define ROUTINE_MAX  (USEC_PER_SEC / 2) /* ... but for no longer than this */
#define ROUNDS_MAX   4u /* of the steps in one call; a single voter decides at once */

/* -- output of swim ---------------------------------------------------------------------------- */

static const enum metric change_metric[] = {
    [SWIM_JOINED] = M_CLUSTER_JOINED,       [SWIM_CHANGED] = METRICS,
    [SWIM_SUSPECTED] = M_CLUSTER_SUSPECTED, [SWIM_REFUTED] = M_CLUSTER_REFUTED,
    [SWIM_DIED] = M_CLUSTER_DIED,           [SWIM_RETURNED] = M_CLUSTER_RETURNED,
    [SWIM_LEFT] = M_CLUSTER_LEFT,           [SWIM_FORGOTTEN] = METRICS,
    [SWIM_SELF_REFUTED] = M_CLUSTER_ACCUSED,     [SWIM_CONFLICT] = M_CLUSTER_CONFLICTS,
    [SWIM_REFUSED] = M_CLUSTER_REFUSED,     [SWIM_REPORTED] = METRICS,
};

/* True if the change becomes an event. Rate-limits kinds that any sender can trigger. */
static bool
change_is_noted(struct membership *c, const struct swim_change *ch, bool matters, usec_t now)
{
    usec_t *next = ch->kind == SWIM_SELF_REFUTED   ? &c->accused_next
                   : ch->kind == SWIM_REFUSED ? &c->refused_next
                                              : NULL;

    if (next && now < *next) {
        return false;
    }
    if (next) {
        *next = now + MEMBERSHIP_NOTE_EVERY;
    }
    return ch->kind != SWIM_REPORTED && (ch->kind != SWIM_CHANGED || matters);
}

void
membership_call(struct membership *c, const struct addr *addr)
{
    struct addr *a = membership_list_add(c, &c->out.sync, sizeof *a);

    if (a) {
        *a = *addr;
    }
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
    bool matters = !known || ch->kind != SWIM_CHANGED || membership_view_cares(c, m.info);
    struct membership_event *n = NULL;

    if (change_metric[ch->kind] != METRICS) {
        metric_add(c->metrics, change_metric[ch->kind], 1);
    }
    if (ch->kind == SWIM_SUSPECTED || ch->kind == SWIM_DIED) {
        membership_majority_poll(c, now);
    }
    if (ch->kind == SWIM_SELF_REFUTED && ch->is_dead && membership_anti_entropy_was_away(c)) {
        membership_anti_entropy_request(c, REASON_DECLARED_DEAD, now);
    }
    if (known) {
        membership_facts_on_member(c, &m);
    }
    if (known && c->crypto) {
        gossip_crypto_set_run(c->crypto, ch->id, m.info->nonce);
    }
    c->out.members_moved = true;
    c->out.view_stale |= matters;
    if (ch->kind == SWIM_DIED && c->out.view_soon < c->out.view_next) {
        c->out.view_next = c->out.view_soon; /* the suspicion may just have caused a view */
    }
    if (change_is_noted(c, ch, matters, now)) {
        n = membership_note_add(c, MEMBERSHIP_MEMBER);
    }
    if (n) {
        n->change = (int)ch->kind;
        n->from = ch->from;
        n->addr = ch->addr;
        n->info.id = ch->id;
        if (known) {
            n->info = *m.info;
        }
    }
}

void
membership_swim_step(struct membership *c, const struct swim_event *ev, usec_t now)
{
    struct swim_out out = { 0 };

    c->swim_now = now;
    if (swim_step(c->swim, ev, now, &out)) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
    }
    for (size_t i = 0; i < out.send_count; i++) {
        membership_packet_seal(c, &out.send[i], membership_keys_first(c));
    }
    for (size_t i = 0; i < out.sync_count; i++) {
        membership_call(c, &out.sync[i]);
    }
    for (size_t i = 0; i < out.tcp_count; i++) {
        struct swim_tcp *t = membership_list_add(c, &c->out.tcp, sizeof *t);

        if (t) {
            *t = out.tcp[i];
        }
    }
    for (size_t i = 0; i < out.change_count; i++) {
        change_take(c, &out.change[i], now);
    }
    c->swim_wake = out.wake_at;
}

void
membership_announce(struct membership *c, usec_t now)
{
    struct member_info said = c->self;

    if (c->life.reach == UNREACHABLE_OUT) {
        return; /* a new incarnation would end its death */
    }
    said.phase = c->life.stage == STOP_ANNOUNCED ? PHASE_DRAINING : said.phase;
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_INFO, .info = &said }, now);
}

/* -- the end of each call ---------------------------------------------------------------------- */

static void
isolation_step(struct membership *c)
{
    bool isolated = swim_is_isolated(c->swim);
    struct membership_event *n =
        isolated != c->isolated ? membership_note_add(c, MEMBERSHIP_ISOLATED) : NULL;

    c->out.members_moved |= isolated != c->isolated;
    c->isolated = isolated;
    if (n) {
        n->on = isolated;
        n->info = c->self;
    }
}

static void
count_members(struct membership *c)
{
    int64_t count[MEMBER_LEFT + 1] = { 0 }, ring = 0;
    struct swim_member m;

    for (size_t i = 0; swim_member_at(c->swim, i, &m); i++) {
        count[m.state]++;
    }
    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        ring += ring_entries_at(c->ops, i)->kind == RING_ENTRY_MEMBER;
    }
    metric_set(c->metrics, M_CLUSTER_MEMBERS, count[MEMBER_ALIVE] + count[MEMBER_SUSPECT]);
    metric_set(c->metrics, M_CLUSTER_SUSPECTS, count[MEMBER_SUSPECT]);
    metric_set(c->metrics, M_CLUSTER_RING_NODES, ring);
    metric_set(c->metrics, M_CLUSTER_KEYS_BEHIND, (int64_t)membership_keys_behind(c));
    c->out.members_moved = false;
}

static void
membership_begin(struct membership *c)
{
    c->out.bytes.len = c->out.votes.len = 0;
    c->out.send.count = c->out.sync.count = c->out.tcp.count = c->out.note.count = 0;
    c->out.wake_at = INT64_MAX;
    c->is_routine = false;
}

/* Runs the steps that read or change the ring. */
static void
ring_steps_run(struct membership *c, usec_t now)
{
    struct membership_barrier_end end;

    if (!c->is_routine) {
        membership_votes_expire(c, now);
        membership_majority_step(c, now);
        membership_failover_step(c, now);
        c->ring_ran = now;
        c->ring_wake = c->out.wake_at;
    }
    membership_wake_by(c, c->ring_wake);
    membership_self_step(c, now);
    if (membership_barrier_step(c, membership_anti_entropy_was_away(c), now, &end)) {
        membership_view_on_barrier(c, end, now);
    }
    membership_unreachable_step(c, now);
    isolation_step(c);
    membership_clock_step(c, now);
    if (c->out.members_moved && !c->is_routine) {
        count_members(c);
    }
    metric_set(c->metrics, M_CLUSTER_AWARENESS, swim_awareness(c->swim));
    if (c->out.keys_new || !c->out.keys_told) {
        c->out.keys_told = true;
        membership_announce(c, now);
    }
    if (!c->is_routine) {
        membership_coverage_step(c, now);
        membership_stand_in_step(c);
    }
    membership_config_step(c, now);
    membership_rights_step(c, now);
    membership_quorum_announce(c, now);
    membership_view_step(c, now);
}

static void
steps_run(struct membership *c, usec_t now)
{
    for (unsigned rounds = 1;; rounds++) {
        uint64_t digest;

        ring_steps_run(c, now);
        digest = c->digest;
        membership_votes_step(c, now);
        if (c->digest == digest) {
            break;
        }
        if (rounds == ROUNDS_MAX) {
            membership_wake_by(c, now + 1);
            break;
        }
        c->is_routine = false;
    }
    membership_disk_step(c, now);
    membership_quorum_step(c, now);
    if (c->out.tell_ready) {
        c->out.tell_ready = false;
        membership_ring_announce(c, now); /* other nodes may be waiting for it */
    }
    membership_barrier_answer(c);
    membership_barrier_ask(c, membership_anti_entropy_was_away(c), now);
}

static void
output_fill(struct membership *c, struct membership_out *out)
{
    size_t at = 0;

    for (size_t i = 0; i < c->out.send.count; i++) {
        struct slice *s = &((struct membership_datagram *)c->out.send.items)[i].bytes;

        s->ptr = c->out.bytes.ptr + at;
        at += s->len;
    }
    *out = (struct membership_out){
        .send = c->out.send.items,
        .send_count = c->out.send.count,
        .sync = c->out.sync.items,
        .sync_count = c->out.sync.count,
        .tcp = c->out.tcp.items,
        .tcp_count = c->out.tcp.count,
        .note = c->out.note.items,
        .note_count = c->out.note.count,
        .view = c->out.view_given ? NULL : c->view,
        .keys = c->out.keys_new ? gossip_crypto_keyring(c->crypto) : NULL,
        .votes = slice_of(c->out.votes.ptr, c->out.votes.len),
        .votes_number = c->disk.given,
        .wake_at = c->out.wake_at < c->swim_wake ? c->out.wake_at : c->swim_wake,
    };
    c->out.view_given = true;
    c->out.keys_new = false;
    c->due = out->wake_at;
}

/* Runs all steps that are due and fills in the output. */
static void
membership_finish(struct membership *c, usec_t now, struct membership_out *out)
{
    steps_run(c, now);
    output_fill(c, out);
}

/* -- entry points ------------------------------------------------------------------------------ */

/* True if the steps that visit all members can wait: the cluster is large, and no view is due. */
static bool
call_is_routine(const struct membership *c, usec_t now)
{
    return swim_alive(c->swim) > ROUTINE_FROM && !c->out.view_stale && now < c->ring_wake &&
           c->votes.request.count == 0 && now - c->ring_ran < ROUTINE_MAX &&
           membership_majority_decides(c, now);
}

static void
control_event(struct membership *c, const struct swim_event *ev, usec_t now,
              struct membership_out *out)
{
    membership_begin(c);
    membership_swim_step(c, ev, now);
    c->is_routine = call_is_routine(c, now);
    membership_finish(c, now, out);
}

void
membership_tick(struct membership *c, usec_t now, struct membership_out *out)
{
    control_event(c, &(struct swim_event){ .kind = SWIM_TICK }, now, out);
}

void
membership_datagram(struct membership *c, const struct addr *from, struct slice bytes,
                    usec_t now, struct membership_out *out)
{
    struct membership_source source = { .way = MEMBERSHIP_DATAGRAM, .addr = from };
    uint64_t digest = c->digest;

    assert(from);
    metric_add(c->metrics, M_GOSSIP_IN, 1);
    metric_add(c->metrics, M_GOSSIP_IN_BYTES, (int64_t)bytes.len);
    membership_begin(c);
    membership_anti_entropy_on_packet(c, now);
    /* The other steps read all members, and a voter gets datagrams from all of them. */
    if (membership_packet_take(c, source, bytes, now) == MEMBERSHIP_PACKET_VOTE &&
        c->digest == digest && now < c->due && membership_majority_decides(c, now)) {
        membership_votes_step(c, now);
        if (c->digest == digest) {
            membership_wake_by(c, c->due);
            membership_disk_step(c, now);
            membership_quorum_step(c, now);
            output_fill(c, out);
            return;
        }
    }
    c->is_routine = call_is_routine(c, now);
    membership_finish(c, now, out);
}

void
membership_on_state(struct membership *c, bool calls, bool secret, const struct addr *from,
                    struct slice bytes, usec_t now, struct membership_out *out)
{
    struct membership_source source = { .way = secret ? MEMBERSHIP_SECRET : MEMBERSHIP_STATE,
                                        .is_reply = calls, .addr = from };
    enum membership_packet result;

    assert(from);
    membership_begin(c);
    membership_sync_begin(c);
    if (!calls && gateway_state_is_request(bytes, c->label)) {
        c->is_routine = call_is_routine(c, now);
        membership_finish(c, now, out); /* it gets the full state, and is no sign of a member */
        return;
    }
    membership_anti_entropy_on_packet(c, now);
    result = membership_packet_take(c, source, bytes, now);
    c->exchange.is_refused = result == MEMBERSHIP_PACKET_STRANGER;
    if (calls && result != MEMBERSHIP_PACKET_REJECTED) {
        membership_sync_answered(c, from);
    }
    if (calls && result >= MEMBERSHIP_PACKET_TAKEN) {
        membership_leave_answered(c, from);
    }
    membership_finish(c, now, out);
}

void
membership_probe_answered(struct membership *c, node_id id, uint64_t nonce, usec_t now,
                          struct membership_out *out)
{
    if (membership_knows(c, id, nonce)) {
        control_event(c, &(struct swim_event){ .kind = SWIM_TCP_ACK, .id = id }, now, out);
    } else {
        membership_ring_differs(c, id, now, out);
    }
}

void
membership_report_progress(struct membership *c, const struct membership_progress *work, usec_t now,
                           struct membership_out *out)
{
    membership_begin(c);
    membership_deadline_on_progress(c, work, now);
    c->work = *work;
    membership_ring_on_progress(c);
    membership_anti_entropy_on_progress(c, work, now);
    if (work->was_full != 0 && !(c->self.features & CLUSTER_PARTIAL)) {
        c->self.features |= CLUSTER_PARTIAL;
        c->out.view_stale = true;
        membership_announce(c, now);
    }
    membership_view_on_progress(c);
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_TICK }, now);
    c->is_routine = call_is_routine(c, now);
    membership_finish(c, now, out);
}

void
membership_peer_alive(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    control_event(c, &(struct swim_event){ .kind = SWIM_HEARD, .id = id }, now, out);
}

void
membership_peer_silent(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    control_event(c, &(struct swim_event){ .kind = SWIM_PEER_SILENT, .id = id }, now, out);
}

static void
link_event(struct membership *c, node_id id, bool is_usable, usec_t now, struct membership_out *out)
{
    membership_begin(c);
    membership_unreachable_tell(c, id, is_usable);
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_TICK }, now);
    c->is_routine = call_is_routine(c, now);
    membership_finish(c, now, out);
}

void
membership_peer_unusable(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    link_event(c, id, false, now, out);
}

void
membership_peer_usable(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    link_event(c, id, true, now, out);
}

void
membership_peer_refused(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    control_event(c, &(struct swim_event){ .kind = SWIM_CALL_REFUSED, .id = id }, now, out);
}

void
membership_locked_out(struct membership *c, usec_t now, struct membership_out *out)
{
    membership_begin(c);
    membership_restore_shut(c, now);
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_TICK }, now);
    membership_finish(c, now, out);
}

bool
membership_is_locked_out(const struct membership *c)
{
    return c->self.phase == PHASE_JOINING && c->restore.locked_until != 0;
}

void
membership_ring_differs(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    membership_begin(c);
    membership_fetch(c, id, now);
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_TICK }, now);
    membership_finish(c, now, out);
}

void
membership_set_address(struct membership *c, const struct member_info *self, usec_t now,
                       struct membership_out *out)
{
    membership_begin(c);
    c->self.addr = self->addr;
    memcpy(c->self.host, self->host, sizeof c->self.host);
    c->out.view_stale = true;
    membership_announce(c, now);
    membership_finish(c, now, out);
}

void
membership_set_search(struct membership *c, uint8_t search, usec_t now, struct membership_out *out)
{
    uint8_t guards = settings_guards(c->settings);

    membership_begin(c);
    if (c->self.search != search || c->self.guards != guards) {
        c->self.guards = guards;
        c->self.search = search;
        c->out.view_stale = true;
        membership_announce(c, now);
    }
    membership_finish(c, now, out);
}

static void
seeds_tell(struct membership *c, enum swim_event_kind kind, const struct addr *addr,
           size_t count, usec_t now)
{
    for (size_t i = 0; i < count; i++) {
        if (!membership_addr_is(&addr[i], &c->self.addr)) {
            membership_swim_step(c, &(struct swim_event){ .kind = kind, .addr = addr[i] }, now);
        }
    }
}

void
membership_seeds(struct membership *c, const struct addr *addr, size_t count, usec_t now,
                 struct membership_out *out)
{
    membership_begin(c);
    if (membership_identity_set_seeds(c, addr, count)) {
        membership_announce(c, now);
    }
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_SEEDS_FORGET }, now);
    seeds_tell(c, SWIM_SEED, addr, count, now);
    membership_finish(c, now, out);
}

void
membership_seeds_add(struct membership *c, const struct addr *addr, size_t count,
                     usec_t now, struct membership_out *out)
{
    membership_begin(c);
    seeds_tell(c, SWIM_SEED, addr, count, now);
    membership_finish(c, now, out);
}

void
membership_join(struct membership *c, const struct addr *addr, size_t count, usec_t now,
                struct membership_out *out)
{
    membership_begin(c);
    seeds_tell(c, SWIM_JOIN, addr, count, now);
    membership_finish(c, now, out);
}

void
membership_leave(struct membership *c, bool for_good, usec_t now, struct membership_out *out)
{
    membership_begin(c);
    for_good = for_good || SETTINGS_LIVE(c->settings->cluster.leave_on_stop) == SETTINGS_LEAVE_YES;
    if (c->life.stage < (for_good ? STOP_DRAINING : STOP_ANNOUNCED) && !c->life.has_left) {
        membership_leave_begin(c, for_good, now);
    }
    membership_finish(c, now, out);
}

err_t
membership_remove_dead(struct membership *c, node_id id, usec_t now, struct membership_out *out)
{
    err_t e;

    membership_begin(c);
    e = membership_failover_give_up(c, id, now);
    membership_finish(c, now, out);
    return e;
}

err_t
membership_key(struct membership *c, enum keyring_change what, uint64_t id,
               const uint8_t fresh[KEYRING_KEY], usec_t now, struct membership_out *out)
{
    err_t e;

    membership_begin(c);
    e = membership_keys_change(c, what, id, fresh, now);
    membership_finish(c, now, out);
    return e;
}

void
membership_keys(struct membership *c, const struct keyring *ring, usec_t now,
                struct membership_out *out)
{
    membership_begin(c);
    membership_keys_written(c, ring, now);
    membership_finish(c, now, out);
}
