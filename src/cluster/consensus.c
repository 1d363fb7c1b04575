#include "base/hash.h"
#include "cluster/consensus_impl.h"

#include <assert.h>
#include <stdlib.h>

#define FOUNDER_MASK ((UINT64_C(1) << CONSENSUS_FOUNDER_BITS) - 1)

#define REQUEST_LASTS (200 * USEC_PER_MSEC) /* at a voter; the requester repeats it */
#define FOUND_DELAY   (200 * USEC_PER_MSEC) /* between the attempts of two founders */
#define LOST_DELAY    (20 * USEC_PER_MSEC)  /* for the answers of nodes with a later epoch */
#define FETCH_TIME    (500 * USEC_PER_MSEC)
#define NEWS_BATCH    64u /* datagrams in a millisecond */
#define NEWS_LEAD     ((usec_t)10) /* usec per member, for a changed node to build its view */

/* -- sending ----------------------------------------------------------------------------------- */

void
consensus_send(struct consensus *c, node_id to, struct vote_message m)
{
    m.ring = c->status.ring;
    if (to != c->config.self.id) {
        c->config.send(c->config.arg, to, &m);
    } else if (c->own_count < CONSENSUS_OWN_MAX) { /* else it is lost, as any datagram may be */
        struct own_message *own = &c->own[c->own_count++];

        own->message = m;
        own->changes.count = 0;
        if (m.changes) {
            own->changes = *m.changes;
        }
    }
}

void
consensus_send_to_voters(struct consensus *c, struct vote_message m)
{
    for (unsigned i = 0; i < c->status.ring.voter_count; i++) {
        consensus_send(c, c->status.ring.voter[i].id, m);
    }
}

struct vote_message
consensus_news(const struct consensus *c)
{
    return (struct vote_message){ .kind = VOTE_NEWS,
                                  .flags = c->holder.was_clear ? VOTE_CLEAR : 0,
                                  .ring = c->status.ring,
                                  .changes = &c->last };
}

void
consensus_announce(struct consensus *c, usec_t now)
{
    c->news_left = c->voter.members.count;
    c->news_at = 0;
    for (unsigned i = 0; i < c->last.count; i++) {
        const struct plan_member *m = ring_plan_find(c->voter.members, c->last.at[i].node);

        if (m && consensus_is_other(c, m)) {
            consensus_send(c, m->id, consensus_news(c));
            c->news_at = c->news_left > NEWS_BATCH ? now + NEWS_LEAD * (usec_t)c->news_left : 0;
        }
    }
}

/* Sends the news in batches: keys may wait for this node's answer to a ring barrier. */
static usec_t
news_step(struct consensus *c, usec_t now)
{
    for (unsigned sent = 0; now >= c->news_at && c->news_left > 0; sent++) {
        size_t i = --c->news_left;
        const struct plan_member *m = i < c->voter.members.count ? &c->voter.members.at[i] : NULL;

        if (m && consensus_is_other(c, m) && !ring_changes_find(&c->last, m->id)) {
            consensus_send(c, m->id, consensus_news(c));
        }
        c->news_at = sent + 1 == NEWS_BATCH ? now + USEC_PER_MSEC : c->news_at;
    }
    return c->news_left > 0 ? c->news_at : INT64_MAX;
}

/* -- epochs ------------------------------------------------------------------------------------ */

static void
voters_count(struct consensus *c)
{
    c->status.has_majority = ring_plan_has_majority(&c->status.ring, c->voter.members);
    c->status.has_lost_votes = ring_plan_votes_are_lost(&c->status.ring, c->voter.members);
    c->checks_voters = true;
}

void
consensus_adopt(struct consensus *c, struct vote_ring r, struct ring_entries *entries,
                const struct ring_changes *changes, usec_t now)
{
    struct consensus_status *s = &c->status;

    c->last = changes ? *changes : (struct ring_changes){ .count = 0 };
    consensus_lease_on_ring(c, &r, consensus_is_next(c, &r), now);
    if (r.digest != s->ring.digest) {
        c->requests.count = 0;
    }
    if (r.cluster != s->ring.cluster) {
        c->rank_min = 0;
    }
    if (!ring_plan_is_same_series(&r, &s->ring)) {
        consensus_save_on_change(c, now);
    }
    ring_entries_free(c->entries);
    s->entries = c->entries = entries;
    s->ring = r;
    s->is_founding = false;
    c->ballot = (struct ballot){ .state = BALLOT_NONE };
    c->sent.count = 0;
    c->ringless_at = c->behind_until = 0;
    voters_count(c);
}

bool
consensus_follow(struct consensus *c, const struct vote_ring *r, const struct ring_changes *changes,
                 usec_t now)
{
    struct ring_entries *entries = ring_entries_copy(c->entries, changes);

    if (!entries || ring_entries_digest(entries) != r->digest) {
        ring_entries_free(entries);
        return false;
    }
    consensus_adopt(c, *r, entries, changes, now);
    return true;
}

