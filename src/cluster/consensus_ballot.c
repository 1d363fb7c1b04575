/*
 * consensus_ballot.c - decides the next ring among the voters, by one round of Paxos.
 *
 * The first live voter proposes at once, each further one a little later. A proposer repeats its
 * messages until a higher ballot replaces its own, so slow links only delay it. It then leaves the
 * other proposer time to finish, and twice as long each time.
 */
#include "cluster/consensus_impl.h"
#include <string.h>

#define YIELD_MIN       (400 * USEC_PER_MSEC)
#define YIELD_DOUBLINGS 3u
#define GATHER_TIME     (100 * USEC_PER_MSEC) /* less than a request lasts */
#define LEASE_MARGIN    (VOTER_LEASE_OVER / 2)

int
consensus_rank(const struct consensus *c)
{
    int rank = 0;

    for (int i = consensus_self_index(c); i-- > 0;) {
        rank += ring_plan_voter_is_live(&c->status.ring, (unsigned)i, c->voter.members);
    }
    return rank;
}

/* Sends the message of the ballot's current phase. */
static void
ballot_send(struct consensus *c, usec_t now)
{
    struct ballot *b = &c->ballot;
    struct vote_message m = { .kind = VOTE_PREPARE, .number = b->number };

    if (b->state == BALLOT_ACCEPTING) {
        m.kind = VOTE_ACCEPT;
        m.value = b->value;
        m.changes = &b->changes;
    }
    b->send_at = now + consensus_retry_time(b->tries);
    b->tries += b->tries < UINT8_MAX;
    consensus_send_to_voters(c, m);
}

static void
ballot_begin(struct consensus *c, usec_t now)
{
    struct ballot *b = &c->ballot;
    uint64_t highest = b->number > b->rival ? b->number : b->rival;

    highest = highest > c->voter.promised ? highest : c->voter.promised; /* before a restart */
    b->state = BALLOT_PREPARING;
    b->number = (highest / 8 + 1) * 8 + (uint64_t)consensus_self_index(c);
    b->promises = b->accepts = b->tries = 0;
    b->accepted = 0;
    ballot_send(c, now);
}

/* Gives way to a higher ballot of another voter. */
static void
ballot_yield(struct consensus *c, uint64_t number, usec_t now)
{
    struct ballot *b = &c->ballot;

    if (number > b->rival && number > b->number) {
        b->state = BALLOT_NONE;
        b->rival = number;
        b->yield_until = now + (YIELD_MIN << b->yields);
        b->yields += b->yields < YIELD_DOUBLINGS;
    }
}

static bool
rival_is_live(const struct consensus *c)
{
    return ring_plan_voter_is_live(&c->status.ring, (unsigned)(c->ballot.rival % 8),
                                   c->voter.members);
}

usec_t
consensus_ballot_answer(struct consensus *c, usec_t now)
{
    usec_t at = consensus_save_holds_until(c);

    for (unsigned *owed = &c->ballot.owed; *owed != 0; *owed &= *owed - 1) {
        if (now < at) {
            return at;
        }
        c->status.unsaved += at != 0;
        consensus_send(c, c->status.ring.voter[__builtin_ctz(*owed)].id, voter_answer(&c->voter));
    }
    return INT64_MAX;
}

/*
 * Returns until when the voters stay the same, or 0. They do so around the end of a dead voter's
 * lease, which is when a silent one is failed over. Other voters would not know that the lease has
 * ended, so its quorum keys would wait for the time of a second one.
 */
static usec_t
voters_stay_until(const struct consensus *c, usec_t now)
{
    const struct voter *v = &c->voter;

    for (size_t i = 0; i < v->members.count; i++) {
        usec_t end = v->peer[i].lease_until;

        if (v->members.at[i].state == PLAN_ABSENT && end != 0 && now > end - LEASE_MARGIN &&
            now < end + LEASE_MARGIN && ring_plan_is_voter(&c->status.ring, &v->members.at[i])) {
            return end + LEASE_MARGIN;
        }
    }
    return 0;
}

/* True if the next ring would differ, or a decision may be open. */
static bool
ballot_is_due(struct consensus *c, usec_t now)
{
    const struct vote_ring *r = &c->status.ring;

    if (now >= c->requests_until) {
        c->requests.count = 0;
    }
    if (c->requests.count > 0 || c->voter.accepted != 0 || c->rank_min > r->rank) {
        return true;
    }
    if (c->checks_voters) {
        struct vote_ring next = ring_plan_next(r, c->voter.members, c->entries);

        c->checks_voters = !ring_plan_has_same_voters(&next, r);
    }
    return c->checks_voters && voters_stay_until(c, now) == 0;
}

static bool
change_is_join(const struct ring_entry *op)
{
    return op->kind == RING_ENTRY_MEMBER && op->state == RING_JOINING;
}

/* True if the ballot should wait for more requests, because several nodes are joining. Each epoch
 * costs every node a view, and voids the requests that are on their way. No key waits for these. */
static bool
ballot_gathers(const struct consensus *c)
{
    bool others_join = false;

    for (unsigned i = 0; i < c->requests.count; i++) {
        if (!change_is_join(&c->requests.at[i])) {
            return false;
        }
    }
    for (unsigned i = 0; i < c->last.count; i++) {
        others_join |=
            change_is_join(&c->last.at[i]) && !ring_changes_find(&c->requests, c->last.at[i].node);
    }
    return others_join && c->requests.count > 0 && c->requests.count < RING_CHANGES_MAX;
}

