/*
 * record_drop.c - crosses each cause of a drop with the states that a node may have of the key.
 *
 * Each case runs with the value in memory and on flash, and is checked again after a recovery.
 */
#include "node/replication/record_drop.h"
#include "daemon/persist/recovery_apply.h"
#include "datafile.h"
#include "disk.h"
#include "flash_rig.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_upkeep.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define NODE 7
#define KEY  SLICE("key")

/* In their order. Each has a shorter life than the one before. */
enum state { NONE, OLDER, WRITTEN, TOUCHED, TOUCHED_AGAIN, STATES };

struct row {
    enum store_drop_cause cause;
    enum state held, dropped;
    bool is_on_flash, is_unverified;
};

static const char *const options[] = { "memory_limit=8m", "cluster=yes", NULL };
static const char value[4000];
static struct drive_node n;
static struct flash_rig rig;
static struct recovery_apply recovered;
static usec_t written_at;
static char name[80];

static struct store_record
record_of(enum state s)
{
    int64_t ends = written_at / USEC_PER_SEC + 1000 * (int64_t)(STATES - s);

    return (struct store_record){
        .key = KEY,
        .value = slice_of(value, sizeof value),
        .version = store_version_of_time(written_at - (s == OLDER) * USEC_PER_SEC),
        .touches = s > WRITTEN ? 10 * (s - WRITTEN) : 0,
        .expires = (uint32_t)(ends - store_epoch(n.node->store)),
    };
}

static void
state_take(void *arg, const struct store_record *r)
{
    for (enum state s = OLDER; s < STATES; s++) {
        struct store_record known = record_of(s);

        if (r->version == known.version && r->touches == known.touches) {
            cr_expect_eq(r->expires, known.expires, "%s", name);
            *(enum state *)arg = s;
        }
    }
}

static enum state
state_held(void)
{
    enum state ret = NONE;

    store_show(n.worker->ctx, store_hash(KEY), STORE_ANY | STORE_NO_VALUES, state_take, &ret);
    return ret;
}

static enum store_merged
state_merge(enum state s)
{
    struct store_record r = record_of(s);

    return wal_buffer_merge(n.node->wal, 0, n.worker->ctx, &r);
}

/* -- recovery ---------------------------------------------------------------------------------- */

static void
log_save(struct disk *disk)
{
    struct datafile f = datafile_begin(FILE_LOG, NODE, 1);
    struct wal_buffer *j = n.node->wal;
    char file[DATADIR_NAME_MAX];
    struct iovec iov[16];
    uint64_t end;
    size_t bytes;

    (void)wal_upkeep_turn_end(n.worker);
    int spans = wal_buffer_read(j, 0, 0, 100000, iov, 16, &end, &bytes);

    datafile_open(&f);
    for (int i = 0; i < spans; i++) {
        memcpy(datafile_room(&f, iov[i].iov_len), iov[i].iov_base, iov[i].iov_len);
    }
    datafile_end_block(&f, BLOCK_ENTRIES, 0);
    cr_assert_eq(end, wal_buffer_position(j, 0));
    wal_buffer_release(j, 0, end, n.worker->ctx);
    datadir_name(FILE_LOG, 1, false, file);
    disk_patch(disk, file, 0, f.bytes, f.len);
    datafile_free(&f);
}

static void
note_resume(void *arg, const struct removal_note *note)
{
    (void)arg;
    store_resume_removal(n.node->store, note, n.now);
}

static void
record_resume(void *arg, const struct record *r)
{
    (void)arg;
    (void)recovery_apply_record(&recovered, r);
}

/* Kills the node, and starts another from its flash file and its log. */
static void
recover(void)
{
    struct recovery_scan *scan;
    struct err_detail d = { "" };
    struct datadir dir;
    struct disk disk;
    err_t e = ERR_OK;
    struct recovery_scan_config from = {
        .dir = &dir, .now = n.now / USEC_PER_SEC, .gives_touches = true, .removed = note_resume
    };

    disk_init(&disk, 1);
    cr_assert_eq(datadir_open(&disk.vfs, NODE, "one", &dir, &d), ERR_OK, "%s", d.text);
    log_save(&disk);
    flash_rig_kill(&rig);
    cr_assert(flash_rig_start(&rig, options, (struct flash_load){ 0 }));
    recovered = (struct recovery_apply){ .ctx = n.worker->ctx, .in_cluster = true };
    cr_assert_eq(recovery_scan_open(&from, &scan, &d), ERR_OK, "%s", d.text);
    while (recovery_scan_step(scan, record_resume, NULL, &e, &d)) {
    }
    cr_assert_eq(e, ERR_OK, "%s", d.text);
    recovery_scan_free(scan);
    recovery_apply_fini(&recovered);
    disk_fini(&disk);
}

/* -- the cases --------------------------------------------------------------------------------- */

