/*
 * key_namespace.c - fuzzes a gateway's key_prefix: keys, replies, events and transactions.
 *
 * parser: src/proto/key_namespace.c src/encoding/namespace_text.c
 */
#include "proto/key_namespace.h"
#include "encoding/namespace_text.h"
#include "proto/resp_transaction.h"
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#define PREFIX SLICE("p:")

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* A stored key stays in the prefix, and only a listing's command reaches it by its short name. */
static void
key_check(struct slice key)
{
    char room[2][KEY_MAX];
    struct slice stored = key_namespace_add(PREFIX, key, room[0]);
    struct slice name = key_namespace_strip(PREFIX, stored);

    assert(name.len > 0 && slice_eq(name, key) != key_namespace_shortens(PREFIX, key));
    assert(slice_eq(key_namespace_add(PREFIX, name, room[1]), stored) == slice_eq(name, key));
    assert(slice_eq(key_namespace_add_listed(PREFIX, name, room[1]), stored));
}

static void
reply_check(enum protocol protocol, enum op op, struct slice in)
{
    struct command c = { .op = op, .protocol = protocol, .key = SLICE("p:key") };
    char *reply = malloc(in.len);

    assert(reply && key_namespace_is_echoed(&c) == (op != OP_META_GET));
    memcpy(reply, in.ptr, in.len);
    size_t shift = key_namespace_restore(&c, SLICE("key"), reply, in.len);

    assert(shift <= 4 && shift < in.len);
    free(reply);
}

/* A renamed transaction has the same steps. */
static void
transaction_check(struct slice in)
{
    static char room[2][RESP_INLINE_MAX];
    struct resp_env env = { .word_max = in.len, .room = room[0], .room_size = sizeof room[0] };
    struct resp_env other = { .word_max = SIZE_MAX, .room = room[1], .room_size = sizeof room[1] };
    struct command c;
    struct command step[2];
    struct buf out = { 0 };

    if (resp_transaction_read(&(struct resp_parser){ 0 }, &env, in, &c) == 0) {
        return;
    }
    struct resp_steps before = { .rest = c.value };

    c.key = SLICE("p:key");
    bool is_renamed = resp_transaction_rename(&c, &env, &out);
    struct resp_steps after = { .rest = c.value };

    assert(is_renamed);
    for (enum resp_result what = RESP_CMD; what != RESP_EMPTY;) {
        what = resp_steps_next(&before, &env, &step[0]);
        enum resp_result again = resp_steps_next(&after, &other, &step[1]);

        assert(again == what);
        assert(what != RESP_CMD ||
               (step[0].op == step[1].op && step[0].opcode == step[1].opcode &&
                step[0].opaque == step[1].opaque && step[0].value_len == step[1].value_len &&
                (!op_has(step[1].op, CMD_KEY) || slice_eq(step[1].key, c.key))));
    }
    buf_free(&out);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice in = slice_of(bytes, len);
    struct slice part[2];

    if (len == 0) {
        return 0;
    }
    key_check(in);
    reply_check(PROTO_TEXT, OP_GET, in);
    reply_check(PROTO_BINARY, OP_GET, in);
    reply_check(PROTO_META, OP_META_GET, in);
    reply_check(PROTO_META, OP_META_DEBUG, in);
    transaction_check(in);
    assert(!namespace_text_split(PREFIX, in, part) || part[0].len + part[1].len <= len);
    return 0;
}
