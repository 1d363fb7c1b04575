/*
 * consensus_lease.c - renews this node's lease, and grants those of others if it is a voter.
 *
 * A question reports the ring that the node uses, and whether it has records to compare. A grant
 * sums up those reports. A voter repeats a grant when that sum improves, if the node waits for it.
 */
#include "base/hash.h"
#include "cluster/consensus_impl.h"

#define REVIEW_EVERY (10 * USEC_PER_MSEC) /* while a lease conflicts with the ring */
#define ASK_ROOM     ((usec_t)50)         /* of a voter's time for each member's question */

static bool
self_serves(const struct consensus *c)
{
    const struct plan_member *self = ring_plan_find(c->voter.members, c->config.self.id);

    return self && self->serves;
}

/* -- this node's lease ------------------------------------------------------------------------- */

void
consensus_doubt(struct consensus *c)
{
    c->status.doubts += c->status.is_verified;
    c->status.is_verified = false;
    c->holder.doubted = c->holder.lease.asked;
    c->holder.was_settled = false;
}

void
consensus_vouch(struct consensus *c)
{
    c->status.is_verified |= c->status.follows != 0 && c->holder.was_settled && self_serves(c);
}

void
consensus_drop_lease(struct consensus *c)
{
    c->status.lease_until = c->holder.lease.until = 0;
    lease_close_questions(&c->holder.lease);
    c->holder.ask_at = 0;
}

static void
status_update(struct consensus *c)
{
    struct consensus_status *s = &c->status;
    const struct holder *h = &c->holder;

    s->is_agreed = h->is_clear && c->digest == s->ring.digest;
    s->is_settled = s->is_agreed && h->settled != 0;
    s->is_verified |= s->is_settled && h->settled > h->doubted && self_serves(c);
}

/* True if this node need not assume leases of which it does not know. Any majority of the next
 * voters that has no new one is also a majority of the former ones, so it knows each lease. */
static bool
leases_are_known(const struct consensus *c, const struct vote_ring *next)
{
    const struct vote_ring *was = &c->status.ring;

    return ring_plan_has_same_voters(next, was) ||
           (consensus_self_index(c) >= 0 && (next->voter_count + 1) / 2 > was->voter_count / 2);
}

void
consensus_lease_on_ring(struct consensus *c, const struct vote_ring *r, bool is_next, usec_t now)
{
    struct consensus_status *s = &c->status;
    struct holder *h = &c->holder;
    struct voter_past past = {
        .entries = is_next ? c->entries : NULL,
        .was_clear = h->is_clear,
        .knows_leases = is_next && leases_are_known(c, r),
    };

    voter_next_epoch(&c->voter, &past, now);
    /* Other nodes may have served by a ring that this one has never used. */
    if (!is_next || (c->digest != s->ring.digest && now >= s->lease_until)) {
        consensus_doubt(c);
    }
    if (!ring_plan_is_same_series(r, &s->ring)) {
        consensus_drop_lease(c);
    }
    lease_close_questions(&h->lease);
    h->clears = 0;
    h->was_clear = is_next && h->is_clear;
    if (!is_next || r->digest != s->ring.digest) {
        s->follows = h->was_clear && now < s->lease_until ? s->ring.digest : 0;
        h->was_settled = s->is_settled;
        h->settled = 0;
        h->is_clear = s->is_agreed = s->is_settled = false;
    }
    c->grantor = (struct grantor){ .has_news = true, .remind_at = now + CONSENSUS_RANK_DELAY };
}

void
consensus_lease_on_members(struct consensus *c)
{
    /* A view that skips dead nodes may hide that one of them has taken over keys of this node. */
    if (!self_serves(c) || c->digest != c->status.ring.digest) {
        consensus_doubt(c);
    }
    if (c->digest != c->status.ring.digest) {
        c->holder.settled = 0;
    }
    status_update(c);
    c->grantor.flags &= (uint8_t)~VOTE_SETTLED;
    c->grantor.has_news = true;
}

/* Asks one more member, which may know of later voters. */
static void
ask_stranger(struct consensus *c)
{
    struct plan_members all = c->voter.members;

    for (size_t i = 0; i < all.count; i++) {
        const struct plan_member *m = &all.at[++c->holder.stranger % all.count];

        if (consensus_is_other(c, m) && !ring_plan_is_voter(&c->status.ring, m)) {
            consensus_send(c, m->id, c->holder.asked);
            return;
        }
    }
}

