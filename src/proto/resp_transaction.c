#include "proto/resp_transaction.h"

static bool
step_is_allowed(enum resp_result what, const struct command *c)
{
    if (what == RESP_OWN) {
        return c->opcode == REDIS_ECHO || c->opcode == REDIS_PING || c->opcode == REDIS_UNWATCH;
    }
    if (what == RESP_CMD) {
        return !c->close_after && (c->op == OP_ERROR || c->op == OP_NOOP || op_has(c->op, CMD_KEY));
    }
    return what == RESP_SUM || what == RESP_TOTAL;
}

enum resp_result
resp_steps_next(struct resp_steps *s, const struct resp_env *env, struct command *ret)
{
    while (s->rest.len > 0) {
        uint64_t skip = 0;
        size_t used = 0;
        enum resp_result what = resp_parse(&s->parser, env, s->rest, &s->words, ret, &used, &skip);
        /* A nested MULTI has had its reply. */
        bool is_blank = what == RESP_EMPTY || (what == RESP_OWN && ret->opcode == REDIS_MULTI);

        if (!is_blank && !step_is_allowed(what, ret)) {
            return what == RESP_ROOM ? RESP_ROOM : RESP_MORE;
        }
        s->rest = slice_from(s->rest, used);
        if (!is_blank) {
            return what;
        }
    }
    return RESP_EMPTY;
}

bool
resp_step_reads_value(const struct command *step)
{
    return step->op == OP_GET || step->op == OP_GAT || step->op == OP_APPEND ||
           step->op == OP_COUNT ||
           (step->opaque & (RESP_RETURN | RESP_IF_EQUAL | RESP_IF_UNEQUAL)) != 0;
}

bool
resp_step_writes(const struct command *step)
{
    return op_has(step->op, CMD_WRITE);
}

/* Completes *c, which has its key. */
static void
transaction_fill(struct command *c, struct slice text, bool is_three, bool writes, bool reads_value)
{
    struct slice key = c->key;

    memset(c, 0, offsetof(struct command, meta));
    c->protocol = PROTO_RESP;
    c->op = writes ? OP_TRANSACT : OP_INSPECT;
    c->opcode = RESP_RAW | (is_three ? RESP_THREE : 0);
    c->opaque = reads_value ? RESP_RETURN : 0;
    c->key = key;
    c->has_value = true;
    c->value = text;
    c->value_len = (uint32_t)text.len;
}

void
resp_transaction_wrap(struct command *c, struct slice text)
{
    transaction_fill(c, text, (c->opcode & RESP_THREE) != 0, resp_step_writes(c),
                     resp_step_reads_value(c));
}

size_t
resp_transaction_read(const struct resp_parser *p, const struct resp_env *env, struct slice in,
                      struct command *ret)
{
    struct resp_steps s = { .parser = *p, .rest = in };
    bool writes = false, reads_value = false;
    enum resp_result what;
    struct command step;
    size_t keys = 0;

    while ((what = resp_steps_next(&s, env, &step)) <= RESP_TOTAL) {
        if (what != RESP_CMD || !op_has(step.op, CMD_KEY)) {
            continue;
        }
        if (keys++ == 0) {
            ret->key = slice_of(memcpy(ret->key_room, step.key.ptr, step.key.len), step.key.len);
        } else if (!slice_eq(step.key, ret->key)) {
            return 0;
        }
        writes |= resp_step_writes(&step);
        reads_value |= resp_step_reads_value(&step);
    }
    if (keys < 2 || p->barred || what != RESP_MORE || step.op != OP_REDIS ||
        step.opcode != REDIS_EXEC) {
        return 0;
    }
    transaction_fill(ret, slice_of(in.ptr, in.len - s.rest.len), p->three, writes, reads_value);
    return ret->value.len;
}

/* -- another key ------------------------------------------------------------------------------- */

static bool
word_add(struct buf *out, struct slice word)
{
    return buf_printf(out, "$%zu\r\n", word.len) && buf_add(out, word.ptr, word.len) &&
           buf_add(out, "\r\n", 2);
}

/* Writes a step with a key or of a multi-key command. was_in_keys: that had begun before it. */
static bool
step_write(const struct resp_steps *s, const struct command *step, bool was_in_keys,
           struct slice key, struct buf *out)
{
    const struct resp_parser *p = &s->parser;
    bool has_values = p->verb == REDIS_MSET;

    if (was_in_keys) { /* an empty key keeps its error */
        return word_add(out, step->op == OP_ERROR ? SLICE("") : key) &&
               (!has_values || word_add(out, step->value));
    }
    if (p->in_keys) {
        const char *name = resp_row((enum redis_verb)p->verb)->name;

        return buf_printf(out, "*%u\r\n", 1 + (p->left << has_values)) &&
               word_add(out, slice_of(name, strlen(name)));
    }
    bool ok = buf_printf(out, "*%u\r\n", s->words.count);

    for (uint32_t i = 0; ok && i < s->words.count; i++) {
        ok = i < RESP_WORDS_MAX && word_add(out, i == 1 ? key : s->words.word[i]);
    }
    return ok;
}

bool
resp_transaction_rename(struct command *c, const struct resp_env *env, struct buf *out)
{
    struct resp_steps s = { .rest = c->value };
    bool ok = true;

    while (ok && s.rest.len > 0) {
        bool was_in_keys = s.parser.in_keys;
        struct command step;
        uint64_t skip = 0;
        size_t used = 0;
        enum resp_result what = resp_parse(&s.parser, env, s.rest, &s.words, &step, &used, &skip);

        if ((what > RESP_TOTAL && what != RESP_EMPTY) ||
            out->len > c->value.len + RESP_MULTI_BYTES) {
            return false;
        }
        if (s.parser.in_keys || (what == RESP_CMD && op_has(step.op, CMD_KEY))) {
            ok = step_write(&s, &step, was_in_keys, c->key, out);
        } else if (what == RESP_CMD || what == RESP_OWN) {
            ok = buf_add(out, s.rest.ptr, used);
        }
        s.rest = slice_from(s.rest, used);
    }
    c->value = slice_of(out->ptr, out->len);
    c->value_len = (uint32_t)out->len;
    return ok;
}
