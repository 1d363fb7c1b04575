#include "node/flash/flash_admit.h"
#include "node/core/deferred.h"
#include "node/flash/flash_read_impl.h"
#include "proto/resp.h"
#include "store/store_flash.h"

#define CREDIT_BYTES (128 << 10)         /* of all workers; far below what STORE_ROOM_NONE leaves */
#define CREDIT_SHARE 1024u               /* of the memory limit, if that is more */
#define CREDIT_MAX   (64 << 10)          /* of one worker */
#define ITEM_BYTES   64u                 /* besides key and value, at most */
#define ASK_EVERY    (5 * USEC_PER_MSEC) /* while the flash thread has found nothing to do */

/* -- room -------------------------------------------------------------------------------------- */

static void
thread_ask(struct worker *w)
{
    struct flash *f = w->node->flash;

    if (!atomic_load(&f->is_asked) &&
        (atomic_load(&f->makes_room) || w->now - w->flash->asked_at >= ASK_EVERY)) {
        atomic_store(&f->is_asked, true);
        w->flash->asks = true;
        w->flash->asked_at = w->now;
    }
}

static void
credit_renew(struct worker *w)
{
    const struct settings *s = w->node->settings;
    int64_t all = (int64_t)(SETTINGS_LIVE(s->store.memory_limit) / CREDIT_SHARE);
    int64_t own = (all > CREDIT_BYTES ? all : CREDIT_BYTES) / s->net.threads;

    w->flash->credit = own < CREDIT_MAX ? own : CREDIT_MAX;
}

bool
flash_admit_is_short(struct worker *w, size_t bytes)
{
    if (bytes == 0) {
        return false;
    }
    w->flash->credit -= (int64_t)(bytes + ITEM_BYTES);
    if (w->flash->credit >= 0) {
        return false;
    }
    enum store_room room = store_room(w->node->store, bytes);
    if (room != STORE_ROOM_AMPLE) {
        thread_ask(w);
    }
    if (room == STORE_ROOM_NONE && atomic_load(&w->node->flash->makes_room)) {
        return true;
    }
    credit_renew(w);
    return false;
}

void
flash_admit_note_growth(struct worker *w, size_t bytes)
{
    (void)flash_admit_is_short(w, bytes);
}

bool
flash_admit_waits_for_room(struct client *client, size_t bytes)
{
    struct worker *w = client->worker;
    struct flash *f = w->node->flash;
    uint64_t progress = atomic_load_explicit(&f->progress, memory_order_acquire);

    if (!flash_admit_is_short(w, bytes)) {
        return false;
    }
    for (uint64_t is = atomic_load(&f->demand);
         is < bytes && !atomic_compare_exchange_weak(&f->demand, &is, bytes);) {
    }
    thread_ask(w); /* again, in case it has just looked at the demand */
    if (worker_first_blocked(w, BLOCKED_FLASH_ROOM) == NULL) {
        w->flash->progress = progress;
        w->flash->waits_since = w->now;
    }
    metric_add(&w->metrics, M_FLASH_WRITER_WAITS, 1);
    blocked_begin(client, BLOCKED_FLASH_ROOM);
    return true;
}

static usec_t
wait_end(const struct worker *w)
{
    return w->flash->waits_since + flash_patience(w->node->flash);
}

void
flash_admit_poll(struct worker *w)
{
    struct flash *f = w->node->flash;

    if (worker_first_blocked(w, BLOCKED_FLASH_ROOM) == NULL) {
        return;
    }
    atomic_fetch_or(&f->waiting, UINT64_C(1) << w->index); /* before it looks at the progress */
    if (atomic_load(&f->progress) == w->flash->progress && atomic_load(&f->makes_room)) {
        if (w->now < wait_end(w)) {
            return;
        }
        atomic_store(&f->makes_room, false);
    }
    blocked_end_all(w, BLOCKED_FLASH_ROOM);
}

usec_t
flash_admit_due(const struct worker *w)
{
    const struct flash *f = w->node->flash;

    if (worker_first_blocked(w, BLOCKED_FLASH_ROOM) == NULL) {
        return INT64_MAX;
    }
    /* A client that has blocked after the poll has not asked to be woken yet. */
    return atomic_load(&f->waiting) >> w->index & 1 &&
                   atomic_load(&f->progress) == w->flash->progress
               ? wait_end(w)
               : w->now;
}

void
flash_admit_end_leftovers(struct worker *w)
{
    if (!atomic_exchange(&w->node->flash->drops_leftovers, true)) {
        w->flash->asks = true;
    }
}

