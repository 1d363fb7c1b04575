#include "cluster/ring_plan.h"
#include "base/num.h"

#include <stdlib.h>
#include <string.h>

static int
member_order(const void *id, const void *member)
{
    return num_order(*(const node_id *)id, ((const struct plan_member *)member)->id);
}

const struct plan_member *
ring_plan_find(struct plan_members all, node_id id)
{
    return all.count > 0 ? bsearch(&id, all.at, all.count, sizeof *all.at, member_order) : NULL;
}

int
ring_plan_order(const struct vote_ring *a, const struct vote_ring *b)
{
    if (a->generation == 0 || b->generation == 0) {
        return num_order(a->generation, b->generation);
    }
    if (a->rank != b->rank) {
        return num_order(a->rank, b->rank);
    }
    if (a->cluster != b->cluster) {
        return num_order(b->cluster, a->cluster);
    }
    if (a->generation != b->generation) {
        return num_order(a->generation, b->generation);
    }
    return a->founded != b->founded ? num_order(b->founded, a->founded)
                                    : num_order(a->epoch, b->epoch);
}

/* -- votes ------------------------------------------------------------------------------------- */

int
ring_plan_voter(const struct vote_ring *r, node_id id)
{
    for (int i = 0; i < r->voter_count; i++) {
        if (r->voter[i].id == id) {
            return i;
        }
    }
    return -1;
}

static uint64_t
voter_run_of(const struct plan_member *m)
{
    return m->voter_run != 0 ? m->voter_run : m->run;
}

bool
ring_plan_is_voter(const struct vote_ring *r, const struct plan_member *m)
{
    int i = ring_plan_voter(r, m->id);

    return i >= 0 && r->voter[i].run == voter_run_of(m);
}

bool
ring_plan_voter_is_live(const struct vote_ring *r, unsigned i, struct plan_members all)
{
    const struct plan_member *m = i < r->voter_count ? ring_plan_find(all, r->voter[i].id) : NULL;

    return m && m->state == PLAN_LIVE && voter_run_of(m) == r->voter[i].run;
}

bool
ring_plan_has_same_voters(const struct vote_ring *a, const struct vote_ring *b)
{
    return a->voter_count == b->voter_count &&
           memcmp(a->voter, b->voter, a->voter_count * sizeof *a->voter) == 0;
}

bool
ring_plan_is_majority(const struct vote_ring *r, unsigned voters)
{
    int twice = 2 * __builtin_popcount(voters);

    return twice > r->voter_count || (twice == r->voter_count && (voters & 1) != 0);
}

bool
ring_plan_has_majority(const struct vote_ring *r, struct plan_members all)
{
    unsigned live = 0;

    for (unsigned i = 0; i < r->voter_count; i++) {
        live |= (unsigned)ring_plan_voter_is_live(r, i, all) << i;
    }
    return ring_plan_is_majority(r, live);
}

static bool
member_has_lost_votes(const struct plan_member *m, uint64_t voter_run)
{
    if (m->state == PLAN_ENDED && (m->voter_run == 0 || m->is_given_up)) {
        return true;
    }
    return m->state == PLAN_LIVE ? voter_run_of(m) != voter_run : voter_run_of(m) > voter_run;
}

bool
ring_plan_votes_are_lost(const struct vote_ring *r, struct plan_members all)
{
    unsigned left = 0;

    for (unsigned i = 0; i < r->voter_count; i++) {
        const struct plan_member *m = ring_plan_find(all, r->voter[i].id);

        left |= (unsigned)(!m || !member_has_lost_votes(m, r->voter[i].run)) << i;
    }
    return !ring_plan_is_majority(r, left);
}

bool
ring_plan_absent_may_serve(const struct ring_entries *entries, struct plan_members all)
{
    const struct ring_entry *placement = ring_entries_find(entries, 0);
    unsigned absent = 0;
    bool has_witness = false;

    for (size_t i = 0; i < all.count; i++) {
        const struct plan_member *m = &all.at[i];
        const struct ring_entry *op = ring_entries_find(entries, m->id);

        absent += m->state == PLAN_ABSENT && op && op->kind == RING_ENTRY_MEMBER && op->weight > 0;
        has_witness |= m->is_witness;
    }
    return placement && 2 * absent > (has_witness ? 1 : placement->replicas);
}

/* -- the next entries -------------------------------------------------------------------------- */

static bool
entry_owns(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER && op->state != RING_JOINING;
}

/* True if the entry makes a part of the next ring the current one. */
static bool
entry_switches(const struct ring_entries *entries, const struct ring_entry *op)
{
    return op->kind == RING_ENTRY_PLACEMENT ||
           entry_owns(op) != entry_owns(ring_entries_find(entries, op->node));
}

