#include "proto/walk_codec.h"
#include "base/hash.h"
#include "types/record.h"

#include <assert.h>

#define STEP_HEAD       (WALK_CODEC_STEP_MAX - PATTERN_MAX)
#define SCOPE_HEAD      14u
#define HAS_SCOPE       128u
#define MAY_RAISE       (1u << 16)
#define OF_REGION       (1u << 17)
#define CHECK_BITS      20
#define GENERATION_BITS (WALK_CODEC_CURSOR_BITS - WALK_CODEC_BUCKET_BITS)
#define MASK(bits)      ((UINT64_C(1) << (bits)) - 1)

size_t
walk_codec_write_step(const struct walk_step *step, char out[WALK_CODEC_STEP_MAX])
{
    size_t head = STEP_HEAD + (step->has_scope ? SCOPE_HEAD : 0);
    uint32_t tenant = step->wanted <= UINT16_MAX ? step->wanted : 0;
    uint32_t flags = (step->may_raise ? MAY_RAISE : 0) | (step->is_of_region ? OF_REGION : 0);
    uint32_t wanted = flags != 0 ? flags | tenant : step->wanted;

    assert(head + step->text.len <= WALK_CODEC_STEP_MAX);
    out[0] = (char)(step->action + (step->has_scope ? HAS_SCOPE : 0));
    out[1] = (char)step->is_dry_run;
    memcpy(out + 2, &wanted, 4);
    memcpy(out + 6, &step->ring, 8);
    memcpy(out + 14, &step->cursor, 8);
    memcpy(out + 22, &step->version, 8);
    if (step->has_scope) {
        memcpy(out + STEP_HEAD, &step->scope.id, 4);
        out[STEP_HEAD + 4] = (char)step->scope.is_flush;
        out[STEP_HEAD + 5] = (char)step->scope.is_last;
        memcpy(out + STEP_HEAD + 6, &step->scope.due, 8);
    }
    if (step->text.len > 0) {
        memcpy(out + head, step->text.ptr, step->text.len);
    }
    return head + step->text.len;
}

/* Checks step->text, and takes the head of a scope off it. */
static bool
text_read(struct walk_step *step)
{
    struct slice in = step->text;

    if (!step->has_scope) {
        return step->action == WALK_LIST || (in.len > 0 && in.len <= KEY_MAX);
    }
    if (in.len < SCOPE_HEAD || (uint8_t)(in.ptr[4] | in.ptr[5]) > 1) {
        return false;
    }
    memcpy(&step->scope.id, in.ptr, 4);
    step->scope.is_flush = in.ptr[4] != 0;
    step->scope.is_last = in.ptr[5] != 0;
    memcpy(&step->scope.due, in.ptr + 6, 8);
    step->text = slice_from(in, SCOPE_HEAD);
    return step->action >= WALK_STAMP && step->action <= WALK_SWEEP && step->text.len % 8 == 0;
}

bool
walk_codec_read_step(struct slice in, struct walk_step *ret)
{
    if (in.len < STEP_HEAD || in.len > WALK_CODEC_STEP_MAX ||
        (uint8_t)in.ptr[0] % HAS_SCOPE >= WALK_ACTIONS) {
        return false;
    }
    ret->action = (enum walk_action)((uint8_t)in.ptr[0] % HAS_SCOPE);
    ret->has_scope = (uint8_t)in.ptr[0] >= HAS_SCOPE;
    ret->is_dry_run = in.ptr[1] != 0;
    memcpy(&ret->wanted, in.ptr + 2, 4);
    bool has_flags = ret->action >= WALK_STAMP && ret->action <= WALK_SWEEP;
    uint32_t flags = has_flags && ret->wanted < 2 * OF_REGION ? ret->wanted : 0;

    ret->may_raise = ret->action == WALK_APPLY && (flags & MAY_RAISE) != 0;
    ret->is_of_region = (flags & OF_REGION) != 0;
    ret->wanted -= flags & (MAY_RAISE | OF_REGION);
    memcpy(&ret->ring, in.ptr + 6, 8);
    memcpy(&ret->cursor, in.ptr + 14, 8);
    memcpy(&ret->version, in.ptr + 22, 8);
    ret->text = slice_from(in, STEP_HEAD);
    return ret->cursor <= MASK(WALK_CODEC_CURSOR_BITS) && ret->version <= RECORD_VERSION_MAX &&
           text_read(ret);
}

bool
walk_codec_read_claim(struct slice *in, struct slice *ret_line, struct slice *ret_prefix)
{
    const char *end = in->len > 0 ? memchr(in->ptr, '\r', in->len) : NULL;
    struct slice rest = slice_from(*in, end ? (size_t)(end - in->ptr) : in->len);
    size_t len = rest.len > 2 ? (uint8_t)rest.ptr[2] : 0;

    if (rest.len < 3 + len || len > KEY_MAX) {
        return false;
    }
    *ret_line = slice_of(in->ptr, in->len - rest.len);
    *ret_prefix = slice_of(rest.ptr + 3, len);
    *in = slice_from(rest, 3 + len);
    return true;
}

