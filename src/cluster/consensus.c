#include "cluster/consensus.h"
#include "base/hash.h"
#include "cluster/voter.h"

#include <assert.h>
#include <stdlib.h>

#define RETRY_MIN    (5 * USEC_PER_MSEC)   /* doubles up to LEASE_RENEW */
#define RANK_DELAY   (50 * USEC_PER_MSEC)  /* between the ballots of two voters */
#define FOUND_DELAY  (200 * USEC_PER_MSEC) /* between the attempts of two founders */
#define LOST_DELAY   (50 * USEC_PER_MSEC)  /* a later epoch with other voters may be on its way */
#define REVIEW_EVERY (10 * USEC_PER_MSEC)  /* while a change is pending */
#define DIGESTS_MAX  16u                   /* used during one epoch; more end the verification */
#define JUMP_MAX     (UINT64_C(1) << 40)
#define OWN_MAX      4u                    /* messages to this node itself */

enum ballot_state { BALLOT_NONE, BALLOT_PREPARING, BALLOT_ACCEPTING };

/* The Paxos proposer, for the next epoch. */
struct ballot {
    enum ballot_state state;
    uint64_t          number;
    unsigned          promises, clears, accepts; /* a bit for each voter */
    uint64_t          accepted;                  /* highest ballot in the promises */
    struct vote_ring  value;
    usec_t            next; /* of the next ballot; 0: none is planned */
    unsigned          tries;
};

struct consensus {
    struct consensus_config config;
    struct consensus_status status;
    uint64_t                digest;            /* of the entries in use */
    uint64_t                used[DIGESTS_MAX]; /* digests of this epoch, oldest first */
    unsigned                used_count;
    /* As the holder of a lease. */
    struct lease            lease;
    struct vote_message     asked;       /* the last question */
    uint64_t                asked_first; /* the first one with the same content */
    uint64_t                doubted;     /* the last one before a doubt */
    usec_t                  ask_at;
    unsigned                ask_tries;
    size_t                  stranger;    /* index of the last other member that was asked */
    /* As a voter. */
    struct voter            voter;
    bool                    is_settled;  /* voter_is_settled() at the last review */
    bool                    has_news;    /* since that review */
    usec_t                  review_at, remind_at;
    usec_t                  due_at;      /* since when its entries are not agreed; 0: they are. A
                                            member that lags for long loses its lease */
    struct ballot           ballot;
    usec_t                  ringless_at; /* since when there are no voters; 0: there are */
    struct vote_message     own[OWN_MAX];
    unsigned                own_count;
};

static usec_t
earlier(usec_t a, usec_t b)
{
    return a < b ? a : b;
}

static usec_t
retry_time(unsigned tries)
{
    return tries < 6 ? RETRY_MIN << tries : LEASE_RENEW;
}

static int
self_index(const struct consensus *c)
{
    return ring_plan_voter(&c->status.ring, c->config.self.id, c->config.self.run);
}

/* -- sending ----------------------------------------------------------------------------------- */

static void
message_send(struct consensus *c, node_id to, struct vote_message m)
{
    m.ring = c->status.ring;
    if (to != c->config.self.id) {
        c->config.send(c->config.arg, to, &m);
    } else if (c->own_count < OWN_MAX) { /* else it is lost, as any datagram may be */
        c->own[c->own_count++] = m;
    }
}

static void
send_to_voters(struct consensus *c, struct vote_message m)
{
    for (unsigned i = 0; i < c->status.ring.voter_count; i++) {
        message_send(c, c->status.ring.voter[i].id, m);
    }
}

static bool
member_is_other(const struct consensus *c, const struct plan_member *m)
{
    return m->state == PLAN_LIVE && m->id != c->config.self.id;
}

static void
send_news_to_all(struct consensus *c)
{
    for (size_t i = 0; i < c->voter.members.count; i++) {
        if (member_is_other(c, &c->voter.members.at[i])) {
            message_send(c, c->voter.members.at[i].id, (struct vote_message){ .kind = VOTE_NEWS });
        }
    }
}

/* -- epochs ------------------------------------------------------------------------------------ */

void
consensus_doubt(struct consensus *c)
{
    c->status.doubts += c->status.is_verified;
    c->status.is_verified = false;
    c->doubted = c->lease.asked;
}

