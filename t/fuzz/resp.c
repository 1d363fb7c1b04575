/*
 * resp.c - fuzzes the protocol of Redis: what is parsed stays within bounds, cuts change nothing,
 * and any answer to any command fits its room.
 *
 * All memory handed to the parser is exactly as long as it says, so that a look behind the end is
 * seen.
 *
 * parser: src/proto/resp.c src/proto/resp_reply.c src/proto/resp_command.c src/proto/resp_inline.c
 */
#include "proto/resp.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#define WORD_MAX 4096 /* bytes: longer ones are refused */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* One call on a copy of the input. */
struct call {
    enum resp_result what;
    struct command c;
    struct resp_words words;
    size_t used;
    uint64_t skip;
    char *room;
};

static void
call(struct resp_parser *p, struct slice in, size_t room, struct call *ret)
{
    struct resp_env world = { .now_ms = INT64_C(1750000000250), .word_max = WORD_MAX };

    ret->room = room > 0 ? malloc(room) : NULL;
    world.room = ret->room;
    world.room_size = room;
    ret->used = 0;
    ret->skip = 0;
    ret->what = resp_parse(p, &world, in, &ret->words, &ret->c, &ret->used, &ret->skip);
}

/* What must be true of any command. */
static void
command_check(const struct command *c, size_t used)
{
    assert(c->protocol == PROTO_RESP && (unsigned)c->op < OPS);
    assert(c->key.len <= KEY_MAX);
    assert(c->value_len == c->value.len && c->value.len <= used + WORD_MAX);
    assert(c->has_value == (op_kind(c->op) == KIND_STORE));
    assert(op_has(c->op, CMD_KEY) == (c->key.len > 0));
    for (int code = 0; code < REPLIES; code++) {
        struct reply r = { .code = (enum reply_code)code, .value_len = 5, .ttl = -1 };
        char *out = malloc(PROTO_HEAD_MAX);
        size_t n = resp_write_head(c, &r, out);

        assert(n <= PROTO_HEAD_MAX && (code != RPL_HIT || resp_write_tail(c, &r, out) == 2));
        assert((c->opcode & RESP_SHAPES) != RESP_PART || code == RPL_HIT || n <= RESP_PART_MAX);
        free(out);
    }
}

/* What other nodes say about their parts of a command; they may say anything. */
static void
sum_check(struct slice answers)
{
    static const enum redis_verb verbs[] = { REDIS_MSET, REDIS_DEL };
    struct resp_sum sum = { 0 };
    char out[PROTO_HEAD_MAX];

    resp_sum_add(&sum, answers);
    assert(sum.count <= answers.len);
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
        size_t n = resp_write_sum(&sum, verbs[i], out);

        assert(n <= sizeof out && n > 2 && memchr(out, '\n', n) == out + n - 1);
    }
}

/* Less of the same bytes asks for more, or is the same. */
static void
cut_check(struct resp_parser p, struct slice in, size_t cut, size_t room, const struct call *whole)
{
    char *copy = malloc(cut);
    struct call less;

    memcpy(copy, in.ptr, cut);
    call(&p, slice_of(copy, cut), room, &less);
    assert(less.what == RESP_MORE || (less.what == whole->what && less.skip == whole->skip));
    assert(less.what == RESP_MORE || less.used == whole->used || less.c.close_after);
    assert(less.what != RESP_CMD || (less.c.op == whole->c.op && less.c.opcode == whole->c.opcode &&
                                     less.c.opaque == whole->c.opaque));
    free(less.room);
    free(copy);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice in = slice_of(bytes, len);
    struct resp_parser p = { .three = len % 2 == 1 };
    size_t room = 0;

    sum_check(in);
    while (in.len > 0) {
        struct resp_parser before = p;
        struct call one;
        bool over;

        call(&p, in, room, &one);
        over = one.what == RESP_MORE;
        assert(over || one.used <= in.len);
        if (one.what == RESP_CMD) {
            command_check(&one.c, one.used);
            over = one.c.close_after;
        }
        /* A line stays buffered while its keys are being returned. */
        if (!over && !(before.in_keys && before.is_inline)) {
            cut_check(before, in, 1 + in.len / 2, room, &one);
            cut_check(before, in, one.used > 0 ? one.used : 1, room, &one);
        }
        free(one.room);
        if (over) {
            break;
        }
        if (one.what == RESP_ROOM) {
            assert(one.used > room);
            room = one.used;
            continue;
        }
        in = slice_from(in, one.used);
        in = slice_from(in, one.skip < in.len ? (size_t)one.skip : in.len);
    }
    return 0;
}
