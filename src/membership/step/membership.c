#include "membership/membership.h"
#include "gateway/gateway_state.h"
#include "membership/agreement/membership_disk.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/agreement/membership_votes.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_failover.h"
#include "membership/decisions/membership_leave.h"
#include "membership/decisions/membership_rights.h"
#include "membership/decisions/membership_search.h"
#include "membership/decisions/membership_self.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/decisions/membership_unreachable.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_clock.h"
#include "membership/gossip/membership_keys.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_deadline.h"
#include "membership/knowledge/membership_identity.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_start.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_stand_in.h"
#include "membership/step/membership_file.h"
#include "membership/step/membership_packet.h"
#include "membership/step/membership_sync.h"
#include "membership/step/membership_view.h"
#include <assert.h>
#include <string.h>

#define ROUTINE_FROM 64u /* members; with more, most calls skip the steps that visit all */
#define ROUTINE_MAX  (USEC_PER_SEC / 2) /* ... but for no longer than this */
#define ROUNDS_MAX   4u /* of the steps in one call; a single voter decides at once */

/* -- the end of each call ---------------------------------------------------------------------- */

static void
count_members(struct membership *c)
{
    int64_t count[MEMBER_LEFT + 1] = { 0 }, ring = 0;

    for (struct swim_member m = SWIM_ALL; swim_member_next(c->swim, &m);) {
        count[m.state]++;
    }
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        ring += op->kind == RING_ENTRY_MEMBER;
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
    c->out.is_other_installation = false;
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
    if (membership_barrier_step(c, c->anti_entropy->was_away, now, &end)) {
        membership_view_on_barrier(c, end, now);
    }
    membership_unreachable_step(c, now);
    membership_members_step(c);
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
    membership_config_announce_quorum(c, now);
    membership_view_step(c, now);
}

static void
steps_run(struct membership *c, usec_t now)
{
    for (unsigned rounds = 1;; rounds++) {
        uint64_t digest;

        membership_packet_follow_members(c, now);
        ring_steps_run(c, now);
        membership_packet_follow_members(c, now);
        digest = c->digest;
        membership_votes_step(c, now);
        if (!membership_search_step(c, now) && c->digest == digest) {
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
        membership_announce_ring(c, now); /* other nodes may be waiting for it */
    }
    membership_packet_follow_members(c, now);
    membership_barrier_answer(c);
    membership_barrier_ask(c, c->anti_entropy->was_away, now);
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
        .votes_number = c->disk->given,
        .is_other_installation = c->out.is_other_installation,
        .wake_at = c->out.wake_at < c->members->wake_at ? c->out.wake_at : c->members->wake_at,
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

    struct slice ring = membership_file_step(c);
    bool exits = c->life->has_left && membership_is_due(c, c->life->exit_at, now);

    output_fill(c, out);
    out->ring = ring;
    out->exits = exits;
}

/* -- entry points ------------------------------------------------------------------------------ */

/* True if the steps that visit all members can wait: the cluster is large, and no view is due. */
static bool
call_is_routine(const struct membership *c, usec_t now)
{
    return swim_alive(c->swim) > ROUTINE_FROM && !c->out.view_stale && now < c->ring_wake &&
           c->votes->request.count == 0 && now - c->ring_ran < ROUTINE_MAX &&
           membership_majority_decides(c, now);
}

/* Ends a call with a step of SWIM. */
static void
swim_finish(struct membership *c, enum swim_event_kind kind, node_id id, usec_t now,
            struct membership_out *out)
{
    membership_swim_step(c, &(struct swim_event){ .kind = kind, .id = id }, now);
    c->is_routine = call_is_routine(c, now);
    membership_finish(c, now, out);
}

void
membership_tick(struct membership *c, usec_t now, struct membership_out *out)
{
    membership_begin(c);
    swim_finish(c, SWIM_TICK, 0, now, out);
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
            struct slice ring = membership_file_step(c); /* a vote may have made it complete */

            output_fill(c, out);
            out->ring = ring;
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
    enum membership_packet_result result;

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
    if (result == MEMBERSHIP_PACKET_STRANGER) {
        membership_sync_refuse(c);
    }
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
        membership_begin(c);
        swim_finish(c, SWIM_TCP_ACK, id, now, out);
    } else {
        membership_evidence(c, id, EVIDENCE_DIFFERS, now, out);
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
    swim_finish(c, SWIM_TICK, 0, now, out);
}

void
membership_locked_out(struct membership *c, usec_t now, struct membership_out *out)
{
    membership_begin(c);
    membership_start_on_refusal(c);
    membership_swim_step(c, &(struct swim_event){ .kind = SWIM_TICK }, now);
    membership_finish(c, now, out);
}

void
membership_evidence(struct membership *c, node_id id, enum member_evidence what, usec_t now,
                    struct membership_out *out)
{
    enum swim_event_kind kind = what == EVIDENCE_HEARD     ? SWIM_HEARD
                                : what == EVIDENCE_SILENT  ? SWIM_PEER_SILENT
                                : what == EVIDENCE_REFUSED ? SWIM_CALL_REFUSED
                                                           : SWIM_TICK;

    membership_begin(c);
    if (what == EVIDENCE_DIFFERS) {
        membership_fetch(c, id, now);
    } else if (what == EVIDENCE_UNUSABLE || what == EVIDENCE_USABLE) {
        membership_unreachable_tell(c, id, what == EVIDENCE_USABLE);
    }
    swim_finish(c, kind, id, now, out);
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
membership_follow_settings(struct membership *c, usec_t now, struct membership_out *out)
{
    uint8_t guards = settings_guards(c->settings);

    membership_begin(c);
    if (c->self.guards != guards) {
        c->self.guards = guards;
        membership_announce(c, now);
    }
    c->out.view_stale = true; /* the search judges each view, also by the setting join */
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
    membership_search_on_seeds(c, addr, count, now);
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
    if (c->life->has_left) {
        /* it is about to exit */
    } else if (swim_alive(c->swim) <= 1) {
        /* The last node of a shutdown has served until now, and its saved run has to say so. */
        if (c->life->stage == STOP_NONE && c->self.phase == PHASE_UP && !c->out.view_stale) {
            membership_takeover_begin(c, now);
        }
        membership_life_end_alone(c, now);
    } else if (c->life->stage < (for_good ? STOP_DRAINING : STOP_ANNOUNCED)) {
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
