/*
 * thread_team.c - tests that the threads of a team run at once, and take turns.
 */
#include "daemon/os/thread_team.h"

#include <criterion/criterion.h>
#include <pthread.h>

static unsigned calls[3];

static void
call_count(void *barrier, unsigned index)
{
    (void)pthread_barrier_wait(barrier);
    calls[index]++;
}

Test(thread_team, threads_run_at_once_and_take_turns)
{
    struct thread_team *team = thread_team_start("test", 3);
    pthread_barrier_t both;

    cr_assert_eq(pthread_barrier_init(&both, NULL, 2), 0);
    for (unsigned run = 1; run <= 30; run++) {
        thread_team_run(team, 2, call_count, &both);
        cr_assert_eq(calls[0] + calls[1] + calls[2], 2 * run, "it waits for both");
    }
    cr_expect(calls[0] == 20 && calls[1] == 20);
    thread_team_stop(team);
    (void)pthread_barrier_destroy(&both);
}
