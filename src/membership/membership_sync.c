/*
 * membership_sync.c - writes push/pull states, the saved ring and the saved votes.
 *
 * Push/pull with a live member starts with a digest. A node that is joining, or contacts a lost
 * member, sends its full state at once.
 */
#include "membership/membership_impl.h"
#include "node/core/node.h"
#include "proto/gossip_codec.h"
#include <assert.h>
#include <string.h>

static uint64_t
members_digest(const struct membership *c)
{
    return swim_digest(c->swim) + membership_dead_digest(c) + membership_ring_origin_digest(c);
}

/* -- receiving --------------------------------------------------------------------------------- */

void
membership_sync_begin(struct membership *c)
{
    c->exchange.has_digest = c->exchange.is_refused = false;
}

void
membership_sync_digest(struct membership *c, const struct gossip_message *m)
{
    assert(m->kind == GOSSIP_DIGEST);
    c->exchange.has_digest = true;
    c->exchange.digest = m->digest;
    c->exchange.ring_digest = m->ring_digest;
}

/* True if the peer has the same state. A peer omits the digest to request the full state. */
static bool
is_same(const struct membership *c)
{
    return c->exchange.has_digest && c->exchange.digest == members_digest(c) &&
           c->exchange.ring_digest == c->digest;
}

/* Returns the index of addr in c->exchange.asked, or MEMBERSHIP_ASKED_MAX. */
static unsigned
asked_find(const struct membership *c, const struct addr *addr)
{
    unsigned i = 0;

    while (i < MEMBERSHIP_ASKED_MAX && !membership_addr_is(&c->exchange.asked[i], addr)) {
        i++;
    }
    return i;
}

bool
membership_sync_is_pending(const struct membership *c, const struct addr *addr)
{
    return asked_find(c, addr) < MEMBERSHIP_ASKED_MAX;
}

/* Removes addr from c->exchange.asked. Returns true if it had been sent only a digest. */
static bool
asked_take(struct membership *c, const struct addr *addr)
{
    unsigned i = asked_find(c, addr);

    if (i < MEMBERSHIP_ASKED_MAX) {
        c->exchange.asked[i] = (struct addr){ .port = 0 };
    }
    return i < MEMBERSHIP_ASKED_MAX;
}

void
membership_sync_answered(struct membership *c, const struct addr *from)
{
    /* At most once: the follow-up sends the full state and is not entered in c->exchange.asked. */
    if (asked_take(c, from) && !is_same(c)) {
        membership_call(c, from);
        c->exchange.tell = *from;
    }
    membership_sync_begin(c);
}

/* -- sending ----------------------------------------------------------------------------------- */

/* True if a live member has that address. */
static bool
is_alive_at(const struct membership *c, const struct addr *addr)
{
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state == MEMBER_ALIVE && membership_addr_is(&m.info->addr, addr)) {
            return true;
        }
    }
    return false;
}

/* True if this node needs the full state even if the digests match, as in an id conflict. */
static bool
self_is_unsure(const struct membership *c)
{
    return c->life.is_taken || c->self.phase == PHASE_JOINING || membership_config_lacks_rules(c);
}

/* True if the full state has to be sent. */
static bool
is_whole(struct membership *c, bool calls, const struct addr *to)
{
    bool same, tell;

    if (!calls) {
        same = is_same(c);
        membership_sync_begin(c);
        return !same;
    }
    tell = membership_addr_is(&c->exchange.tell, to);
    (void)asked_take(c, to); /* an earlier exchange failed */
    if (tell) {
        c->exchange.tell = (struct addr){ .port = 0 };
    }
    if (tell || self_is_unsure(c) || !is_alive_at(c, to)) {
        return true;
    }
    c->exchange.asked[c->exchange.asked_next++ % MEMBERSHIP_ASKED_MAX] = *to;
    return false;
}

