#include "node/wal/wal_hang.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct wal_hang hang;
static usec_t now;
static uint64_t progress;

/* The writer spends that time in one call.  Returns for how much of it the disk has hung. */
static usec_t
call_takes(usec_t time)
{
    usec_t hung = 0;

    progress++;
    for (usec_t end = now + time; now < end; now += WAL_HANG_LOOK_EVERY) {
        hung += wal_hang_look(&hang, true, progress, now) ? WAL_HANG_LOOK_EVERY : 0;
    }
    return hung;
}

Test(wal_hang, long_call_is_a_hang_that_ends_by_itself)
{
    cr_expect(eq(i64, call_takes(WAL_HANG_AFTER + USEC_PER_SEC), USEC_PER_SEC));
    for (usec_t t = 0; t < WAL_HANG_CALM; t += WAL_HANG_LOOK_EVERY) {
        (void)call_takes(WAL_HANG_LOOK_EVERY);
    }
    cr_expect(not(hang.hangs));
}

Test(wal_hang, slow_disk_does_not_hang)
{
    for (int i = 0; i < 10; i++) {
        cr_expect(eq(i64, call_takes(WAL_HANG_AFTER), 0));
    }
}

Test(wal_hang, disk_that_answers_now_and_then_keeps_hanging)
{
    (void)call_takes(2 * WAL_HANG_AFTER);
    cr_expect(eq(i64, call_takes(2 * WAL_HANG_AFTER), 2 * WAL_HANG_AFTER));
}

Test(wal_hang, writer_that_sleeps_does_not_hang)
{
    for (; now < 3 * WAL_HANG_AFTER; now += WAL_HANG_LOOK_EVERY) {
        cr_expect(not(wal_hang_look(&hang, false, 0, now)));
    }
}

Test(wal_hang, pause_of_the_process_is_no_hang)
{
    (void)call_takes(WAL_HANG_LOOK_EVERY);
    cr_expect(not(wal_hang_look(&hang, true, progress, now + 10 * WAL_HANG_AFTER)));
}
