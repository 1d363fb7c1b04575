/*
 * flash_read.c - tests the queue of a worker's reads: errors, timeouts and the bounds on memory.
 */
#include "flash_rig.h"
#include "store/store_flash.h"

#include <criterion/criterion.h>
#include <errno.h>

#define SMALL   0u /* the number of a key, */
#define LARGE   1u /* and of another */
#define READS   300u
#define TIMEOUT (FLASH_READ_TIMEOUT + 100 * USEC_PER_MSEC) /* for either */
#define PENDING (-1)

static struct drive_node n;
static struct flash_rig r;
static bool is_urgent; /* the next read */
static struct attempt {
    struct flash_read read;
    uint32_t number;
    int end; /* enum flash_read_end */
    bool pins;
    struct item *pinned;
} attempt[READS];

static void
begin(void)
{
    flash_rig_init(&r, &n, 16 << 20, (const char *const[]){ "memory_limit=8m", NULL });
    flash_rig_put(&r, SMALL, 1, 1001);
    flash_rig_put(&r, LARGE, 1, 1000000);
    flash_rig_move(&r, flash_rig_key(&r, SMALL));
    flash_rig_move(&r, flash_rig_key(&r, LARGE));
}

static void
end(void)
{
    flash_reader_cancel(n.worker);
    cr_expect_eq(drive_metric(&n, M_FLASH_READS_PENDING), 0);
    flash_rig_fini(&r);
}

TestSuite(flash_read, .init = begin, .fini = end);

static void
on_read(struct worker *w, struct flash_read *read, enum flash_read_end how, struct slice value)
{
    struct attempt *a = (struct attempt *)read;

    (void)w;
    cr_assert_eq(a->end, PENDING, "a read ends once");
    a->end = (int)how;
    if (how == FLASH_READ_DONE) {
        cr_assert(slice_eq(value, flash_rig_value(&r, a->number)));
        a->pinned = a->pins ? flash_read_pin(read) : NULL;
    }
}

static struct attempt *
read_start(unsigned i, uint32_t number)
{
    struct slice key = flash_rig_key(&r, number);
    struct store_hit h;

    cr_assert_eq(store_get(n.worker->ctx, key, store_hash(key), STORE_PEEK, &h), STORE_ON_FLASH);
    attempt[i] = (struct attempt){ .read = { .hash = store_hash(key),
                                             .version = h.version,
                                             .place = h.place,
                                             .len = h.value_len,
                                             .is_urgent = is_urgent,
                                             .done = on_read },
                                   .number = number,
                                   .end = PENDING };
    flash_read_start(n.worker, &attempt[i].read);
    return &attempt[i];
}

static void
wait_for(usec_t time)
{
    (void)flash_rig_serve(&r);
    flash_rig_pass(&r, time);
    (void)flash_rig_serve(&r);
}

static unsigned
at_device(void)
{
    unsigned count = 0;

    for (const struct flash_io *io = r.held; io != NULL; io = io->next) {
        count++;
    }
    return count;
}

static bool
has_stub(uint32_t number)
{
    return flash_rig_place(&r, flash_rig_key(&r, number)) != 0;
}

static unsigned
troubles(void)
{
    return flash_troubles(n.node->flash, n.now);
}

Test(flash_read, read_error_removes_the_stub)
{
    r.read_error = EIO;
    read_start(0, SMALL);
    wait_for(0);
    cr_expect(attempt[0].end == FLASH_READ_LOST && !has_stub(SMALL) && has_stub(LARGE));
    cr_expect_eq(troubles(), 1u << FLASH_READ_FAILS);
    cr_expect_eq(drive_metric(&n, M_FLASH_READ_ERRORS), 1);
    flash_rig_audit(&r);
}

Test(flash_read, any_changed_byte_is_found)
{
    static const uint32_t at[] = { 0, 7, FLASH_VALUE_HEAD, FLASH_VALUE_HEAD + 1000 };

    for (size_t i = 0; i < sizeof at / sizeof *at; i++) {
        r.bytes[live_map_offset(read_start(0, SMALL)->read.place) + at[i]] ^= 0x10;
        wait_for(0);
        cr_expect(attempt[0].end == FLASH_READ_LOST && !has_stub(SMALL), "byte %u", at[i]);
        flash_rig_put(&r, SMALL, 1, 1001);
        flash_rig_move(&r, flash_rig_key(&r, SMALL));
    }
    cr_expect_eq(troubles(), 1u << FLASH_IS_DAMAGED);
    cr_expect_eq(drive_metric(&n, M_FLASH_BAD_CHECKSUMS), 4);
}