void
consensus_drop_lease(struct consensus *c)
{
    c->status.lease_until = c->lease.until = 0;
    lease_close_questions(&c->lease);
    c->ask_at = 0;
}

static enum voter_entries
entries_of(const struct consensus *c, const struct vote_ring *r)
{
    if (r->digest != 0 && r->digest == c->digest) {
        return VOTER_ENTRIES_CURRENT;
    }
    for (unsigned i = 0; r->digest != 0 && i < c->used_count; i++) {
        if (c->used[i] == r->digest) {
            return VOTER_ENTRIES_PAST;
        }
    }
    return VOTER_ENTRIES_UNKNOWN;
}

static void
ring_adopt(struct consensus *c, const struct vote_ring *r, usec_t now)
{
    struct consensus_status *s = &c->status;
    bool is_same_series = ring_plan_is_same_series(r, &s->ring);
    bool is_next = is_same_series && r->epoch == s->ring.epoch + 1;
    enum voter_entries entries = entries_of(c, r);

    voter_next_epoch(&c->voter, entries, !is_next || !ring_plan_has_same_voters(r, &s->ring), now);
    if (!is_next || entries == VOTER_ENTRIES_UNKNOWN) {
        consensus_doubt(c); /* writes may have been acknowledged without this node */
    }
    if (!is_same_series) {
        consensus_drop_lease(c);
    }
    lease_close_questions(&c->lease);
    s->ring = *r;
    s->is_agreed = entries == VOTER_ENTRIES_CURRENT;
    s->has_lost_votes = ring_plan_votes_are_lost(r, c->voter.members);
    c->used[0] = c->digest;
    c->used_count = 1;
    c->ballot = (struct ballot){ .state = BALLOT_NONE };
    c->is_settled = false;
    c->has_news = true;
    c->review_at = c->due_at = c->ringless_at = 0;
    c->remind_at = now + RANK_DELAY;
}

err_t
consensus_set_members(struct consensus *c, struct plan_members all, uint64_t digest)
{
    const struct plan_member *self = ring_plan_find(all, c->config.self.id);
    err_t e = voter_set_members(&c->voter, all);

    if (e) {
        return e;
    }
    if (digest != c->digest) {
        c->digest = digest;
        c->status.is_agreed = c->status.is_settled = false;
        if (c->used_count < DIGESTS_MAX) {
            c->used[c->used_count++] = digest;
        }
    }
    if (!self || !self->serves) {
        consensus_doubt(c);
    }
    c->status.has_lost_votes = ring_plan_votes_are_lost(&c->status.ring, all);
    c->is_settled = false;
    c->has_news = true;
    return ERR_OK;
}

/* Returns how many members would found a ring before this one, or -1 if it does not. Of two nodes
 * each takes itself for the majority, so one that is alone yields to an absent one before it. */
static int
founder_rank(const struct consensus *c)
{
    const struct plan_member *self = ring_plan_find(c->voter.members, c->config.self.id);
    bool is_alone = true, yields = false;
    int rank = 0;

    for (size_t i = 0; self && i < c->voter.members.count; i++) {
        const struct plan_member *m = &c->voter.members.at[i];

        is_alone &= !member_is_other(c, m);
        yields |= m < self && m->state == PLAN_ABSENT;
        rank += m < self && m->state == PLAN_LIVE && m->serves && rank < VOTERS_MAX;
    }
    return self && self->serves && !(is_alone && yields) ? rank : -1;
}

/* Starts a series of epochs if there are no voters. The first epoch names no entries, so no node
 * serves before all have joined the series or their old leases have ended. */
static usec_t
found_step(struct consensus *c, bool may_found, usec_t now)
{
    struct vote_ring first = { .generation = c->status.ring.generation + 1,
                               .voter_count = 1,
                               .voter = { c->config.self } };
    int rank = c->status.has_lost_votes && may_found ? founder_rank(c) : -1;
    usec_t at;

    if (rank < 0 || first.generation >= VOTE_NUMBER_MAX) {
        c->ringless_at = 0;
        return INT64_MAX;
    }
    c->ringless_at = c->ringless_at != 0 ? c->ringless_at : now;
    at = c->ringless_at + rank * FOUND_DELAY + (first.generation > 1 ? LOST_DELAY : 0);
    if (now < at) {
        return at;
    }
    first.founded = (uint64_t)(now / USEC_PER_MSEC) << 20 |
                    (hash_bytes(&c->config.self, sizeof c->config.self) & 0xfffff);
    first = ring_plan_next(&first, c->voter.members, 0);
    ring_adopt(c, &first, now);
    send_news_to_all(c);
    return INT64_MAX;
}