void
ring_plan_request(struct ring_changes *next, const struct ring_entries *entries,
                  const struct ring_entry *op)
{
    bool switches = entry_switches(entries, op);

    if (next->count > 0 && cluster_entry_is_demoted(op)) {
        return;
    }
    if (next->count > 0 && cluster_entry_is_demoted(&next->at[0])) {
        next->count = 0;
    }
    if (next->count > 0 && entry_switches(entries, &next->at[0]) != switches) {
        if (switches) {
            return;
        }
        next->count = 0;
    }
    (void)ring_changes_add(next, op);
}

/* -- the next voters --------------------------------------------------------------------------- */

struct choice {
    const struct ring_entries *entries;
    const struct plan_member  *at[VOTERS_MAX];
    unsigned                   count;
    bool                       takes_witness;
};

/* Returns how well a member would do as the next voter: higher is better, 0 is not at all. */
static unsigned
voter_score(const struct vote_ring *r, const struct choice *chosen, const struct plan_member *m)
{
    unsigned health = m->state != PLAN_LIVE ? 1 : m->is_stopping ? 2 : 3, other_zones = VOTERS_MAX;

    for (unsigned i = 0; i < chosen->count; i++) {
        if (chosen->at[i] == m) {
            return 0;
        }
        other_zones -= chosen->at[i]->zone == m->zone;
    }
    return m->is_retired ? 0 : health * 16 + other_zones * 2 + ring_plan_is_voter(r, m);
}

/* Adds the best member, keeping the order of ids. Returns false if there is none. */
static bool
choice_add(const struct vote_ring *r, struct choice *chosen, struct plan_members all)
{
    const struct plan_member *best = NULL;
    unsigned best_score = 0, at = chosen->count;

    for (size_t i = 0; i < all.count; i++) {
        unsigned score = voter_score(r, chosen, &all.at[i]);

        if (score > best_score &&
            cluster_entry_votes(ring_entries_find(chosen->entries, all.at[i].id),
                                chosen->takes_witness && all.at[i].is_witness)) {
            best = &all.at[i];
            best_score = score;
        }
    }
    if (!best) {
        return false;
    }
    for (; at > 0 && chosen->at[at - 1]->id > best->id; at--) {
        chosen->at[at] = chosen->at[at - 1];
    }
    chosen->at[at] = best;
    chosen->count++;
    chosen->takes_witness &= !best->is_witness;
    return true;
}

/* Returns the choice with the best members added, up to that count. */
static struct choice
choice_fill(const struct vote_ring *r, struct choice chosen, struct plan_members all,
            unsigned count)
{
    while (chosen.count < count && choice_add(r, &chosen, all)) {
    }
    return chosen;
}

/* True if the voters that keep running are a majority without any one zone. */
static bool
choice_survives_zones(const struct choice *chosen)
{
    const struct vote_ring r = { .voter_count = (uint8_t)chosen->count };

    for (unsigned lost = 0; lost < chosen->count; lost++) {
        unsigned left = 0;

        for (unsigned i = 0; i < chosen->count; i++) {
            const struct plan_member *m = chosen->at[i];

            if (m->state == PLAN_LIVE && !m->is_stopping && m->zone != chosen->at[lost]->zone) {
                left |= 1u << i;
            }
        }
        if (!ring_plan_is_majority(&r, left)) {
            return false;
        }
    }
    return true;
}

static struct choice
choice_make(const struct vote_ring *r, struct plan_members all, const struct ring_entries *entries)
{
    struct choice few = { .entries = entries, .takes_witness = true }, many;
    bool has_old = false;

    for (size_t i = 0; i < all.count; i++) {
        has_old |= all.at[i].is_old;
    }
    few = choice_fill(r, few, all, RING_PLAN_FEW_VOTERS);
    if (has_old || few.count < RING_PLAN_FEW_VOTERS) {
        return choice_fill(r, (struct choice){ .entries = entries }, all, VOTERS_MAX);
    }
    many = choice_fill(r, few, all, VOTERS_MAX);
    return choice_survives_zones(&few) && !choice_survives_zones(&many) ? few : many;
}

uint32_t
ring_plan_size(const struct ring_entries *entries)
{
    uint32_t size = 0;

    for (size_t i = 0; i < ring_entries_count(entries); i++) {
        size += entry_owns(ring_entries_at(entries, i));
    }
    return size;
}

struct vote_ring
ring_plan_next(const struct vote_ring *r, struct plan_members all,
               const struct ring_entries *entries)
{
    struct vote_ring next = *r;
    struct choice chosen = choice_make(r, all, entries);
    uint32_t size = ring_plan_size(entries);

    next.epoch++;
    next.digest = ring_entries_digest(entries);
    next.rank = size > r->rank ? size : r->rank;
    memset(next.voter, 0, sizeof next.voter);
    next.voter_count = (uint8_t)chosen.count;
    for (unsigned i = 0; i < chosen.count; i++) {
        next.voter[i] = (struct vote_voter){ chosen.at[i]->id, voter_run_of(chosen.at[i]) };
    }
    if (!ring_plan_has_majority(&next, all)) { /* they could not decide the epoch after it */
        next.voter_count = r->voter_count;
        memcpy(next.voter, r->voter, sizeof next.voter);
    }
    return next;
}