Test(flash_read, newer_value_in_a_reused_place_is_a_miss_and_no_fault)
{
    uint64_t old = live_map_offset(read_start(0, SMALL)->read.place);

    flash_rig_put(&r, SMALL, 1, 1001);
    flash_rig_move(&r, flash_rig_key(&r, SMALL));
    memcpy(r.bytes + old, r.bytes + live_map_offset(flash_rig_place(&r, flash_rig_key(&r, SMALL))),
           flash_value_bytes(1001));
    wait_for(0);
    cr_expect(attempt[0].end == FLASH_READ_LOST && has_stub(SMALL));
    cr_expect_eq(troubles(), 0);
}

Test(flash_read, late_read_keeps_its_stub_and_stalls_the_others)
{
    r.holds_reads = true;
    read_start(0, SMALL);
    wait_for(FLASH_READ_TIMEOUT - 1);
    cr_expect_eq(attempt[0].end, PENDING);
    flash_rig_pass(&r, flash_read_due(n.worker) - n.now);
    (void)flash_rig_serve(&r);
    cr_expect(attempt[0].end == FLASH_READ_LATE && has_stub(SMALL));
    cr_expect_eq(flash_state_of(troubles()), FLASH_SLOW);

    for (unsigned i = 1; i < 4; i++) { /* one read a second probes the device */
        cr_expect(!flash_read_may_start(n.worker));
        wait_for(USEC_PER_SEC);
        cr_expect(flash_read_may_start(n.worker));
        read_start(i, SMALL);
    }
    (void)flash_rig_serve(&r);
    flash_rig_end_read(&r);
    cr_expect_eq(attempt[3].end, FLASH_READ_DONE);
    cr_expect(flash_read_may_start(n.worker) && flash_read_may_start(n.worker));
}

Test(flash_read, stall_ends_with_the_last_late_read)
{
    r.holds_reads = true;
    read_start(0, SMALL);
    read_start(1, LARGE);
    wait_for(TIMEOUT);
    flash_rig_end_read(&r);
    cr_expect(!flash_read_may_start(n.worker));
    flash_rig_end_read(&r);
    cr_expect(flash_read_may_start(n.worker));
}

Test(flash_read, reads_that_were_late_in_the_queue_stall_nothing)
{
    r.holds_reads = true;
    read_start(0, SMALL);
    read_start(1, SMALL);
    flash_rig_pass(&r, FLASH_READ_TIMEOUT - 1000);
    wait_for(2000);
    cr_assert(attempt[0].end == FLASH_READ_LATE && at_device() == 2);
    flash_rig_end_read(&r);
    cr_expect(flash_read_may_start(n.worker) && flash_read_may_start(n.worker));
    cr_expect_eq(troubles(), 1u << FLASH_READ_IS_SLOW);
}

/* Lets the device end its oldest read. */
static void
device_step(usec_t time)
{
    struct flash_io **at = &r.held, *oldest;

    wait_for(time);
    if (r.held == NULL) {
        return;
    }
    while ((*at)->next != NULL) {
        at = &(*at)->next;
    }
    oldest = *at;
    *at = NULL;
    oldest->next = r.held;
    r.held = oldest;
    flash_rig_end_read(&r);
}

/* Keeps all but the first attempt waiting for a device of 250 reads a second.  Returns the hits. */
static unsigned
overload(unsigned steps)
{
    unsigned hits = 0;

    r.holds_reads = true;
    while (steps-- > 0) {
        for (unsigned i = 1; i < READS; i++) {
            if (attempt[i].end != PENDING && flash_read_may_start(n.worker)) {
                hits += attempt[i].read.done != NULL && attempt[i].end == FLASH_READ_DONE;
                read_start(i, SMALL);
            }
        }
        device_step(4 * USEC_PER_MSEC);
    }
    return hits;
}

Test(flash_read, overloaded_device_keeps_its_throughput_and_is_reported)
{
    (void)overload(500);
    cr_expect_geq(overload(1000), 950);
    cr_expect_eq(troubles(), 1u << FLASH_READ_IS_SLOW);
    cr_expect(has_stub(SMALL));
}

Test(flash_read, urgent_read_overtakes_the_backlog)
{
    (void)overload(500);
    is_urgent = true;
    read_start(0, SMALL);
    is_urgent = false;
    (void)overload(40);
    cr_expect_eq(attempt[0].end, FLASH_READ_DONE);
}