/* -- this node's lease ------------------------------------------------------------------------- */

/* Asks one more member, which may know of later voters. */
static void
ask_stranger(struct consensus *c)
{
    struct plan_members all = c->voter.members;

    for (size_t i = 0; i < all.count; i++) {
        const struct plan_member *m = &all.at[++c->stranger % all.count];

        if (member_is_other(c, m) && ring_plan_voter(&c->status.ring, m->id, m->run) < 0) {
            message_send(c, m->id, c->asked);
            return;
        }
    }
}

/* Asks for a lease: at once if there is something new to report, else in time to renew it. */
static usec_t
ask_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    const struct consensus_status *s = &c->status;
    const struct plan_member *self = ring_plan_find(c->voter.members, c->config.self.id);
    bool is_late = !s->is_agreed && c->digest == s->ring.digest;
    struct vote_message m = { .kind = VOTE_ASK,
                              .flags = (uint8_t)((report->is_settled ? VOTE_SETTLED : 0) |
                                                 (is_late ? VOTE_WANTS_EPOCH : 0)),
                              .digest = report->is_applied ? c->digest : 0,
                              .ring = s->ring };
    bool is_new = m.flags != c->asked.flags || (m.digest != c->asked.digest && m.digest != 0) ||
                  ring_plan_order(&m.ring, &c->asked.ring) != 0;
    bool is_urgent = c->lease.won < c->asked_first || (self && self->serves && !s->is_verified);
    usec_t at = c->ask_at + (is_urgent ? retry_time(c->ask_tries) : LEASE_RENEW);

    if (!is_new && now < at) {
        return at;
    }
    m.number = lease_ask(&c->lease, now);
    c->asked = m;
    c->asked_first = is_new ? m.number : c->asked_first;
    c->ask_tries = is_new ? 0 : c->ask_tries + (c->ask_tries < UINT8_MAX);
    c->ask_at = now;
    send_to_voters(c, m);
    if (now >= s->lease_until || s->has_lost_votes) {
        ask_stranger(c);
    }
    return now + (is_new || is_urgent ? retry_time(c->ask_tries) : LEASE_RENEW);
}

static void
on_grant(struct consensus *c, int voter, const struct vote_message *m)
{
    const struct plan_member *self = ring_plan_find(c->voter.members, c->config.self.id);
    struct consensus_status *s = &c->status;

    if (!lease_granted(&c->lease, &s->ring, voter, m->number)) {
        return;
    }
    s->lease_until = c->lease.until;
    if ((m->flags & VOTE_SETTLED) != 0 && s->is_agreed) {
        s->is_settled = true;
        s->is_verified |= m->number > c->doubted && self && self->serves;
    }
}

/* -- as a voter -------------------------------------------------------------------------------- */

static void
on_ask(struct consensus *c, struct vote_voter from, const struct vote_message *m, usec_t now)
{
    bool is_current = ring_plan_order(&m->ring, &c->status.ring) == 0;
    enum voter_report report = voter_report(&c->voter, from, m, is_current, now);

    if (report == VOTER_IGNORED || self_index(c) < 0) {
        return;
    }
    c->is_settled &= report != VOTER_NEWS;
    c->has_news |= !c->is_settled || report != VOTER_SAME;
    bool lags = c->due_at != 0 && now - c->due_at > LEASE_TIME && m->digest != c->digest;
    if (is_current && !lags && voter_grant(&c->voter, from.id, now)) {
        message_send(c, from.id, (struct vote_message){ .kind = VOTE_GRANT,
                                                        .flags = c->is_settled ? VOTE_SETTLED : 0,
                                                        .number = m->number });
    }
}

