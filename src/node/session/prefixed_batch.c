#include "node/session/prefixed_batch.h"
#include "node/core/key_rights.h"
#include "node/core/route.h"
#include "node/forward/admit.h"
#include "node/forward/sent_keys.h"
#include "proto/key_namespace.h"
#include "proto/meta.h"
#include "proto/resp_transaction.h"

#define KEPT_MAX (256U << 10) /* bytes of a transaction's buffer that stay for the next one */

/* Listings have only the short name of a long key. These commands follow them. */
static bool
takes_short_names(const struct command *c)
{
    return c->op == OP_DELETE || c->op == OP_META_DELETE || c->op == OP_META_DEBUG ||
           meta_is_backup_read(c) || meta_is_restore(c);
}

void
prefixed_batch_set_key(const struct worker *w, struct command *c)
{
    if (takes_short_names(c)) {
        c->key = key_namespace_add_listed(w->key_prefix, c->key, c->key_room);
    } else if (!key_rights_is_discovery(c)) {
        c->key = key_namespace_add(w->key_prefix, c->key, c->key_room);
    }
}

/* Returns false if the client has to wait for its earlier replies. */
static bool
key_convert(struct client *d, struct command *c)
{
    const struct worker *w = d->worker;
    char room[KEY_MAX];

    if (c->protocol == PROTO_TEXT) {
        c->args = c->key;
    }
    if (!key_namespace_is_echoed(c) || !key_namespace_shortens(w->key_prefix, c->key)) {
        prefixed_batch_set_key(w, c);
        return true;
    }
    struct slice sent = slice_of(memcpy(room, c->key.ptr, c->key.len), c->key.len);

    prefixed_batch_set_key(w, c);
    enum sent_keys_result result = sent_keys_add(d, c->key, sent);

    if (result == SENT_KEYS_NO_MEMORY) {
        d->lost = true;
        d->closing = true;
    }
    return result == SENT_KEYS_ADDED;
}

/* The primary parses the steps again, so they need the stored key too. A gateway executes no
 * transaction, which leaves it the buffers for that. */
static void
transaction_convert(struct worker *w, struct command *c)
{
    struct buf *steps = &w->scratch[0];
    struct buf *room = &w->scratch[1];
    struct resp_env env = { .now_ms = worker_wall_ms(w), .word_max = c->value.len };

    steps->len = 0;
    if (buf_reserve(room, RESP_INLINE_MAX)) {
        env.room = room->ptr;
        env.room_size = room->cap;
    }
    if (!resp_transaction_rename(c, &env, steps)) {
        *c = (struct command){ .op = OP_ERROR, .protocol = PROTO_RESP, .error = RPL_NO_MEMORY };
    }
}

unsigned
prefixed_batch_admit(struct client *d, unsigned n)
{
    struct worker *w = d->worker;
    bool has_transaction = false;

    sent_keys_trim(d);
    if (w->scratch[0].cap > KEPT_MAX) {
        buf_free(&w->scratch[0]);
    }
    for (unsigned i = 0; i < n; i++) {
        struct command *c = &w->batch[i];

        if (c->op == OP_FLUSH_ALL) {
            c->op = OP_FLUSH_POOLS;
        }
        if (!route_has_key(c)) {
            continue;
        }
        if ((has_transaction && op_has(c->op, CMD_TRANSACTION)) || !key_convert(d, c)) {
            if (i == 0) {
                (void)admit_waits_for_replies(d);
            }
            return i;
        }
        if (op_has(c->op, CMD_TRANSACTION)) {
            transaction_convert(w, c);
            has_transaction = true;
        }
        c->hash = store_hash(c->key);
        w->marks[i].target = route_has_key(c) ? route_command(w, c) : ROUTE_HERE;
    }
    return n;
}
