/* Lists the policy of every arrival. */
#include "node/replication/arrival.h"

#include <criterion/criterion.h>
#include <signal.h>

static const char letter[] = {
    [STORE_WRITTEN] = 'W', [STORE_SPARE] = 'S', [STORE_KEPT] = 'K',
    [STORE_HOT] = 'H',     [STORE_MOVED] = 'M',
};

/* clang-format off */
static const struct row {
    enum arrival how;
    /* For each role: a cold key and a hot key at level one, and a key at all. '-': cannot occur. */
    const char *standings;
    bool is_bulk, is_offer;
    const char *why;
} rows[] = {
    { ARRIVAL_RESYNC,         "WWW MMK SHK SHK", true,  false, "reads move with the key" },
    { ARRIVAL_TAKEOVER,       "WWW MMK SHK SHK", true,  false, "ranks like a resync" },
    { ARRIVAL_FETCH,          "WWW MMK SHK SHK", false, false, "the key has just been used" },
    { ARRIVAL_WRITE,          "WWW WWW SHK WWW", false, false, "old releases serve no fetch" },
    { ARRIVAL_RELAY,          "WWW WWW SHK WWW", true,  false, "must not use up the window" },
    { ARRIVAL_OFFER,          "--- MMM --- ---", true,  true,  "no client has written it" },
    { ARRIVAL_REPEATED_OFFER, "--- WWW --- ---", true,  true,  "stays until the next offer" },
    { ARRIVAL_SPARE_OFFER,    "--- SSS --- ---", true,  true,  "a full store declines it" },
};
/* clang-format on */

#define ROW_COUNT (sizeof rows / sizeof rows[0])

static struct store_record
arrive(enum arrival how, struct arrival_receiver to, struct store_record r)
{
    r.as_of = 7;
    arrival_set_policy(how, to, &r);
    return r;
}

static void
cell_expect(const struct row *row, enum copy_role role, unsigned column)
{
    struct arrival_receiver to = { .role = role, .keeps_copies = column == 2 };
    char want = row->standings[4 * role + column];

    if (want == '-') {
        return;
    }
    struct store_record r =
        arrive(row->how, to, (struct store_record){ .frequency = column ? RECORD_HEAT_MAX : 0 });
    struct store_record gone = arrive(row->how, to, (struct store_record){ .tombstone = true });

    cr_expect_eq(letter[r.standing], want, "%s: role %d, column %u", row->why, role, column);
    cr_expect_eq(r.is_bulk, row->is_bulk, "%s", row->why);
    cr_expect_eq(r.as_of, row->is_offer ? UINT64_MAX : 7, "%s", row->why);
    cr_expect_eq(r.is_new, row->how == ARRIVAL_REPEATED_OFFER, "%s", row->why);
    cr_expect(arrive(row->how, to, (struct store_record){ .is_new = true }).is_new);
    cr_expect(gone.standing == STORE_WRITTEN && !gone.is_new && gone.as_of == r.as_of);
    cr_expect_eq(gone.is_bulk, row->is_bulk && !row->is_offer, "%s", row->why);
}

Test(arrival, each_arrival_role_and_level_has_its_policy)
{
    cr_assert_eq(ROW_COUNT, ARRIVAL_SPARE_OFFER + 1);
    for (size_t i = 0; i < ROW_COUNT; i++) {
        for (unsigned cell = 0; cell < 3 * (COPY_ROLE_COPY_OF_OLDER + 1); cell++) {
            cell_expect(&rows[i], (enum copy_role)(cell / 3), cell % 3);
        }
    }
}

Test(arrival, version_tells_the_age_only_on_a_node_that_was_not_away)
{
    static const struct {
        enum arrival how;
        bool keeps_copies, has_steady_ages, ring_changes, is_dated;
        const char *why;
    } row[] = {
        { ARRIVAL_RESYNC, false, true, false, false, "a plain resync ranks by reads" },
        { ARRIVAL_RESYNC, true, true, false, true, "a kept copy" },
        { ARRIVAL_RESYNC, false, true, true, true, "the key moves" },
        { ARRIVAL_TAKEOVER, false, true, false, true, "its primary stops" },
        { ARRIVAL_TAKEOVER, true, false, true, false, "the node was away" },
        { ARRIVAL_OFFER, true, true, true, false, "an offer ranks by reads" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct arrival_receiver to = { COPY_ROLE_LEADS, row[i].keeps_copies, row[i].has_steady_ages,
                                       row[i].ring_changes };

        cr_expect_eq(arrive(row[i].how, to, (struct store_record){ 0 }).is_dated, row[i].is_dated,
                     "%s", row[i].why);
    }
}

Test(arrival, offer_at_a_replica_is_a_bug, .signal = SIGABRT)
{
    arrive(ARRIVAL_OFFER, (struct arrival_receiver){ .role = COPY_ROLE_COPY },
           (struct store_record){ 0 });
}
