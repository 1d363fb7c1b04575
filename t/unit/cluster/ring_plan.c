/*
 * ring_plan.c - tests the choice of voters, and how their votes are counted.
 */
#include "cluster/ring_plan.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static struct plan_member member[16];

/* A letter for each member, with ids from 1: l is live, s stopping, a absent, e ended, r restarted,
 * and - has no place. */
static struct plan_members
members_of(const char *states, const char *zones)
{
    size_t count = strlen(states);

    for (size_t i = 0; i < count; i++) {
        char c = states[i];

        member[i] = (struct plan_member){
            .id = i + 1,
            .run = c == 'r' ? 2 : 1,
            .zone = zones ? (uint64_t)zones[i] : 0,
            .state = c == 'a' ? PLAN_ABSENT : c == 'e' ? PLAN_ENDED : PLAN_LIVE,
            .is_placed = c != '-',
            .is_stopping = c == 's',
        };
    }
    return (struct plan_members){ member, count };
}

/* A digit for each voter. */
static struct vote_ring
ring_of(const char *voters)
{
    struct vote_ring r = { .generation = 1, .epoch = 7, .voter_count = (uint8_t)strlen(voters) };

    for (size_t i = 0; voters[i] != '\0'; i++) {
        r.voter[i] = (struct vote_voter){ .id = (uint64_t)(voters[i] - '0'), .run = 1 };
    }
    return r;
}

Test(ring_plan, next_voters_are_running_spread_over_zones_and_stable)
{
    static const struct {
        const char *states, *zones, *before, *after, *why;
    } row[] = {
        { "lll", NULL, "1", "123", "all vote in a small cluster" },
        { "lllllll", NULL, "1", "12345", "at most five, low ids first" },
        { "lllllll", NULL, "34567", "34567", "voters stay" },
        { "lalllll", NULL, "12345", "13456", "an absent one is replaced" },
        { "sllllll", NULL, "12345", "23456", "so is one that stops" },
        { "llaal", NULL, "12345", "12345", "without a replacement it keeps its vote" },
        { "l-ll", NULL, "123", "134", "a node without a place has none" },
        { "llllllll", "aaaaabbc", "12345", "12678", "no zone has a majority" },
        { "aaall", NULL, "45", "45", "voters that could decide nothing are not chosen" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct vote_ring before = ring_of(row[i].before), after = ring_of(row[i].after);
        struct plan_members all = members_of(row[i].states, row[i].zones);
        struct vote_ring next = ring_plan_next(&before, all, 99);
        struct vote_ring again = ring_plan_next(&next, all, 99);

        cr_expect(ring_plan_has_same_voters(&next, &after), "%s", row[i].why);
        cr_expect(ring_plan_has_same_voters(&again, &after), "%s: twice", row[i].why);
        cr_expect(next.epoch == 8 && next.digest == 99);
    }
}

Test(ring_plan, any_two_majorities_share_a_voter)
{
    static const char *const voters[] = { "1", "12", "123", "1234", "12345" };

    for (size_t i = 0; i < sizeof voters / sizeof *voters; i++) {
        struct vote_ring r = ring_of(voters[i]);
        unsigned all = (1u << r.voter_count) - 1;

        for (unsigned side = 0; side <= all; side++) {
            cr_expect(ring_plan_is_majority(&r, side) != ring_plan_is_majority(&r, all & ~side),
                      "one side of %x has it, among %s", side, voters[i]);
        }
    }
}

Test(ring_plan, votes_are_lost_only_with_processes_known_to_have_ended)
{
    static const struct {
        const char *states;
        bool        are_lost;
    } row[] = { { "lll", false }, { "lle", false }, { "laa", false }, { "lea", false },
                { "l", false },   { "lee", true },  { "lre", true },  { "rrr", true } };
    struct vote_ring r = ring_of("123");

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(int, ring_plan_votes_are_lost(&r, members_of(row[i].states, NULL)),
                     row[i].are_lost), "%s", row[i].states);
    }
}

Test(ring_plan, later_generation_then_older_series_then_higher_epoch_stays)
{
    static const struct vote_ring rising[] = {
        { .generation = 0 },
        { .generation = 1, .founded = 9, .epoch = 50 },
        { .generation = 1, .founded = 5, .epoch = 1 },
        { .generation = 1, .founded = 5, .epoch = 2 },
        { .generation = 2, .founded = 20, .epoch = 1 },
    };

    for (int a = 0; a < 5; a++) {
        for (int b = 0; b < 5; b++) {
            cr_expect(eq(int, ring_plan_order(&rising[a], &rising[b]), (a > b) - (a < b)));
        }
    }
}
