/*
 * saved_run.c - tests the format of all that follows the ring in a node's files.
 */
#include "membership/knowledge/saved_run.h"

#include <criterion/criterion.h>

#define LABEL 7

/* The digests of release 0.5.0. */
#define CLEAN_STOP  UINT64_MAX
#define FORMER_WORD (CLEAN_STOP - VIEW_QUORUM_WORDS)
#define OWES_REPAIR (FORMER_WORD - 1)

/* Has each field of release 0.5.0. */
static const struct saved_run released = {
    .owes_repair = true,
    .has_handed_over = true,
    .has_disk = true,
    .first_run = 11,
    .seeds = 12,
    .whole_at = 13,
    .covered_at = 14,
    .complete_until = 15,
    .former = { [0] = 16, [VIEW_QUORUM_WORDS - 1] = 17 },
    .is_clean = true,
    .complete_ring = 18,
    .had_all_until = 19,
    .delivered_until = 20,
};

static struct buf
file_begin(void)
{
    struct gossip_codec_header h = {
        .label = LABEL, .version = GOSSIP_CODEC_FORMAT, .from = 1, .nonce = 1
    };
    struct buf file = { 0 };

    cr_assert(gossip_codec_append_header(&h, &file));
    return file;
}

static struct buf
file_of(const struct saved_run *r)
{
    struct buf file = file_begin();

    cr_assert(saved_run_write(r, &file));
    cr_assert(!r->is_clean || saved_run_write_clean_stop(r, &file));
    return file;
}

static void
digest_add(struct buf *file, uint64_t digest, uint64_t value)
{
    struct gossip_message m = { .kind = GOSSIP_DIGEST, .digest = digest, .ring_digest = value };

    cr_assert(gossip_codec_append(&m, file));
}

/* Frees the file. */
static struct saved_run
run_of(struct buf file)
{
    struct saved_run r = { 0 };
    struct gossip_codec_reader reader;
    struct gossip_message m;

    cr_assert_eq(gossip_codec_open(&reader, slice_of(file.ptr, file.len), LABEL), GOSSIP_CODEC_OK);
    while (gossip_codec_next(&reader, &m) == GOSSIP_CODEC_OK) {
        cr_assert(saved_run_read(&r, &m));
    }
    buf_free(&file);
    return r;
}

Test(saved_run, each_field_survives_a_round_trip)
{
    struct saved_run_node nodes[] = { { 101, UINT64_C(1750000000000000) }, { UINT64_MAX, 5 } };
    struct saved_run was = released;

    was.hidden_until = 21;
    was.stale_from = 22;
    was.stale_until = 23;
    was.awaited = (struct array){ .items = nodes, .count = 2 };
    struct saved_run is = run_of(file_of(&was));

    cr_expect(is.owes_repair && is.has_handed_over && is.has_disk && is.is_clean);
    cr_expect(is.first_run == 11 && is.seeds == 12 && is.whole_at == 13 && is.covered_at == 14);
    cr_expect(is.complete_until == 15 && !is.is_foreign && is.complete_ring == 18);
    cr_expect(is.had_all_until == 19 && is.delivered_until == 20 && is.hidden_until == 21);
    cr_expect(is.stale_from == 22 && is.stale_until == 23);
    cr_expect_eq(memcmp(is.former, was.former, sizeof is.former), 0);
    cr_assert_eq(is.awaited.count, 2);
    cr_expect_eq(memcmp(is.awaited.items, nodes, sizeof nodes), 0);
    saved_run_fini(&is);
    cr_expect(run_of(file_of(&(struct saved_run){ .is_foreign = true })).is_foreign);
}

Test(saved_run, fields_of_release_0_5_0_keep_their_bytes)
{
    struct buf want = file_begin(), got = file_of(&released);

    digest_add(&want, OWES_REPAIR, 0);
    digest_add(&want, OWES_REPAIR - 3, 0);
    digest_add(&want, OWES_REPAIR - 4, ~UINT64_C(11));
    digest_add(&want, OWES_REPAIR - 5, ~UINT64_C(12));
    digest_add(&want, 13, 14);
    digest_add(&want, 0, 15);
    digest_add(&want, FORMER_WORD, 16);
    digest_add(&want, CLEAN_STOP - 1, 17);
    digest_add(&want, CLEAN_STOP, UINT64_C(1) << 63 | 18);
    digest_add(&want, OWES_REPAIR - 1, 19);
    digest_add(&want, OWES_REPAIR - 2, 20);
    cr_assert_eq(got.len, want.len);
    cr_expect_eq(memcmp(got.ptr, want.ptr, want.len), 0);
    buf_free(&want);
    buf_free(&got);
}

Test(saved_run, zeroed_run_adds_nothing_to_the_file)
{
    struct buf file = file_of(&(struct saved_run){ 0 });

    cr_expect_eq(file.len, GOSSIP_CODEC_HEADER);
    buf_free(&file);
}

Test(saved_run, earliest_time_counts_and_an_unknown_field_does_not_lower_it)
{
    struct buf file = file_begin();

    digest_add(&file, 50, 60);
    digest_add(&file, 40, 0); /* an older release has one time for both */
    digest_add(&file, OWES_REPAIR - 20, ~UINT64_C(1));
    struct saved_run r = run_of(file);

    cr_expect(r.whole_at == 40 && r.covered_at == 40);
}