void
walk_codec_write_result(const struct walk_result *result, char out[WALK_CODEC_RESULT_HEAD])
{
    out[0] = (char)result->status;
    out[1] = (char)result->percent;
    memcpy(out + 2, &result->count, 4);
    memcpy(out + 6, &result->cursor, 8);
    memcpy(out + 14, &result->version, 8);
}

bool
walk_codec_next_key(struct slice *keys, struct slice *ret)
{
    size_t len = keys->len > 0 ? (uint8_t)keys->ptr[0] : 0;

    if (len == 0 || len > KEY_MAX || len >= keys->len) {
        return false;
    }
    *ret = slice_of(keys->ptr + 1, len);
    *keys = slice_from(*keys, 1 + len);
    return true;
}

bool
walk_codec_read_result(struct slice in, struct walk_result *ret)
{
    struct slice rest, key;

    if (in.len < WALK_CODEC_RESULT_HEAD || (uint8_t)in.ptr[0] >= WALK_STATUSES) {
        return false;
    }
    ret->status = (enum walk_status)in.ptr[0];
    ret->percent = (uint8_t)in.ptr[1];
    memcpy(&ret->count, in.ptr + 2, 4);
    memcpy(&ret->cursor, in.ptr + 6, 8);
    memcpy(&ret->version, in.ptr + 14, 8);
    ret->keys = rest = slice_from(in, WALK_CODEC_RESULT_HEAD);
    while (walk_codec_next_key(&rest, &key)) {
    }
    return rest.len == 0 && ret->percent <= 100 && ret->cursor <= MASK(WALK_CODEC_CURSOR_BITS) &&
           ret->version <= RECORD_VERSION_MAX;
}

void
walk_codec_write_fate(const struct key_fate *fate, char out[WALK_CODEC_FATE])
{
    out[0] = WALK_CODEC_FATE - 1;
    out[1] = (char)fate->kind;
    out[2] = (char)(fate->has_forgotten + 2 * fate->is_fetched + 4 * fate->may_be_flushed);
    memcpy(out + 3, &fate->age_seconds, 4);
    memcpy(out + 7, &fate->reach_seconds, 4);
    memcpy(out + 11, &fate->value_bytes, 4);
    memcpy(out + 15, &fate->ttl_seconds, 4);
    memcpy(out + 19, &fate->version, 8);
}

bool
walk_codec_read_fate(struct slice keys, struct key_fate *ret)
{
    if (keys.len < WALK_CODEC_FATE || (uint8_t)keys.ptr[1] >= KEY_FATE_KINDS) {
        return false;
    }
    ret->kind = (enum key_fate_kind)keys.ptr[1];
    ret->has_forgotten = (keys.ptr[2] & 1) != 0;
    ret->is_fetched = (keys.ptr[2] & 2) != 0;
    ret->may_be_flushed = (keys.ptr[2] & 4) != 0;
    memcpy(&ret->age_seconds, keys.ptr + 3, 4);
    memcpy(&ret->reach_seconds, keys.ptr + 7, 4);
    memcpy(&ret->value_bytes, keys.ptr + 11, 4);
    memcpy(&ret->ttl_seconds, keys.ptr + 15, 4);
    memcpy(&ret->version, keys.ptr + 19, 8);
    return true;
}

/* -- cursors for clients ----------------------------------------------------------------------- */

/* Never 0, which ends a walk. */
static uint64_t
number_check(uint64_t number, uint64_t layout)
{
    uint64_t both[2] = { number, layout };

    return hash_bytes(both, sizeof both) % MASK(CHECK_BITS) + 1;
}

uint64_t
walk_codec_write_cursor(struct walk_position at, uint32_t nodes, uint64_t layout)
{
    /* The bucket is the highest digit, so that the cursor is only as long as the tables need. */
    uint64_t place = (at.cursor & MASK(WALK_CODEC_BUCKET_BITS)) * nodes + at.node;
    uint64_t number = place << GENERATION_BITS | at.cursor >> WALK_CODEC_BUCKET_BITS;

    return number << CHECK_BITS | number_check(number, layout);
}

struct walk_position
walk_codec_read_cursor(uint64_t cursor, uint32_t nodes, uint64_t layout)
{
    uint64_t number = cursor >> CHECK_BITS, place = number >> GENERATION_BITS;

    if (nodes == 0 || (cursor & MASK(CHECK_BITS)) != number_check(number, layout) ||
        place / nodes > MASK(WALK_CODEC_BUCKET_BITS)) {
        return (struct walk_position){ 0 };
    }
    return (struct walk_position){
        .node = (uint32_t)(place % nodes),
        .cursor = (number & MASK(GENERATION_BITS)) << WALK_CODEC_BUCKET_BITS | place / nodes,
    };
}
