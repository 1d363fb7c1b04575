#include "membership/replay_window.h"
#include "base/rng.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct replay_window arrivals;

static void
end(void)
{
    replay_window_free(&arrivals);
}

TestSuite(replay_window, .fini = end);

static enum replay_result
take(node_id from, uint64_t run, uint64_t number)
{
    return replay_window_check(&arrivals, from, run, number, 1);
}

Test(replay_window, packet_is_accepted_once)
{
    cr_expect(eq(int, take(1, 10, 5), REPLAY_NEW));
    cr_expect(eq(int, take(1, 10, 5), REPLAY_DUPLICATE));
    cr_expect(eq(int, take(1, 10, 3), REPLAY_NEW), "it was overtaken");
    cr_expect(eq(int, take(1, 10, 3), REPLAY_DUPLICATE));
    cr_expect(eq(int, take(2, 10, 5), REPLAY_NEW), "another sender");
    cr_expect(eq(int, take(1, 10, 5 + REPLAY_WINDOW_SIZE), REPLAY_NEW));
    cr_expect(eq(int, take(1, 10, 5), REPLAY_DUPLICATE), "too old to tell");
    cr_expect(eq(int, take(1, 10, 4), REPLAY_DUPLICATE), "too old, though it never came");
    cr_expect(eq(int, take(1, 10, 6), REPLAY_NEW), "the last one in the window");
    cr_expect(eq(int, take(1, 10, UINT64_MAX), REPLAY_NEW));
    cr_expect(eq(int, take(1, 10, UINT64_MAX), REPLAY_DUPLICATE));
    cr_expect(eq(int, take(1, 10, UINT64_MAX - REPLAY_WINDOW_SIZE + 1), REPLAY_NEW));
    cr_expect(eq(int, take(1, 10, UINT64_MAX - REPLAY_WINDOW_SIZE), REPLAY_DUPLICATE));
}

/* Beside a list of all that ever came. */
Test(replay_window, matches_a_model_with_full_history)
{
    enum { NUMBERS = 20000 };
    static bool came[NUMBERS];
    struct rng rng;
    uint64_t top = 0;

    rng_init(&rng, 1);
    for (int i = 0; i < 200000; i++) {
        uint64_t base = (uint64_t)i / 12, n = base + rng_below(&rng, rng_below(&rng, 3000) + 1);
        bool old = top >= REPLAY_WINDOW_SIZE + n, wanted;

        n = n < NUMBERS ? n : NUMBERS - 1;
        old = top >= n + REPLAY_WINDOW_SIZE;
        wanted = !old && !came[n];
        cr_assert(eq(int, take(7, 1, n), wanted ? REPLAY_NEW : REPLAY_DUPLICATE), "step %d, %lu", i,
                  (unsigned long)n);
        came[n] = true;
        top = n > top ? n : top;
    }
}

Test(replay_window, packets_of_earlier_runs_are_rejected)
{
    cr_assert(take(1, 10, 1) == REPLAY_NEW && take(1, 20, 1) == REPLAY_NEW);
    cr_expect(eq(int, take(1, 10, 1), REPLAY_DUPLICATE));
    cr_expect(eq(int, take(1, 10, 2), REPLAY_NEW), "two processes that both live");
    cr_expect(eq(int, take(1, 15, 1), REPLAY_DUPLICATE), "a third one, of old");
    cr_expect(eq(int, take(1, 5, 1), REPLAY_DUPLICATE));
}

/* A clock went back: the present run is an older one by its number. */
Test(replay_window, current_run_is_accepted)
{
    cr_assert(take(1, 10, 1) == REPLAY_NEW && take(1, 20, 1) == REPLAY_NEW);
    cr_expect(eq(int, take(1, 5, 1), REPLAY_DUPLICATE));
    replay_window_set_run(&arrivals, 1, 5);
    cr_expect(eq(int, take(1, 5, 1), REPLAY_NEW));
    cr_expect(eq(int, take(1, 4, 1), REPLAY_DUPLICATE));
    for (uint64_t run = 21; run < 30; run++) {
        cr_expect(eq(int, take(1, run, 1), REPLAY_NEW));
    }
    cr_expect(eq(int, take(1, 5, 1), REPLAY_DUPLICATE), "it is remembered despite other senders");
}

/* Two processes have one id, and one of them is started again and again: the other is heard. */
Test(replay_window, active_run_survives_restarts_of_a_duplicate)
{
    for (uint64_t i = 1; i < 100; i++) {
        cr_assert(replay_window_check(&arrivals, 1, 1000, i, (usec_t)(2 * i)) == REPLAY_NEW);
        cr_assert(replay_window_check(&arrivals, 1, 2000 + i, 1, (usec_t)(2 * i + 1)) ==
                  REPLAY_NEW);
    }
}

Test(replay_window, longest_silent_sender_is_evicted)
{
    struct rng rng;

    rng_init(&rng, 2);
    for (usec_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        cr_assert(replay_window_check(&arrivals, 1 + rng_next(&rng) / 2, 1, 1, i) == REPLAY_NEW);
    }
    cr_expect(eq(sz, arrivals.senders.count, CLUSTER_MEMBERS_MAX));
    cr_assert(replay_window_check(&arrivals, UINT64_MAX, 1, 1, 5) == REPLAY_NEW);
    cr_expect(eq(sz, arrivals.senders.count, CLUSTER_MEMBERS_MAX));
    rng_init(&rng, 2);
    cr_expect(eq(int, take(1 + rng_next(&rng) / 2, 1, 1), REPLAY_NEW), "the first of all");
    (void)rng_next(&rng); /* that sender was evicted */
    cr_expect(eq(int, take(1 + rng_next(&rng) / 2, 1, 1), REPLAY_DUPLICATE));
}
