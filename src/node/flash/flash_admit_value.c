/*
 * flash_admit_value.c - brings values back to memory for the commands that change their items.
 */
#include "cluster/view.h"
#include "node/core/deferred.h"
#include "node/flash/flash_admit.h"
#include "node/flash/flash_loss.h"
#include "node/flash/flash_read_impl.h"
#include "proto/resp.h"
#include "store/store_flash.h"

#define LATE_LASTS  (50 * USEC_PER_MSEC) /* for the woken clients to run their commands */
#define AHEAD_BYTES (16u << 10)          /* of a value that count as one read */

struct value_wait {
    struct deferred deferred;
    struct flash_read read;
    bool is_ahead; /* no command waits for it yet */
};

/* "mg" with R changes the item only near its expiry.  Other reads take no lock here. */
static bool
recache_is_due(struct worker *w, const struct command *c)
{
    struct store_hit h;

    return store_get(w->ctx, c->key, c->hash, STORE_PEEK | STORE_NO_VALUE, &h) == STORE_HIT &&
           h.expires != 0 && h.expires < store_expiry(w->ctx, c->meta.recache_ttl);
}

/* True if the key has a replica of a release that takes a touch only with the value. */
static bool
replicas_need_value(const struct worker *w, const struct command *c)
{
    uint16_t replica[VIEW_REPLICAS_MAX];

    for (unsigned n = w->view ? view_replicas(w->view, c->key, c->hash, replica) : 0; n-- > 0;) {
        const struct view_node *node = &w->view->node[replica[n]];

        if (!view_node_is_out(node) && !member_can(&node->info, CAN_TOUCHES)) {
            return true;
        }
    }
    return false;
}

/* True if the command's handler may call store_lock(). */
static bool
command_needs_value(struct worker *w, const struct command *c)
{
    switch ((int)c->op) {
    case OP_GAT:
    case OP_GATS:
    case OP_TOUCH:
    case OP_EXPIRE:
        return replicas_need_value(w, c);
    case OP_APPEND:
    case OP_PREPEND:
    case OP_INCR:
    case OP_DECR:
    case OP_COUNT:
    case OP_META_ARITH:
        return true;
    case OP_META_GET:
        return command_has_flag(c, 'T') ? command_has_flag(c, 'R') || replicas_need_value(w, c)
                                        : command_has_flag(c, 'R') && recache_is_due(w, c);
    case OP_META_SET:
        return c->meta.mode == 'A' || c->meta.mode == 'P';
    case OP_META_DELETE:
        return command_has_flag(c, 'I');
    default:
        return c->protocol == PROTO_RESP && op_has(c->op, CMD_VALUE) &&
               (c->opaque & RESP_RETURN) != 0;
    }
}

bool
flash_admit_restore(struct worker *w, const struct flash_read *read, struct slice value)
{
    struct store_hit h;

    return flash_read_restore(w, read, value) || !store_stub_claim(w->ctx, read->hash, &h) ||
           h.version != read->version;
}

/* Returns false if its command would wait again and again. */
static bool
value_restore(struct worker *w, const struct value_wait *wait, struct slice value)
{
    if (!wait->is_ahead) {
        return flash_admit_restore(w, &wait->read, value);
    }
    if (flash_read_may_restore(w, value.len) && flash_read_restore(w, &wait->read, value)) {
        flash_admit_note_growth(w, value.len);
    }
    return true;
}

static void
value_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct value_wait *wait =
        (struct value_wait *)(void *)((char *)read - offsetof(struct value_wait, read));
    struct client *client = wait->deferred.client;

    bool is_late = how == FLASH_READ_DONE ? !value_restore(w, wait, value) : how == FLASH_READ_LATE;

    if (is_late && client != NULL) {
        client->has_late_values = true;
        w->flash->late_until = w->now + LATE_LASTS;
    }
    metric_add(&w->metrics, M_FLASH_MISSES, how == FLASH_READ_LOST && client != NULL);
    deferred_free(w, &wait->deferred);
    if (client != NULL && client->blocked == BLOCKED_FLASH_VALUE &&
        client_find_deferred(client, DEFERRED_FLASH_VALUE) == NULL) {
        blocked_end(client);
        blocked_wake(client);
    }
}

