/*
 * walk.c - fuzzes the steps, results and cursors of a walk, and patterns: what is accepted stays
 * within bounds and is written the same again, and a match takes a bounded number of steps.
 *
 * parser: src/proto/walk_codec.c src/encoding/glob.c
 */
#include "encoding/glob.h"
#include "proto/walk_codec.h"

#include <assert.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
messages_check(struct slice in)
{
    char out[WALK_CODEC_STEP_MAX];
    struct walk_result result;
    struct walk_step step;
    struct key_fate fate;
    struct slice key, line, rest = in;

    if (walk_codec_read_claim(&rest, &line, &key)) {
        assert(key.len <= KEY_MAX && line.len + 3 + key.len + rest.len == in.len);
    }
    if (walk_codec_read_fate(in, &fate)) {
        walk_codec_write_fate(&fate, out);
        assert(fate.kind < KEY_FATE_KINDS && memcmp(out + 3, in.ptr + 3, WALK_CODEC_FATE - 3) == 0);
    }
    if (walk_codec_read_step(in, &step)) {
        assert(walk_codec_write_step(&step, out) == in.len);
        assert(out[0] == in.ptr[0] && memcmp(out + 2, in.ptr + 2, in.len - 2) == 0);
    }
    if (walk_codec_read_result(in, &result)) {
        walk_codec_write_result(&result, out);
        assert(memcmp(out, in.ptr, WALK_CODEC_RESULT_HEAD) == 0);
        while (walk_codec_next_key(&result.keys, &key)) {
            assert(key.len > 0 && key.len <= KEY_MAX);
        }
        assert(result.keys.len == 0);
    }
}

static void
cursor_check(struct slice in)
{
    uint64_t number = 0;

    memcpy(&number, in.ptr, in.len < sizeof number ? in.len : sizeof number);
    uint32_t nodes = 1 + (uint32_t)(in.len % 500);
    struct walk_position any = walk_codec_read_cursor(number, nodes, in.len);
    struct walk_position at = { (uint32_t)(number % nodes),
                                number >> (64 - WALK_CODEC_CURSOR_BITS) };
    struct walk_position back =
        walk_codec_read_cursor(walk_codec_write_cursor(at, nodes, 1), nodes, 1);

    assert(any.node < nodes && any.cursor >> WALK_CODEC_CURSOR_BITS == 0);
    assert(back.node == at.node && back.cursor == at.cursor);
}

/* The first byte is the length of the key, and the pattern follows the key. */
static void
pattern_check(struct slice in)
{
    size_t key_len = (uint8_t)in.ptr[0] < in.len ? (uint8_t)in.ptr[0] : in.len - 1, work = 0;
    struct slice key = slice_of(in.ptr + 1, key_len), pattern = slice_from(in, 1 + key_len);

    pattern.len = pattern.len < PATTERN_MAX ? pattern.len : PATTERN_MAX;
    (void)glob_match(pattern, key, &work);
    assert(work <= (key.len + 1) * pattern.len);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice in = slice_of(bytes, len);

    if (len > 0) {
        messages_check(in);
        cursor_check(in);
        pattern_check(in);
    }
    return 0;
}