/* Returns a random delay. Questions of all members at once would overflow a voter's socket. */
static usec_t
ask_jitter(const struct consensus *c)
{
    uint64_t part[2] = { c->config.self.id, c->holder.lease.asked };
    usec_t spread = num_min_i64(ASK_ROOM * (usec_t)c->voter.members.count, LEASE_RENEW / 2);

    return (usec_t)(hash_bytes(part, sizeof part) % (uint64_t)(spread + 1));
}

/* True if the voters should know of this question before the next renewal. */
static bool
ask_is_new(const struct holder *h, const struct vote_message *m)
{
    bool differs = ((m->flags ^ h->asked.flags) & (VOTE_SETTLED | m->flags)) != 0 ||
                   m->digest != h->asked.digest || ring_plan_order(&m->ring, &h->asked.ring) != 0;

    return m->digest != 0 && (differs || h->is_reminded); /* no voter grants a digest of 0 */
}

/* Returns the time of the next question that reports nothing new. */
static usec_t
ask_again_at(const struct consensus *c, const struct vote_message *m)
{
    const struct holder *h = &c->holder;
    bool is_urgent =
        m->digest != 0 && (h->lease.won < h->asked_first || (m->flags & VOTE_WAITING) != 0);

    return h->ask_at + (is_urgent ? consensus_retry_time(h->tries) : LEASE_RENEW - ask_jitter(c));
}

/* Asks for a lease: soon if there is something new to report, else in time to renew it. */
static usec_t
ask_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    const struct consensus_status *s = &c->status;
    struct holder *h = &c->holder;
    /* A voter tells the others with the next ring whether this one was clear. */
    bool is_waiting = ((report->is_waiting || consensus_self_index(c) >= 0) && !h->is_clear) ||
                      (!s->is_verified && self_serves(c));
    struct vote_message m = { .kind = VOTE_ASK,
                              .flags = (uint8_t)((report->is_settled ? VOTE_SETTLED : 0) |
                                                 (is_waiting ? VOTE_WAITING : 0)),
                              .digest = report->applied == s->ring.digest ? report->applied : 0,
                              .ring = s->ring };
    bool is_new = ask_is_new(h, &m);
    usec_t at;

    h->news_at = !is_new ? 0 : h->news_at != 0 ? h->news_at : now + ask_jitter(c);
    at = is_new ? num_min_i64(h->news_at, h->ask_at + LEASE_RENEW) : ask_again_at(c, &m);
    if (now < at) {
        return at;
    }
    m.number = lease_ask(&h->lease, now);
    h->asked = m;
    h->asked_first = is_new ? m.number : h->asked_first;
    h->tries = is_new ? 0 : h->tries + (h->tries < UINT8_MAX);
    h->ask_at = now;
    h->news_at = 0;
    h->is_reminded = false;
    consensus_send_to_voters(c, m);
    if (now >= s->lease_until || s->has_lost_votes) {
        ask_stranger(c);
    }
    return ask_again_at(c, &m);
}

static void
on_grant(struct consensus *c, int voter, const struct vote_message *m)
{
    struct consensus_status *s = &c->status;
    struct holder *h = &c->holder;

    if (!lease_granted(&h->lease, &s->ring, voter, m->number)) {
        return;
    }
    s->lease_until = h->lease.until;
    h->clears |= (unsigned)((m->flags & VOTE_CLEAR) != 0) << voter;
    h->is_clear |= ring_plan_is_majority(&s->ring, h->clears);
    if ((m->flags & VOTE_SETTLED) != 0 && m->number > h->settled) {
        h->settled = m->number;
    }
    status_update(c);
}

/* -- as a voter -------------------------------------------------------------------------------- */

static void
grant_send(struct consensus *c, node_id to, uint64_t question)
{
    consensus_send(c, to, (struct vote_message){ .kind = VOTE_GRANT,
                                                 .flags = c->grantor.flags,
                                                 .number = question });
}