void
consensus_learn(struct consensus *c, const struct vote_ring *r, const struct ring_entries *entries,
                usec_t now)
{
    struct ring_entries *copy;

    if (ring_plan_is_plausible(r, &c->status.ring) && ring_plan_order(r, &c->status.ring) > 0 &&
        ring_entries_digest(entries) == r->digest &&
        (copy = ring_entries_copy(entries, NULL)) != NULL) {
        consensus_adopt(c, *r, copy, NULL, now);
    }
}

bool
consensus_outrank(struct consensus *c, const struct vote_ring *r)
{
    if (!c->status.has_majority || r->rank >= CLUSTER_MEMBERS_MAX) {
        return false;
    }
    c->rank_min = r->rank < c->rank_min ? c->rank_min : r->rank + 1;
    return true;
}

/* Tries to reach the later ring of a message. Returns false if that takes another exchange. */
static bool
ring_catch_up(struct consensus *c, node_id from, const struct vote_message *m, usec_t now)
{
    bool is_accepted = c->voter.accepted != 0 && c->voter.value.digest == m->ring.digest;
    const struct ring_changes *changes = is_accepted            ? &c->voter.changes
                                         : m->kind == VOTE_NEWS ? m->changes
                                                                : NULL;

    if (m->kind == VOTE_NEWS && (m->flags & VOTE_CLEAR) != 0 && consensus_is_next(c, &m->ring)) {
        c->holder.is_clear = true; /* the sender has learned that before this node */
    }
    if (consensus_follow(c, &m->ring, changes, now)) {
        return true;
    }
    c->behind_until = now + FETCH_TIME;
    if (m->kind == VOTE_NEWS) {
        c->config.fetch(c->config.arg, from);
    } else {
        consensus_send(c, from, (struct vote_message){ .kind = VOTE_NEWS });
    }
    return false;
}

err_t
consensus_set_members(struct consensus *c, struct plan_members all, uint64_t digest)
{
    err_t e = voter_set_members(&c->voter, all);

    if (e) {
        return e;
    }
    c->digest = digest;
    voters_count(c);
    consensus_lease_on_members(c);
    return ERR_OK;
}

/* -- a new series ------------------------------------------------------------------------------ */

/* Returns the low bits of vote_ring.founded, which tell founders of the same millisecond apart. */
static uint64_t
founder_mark(const struct consensus *c)
{
    return hash_bytes(&c->config.self, sizeof c->config.self) & FOUNDER_MASK;
}

bool
consensus_is_founder(const struct consensus *c, uint64_t cluster)
{
    return (cluster & FOUNDER_MASK) == founder_mark(c);
}

bool
consensus_found(struct consensus *c, const struct vote_ring *after,
                const struct ring_entries *entries, usec_t now)
{
    struct ring_entries *copy = ring_entries_copy(entries, NULL);
    struct vote_ring first = *after;

    if (!copy || first.generation + 1 >= VOTE_NUMBER_MAX || first.epoch + 1 >= VOTE_NUMBER_MAX) {
        ring_entries_free(copy);
        return false;
    }
    first.founded = (uint64_t)(now / USEC_PER_MSEC) << CONSENSUS_FOUNDER_BITS | founder_mark(c);
    first.cluster = first.generation++ == 0 ? first.founded : first.cluster;
    first.voter_count = 1;
    first.voter[0] = (struct vote_voter){ c->config.self.id, c->status.voter_run };
    consensus_adopt(c, ring_plan_next(&first, c->voter.members, copy), copy, NULL, now);
    consensus_announce(c, now);
    return true;
}

/* Returns how long this node waits before it founds a ring, or -1 if it founds none. Of two nodes
 * each takes itself for the majority. With leases, one that is alone yields to an absent one before
 * it. */
static usec_t
founder_delay(const struct consensus *c, bool uses_leases)
{
    const struct plan_member *self = ring_plan_find(c->voter.members, c->config.self.id);
    bool is_alone = true, yields = false;
    int rank = 0;

    if (!self || self->state != PLAN_LIVE) {
        return -1; /* it has left, so its own vote would be lost too */
    }
    for (size_t i = 0; i < c->voter.members.count; i++) {
        const struct plan_member *m = &c->voter.members.at[i];
        bool is_before = m->id < c->config.self.id;

        is_alone &= !consensus_is_other(c, m);
        yields |= is_before && m->state == PLAN_ABSENT;
        rank += is_before && m->state == PLAN_LIVE && rank < VOTERS_MAX;
    }
    if (is_alone) {
        return uses_leases && yields ? -1 : 0;
    }
    return LOST_DELAY + rank * FOUND_DELAY;
}

/* True if this series seems unable to serve quorum keys. That is no proof: before voters end, they
 * may pass their votes on to absent nodes, in epochs that this node has missed. */
static bool
series_has_ended(const struct consensus *c, const struct consensus_report *report)
{
    return c->status.has_lost_votes &&
           (report->is_restored || !ring_plan_absent_may_serve(c->entries, c->voter.members));
}

