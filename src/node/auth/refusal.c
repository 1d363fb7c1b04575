#include "node/auth/refusal.h"
#include "node/auth/login_check.h"
#include "node/core/pool_counts.h"
#include "node/core/tenant.h"

static enum reply_code
reason_of(const struct tenant *t, struct slice key_prefix, struct slice key)
{
    if (t->state != TENANT_NAMED) {
        if (gateway_inbox_explain(&t->node->inbox, RPL_OK) == RPL_GATEWAY_TENANT_KEYS) {
            return RPL_GATEWAY_TENANT_KEYS; /* the pools that it knows may be outdated */
        }
        return t->state == TENANT_EARLY ? RPL_TENANT_EARLY : RPL_TENANT_UNNAMED;
    }
    if (key.len == 0) {
        return RPL_DENIED_COMMAND;
    }
    if (tenant_reads(t, key)) {
        return RPL_DENIED_WRITE;
    }
    return key_prefix.len > 0 && !tenant_reads(t, key_prefix) ? RPL_DENIED_PREFIX : RPL_DENIED_KEY;
}

static uint8_t
text_copy(char *out, size_t size, struct slice text)
{
    size_t len = text.len < size ? text.len : size;

    memcpy(out, text.ptr, len);
    return (uint8_t)len;
}

enum reply_code
refusal_count(const struct client *d, const char *command, struct slice key)
{
    const struct tenant *t = d->tenant;
    struct worker *w = d->worker;
    struct refusal_note *note = &w->login_state->refusal;
    enum reply_code why = reason_of(t, w->key_prefix, key);
    const char *pool = NULL;

    metric_add(&w->metrics, M_TENANT_REFUSALS, 1);
    if (key.len > 0 && t->pools) {
        const struct pools *in_force = t->table->in_force;
        unsigned id = pools_id_of(t->pools, key);

        pool_counts_add(w->pool_counts, in_force ? pools_id_of(in_force, key) : POOLS_DEFAULT,
                        POOL_REFUSALS);
        pool = t->pools->pool[id].name;
    }
    w->login_state->has_notes = true;
    if (note->count++ == 0) {
        note->from = *login_address(d);
        note->why = why;
        note->command = command;
        note->pool = pool;
        note->user_len =
            text_copy(note->user, sizeof note->user, t->login.len > 0 ? t->login : t->forced);
        note->key_len = text_copy(note->key, sizeof note->key,
                                  w->node->settings->admin.dump_enabled ? key : SLICE(""));
    }
    return why;
}