static void
on_ask(struct consensus *c, struct vote_voter from, const struct vote_message *m, bool is_current,
       usec_t now)
{
    enum voter_report report = voter_report(&c->voter, from, m, now);
    struct grantor *g = &c->grantor;

    if (report == VOTER_IGNORED || consensus_self_index(c) < 0) {
        return;
    }
    if (report == VOTER_NEWS) {
        g->flags &= (uint8_t)~VOTE_SETTLED;
    }
    g->has_news |= g->flags != (VOTE_CLEAR | VOTE_SETTLED);
    if (is_current && m->digest == c->status.ring.digest && !c->withholds &&
        voter_grant(&c->voter, from.id, now)) {
        grant_send(c, from.id, m->number);
    }
}

/* Asks the members for reports that the flags of the grants wait for. */
static void
members_remind(struct consensus *c, bool stale_only, usec_t now)
{
    const struct voter *v = &c->voter;

    for (size_t i = 0; i < v->members.count; i++) {
        uint64_t digest = c->status.ring.digest;
        bool is_due = stale_only ? voter_member_state(v, i, digest) == VOTER_MEMBER_STALE
                                 : voter_conflicts(v, i, digest, now);

        if (is_due && v->members.at[i].state == PLAN_LIVE) {
            consensus_send(c, v->members.at[i].id, (struct vote_message){ .kind = VOTE_REMIND });
        }
    }
    c->grantor.remind_at = now + LEASE_RENEW;
}

/* Sums up the reports. */
static void
review(struct consensus *c, usec_t now)
{
    const struct voter *v = &c->voter;
    struct grantor *g = &c->grantor;
    uint64_t digest = c->status.ring.digest;
    enum voter_member worst = c->digest == digest ? VOTER_MEMBER_SETTLED : VOTER_MEMBER_BUSY;
    bool is_clear = c->digest == digest, is_awaited = false, has_improved;
    uint8_t flags;

    for (size_t i = 0; i < v->members.count; i++) {
        enum voter_member state = voter_member_state(v, i, digest);

        worst = state > worst ? state : worst;
        is_clear = is_clear && !voter_conflicts(v, i, digest, now);
        is_awaited |= (v->peer[i].flags & VOTE_WAITING) != 0;
    }
    flags = (uint8_t)((is_clear ? VOTE_CLEAR : g->flags & VOTE_CLEAR) |
                      (worst == VOTER_MEMBER_SETTLED ? VOTE_SETTLED : 0));
    has_improved = (flags & ~g->flags) != 0 && v->accepted == 0;
    g->flags = flags;
    for (size_t i = 0; has_improved && i < v->members.count; i++) {
        if (v->peer[i].is_granted && (v->peer[i].flags & VOTE_WAITING) != 0) {
            grant_send(c, v->members.at[i].id, v->peer[i].question);
        }
    }
    if (consensus_rank(c) != 0) {
        return;
    }
    if ((flags & VOTE_CLEAR) == 0 && now >= g->remind_at) {
        members_remind(c, false, now);
    } else if (worst == VOTER_MEMBER_STALE && is_awaited && g->reminded != v->unsettled_at) {
        g->reminded = v->unsettled_at;
        members_remind(c, true, now);
    }
}

/* A review reads all members, so a large cluster gets at most one for many reports. */
static usec_t
review_step(struct consensus *c, usec_t now)
{
    struct grantor *g = &c->grantor;

    if (consensus_self_index(c) < 0 || !g->has_news) {
        return INT64_MAX;
    }
    if (now < g->review_at) {
        return g->review_at;
    }
    review(c, now);
    g->has_news = (g->flags & VOTE_CLEAR) == 0; /* a lease may end */
    g->review_at = now + 2 * (usec_t)c->voter.members.count;
    return g->has_news ? now + REVIEW_EVERY : INT64_MAX;
}

/* -- entry points ------------------------------------------------------------------------------ */

void
consensus_lease_receive(struct consensus *c, struct vote_voter from, const struct vote_message *m,
                        usec_t now)
{
    bool is_current = ring_plan_order(&m->ring, &c->status.ring) == 0;
    int voter = is_current ? ring_plan_voter(&c->status.ring, from.id) : -1;

    if (m->kind == VOTE_ASK && ring_plan_is_same_series(&m->ring, &c->status.ring)) {
        on_ask(c, from, m, is_current, now);
    } else if (voter >= 0 && m->kind == VOTE_GRANT) {
        on_grant(c, voter, m);
    } else if (voter >= 0) {
        c->holder.is_reminded = true;
    }
}

usec_t
consensus_lease_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    usec_t at = ask_step(c, report, now);

    return c->own_count > 0 ? at : num_min_i64(at, review_step(c, now));
}