/* Returns how many live voters propose before this one. */
static int
proposer_rank(const struct consensus *c)
{
    int rank = 0;

    for (int i = self_index(c); i-- > 0;) {
        const struct vote_voter *v = &c->status.ring.voter[i];
        const struct plan_member *m = ring_plan_find(c->voter.members, v->id);

        rank += m && m->state == PLAN_LIVE && m->run == v->run;
    }
    return rank;
}

static void
ballot_begin(struct consensus *c, const struct vote_ring *next, usec_t now)
{
    struct ballot *b = &c->ballot;
    uint64_t highest = b->number > c->voter.promised ? b->number : c->voter.promised;

    /* The pause outgrows any round trip that allows a lease. */
    *b = (struct ballot){ .state = BALLOT_PREPARING,
                          .number = (highest / 8 + 1) * 8 + (uint64_t)self_index(c),
                          .value = *next,
                          .next = now + 4 * retry_time(b->tries) + proposer_rank(c) * RANK_DELAY,
                          .tries = b->tries + (b->tries < UINT8_MAX) };
    send_to_voters(
        c, (struct vote_message){ .kind = VOTE_PREPARE, .number = b->number, .digest = c->digest });
}

/* True if no lease conflicts with this node's entries. Reminds the holders of those that do. */
static bool
leases_are_clear(struct consensus *c, usec_t now)
{
    bool is_clear = true, reminds = now >= c->remind_at && proposer_rank(c) == 0;

    for (size_t i = 0; i < c->voter.members.count; i++) {
        const struct plan_member *m = &c->voter.members.at[i];
        bool conflicts = voter_conflicts(&c->voter, i, c->digest, now);

        if (reminds && member_is_other(c, m) && (conflicts || !c->voter.peer[i].is_current)) {
            message_send(c, m->id, (struct vote_message){ .kind = VOTE_NEWS });
        }
        is_clear &= !conflicts;
    }
    c->remind_at = reminds ? now + LEASE_RENEW : c->remind_at;
    return is_clear;
}

/* Proposes the next ring if one is due. Returns true while that is so. */
static bool
review(struct consensus *c, usec_t now)
{
    const struct vote_ring *r = &c->status.ring;
    struct vote_ring next = ring_plan_next(r, c->voter.members, c->digest);
    bool is_due = next.digest != r->digest || !ring_plan_has_same_voters(&next, r) ||
                  c->voter.promised != 0 || voter_is_asked_for_epoch(&c->voter);
    bool is_clear = leases_are_clear(c, now);

    c->due_at = next.digest == r->digest ? 0 : c->due_at != 0 ? c->due_at : now;
    c->is_settled = voter_is_settled(&c->voter, r->digest);
    if (!is_due || (!is_clear && c->voter.promised == 0) || next.epoch >= VOTE_NUMBER_MAX) {
        c->ballot.next = 0;
        return is_due;
    }
    if (c->ballot.next == 0) {
        c->ballot.next = now + proposer_rank(c) * RANK_DELAY;
    }
    if (now >= c->ballot.next) {
        ballot_begin(c, &next, now);
    }
    return true;
}

/* A review reads all members, so a large cluster gets at most one for many reports. */
static usec_t
voter_step(struct consensus *c, usec_t now)
{
    if (self_index(c) < 0 || !c->has_news) {
        return INT64_MAX;
    }
    if (now < c->review_at) {
        return c->review_at;
    }
    c->has_news = review(c, now);
    c->review_at = now + 2 * (usec_t)c->voter.members.count;
    return c->has_news ? now + REVIEW_EVERY : INT64_MAX;
}

static void
on_promise(struct consensus *c, int voter, const struct vote_message *m)
{
    struct ballot *b = &c->ballot;

    if (b->state != BALLOT_PREPARING || m->number != b->number) {
        return;
    }
    b->promises |= 1u << voter;
    b->clears |= (unsigned)((m->flags & VOTE_CLEAR) != 0) << voter;
    if (m->accepted > b->accepted) {
        b->accepted = m->accepted;
        b->value = m->value;
    }
    /* An accepted value was clear for a majority, which has granted nothing since. */
    if (ring_plan_is_majority(&c->status.ring, b->accepted != 0 ? b->promises : b->clears)) {
        b->state = BALLOT_ACCEPTING;
        send_to_voters(c, (struct vote_message){
                              .kind = VOTE_ACCEPT, .number = b->number, .value = b->value });
    }
}