usec_t
consensus_ballot_step(struct consensus *c, usec_t now)
{
    struct ballot *b = &c->ballot;
    usec_t at;

    if (consensus_self_index(c) < 0 || c->status.ring.epoch + 1 >= VOTE_NUMBER_MAX) {
        return INT64_MAX;
    }
    if (b->state != BALLOT_NONE) {
        if (now >= b->send_at) {
            ballot_send(c, now);
        }
        return b->send_at;
    }
    /* Members that miss an epoch must fetch the ring, and their quorum keys wait. */
    if (c->news_left > 0 || !ballot_is_due(c, now)) {
        b->due_at = 0;
        at = c->checks_voters ? voters_stay_until(c, now) : 0;
        return at != 0 ? at : INT64_MAX;
    }
    b->due_at = b->due_at != 0 ? b->due_at : now;
    at = b->yield_until > b->due_at && rival_is_live(c) ? b->yield_until : b->due_at;
    at += consensus_rank(c) * CONSENSUS_RANK_DELAY + (ballot_gathers(c) ? GATHER_TIME : 0);
    if (now < at) {
        return at;
    }
    ballot_begin(c, now);
    return b->send_at;
}

/* Makes the requests the ballot's value. Returns false if nothing would change, or if out of
 * memory. */
static bool
ballot_plan(struct consensus *c, usec_t now)
{
    const struct vote_ring *r = &c->status.ring;
    struct ring_entries *next = ring_entries_copy(c->entries, &c->requests);
    struct ballot *b = &c->ballot;

    if (!next) {
        return false;
    }
    b->changes = c->requests;
    b->value = ring_plan_next(r, c->voter.members, next);
    b->value.rank = b->value.rank > c->rank_min ? b->value.rank : c->rank_min;
    if (voters_stay_until(c, now) != 0) {
        b->value.voter_count = r->voter_count;
        memcpy(b->value.voter, r->voter, sizeof r->voter);
    }
    ring_entries_free(next);
    if (b->value.digest == r->digest) {
        c->requests.count = 0; /* they are invalid, or older than the entries */
    }
    return b->value.digest != r->digest || b->value.rank != r->rank ||
           !ring_plan_has_same_voters(&b->value, r);
}

static void
on_promise(struct consensus *c, int voter, const struct vote_message *m, usec_t now)
{
    struct ballot *b = &c->ballot;

    if (b->state != BALLOT_PREPARING || m->number != b->number) {
        return;
    }
    b->promises |= 1u << voter;
    if (m->accepted > b->accepted) {
        b->accepted = m->accepted;
        b->value = m->value;
        b->changes = m->changes ? *m->changes : (struct ring_changes){ .count = 0 };
    }
    /* Its own promise, once saved, keeps it from reusing the number after a restart. */
    if (!ring_plan_is_majority(&c->status.ring, b->promises) ||
        (b->promises >> consensus_self_index(c) & 1) == 0) {
        return;
    }
    if (b->accepted != 0 || ballot_plan(c, now)) {
        b->state = BALLOT_ACCEPTING;
        b->tries = 0;
        ballot_send(c, now);
    } else {
        b->state = BALLOT_NONE;
        b->due_at = now + CONSENSUS_RETRY_MIN;
    }
}

static void
on_accepted(struct consensus *c, int voter, const struct vote_message *m, usec_t now)
{
    struct ballot *b = &c->ballot;

    if (b->state != BALLOT_ACCEPTING || m->number != b->number) {
        return;
    }
    b->accepts |= 1u << voter;
    if (ring_plan_is_majority(&c->status.ring, b->accepts) &&
        consensus_follow(c, &b->value, &b->changes, now)) {
        consensus_announce(c, now);
    }
}

/* True if the message proposes a successor of this ring. A wrong digest would block the epoch. */
static bool
value_is_valid(const struct consensus *c, const struct vote_message *m)
{
    struct ring_entries *next = ring_entries_copy(c->entries, m->changes);
    bool is_valid = next && ring_entries_digest(next) == m->value.digest &&
                    consensus_is_next(c, &m->value) && m->value.rank >= c->status.ring.rank;

    ring_entries_free(next);
    return is_valid;
}

void
consensus_ballot_receive(struct consensus *c, int voter, const struct vote_message *m, usec_t now)
{
    bool has_value = m->kind == VOTE_ACCEPT || (m->kind == VOTE_PROMISE && m->accepted != 0);

    if (m->kind < VOTE_PREPARE || m->number == 0 ||
        m->number >= c->voter.promised + RING_PLAN_JUMP_MAX ||
        (has_value && !value_is_valid(c, m))) {
        return;
    }
    ballot_yield(c, m->number, now);
    if (m->kind == VOTE_PROMISE) {
        on_promise(c, voter, m, now);
    } else if (m->kind == VOTE_ACCEPTED) {
        on_accepted(c, voter, m, now);
    } else {
        if (voter_vote(&c->voter, m)) {
            consensus_save_on_change(c, now);
        }
        c->ballot.owed |= 1u << voter;
        (void)consensus_ballot_answer(c, now);
    }
}
