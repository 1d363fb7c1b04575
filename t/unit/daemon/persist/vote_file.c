/*
 * vote_file.c - tests that a confirmed save outlasts a power loss, and that no older votes remain.
 */
#include "daemon/persist/vote_file.h"
#include "disk.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <semaphore.h>

static struct disk disk;
static struct datadir dir;
static struct vote_file *file;
static sem_t confirmed;
static uint64_t saved;

static void
on_saved(void *arg, uint64_t number)
{
    (void)arg;
    saved = number;
    sem_post(&confirmed);
}

static void
file_open(void)
{
    struct vote_file_config config = { .dir = &dir, .saved = on_saved };

    cr_assert(zero(int, datadir_open(&disk.vfs, 7, "test", &dir, NULL)));
    cr_assert(zero(int, vote_file_open(&config, &file, NULL)));
}

static void
setup(void)
{
    sem_init(&confirmed, 0, 0);
    disk_init(&disk, 1);
    file_open();
}

static void
teardown(void)
{
    vote_file_close(file);
    disk_fini(&disk);
}

TestSuite(vote_file, .init = setup, .fini = teardown, .timeout = 120);

static void
save(struct slice votes, uint64_t number)
{
    vote_file_save(file, votes, number);
    sem_wait(&confirmed);
    cr_assert(eq(u64, saved, number));
}

static bool
power_loss_leaves(struct slice votes)
{
    vote_file_close(file);
    disk_crash(&disk);
    file_open();
    return slice_eq(vote_file_last(file), votes);
}

Test(vote_file, confirmed_votes_outlast_a_power_loss)
{
    cr_expect(zero(sz, vote_file_last(file).len));
    save(SLICE("first"), 1);
    save(SLICE("second"), 2);
    cr_expect(power_loss_leaves(SLICE("second")));
}

Test(vote_file, failed_write_leaves_no_older_votes)
{
    static const enum disk_call calls[] = { DISK_OPEN, DISK_WRITE, DISK_SYNC, DISK_RENAME,
                                            DISK_SYNC_NAMES };

    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        save(SLICE("first"), 1);
        disk.fail[calls[i]].in = 1;
        disk.fail[calls[i]].error = ENOSPC;
        save(SLICE("second"), 2);
        cr_expect(power_loss_leaves(SLICE("")), "call %d", calls[i]);
    }
}

Test(vote_file, save_is_repeated_if_older_votes_cannot_be_removed)
{
    save(SLICE("first"), 1);
    disk.fail[DISK_WRITE].in = 1;
    disk.fail[DISK_REMOVE].in = 2; /* the first is of the temporary file */
    disk.fail[DISK_WRITE].error = disk.fail[DISK_REMOVE].error = EROFS;
    save(SLICE("second"), 2);
    cr_expect(power_loss_leaves(SLICE("second")));
}

Test(vote_file, damaged_file_has_no_votes)
{
    struct buf whole = { 0 };

    save(SLICE("first"), 1);
    cr_assert(zero(int, datadir_read_state(&dir, DATADIR_VOTES, &whole, NULL)));
    for (size_t i = 1; i < 2 * whole.len; i++) {
        size_t at = i % whole.len, len = i < whole.len ? i : whole.len; /* cut, then changed */

        whole.ptr[at] ^= 1;
        cr_assert(not(datadir_write_state(&dir, DATADIR_VOTES, slice_of(whole.ptr, len), NULL)));
        whole.ptr[at] ^= 1;
        cr_expect(power_loss_leaves(SLICE("")), "%zu bytes, at %zu", len, at);
    }
    buf_free(&whole);
}

Test(vote_file, votes_that_another_program_has_replaced_are_written_again)
{
    struct buf older = { 0 };

    save(SLICE("first"), 1);
    cr_assert(zero(int, datadir_read_state(&dir, DATADIR_VOTES, &older, NULL)));
    save(SLICE("second"), 2);
    cr_assert(power_loss_leaves(SLICE("second")));
    cr_assert(not(datadir_write_state(&dir, DATADIR_VOTES, slice_of(older.ptr, older.len), NULL)));
    vote_file_check(file);
    cr_expect(power_loss_leaves(SLICE("second")));
    buf_free(&older);
}