static void
on_accepted(struct consensus *c, int voter, const struct vote_message *m, usec_t now)
{
    struct ballot *b = &c->ballot;
    struct vote_ring decided = b->value;

    if (b->state != BALLOT_ACCEPTING || m->number != b->number) {
        return;
    }
    b->accepts |= 1u << voter;
    if (ring_plan_is_majority(&c->status.ring, b->accepts)) {
        ring_adopt(c, &decided, now);
        send_news_to_all(c);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

/* Handles a message of this epoch from the voter with that index. */
static void
on_vote(struct consensus *c, int voter, const struct vote_message *m, usec_t now)
{
    const struct vote_ring *r = &c->status.ring;
    node_id from = r->voter[voter].id;
    bool has_value = ring_plan_is_same_series(&m->value, r) && m->value.epoch == r->epoch + 1;
    struct vote_message answer;

    if (m->kind == VOTE_GRANT) {
        on_grant(c, voter, m);
    } else if (self_index(c) < 0) {
        return;
    } else if (m->kind == VOTE_PROMISE && (m->accepted == 0 || has_value)) {
        on_promise(c, voter, m);
    } else if (m->kind == VOTE_ACCEPTED) {
        on_accepted(c, voter, m, now);
    } else if ((m->kind == VOTE_PREPARE && voter_on_prepare(&c->voter, m, now, &answer)) ||
               (m->kind == VOTE_ACCEPT && has_value && voter_on_accept(&c->voter, m, &answer))) {
        message_send(c, from, answer);
        c->has_news = true;
        if (from != c->config.self.id) { /* the other proposer gets time to finish */
            c->ballot.next =
                now + 4 * retry_time(c->ballot.tries) + (1 + proposer_rank(c)) * RANK_DELAY;
        }
    }
}

/* False for numbers so high that few would be left for later generations, epochs or ballots. */
static bool
message_is_plausible(const struct consensus *c, const struct vote_message *m)
{
    return m->ring.generation < c->status.ring.generation + JUMP_MAX &&
           m->ring.epoch < c->status.ring.epoch + JUMP_MAX &&
           (m->kind < VOTE_PREPARE || m->number < c->voter.promised + JUMP_MAX);
}

void
consensus_receive(struct consensus *c, struct vote_voter from, const struct vote_message *m,
                  usec_t now)
{
    int order = ring_plan_order(&m->ring, &c->status.ring), voter;

    if (!message_is_plausible(c, m)) {
        return;
    }
    if (order > 0) {
        ring_adopt(c, &m->ring, now);
    } else if (order < 0) {
        message_send(c, from.id, (struct vote_message){ .kind = VOTE_NEWS });
    } else if (m->kind == VOTE_NEWS && now - c->ask_at > RANK_DELAY) {
        c->ask_at = 0;
    }
    voter = ring_plan_voter(&c->status.ring, from.id, from.run);
    if (m->kind == VOTE_ASK) {
        on_ask(c, from, m, now);
    } else if (order >= 0 && voter >= 0 && m->kind != VOTE_NEWS) {
        on_vote(c, voter, m, now);
    }
}

usec_t
consensus_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    usec_t at;

    do {
        while (c->own_count > 0) {
            struct vote_message m = c->own[--c->own_count];

            consensus_receive(c, c->config.self, &m, now);
        }
        at = found_step(c, report->may_found, now);
        at = earlier(at, ask_step(c, report, now));
        at = c->own_count > 0 ? at : earlier(at, voter_step(c, now));
    } while (c->own_count > 0);
    assert(at > now);
    return at;
}

const struct consensus_status *
consensus_status(const struct consensus *c)
{
    return &c->status;
}

struct consensus *
consensus_new(const struct consensus_config *config, usec_t now)
{
    struct consensus *c = calloc(1, sizeof *c);

    if (c) {
        c->config = *config;
        c->status.has_lost_votes = true;
        c->ask_at = now - LEASE_RENEW;
        lease_init(&c->lease, config->self.run);
    }
    return c;
}

void
consensus_free(struct consensus *c)
{
    if (c) {
        voter_fini(&c->voter);
        free(c);
    }
}
