#include "consensus_model.h"
#include <assert.h>
#include <stdlib.h>

#define RINGS_MAX (1u << 20)

/* Returns the shared entries with the same content; takes ownership of these. */
static const struct ring_entries *
entries_share(struct ring_entries *entries)
{
    static struct ring_entries *known[RINGS_MAX];
    static unsigned count;
    uint64_t digest;
    size_t at;

    assert(entries && count < RINGS_MAX - 1);
    digest = ring_entries_digest(entries);
    for (at = digest % RINGS_MAX; known[at]; at = (at + 1) % RINGS_MAX) {
        if (ring_entries_digest(known[at]) == digest) {
            ring_entries_free(entries);
            return known[at];
        }
    }
    count++;
    return known[at] = entries;
}

static void
ring_set(struct consensus *c, uint64_t epoch, struct ring_entries *entries)
{
    c->status.entries = entries_share(entries);
    c->status.ring = (struct vote_ring){ .generation = 1,
                                         .epoch = epoch,
                                         .digest = ring_entries_digest(c->status.entries),
                                         .voter_count = 1,
                                         .voter = { { 1, 1 } } };
}

void
consensus_model_decide(struct consensus *c, const struct ring_changes *changes)
{
    ring_set(c, c->status.ring.epoch + 1, ring_entries_copy(c->status.entries, changes));
}

struct consensus *
consensus_new(const struct consensus_config *config, usec_t now)
{
    struct consensus *c = calloc(1, sizeof *c);

    (void)config;
    (void)now;
    assert(c);
    c->status.entries = entries_share(ring_entries_new());
    c->status.has_majority = true;
    return c;
}

void
consensus_free(struct consensus *c)
{
    free(c);
}

bool
consensus_found(struct consensus *c, const struct vote_ring *after,
                const struct ring_entries *entries, usec_t now)
{
    (void)after;
    (void)now;
    ring_set(c, 1, ring_entries_copy(entries, NULL));
    return true;
}

void
consensus_learn(struct consensus *c, const struct vote_ring *r, const struct ring_entries *entries,
                usec_t now)
{
    (void)now;
    if (r->epoch > c->status.ring.epoch) {
        ring_set(c, r->epoch, ring_entries_copy(entries, NULL));
    }
}

struct vote_message
consensus_news(const struct consensus *c)
{
    return (struct vote_message){ .kind = VOTE_NEWS, .ring = c->status.ring };
}

const struct consensus_status *
consensus_status(const struct consensus *c)
{
    return &c->status;
}

/* -- without effect: there are no messages, leases or saved votes ------------------------------ */

err_t
consensus_set_members(struct consensus *c, struct plan_members all, uint64_t digest)
{
    (void)c;
    (void)all;
    (void)digest;
    return ERR_OK;
}

bool
consensus_outrank(struct consensus *c, const struct vote_ring *r)
{
    (void)c;
    (void)r;
    return false;
}

bool
consensus_is_founder(const struct consensus *c, uint64_t cluster)
{
    (void)c;
    (void)cluster;
    return false;
}

void
consensus_doubt(struct consensus *c)
{
    (void)c;
}

void
consensus_vouch(struct consensus *c)
{
    (void)c;
}

void
consensus_drop_lease(struct consensus *c)
{
    (void)c;
}

void
consensus_receive(struct consensus *c, struct vote_voter from, const struct vote_message *m,
                  usec_t now)
{
    (void)c;
    (void)from;
    (void)m;
    (void)now;
}

struct vote_message
consensus_votes(const struct consensus *c)
{
    (void)c;
    return (struct vote_message){ .kind = VOTE_NEWS };
}

void
consensus_resume(struct consensus *c, uint64_t voter_run, const struct vote_message *votes,
                 struct ring_entries *entries, usec_t now)
{
    (void)c;
    (void)voter_run;
    (void)votes;
    (void)now;
    ring_entries_free(entries);
}

void
consensus_erase_votes(struct consensus *c, usec_t now)
{
    (void)c;
    (void)now;
}

usec_t
consensus_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    (void)c;
    (void)report;
    (void)now;
    return INT64_MAX;
}
