/*
 * persist_requests.c - generates and encodes random client requests.
 */
#include "persist_sim.h"
#include <inttypes.h>
#include <stdio.h>

#define JOINED_MAX 100000u /* "append" grows a value only up to this size */

static bool
key_is_number(unsigned key)
{
    return key % 5 == 0;
}

/* Appends the value with this id. */
void
ask_value(struct persist_sim *v, unsigned key, uint32_t id, uint32_t len, struct buf *out)
{
    char text[4096];
    uint32_t at = 0;

    if (key_is_number(key)) {
        if (!buf_printf(out, "%u", id)) {
            persist_sim_fail(v, "out of memory");
        }
        return;
    }
    while (at < len) {
        uint32_t n = len - at < sizeof text ? len - at : (uint32_t)sizeof text;

        for (uint32_t i = 0, letter = (id + at / 251) % 26; i < n; i++) {
            text[i] = (char)('a' + letter);
            letter = letter < 19 ? letter + 7 : letter - 19;
        }
        if (!buf_add(out, text, n)) {
            persist_sim_fail(v, "out of memory");
        }
        at += n;
    }
}

static uint32_t
length_draw(struct persist_sim *v)
{
    bool full = persist_sim_has(v, TRAIT_SMALL);

    if (persist_sim_has(v, TRAIT_LONG) && persist_sim_pick(v, full ? 3 : 8) == 0) {
        return persist_sim_pick(v, 12) == 0 ? 33000 + persist_sim_pick(v, 90000)
                                            : 4096 + persist_sim_pick(v, 9000);
    }
    return persist_sim_pick(v, 6) == 0 || full ? persist_sim_pick(v, 4000)
                                               : persist_sim_pick(v, 60);
}

static enum op
op_draw(struct persist_sim *v, const struct ask *a)
{
    bool number = key_is_number(a->key);
    unsigned what = persist_sim_pick(v, 100);

    return what < 30                                    ? OP_SET
           : what < 34                                  ? OP_ADD
           : what < 44                                  ? number ? OP_INCR : OP_APPEND
           : what < 50                                  ? OP_GETS
           : what < 58                                  ? OP_CAS
           : what < 70                                  ? OP_DELETE
           : what < 78 && persist_sim_has(v, TRAIT_TTL) ? (what & 1 ? OP_TOUCH : OP_GAT)
           : what < 79 && persist_sim_has(v, TRAIT_FLUSH) && persist_sim_pick(v, 4) == 0
               ? OP_FLUSH_ALL
               : OP_GET;
}

void
ask_draw(struct persist_sim *v, const struct user *u, struct ask *a)
{
    v->hot = persist_sim_pick(v, 3) ? v->hot : persist_sim_pick(v, v->keys);
    *a = (struct ask){
        .key = v->hot, .id = ++v->ids, .delta = persist_sim_pick(v, 50), .at = v->now
    };
    a->op = op_draw(v, a);
    if (a->op == OP_CAS) {
        a->key = u->cas_key;
        a->cas = u->cas;
    }
    if (a->op == OP_APPEND && v->model.key[a->key].bytes.len > JOINED_MAX) {
        a->op = OP_SET;
    }
    if (persist_sim_has(v, TRAIT_TTL) && persist_sim_pick(v, 3) == 0) {
        a->exptime = 1 + persist_sim_pick(v, 6);
    }
    if (a->op == OP_FLUSH_ALL) {
        a->exptime = persist_sim_pick(v, 2) ? 1 + persist_sim_pick(v, 4) : 0;
    }
    a->len = length_draw(v);
}

void
ask_write(struct persist_sim *v, struct buf *out, struct ask *a)
{
    static struct buf value;
    const char *word = op_word(a->op);
    bool ok = true;

    value.len = 0;
    if (op_kind(a->op) == KIND_STORE) {
        ask_value(v, a->key, a->id, a->len, &value);
    }
    a->len = (uint32_t)value.len;
    switch ((unsigned)a->op) {
    case OP_FLUSH_ALL:
        ok = buf_printf(out, "flush_all %" PRId64 "\r\n", a->exptime);
        break;
    case OP_GAT:
        ok = buf_printf(out, "gat %" PRId64 " k%u\r\n", a->exptime, a->key);
        break;
    case OP_TOUCH:
        ok = buf_printf(out, "touch k%u %" PRId64 "\r\n", a->key, a->exptime);
        break;
    case OP_INCR:
        ok = buf_printf(out, "incr k%u %" PRIu64 "\r\n", a->key, a->delta);
        break;
    case OP_GET:
    case OP_GETS:
    case OP_DELETE:
        ok = buf_printf(out, "%s k%u\r\n", word, a->key);
        break;
    default:
        ok = buf_printf(out, "%s k%u %u %" PRId64 " %u", word, a->key, a->id, a->exptime, a->len) &&
             (a->op != OP_CAS || buf_printf(out, " %" PRIu64, a->cas)) && buf_add(out, "\r\n", 2) &&
             buf_add(out, value.ptr, value.len) && buf_add(out, "\r\n", 2);
        break;
    }
    if (!ok) {
        persist_sim_fail(v, "out of memory");
    }
}
