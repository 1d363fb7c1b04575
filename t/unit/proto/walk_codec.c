#include "proto/walk_codec.h"

#include <criterion/criterion.h>

#define GENERATION (UINT64_C(15) << WALK_CODEC_BUCKET_BITS)

Test(walk_codec, step_is_read_as_written_unless_it_is_cut_or_lacks_its_prefix)
{
    struct walk_step step = { WALK_APPLY, true, 7, 8, 9, 10, SLICE("p"), false, { 0 }, true, true };
    struct walk_step read;
    char out[WALK_CODEC_STEP_MAX];
    size_t len = walk_codec_write_step(&step, out);

    cr_assert(walk_codec_read_step(slice_of(out, len), &read));
    cr_expect(read.action == WALK_APPLY && read.is_dry_run && read.wanted == 7 && read.ring == 8 &&
              read.cursor == 9 && read.version == 10 && slice_is(read.text, "p") &&
              read.may_raise && read.is_of_region);
    while (len-- > 0) {
        cr_expect(!walk_codec_read_step(slice_of(out, len), &read), "%zu bytes", len);
    }
}

Test(walk_codec, result_with_a_cut_key_is_malformed)
{
    struct walk_result result = { .status = WALK_DONE, .percent = 100, .count = 2 }, read;
    char out[WALK_CODEC_RESULT_HEAD + 5] = { [WALK_CODEC_RESULT_HEAD] = 1, 'a', 2, 'b', 'c' };
    struct slice key;

    walk_codec_write_result(&result, out);
    cr_expect(!walk_codec_read_result(slice_of(out, sizeof out - 1), &read));
    cr_expect(!walk_codec_read_result(SLICE("SERVER_ERROR out of memory storing\r\n"), &read));
    cr_assert(walk_codec_read_result(slice_of(out, sizeof out), &read));
    cr_expect(walk_codec_next_key(&read.keys, &key) && slice_is(key, "a"));
    cr_expect(walk_codec_next_key(&read.keys, &key) && slice_is(key, "bc"));
    cr_expect(!walk_codec_next_key(&read.keys, &key));
}

Test(walk_codec, cursor_fits_a_double_and_is_valid_for_its_layout_only)
{
    static const struct {
        uint32_t nodes;
        struct walk_position at;
    } rows[] = {
        { 1, { 0, 1 } },
        { 3, { 2, GENERATION | 12345 } },
        { 1, { 0, GENERATION | ((1u << 29) - 1) } },
        { 1000, { 999, GENERATION | 500000 } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint64_t cursor = walk_codec_write_cursor(rows[i].at, rows[i].nodes, 77);
        struct walk_position same = walk_codec_read_cursor(cursor, rows[i].nodes, 77);
        struct walk_position other = walk_codec_read_cursor(cursor, rows[i].nodes, 78);

        cr_expect(cursor != 0 && cursor < UINT64_C(1) << 53, "row %zu", i);
        cr_expect(same.node == rows[i].at.node && same.cursor == rows[i].at.cursor, "row %zu", i);
        cr_expect(other.node == 0 && other.cursor == 0, "row %zu", i);
    }
}