bool
flash_admit_take_ask(struct worker *w)
{
    bool asks = w->flash->asks;

    w->flash->asks = false;
    return asks;
}

/* -- values ------------------------------------------------------------------------------------ */

struct value_wait {
    struct deferred deferred;
    struct flash_read read;
};

static bool
meta_has(const struct command *c, char letter)
{
    return (c->meta.has & META_BIT(letter)) != 0;
}

/* "mg" with R changes the item only near its expiry.  Other reads take no lock here. */
static bool
recache_is_due(struct worker *w, const struct command *c)
{
    struct store_hit h;

    return store_get(w->ctx, c->key, c->hash, STORE_PEEK | STORE_NO_VALUE, &h) == STORE_HIT &&
           h.expires != 0 && h.expires < store_expiry(w->ctx, c->meta.recache_ttl);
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
    case OP_APPEND:
    case OP_PREPEND:
    case OP_INCR:
    case OP_DECR:
    case OP_COUNT:
    case OP_META_ARITH:
        return true;
    case OP_META_GET:
        return meta_has(c, 'T') || (meta_has(c, 'R') && recache_is_due(w, c));
    case OP_META_SET:
        return c->meta.mode == 'A' || c->meta.mode == 'P';
    case OP_META_DELETE:
        return meta_has(c, 'I');
    default:
        return c->protocol == PROTO_RESP && op_kind(c->op) == KIND_STORE &&
               (c->opaque & RESP_RETURN) != 0;
    }
}

static void
value_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct value_wait *wait =
        (struct value_wait *)(void *)((char *)read - offsetof(struct value_wait, read));
    struct client *client = wait->deferred.client;
    bool is_restored = how == FLASH_READ_DONE && flash_read_restore(w, read, value);
    bool stays = how == FLASH_READ_CANCELLED || client == NULL ||
                 (how == FLASH_READ_DONE && !w->node->settings->store.evict);

    if (!is_restored && !stays) {
        metric_add(&w->metrics, M_FLASH_MISSES, how != FLASH_READ_DONE);
        (void)store_stub_drop(w->ctx, read->hash, read->place);
    }
    deferred_free(w, &wait->deferred);
    if (client != NULL && client->blocked == BLOCKED_FLASH_VALUE) {
        blocked_end(client);
        blocked_wake(client);
    }
}

/* Returns false if the value cannot be read now. */
static bool
value_read(struct client *client, const struct command *c, const struct store_hit *h)
{
    struct worker *w = client->worker;
    /* Not a peer's reply, but like that it needs no reserved position. */
    struct value_wait *wait =
        flash_read_may_start(w)
            ? deferred_new(client, DEFERRED_FLASH_VALUE,
                           &(struct deferred_target){ .is_peer = true }, sizeof *wait)
            : NULL;

    if (wait != NULL) {
        wait->read = (struct flash_read){ .hash = c->hash,
                                          .version = h->version,
                                          .place = h->place,
                                          .len = h->value_len,
                                          .is_copied = true,
                                          .done = value_on_read,
                                          .owner = &wait->deferred };
        flash_read_start(w, &wait->read);
    }
    return wait != NULL;
}

bool
flash_admit_waits_for_value(struct client *client, const struct command *c, bool blocks)
{
    return command_needs_value(client->worker, c) && flash_admit_waits_for_key(client, c, blocks);
}

bool
flash_admit_waits_for_key(struct client *client, const struct command *c, bool blocks)
{
    struct worker *w = client->worker;
    struct store_hit h;

    if ((w->observed & WORKER_RECOVERING) || !store_stub_claim(w->ctx, c->hash, &h)) {
        return false;
    }
    if (blocks && flash_admit_waits_for_room(client, h.value_len)) {
        return true;
    }
    if (!w->node->settings->store.evict &&
        store_room(w->node->store, h.value_len) == STORE_ROOM_NONE) {
        return false; /* flash_admit_refuses() */
    }
    if (client_find_deferred(client, DEFERRED_FLASH_VALUE) == NULL && !value_read(client, c, &h)) {
        return false; /* store_lock() removes the stub */
    }
    if (blocks) {
        blocked_begin(client, BLOCKED_FLASH_VALUE);
    }
    return true;
}

bool
flash_admit_refuses(struct worker *w, const struct command *c)
{
    struct store_hit h;

    return !w->node->settings->store.evict && command_needs_value(w, c) &&
           store_stub_claim(w->ctx, c->hash, &h);
}