/* Starts a series of epochs if the voters cannot go on. */
static usec_t
found_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    struct consensus_status *s = &c->status;
    bool is_due = report->founds && s->ring.generation != 0 &&
                  (report->uses_leases ? series_has_ended(c, report) : !s->has_majority);
    usec_t delay = is_due ? founder_delay(c, report->uses_leases) : -1, at;

    s->is_founding = delay >= 0;
    if (delay < 0) {
        c->ringless_at = 0;
        return INT64_MAX;
    }
    if (c->ringless_at == 0 && delay < VOTERS_MAX * FOUND_DELAY) {
        consensus_announce(c, now); /* a node with a later ring answers */
    }
    c->ringless_at = c->ringless_at != 0 ? c->ringless_at : now;
    at = c->ringless_at + delay;
    at = at > c->behind_until ? at : c->behind_until;
    if (now < at) {
        return at;
    }
    (void)consensus_found(c, &s->ring, report->founds, now);
    c->behind_until = now + FOUND_DELAY; /* in case that has failed, or has not helped */
    return c->behind_until;
}

/* -- requests ---------------------------------------------------------------------------------- */

/* Sends this node's request: at once if it is new, else again after a growing pause. */
static usec_t
request_step(struct consensus *c, const struct ring_changes *request, usec_t now)
{
    if (!request || request->count == 0) {
        c->sent.count = 0;
        return INT64_MAX;
    }
    if (!ring_changes_are_same(request, &c->sent)) {
        c->sent = *request;
        c->send_tries = 0;
    } else if (now < c->send_at) {
        return c->send_at;
    }
    c->send_at = now + consensus_retry_time(c->send_tries);
    c->send_tries += c->send_tries < UINT8_MAX;
    consensus_send_to_voters(c, (struct vote_message){ .kind = VOTE_REQUEST, .changes = request });
    return c->send_at;
}

static void
on_request(struct consensus *c, const struct vote_message *m, usec_t now)
{
    if (consensus_self_index(c) < 0 || m->ring.digest != c->status.ring.digest || !m->changes) {
        return;
    }
    if (c->requests.count == 0 || now >= c->requests_until) {
        c->requests.count = 0;
        c->requests_until = now + REQUEST_LASTS;
    }
    for (unsigned i = 0; i < m->changes->count; i++) {
        ring_plan_request(&c->requests, c->entries, &m->changes->at[i]);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

void
consensus_receive(struct consensus *c, struct vote_voter from, const struct vote_message *m,
                  usec_t now)
{
    int order = ring_plan_order(&m->ring, &c->status.ring), voter;

    if (!ring_plan_is_plausible(&m->ring, &c->status.ring) ||
        (order > 0 && !ring_catch_up(c, from.id, m, now))) {
        return;
    }
    if (order < 0) {
        consensus_send(c, from.id, consensus_news(c));
    }
    voter = ring_plan_voter(&c->status.ring, from.id);
    if (m->kind == VOTE_REQUEST) {
        on_request(c, m, now);
    } else if (m->kind == VOTE_ASK || m->kind == VOTE_GRANT || m->kind == VOTE_REMIND) {
        consensus_lease_receive(c, from, m, now);
    } else if (order >= 0 && voter >= 0 && consensus_self_index(c) >= 0) {
        consensus_ballot_receive(c, voter, m, now);
    }
}

usec_t
consensus_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    uint64_t base = c->status.ring.digest;
    usec_t at;

    c->withholds = report->withholds;
    consensus_save_step(c, report, now);
    do {
        while (c->own_count > 0) {
            struct own_message own = c->own[--c->own_count];

            own.message.changes = &own.changes;
            if (ring_plan_order(&own.message.ring, &c->status.ring) == 0) {
                consensus_receive(c, c->config.self, &own.message, now);
            }
        }
        if (c->status.ring.digest != base) {
            (void)news_step(c, now);
            return now + 1; /* the report is outdated */
        }
        at = found_step(c, report, now);
        if (c->status.ring.digest == base) {
            at = num_min_i64(at, request_step(c, report->request, now));
        }
        at = num_min_i64(at, news_step(c, now));
        if (report->uses_leases) {
            at = num_min_i64(at, consensus_lease_step(c, report, now));
        }
        at = c->own_count > 0 ? at : num_min_i64(at, consensus_ballot_step(c, now));
        at = num_min_i64(at, consensus_ballot_answer(c, now));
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

    if (!c || (c->entries = ring_entries_new()) == NULL) {
        free(c);
        return NULL;
    }
    c->config = *config;
    c->status.entries = c->entries;
    c->status.has_lost_votes = true;
    c->status.voter_run = config->self.run;
    c->holder.ask_at = now - LEASE_RENEW;
    lease_init(&c->holder.lease, config->self.run);
    return c;
}

void
consensus_free(struct consensus *c)
{
    if (c) {
        voter_fini(&c->voter);
        ring_entries_free(c->entries);
        free(c);
    }
}