/* This and the following functions return false if out of memory. */
static bool
state_add_entries(const struct ring_entries *ops, enum gossip_kind kind, struct buf *out)
{
    for (size_t i = 0; i < ring_entries_count(ops); i++) {
        struct gossip_message m = { .kind = kind, .op = *ring_entries_at(ops, i) };

        if (!gossip_codec_append(&m, out)) {
            return false;
        }
    }
    return true;
}

/* Appends the entries in use, and the agreed ring that they are, or are a draft of. */
static bool
state_add_ring(const struct membership *c, const struct ring_entries *used, struct buf *out)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct vote_message vote = { .kind = VOTE_NEWS, .flags = VOTE_FACTS,
                                 .ring = c->ring.replaced };
    struct gossip_message news = { .kind = GOSSIP_VOTE, .vote = &vote }, rules;
    struct cluster_config room;

    if (!c->ring.uses_facts) {
        vote = (struct vote_message){ .kind = VOTE_NEWS,
                                      .ring = s->ring,
                                      .digest = ring_entries_digest(used) };
        vote.number = c->ring.draft + (vote.digest != c->digest);
    }
    if (!state_add_entries(used, GOSSIP_RING, out) ||
        (membership_config_message(c, &room, &rules) && !gossip_codec_append(&rules, out))) {
        return false;
    }
    return vote.ring.generation == 0 ||
           (gossip_codec_append(&news, out) &&
            (vote.number == 0 || state_add_entries(s->entries, GOSSIP_VOTED, out)));
}

static bool
state_add_all(struct membership *c, struct buf *out)
{
    struct gossip_message m;
    struct swim_member member;

    for (size_t i = 0; swim_state_at(c->swim, i, &m); i++) {
        if (!gossip_codec_append(&m, out)) {
            return false;
        }
    }
    for (size_t i = 1; swim_member_at(c->swim, i, &member); i++) {
        if ((membership_dead_message(&member, c->swim_now, &m) && !gossip_codec_append(&m, out)) ||
            (membership_superseded_message(c, &member, &m) && !gossip_codec_append(&m, out))) {
            return false;
        }
    }
    return state_add_ring(c, c->ops, out);
}

/* Appends the header. */
static bool
state_open(struct membership *c, uint64_t run, struct buf *out)
{
    struct gossip_codec_header h = {
        .label = c->label,
        .version = GOSSIP_CODEC_FORMAT,
        .identity = membership_identity(c),
        .from = c->self.id,
        .nonce = run,
        .sequence = ++c->out.sequence,
    };

    return gossip_codec_append_header(&h, out);
}

bool
membership_keeps_saved_ring(const struct membership *c)
{
    return c->self.phase == PHASE_JOINING || c->life.stops_early ||
           (membership_first_run_has_to_judge(c) && !view_is_serving(c->view) &&
            c->settings->disk.data_dir[0] != '\0');
}

/* Appends one of the numbers from MEMBERSHIP_CLEAN_STOP down, if the condition holds. Readers that
 * take these for times, as release 0.2.0 does, ignore them as too late. */
static bool
mark_add(bool holds, uint64_t mark, uint64_t value, struct buf *out)
{
    struct gossip_message m = { .kind = GOSSIP_DIGEST, .digest = mark, .ring_digest = value };

    return !holds || gossip_codec_append(&m, out);
}

/* In the file, a GOSSIP_DIGEST has the times since which the cluster is degraded, with and without
 * replaced members. One with a digest of 0 has the time of membership_complete_saved() instead. It
 * is written with a time of 0 only while this node is foreign (membership_complete.c). */
