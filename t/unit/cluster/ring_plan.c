/*
 * ring_plan.c - tests the choice of voters, and how their votes are counted.
 */
#include "cluster/ring_plan.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static struct plan_member member[16];

/* A letter for each member, with ids from 1: l is live, s stopping, a absent, e ended, r restarted,
 * w a witness, o of an old release, x retired, and - has no place. */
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
            .state = c == 'a' ? PLAN_ABSENT : c == 'e' || c == 'x' ? PLAN_ENDED : PLAN_LIVE,
            .is_placed = c != '-',
            .is_retired = c == 'x',
            .is_stopping = c == 's',
            .is_witness = c == 'w',
            .is_old = c == 'o',
        };
    }
    return (struct plan_members){ member, count };
}

/* The caller frees the result with ring_entries_free(). */
static struct ring_entries *
entries_of(struct plan_members all)
{
    struct ring_entries *entries = ring_entries_new();

    for (size_t i = 0; i < all.count; i++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER,
                                 .node = all.at[i].id,
                                 .weight = !all.at[i].is_witness,
                                 .state = all.at[i].is_placed ? RING_UP : RING_JOINING };

        cr_assert(ring_entries_merge(entries, &op));
    }
    return entries;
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
        { "lell", NULL, "1234", "1234", "so does a stopped one that may return with its votes" },
        { "lxll", NULL, "1234", "134", "but none that has ended with them" },
        { "l-ll", NULL, "123", "134", "a node without a place has none" },
        { "llllllll", "aaaaabbc", "12345", "12678", "no zone has a majority" },
        { "llllllw", "aaabbbc", "12345", "12457", "a witness that joins later gets a vote" },
        { "lllll", "aaabc", "12345", "145", "five voters would give one zone the majority" },
        { "llll", "aabc", "1234", "134", "so would four, by the first of them" },
        { "llllll", "aaabcb", "145", "12456", "five vote again when the zones allow it" },
        { "alllw", "aabbc", "12345", "235", "an absent voter would make a zone critical" },
        { "llll", "aabb", "1234", "1234", "fewer voters do not help two zones" },
        { "wl", "ca", "2", "2", "a witness alone is never a majority" },
        { "wwll", "cdab", "34", "134", "nor are two" },
        { "olllw", "aabbc", "1234", "1234", "an old voter would remove the witness again" },
        { "ollll", "aaabc", "12345", "12345", "it would also add voters again" },
        { "aaall", NULL, "45", "45", "voters that could decide nothing are not chosen" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct vote_ring before = ring_of(row[i].before), after = ring_of(row[i].after);
        struct plan_members all = members_of(row[i].states, row[i].zones);
        struct ring_entries *entries = entries_of(all);
        struct vote_ring next = ring_plan_next(&before, all, entries);
        struct vote_ring again = ring_plan_next(&next, all, entries);

        cr_expect(ring_plan_has_same_voters(&next, &after), "%s", row[i].why);
        cr_expect(ring_plan_has_same_voters(&again, &after), "%s: twice", row[i].why);
        cr_expect(next.epoch == 8 && next.digest == ring_entries_digest(entries));
        cr_expect(eq(sz, next.rank, all.count - (strchr(row[i].states, '-') != NULL)));
        ring_entries_free(entries);
    }
}

Test(ring_plan, owners_change_only_in_an_epoch_without_other_changes)
{
    struct ring_entries *entries = entries_of(members_of("lll--", NULL));
    struct ring_entry join = { .kind = RING_ENTRY_MEMBER, .node = 4, .stamp = 1 };
    struct ring_entry removal = { .kind = RING_ENTRY_REMOVED, .node = 2, .stamp = 1 };
    struct ring_entry failover = { .kind = RING_ENTRY_MEMBER, .node = 1, .stamp = 1,
                                   .state = RING_SYNCING };
    struct ring_changes next = { .count = 0 };

    ring_plan_request(&next, entries, &join);
    ring_plan_request(&next, entries, &removal);
    cr_expect(eq(uint, next.count, 2));
    ring_plan_request(&next, entries, &failover);
    ring_plan_request(&next, entries, &join);
    cr_expect(next.count == 1 && next.at[0].node == 1, "the failover comes first");
    ring_entries_free(entries);
}

Test(ring_plan, demotion_is_alone_in_its_epoch)
{
    struct ring_entries *entries = entries_of(members_of("lllll", NULL));
    struct ring_entry op[3];
    struct ring_changes next = { .count = 0 };

    for (node_id i = 0; i < 3; i++) {
        op[i] = (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .node = i + 1, .stamp = 1,
                                     .state = RING_SYNCING, .proposer = i < 2 ? ~(i + 1) : i + 1 };
    }
    ring_plan_request(&next, entries, &op[0]);
    ring_plan_request(&next, entries, &op[1]);
    cr_expect(next.count == 1 && next.at[0].node == 1, "a second one waits");
    ring_plan_request(&next, entries, &op[2]);
    ring_plan_request(&next, entries, &op[0]);
    cr_expect(next.count == 1 && next.at[0].node == 3, "a failover comes first");
    ring_entries_free(entries);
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

Test(ring_plan, larger_then_older_cluster_then_later_generation_then_older_series_stays)
{
    static const struct vote_ring rising[] = {
        { .generation = 0 },
        { .cluster = 3, .generation = 8, .founded = 9, .epoch = 90 },
        { .generation = 1, .founded = 9, .epoch = 50 },
        { .generation = 1, .founded = 5, .epoch = 1 },
        { .generation = 1, .founded = 5, .epoch = 2 },
        { .generation = 2, .founded = 20, .epoch = 1 },
        { .rank = 1, .generation = 1, .founded = 5, .epoch = 3 },
        { .rank = 2, .cluster = 30, .generation = 1, .founded = 30, .epoch = 1 },
    };

    for (int a = 0; a < 8; a++) {
        for (int b = 0; b < 8; b++) {
            cr_expect(eq(int, ring_plan_order(&rising[a], &rising[b]), (a > b) - (a < b)));
        }
    }
}