Test(flash_read, device_that_has_recovered_gets_the_full_depth_again)
{
    (void)overload(500);
    cr_expect_lt(at_device(), FLASH_READS_MAX / 3);
    r.holds_reads = false;
    for (unsigned round = 0; round < 3; round++) {
        while (flash_rig_serve(&r)) {
        }
        for (unsigned i = 1; i < READS; i++) {
            read_start(i, SMALL);
        }
    }
    r.holds_reads = true;
    wait_for(0);
    cr_expect_eq(at_device(), FLASH_READS_MAX);
}

Test(flash_read, device_gets_a_limited_number_of_reads)
{
    r.holds_reads = true;
    for (unsigned i = 0; i < READS; i++) {
        read_start(i, SMALL);
    }
    wait_for(0);
    cr_expect_eq(at_device(), FLASH_READS_MAX);
    r.holds_reads = false;
    while (flash_rig_serve(&r)) {
    }
    for (unsigned i = 0; i < READS; i++) {
        cr_assert_eq(attempt[i].end, FLASH_READ_DONE);
    }
    wait_for(2 * USEC_PER_SEC);
    cr_expect_eq(flash_read_due(n.worker), INT64_MAX, "an idle worker has no buffers and no timer");
}

Test(flash_read, unsent_large_values_delay_only_large_reads)
{
    size_t share = settings_buffer_total(&n.settings) / (size_t)n.settings.net.threads;
    unsigned done = 0;

    is_urgent = true;
    for (unsigned i = 0; i < READS - 1; i++) {
        read_start(i, LARGE)->pins = true;
    }
    wait_for(50 * USEC_PER_MSEC);
    while (attempt[done].end == FLASH_READ_DONE) {
        done++;
    }
    cr_expect_eq(done, share / 1000000 + 1);
    cr_expect(flash_read_is_starved(n.worker));
    read_start(READS - 1, SMALL);
    wait_for(0);
    cr_expect_eq(attempt[READS - 1].end, FLASH_READ_DONE);

    store_unpin(n.worker->ctx, attempt[0].pinned);
    wait_for(TIMEOUT);
    cr_expect(attempt[done].end == FLASH_READ_DONE && attempt[done + 1].end == FLASH_READ_LATE);
    cr_expect_eq(drive_metric(&n, M_FLASH_NO_MEMORY), READS - 2 - done);
    cr_expect_eq(troubles(), 0, "the device is not to blame");
    for (unsigned i = 1; i <= done; i++) {
        store_unpin(n.worker->ctx, attempt[i].pinned);
    }
}

Test(flash_read, unsent_values_of_multigets_leave_room_for_an_urgent_read)
{
    for (unsigned i = 1; i < READS; i++) {
        read_start(i, LARGE)->pins = true;
    }
    wait_for(0);
    is_urgent = true;
    read_start(0, LARGE);
    wait_for(0);
    cr_expect(attempt[0].end == FLASH_READ_DONE && attempt[READS - 1].end == PENDING);
    for (unsigned i = 1; attempt[i].end == FLASH_READ_DONE; i++) {
        store_unpin(n.worker->ctx, attempt[i].pinned);
    }
}

Test(flash_read, large_reads_that_wait_for_a_slow_device_are_timeouts)
{
    r.holds_reads = true;
    for (unsigned i = 0; i < READS; i++) {
        read_start(i, LARGE);
    }
    wait_for(TIMEOUT);
    cr_expect_eq(drive_metric(&n, M_FLASH_READ_TIMEOUTS), READS);
    cr_expect_eq(drive_metric(&n, M_FLASH_NO_MEMORY), 0);
}

Test(flash_read, read_for_a_closed_client_does_not_reach_the_device)
{
    static const struct deferred closed;

    r.holds_reads = true;
    read_start(0, SMALL)->read.owner = &closed;
    wait_for(0);
    cr_expect(attempt[0].end == FLASH_READ_CANCELLED && at_device() == 0);
}

Test(flash_read, end_of_the_worker_cancels_all_reads)
{
    r.holds_reads = true;
    read_start(0, SMALL);
    wait_for(0);
    read_start(1, LARGE);
    flash_reader_cancel(n.worker);
    cr_expect(attempt[0].end == FLASH_READ_CANCELLED && attempt[1].end == FLASH_READ_CANCELLED);
}