bool
membership_write_ring(struct membership *c, struct buf *out)
{
    struct gossip_message degraded;
    struct gossip_message complete = { .kind = GOSSIP_DIGEST,
                                       .ring_digest = membership_complete_saved(c) };
    uint64_t seeds = cluster_member_seeds(&c->self);
    bool has_disk = c->settings->disk.data_dir[0] != '\0';
    struct ring_entries *ops = membership_majority_entries(c, c->swim_now);
    bool ok = ops && state_open(c, c->self.nonce, out) && state_add_ring(c, ops, out) &&
              mark_add(view_owes_repair(c->view), MEMBERSHIP_OWES_REPAIR, 0, out) &&
              mark_add(membership_leave_has_handed_over(c), MEMBERSHIP_HANDED_OVER, 0, out) &&
              mark_add(has_disk, MEMBERSHIP_FIRST_RUN, ~c->self.first_run, out) &&
              mark_add(has_disk, MEMBERSHIP_SEEDS, ~seeds, out) &&
              (!membership_anti_entropy_message(c, &degraded) ||
               gossip_codec_append(&degraded, out)) &&
              ((complete.ring_digest == 0 && c->complete.came_from == 0) ||
               gossip_codec_append(&complete, out));

    for (unsigned word = 0; ok && word < VIEW_QUORUM_WORDS; word++) {
        struct gossip_message groups;

        ok = !membership_former_keys_message(c, word, &groups) || gossip_codec_append(&groups, out);
    }
    ring_entries_free(ops);
    return ok;
}

bool
membership_write_clean_stop(const struct membership *c, struct buf *out)
{
    const struct ring_entry *own = membership_self_entry(c);
    usec_t began = membership_clock_past(c, c->takeover.began);
    usec_t lag = c->node ? atomic_load(&c->node->skew.lag) : 0;
    usec_t delivered = c->node ? atomic_load(&c->node->delivered_until) : 0;
    /* No failover has preceded its stop. A draft has no regular stamps. */
    bool has_served = c->life.has_left && own && view_dead_count(c->view) == 0 &&
                      !c->view->has_missed && membership_anti_entropy_is_verified(c) &&
                      (c->self.phase == PHASE_UP || own->stamp >= began || c->ring.draft != 0);

    return membership_keeps_saved_ring(c) ||
           (mark_add(true, MEMBERSHIP_CLEAN_STOP, UINT64_C(1) << 63 | c->stand_in.last_ring, out) &&
            mark_add(has_served && lag < began, MEMBERSHIP_HAD_ALL, (uint64_t)(began - lag), out) &&
            mark_add(delivered > 0, MEMBERSHIP_DELIVERED,
                     (uint64_t)membership_clock_wall(c, delivered), out));
}

bool
membership_sync_write_votes(struct membership *c, struct buf *out)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct vote_message votes = consensus_votes(c->consensus);
    struct gossip_message message[MEMBERSHIP_VOTE_MAX];
    size_t count = votes.ring.generation != 0 ? membership_votes_messages(&votes, message) : 0;
    bool ok = state_open(c, s->voter_run, out) &&
              (count == 0 || state_add_entries(s->entries, GOSSIP_RING, out));

    for (size_t i = 0; i < count; i++) {
        ok = ok && gossip_codec_append(&message[i], out);
    }
    return ok;
}

bool
membership_write_state(struct membership *c, bool calls, bool secret, const struct addr *to,
                       struct buf *out)
{
    struct gossip_message digest = {
        .kind = GOSSIP_DIGEST,
        .digest = members_digest(c),
        .ring_digest = c->digest,
    };
    bool unsure = calls && self_is_unsure(c);
    bool refuses = !calls && c->exchange.is_refused;
    bool whole = is_whole(c, calls, to);
    struct gossip_message origin, rights;
    struct rights_news room;
    bool has_origin = membership_identity_origin(c, calls && whole ? to : NULL, &origin);

    assert(whole || !unsure);
    if (refuses) {
        origin.refused = true;
        return state_open(c, c->self.nonce, out) && gossip_codec_append(&origin, out);
    }
    if (!state_open(c, c->self.nonce, out) || (!unsure && !gossip_codec_append(&digest, out)) ||
        (has_origin && !gossip_codec_append(&origin, out)) ||
        (whole && !state_add_all(c, out)) ||
        (membership_rights_message(c, &room, &rights) && !gossip_codec_append(&rights, out))) {
        return false;
    }
    /* The keys come last, so that no reallocation leaves a copy in freed memory. */
    return !secret || membership_keys_state(c, out);
}