/* Returns the result of the drop. */
static bool
row_begin(const struct row *row)
{
    snprintf(name, sizeof name, "cause %d, state %d held, %d dropped%s%s", row->cause, row->held,
             row->dropped, row->is_on_flash ? ", on flash" : "",
             row->is_unverified ? ", unverified" : "");
    flash_rig_init(&rig, &n, 16U << 20, options);
    flash_rig_kill(&rig);
    rig.has_log = true;
    cr_assert(flash_rig_start(&rig, options, (struct flash_load){ 0 }));
    (void)wal_upkeep_turn_end(n.worker);
    written_at = n.now;
    flash_rig_pass(&rig, 30 * USEC_PER_SEC);
    if (row->held != NONE) {
        cr_assert_eq(state_merge(row->held), STORE_MERGED);
    }
    if (row->is_on_flash) {
        flash_rig_move(&rig, KEY);
        cr_assert_neq(flash_rig_place(&rig, KEY), 0);
    }
    if (row->is_unverified) {
        cr_assert(store_mark_unverified(n.worker->ctx, KEY, store_hash(KEY), UINT64_MAX));
    }
    struct store_record dropped = record_of(row->dropped);

    return record_drop(n.worker, &dropped, row->cause);
}

static enum state
state_expected(const struct row *row)
{
    /* An unverified state may yet be confirmed, unless another node has taken it. */
    bool takes_that_state = row->cause == STORE_DROP_HANDED_OFF ||
                            (row->cause == STORE_DROP_ENDED && !row->is_unverified);
    bool takes_none = row->cause == STORE_DROP_DECLINED ||
                      (row->cause == STORE_DROP_HANDED_OFF && !row->is_unverified);
    bool stays =
        takes_none || row->held > row->dropped || (row->held == row->dropped && !takes_that_state);

    return stays ? row->held : NONE;
}

static bool
result_expected(const struct row *row)
{
    if (row->cause == STORE_DROP_HANDED_OFF) {
        return state_expected(row) == NONE;
    }
    return row->cause != STORE_DROP_DECLINED || row->held == NONE;
}

/* A node that was away offers each earlier state. */
static void
earlier_states_check(const struct row *row, const char *when)
{
    for (enum state s = OLDER; s < row->dropped; s++) {
        struct store_record offer = record_of(s);

        cr_expect_neq(store_decide_handoff(n.worker->ctx, &offer), STORE_MISSING,
                      "%s: takes state %d %s", name, s, when);
    }
}

static void
row_check(const struct row *row)
{
    bool is_noted = result_expected(row) && row->cause != STORE_DROP_HANDED_OFF;
    enum state expected = state_expected(row);

    cr_expect_eq(row_begin(row), result_expected(row), "%s", name);
    cr_expect_eq(state_held(), expected, "%s", name);
    if (is_noted) {
        earlier_states_check(row, "at once");
    }
    recover();
    cr_expect_eq(state_held(), expected, "%s: after the recovery", name);
    if (is_noted) {
        earlier_states_check(row, "after the recovery");
    }
    flash_rig_fini(&rig);
}

static void
cause_check(enum store_drop_cause cause)
{
    for (enum state held = NONE; held < STATES; held++) {
        for (enum state dropped = WRITTEN; dropped <= TOUCHED; dropped++) {
            if (cause >= STORE_DROP_ENDED && held < dropped) {
                continue; /* these causes are for a state that the node has had */
            }
            row_check(&(struct row){ cause, held, dropped, false, false });
            if (held != NONE) {
                row_check(&(struct row){ cause, held, dropped, true, false });
                row_check(&(struct row){ cause, held, dropped, false, true });
                row_check(&(struct row){ cause, held, dropped, true, true });
            }
        }
    }
}

Test(record_drop, state_that_is_not_stored_outdates_only_the_earlier_ones)
{
    cause_check(STORE_DROP_UNSTORED);
}

Test(record_drop, declined_state_outdates_the_earlier_ones_if_the_key_is_absent)
{
    cause_check(STORE_DROP_DECLINED);
}

Test(record_drop, state_that_has_ended_takes_no_later_one_with_it)
{
    cause_check(STORE_DROP_ENDED);
}

Test(record_drop, state_that_is_handed_off_takes_no_later_one_with_it)
{
    cause_check(STORE_DROP_HANDED_OFF);
}

Test(record_drop, state_that_arrives_after_all_outlasts_a_recovery)
{
    for (enum state s = WRITTEN; s <= TOUCHED; s++) {
        for (enum store_drop_cause c = STORE_DROP_UNSTORED; c <= STORE_DROP_DECLINED; c++) {
            cr_assert(row_begin(&(struct row){ c, NONE, s, false, false }));
            cr_expect_eq(state_merge(s), STORE_MERGED, "%s", name);
            recover();
            cr_expect_eq(state_held(), s, "%s", name);
            flash_rig_fini(&rig);
        }
    }
}
