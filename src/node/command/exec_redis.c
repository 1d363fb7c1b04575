/*
 * exec_redis.c - executes the key commands that exist only in Redis. Tested in t/system/resp.py.
 */
#include "node/command/exec_impl.h"
#include "proto/resp.h"

int64_t
exec_ms_left(const struct worker *w, uint32_t expires)
{
    int64_t end = (int64_t)expires * 1000;
    int64_t now = (int64_t)store_seconds(w->ctx) * 1000 + w->now / USEC_PER_MSEC % 1000;

    return expires == 0 ? -1 : end > now ? end - now : 0;
}

void
exec_look(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct store_hit h;
    enum store_found found = store_get(w->ctx, c->key, c->hash, STORE_NO_VALUE, &h);

    exec_saw(x, found, &h);
    replica_heat_read(w, c, found == STORE_HIT ? h.size : 0);
    if (found != STORE_HIT) {
        exec_count_gone(w, found);
        r->code = RPL_MISS;
        return;
    }
    r->code = RPL_DONE;
    r->value_len = h.value_len;
    r->ttl = exec_ms_left(w, h.expires);
}

enum reply_code
exec_count_add(const struct slice *value, uint64_t delta, int64_t *ret)
{
    struct slice digits = value ? *value : SLICE("0");

    while (digits.len > 0 && digits.ptr[digits.len - 1] == ' ') { /* memcached pads a counter */
        digits.len--;
    }
    *ret = 0;
    if (!resp_integer(digits, ret)) {
        return RPL_NON_NUMERIC;
    }
    return __builtin_add_overflow(*ret, (int64_t)delta, ret) ? RPL_OVERFLOW : RPL_NUMBER;
}

bool
exec_expire_may(uint32_t options, uint32_t old, uint32_t fresh)
{
    return !((options & RESP_IF_NEVER) && old != 0) && !((options & RESP_IF_TIMED) && old == 0) &&
           !((options & RESP_IF_LATER) && (old == 0 || fresh <= old)) &&
           !((options & RESP_IF_SOONER) && old != 0 && fresh >= old);
}

void
exec_expire(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    uint32_t expires = exec_touch_expiry(w, c);
    struct store_txn t;
    uint8_t class_id = 0;

    r->code = RPL_NOT_FOUND;
    store_lock_to_expire(w->ctx, c->key, c->hash, &t);
    exec_saw(x, t.found, &t.hit);
    if (t.old) {
        class_id = t.hit.class_id;
        if (exec_expire_may(c->opaque, t.hit.expires, expires)) {
            r->code = RPL_TOUCHED;
            if (c->exptime < 0) {
                store_remove_as(&t, KEY_FATE_EXPIRED);
            } else if (!store_set_expiry(&t, expires)) {
                r->code = RPL_NO_MEMORY;
            }
        }
    }
    if (t.old) {
        store_use(&t);
    }
    exec_count_touch(w, t.found, class_id);
    replicate_unlock_touched(x, &t, !t.old && exec_ends_key(w, c));
    if (t.old) {
        replica_heat_read(w, c, t.hit.size);
    }
}