/* Returns NULL if out of memory. */
static struct value_wait *
value_read(struct client *client, const struct command *c, const struct store_hit *h, bool is_ahead)
{
    /* Not a peer's reply, but like that it needs no reserved position. */
    struct value_wait *wait = deferred_new(
        client, DEFERRED_FLASH_VALUE, &(struct deferred_target){ .is_peer = true }, sizeof *wait);

    if (wait != NULL) {
        wait->is_ahead = is_ahead;
        wait->read = (struct flash_read){ .hash = c->hash,
                                          .version = h->version,
                                          .place = h->place,
                                          .len = h->value_len,
                                          .is_copied = true,
                                          .is_urgent = !is_ahead || client->serve != NULL,
                                          .done = value_on_read,
                                          .owner = &wait->deferred };
        flash_read_start(client->worker, &wait->read);
    }
    return wait;
}

/* Returns false if the value cannot be read now. */
static bool
value_wait_begin(struct client *client, const struct command *c, const struct store_hit *h)
{
    struct worker *w = client->worker;
    struct flash_reader *r = w->flash;

    client->has_late_values = client->has_late_values && w->now < r->late_until;
    if (client->has_late_values || !flash_read_may_start(w)) {
        return false;
    }
    struct value_wait *wait = value_read(client, c, h, r->is_stalled);
    if (wait != NULL && r->is_stalled) { /* a probe, which must not hold up a link */
        wait->read.owner = NULL;
        deferred_detach(&wait->deferred);
        return false;
    }
    r->ahead = wait != NULL ? (size_t)(r->depth / 2) : 0;
    return wait != NULL;
}

bool
flash_admit_lacks_value(struct worker *w, const struct command *c, struct store_hit *ret)
{
    return command_needs_value(w, c) && !(w->observed & WORKER_RECOVERING) &&
           store_stub_claim(w->ctx, c->hash, ret);
}

bool
flash_admit_waits_for_value(struct client *client, const struct command *c, bool blocks)
{
    struct worker *w = client->worker;
    struct store_hit h;

    if (!flash_admit_lacks_value(w, c, &h)) {
        return false;
    }
    if (blocks && flash_admit_waits_for_room(client, h.value_len)) {
        return true;
    }
    if (!w->node->settings->store.evict &&
        store_room(w->node->store, h.value_len) == STORE_ROOM_NONE) {
        return false; /* flash_admit_refuses() */
    }
    w->flash->ahead = 0;
    if (client_find_deferred(client, DEFERRED_FLASH_VALUE) == NULL &&
        !value_wait_begin(client, c, &h)) {
        return false; /* the command misses */
    }
    if (blocks) {
        blocked_begin(client, BLOCKED_FLASH_VALUE);
    }
    return true;
}

bool
flash_admit_read_ahead(struct client *client, const struct command *c)
{
    struct worker *w = client->worker;
    struct store_hit h;

    if (w->flash->ahead > 0 && command_needs_value(w, c) && store_stub_claim(w->ctx, c->hash, &h)) {
        size_t reads = 1 + h.value_len / AHEAD_BYTES;
        bool is_read = reads <= w->flash->ahead && flash_read_may_restore(w, h.value_len) &&
                       value_read(client, c, &h, true) != NULL;

        w->flash->ahead = is_read ? w->flash->ahead - reads : 0;
    }
    return w->flash->ahead > 0;
}

bool
flash_admit_refuses(struct worker *w, const struct command *c, struct reply *r)
{
    bool evicts = w->node->settings->store.evict;
    struct store_hit h;

    if ((evicts && (w->view == NULL || w->view->replicas == 1)) ||
        !flash_admit_lacks_value(w, c, &h)) {
        return false;
    }
    r->code = evicts ? RPL_FLASH_UNREADABLE : RPL_NO_MEMORY;
    return true;
}
