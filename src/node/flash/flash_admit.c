#include "node/flash/flash_admit.h"
#include "base/num.h"
#include "cluster/view.h"
#include "node/flash/flash_health.h"
#include "node/flash/flash_read_impl.h"
#include "settings/write_level.h"
#include "store/store_flash.h"

#define CREDIT_BYTES (128 << 10) /* of all workers; far below what STORE_ROOM_NONE leaves */
#define CREDIT_SHARE 1024u       /* of the memory limit, if that is more */
#define CREDIT_MAX   (64 << 10)  /* of one worker */
#define ITEM_BYTES   64u         /* besides key and value, at most */
#define REFILL_RATIO (FLASH_BUDGET_PERIOD / FLASH_WRITER_BUDGET)
#define ASK_EVERY    (5 * USEC_PER_MSEC) /* while the flash thread has found nothing to do */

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

/* True if this node has stepped down for its device.  Writers then evict instead of waiting,
 * because its resync fetches those keys again. */
static bool
self_is_demoted(const struct worker *w)
{
    int device = atomic_load(&w->node->slow.device);

    return (device == CLUSTER_DEVICE_SLOW || device == CLUSTER_DEVICE_FAILS) &&
           !view_is_serving(w->view);
}

/* True if an eviction would also remove copies that are to outlive this machine. */
static bool
copies_are_at_stake(const struct worker *w)
{
    return atomic_load(&w->node->flash->is_replicated) && view_is_serving(w->view) &&
           write_level_may_exceed_one(w->node->settings);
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
    if (room == STORE_ROOM_NONE && atomic_load(&w->node->flash->makes_room) &&
        !self_is_demoted(w)) {
        return true;
    }
    credit_renew(w);
    return false;
}

bool
flash_admit_asks_for_room(struct worker *w, size_t bytes)
{
    struct flash *f = w->node->flash;

    if (!flash_admit_is_short(w, bytes)) {
        return false;
    }
    for (uint64_t is = atomic_load(&f->demand);
         is < bytes && !atomic_compare_exchange_weak(&f->demand, &is, bytes);) {
    }
    thread_ask(w); /* again, in case it has just looked at the demand */
    return true;
}

void
flash_admit_note_growth(struct worker *w, size_t bytes)
{
    (void)flash_admit_is_short(w, bytes);
}

size_t
flash_admit_bytes(const struct command *c)
{
    return c->key.len +
           (c->value.ptr || c->value_len < FLASH_ADMIT_PIECE ? c->value_len : FLASH_ADMIT_PIECE);
}

static usec_t
time_max(usec_t a, usec_t b)
{
    return a > b ? a : b;
}

static usec_t
budget_left(const struct flash *f, usec_t now)
{
    usec_t refills_in = time_max(atomic_load(&f->refilled_at) - now, 0);

    return time_max(FLASH_WRITER_BUDGET - refills_in / REFILL_RATIO, 0);
}

/* Workers that wait at the same time are charged for it once. */
static void
budget_charge(struct flash *f, usec_t from, usec_t until)
{
    usec_t charged = atomic_load(&f->charged_until), was, is;

    do {
        if (until <= from || until <= charged) {
            return;
        }
    } while (!atomic_compare_exchange_weak(&f->charged_until, &charged, until));
    from = time_max(from, charged);
    was = atomic_load(&f->refilled_at);
    do {
        is = num_min_i64(time_max(was, from) + (until - from) * REFILL_RATIO,
                         until + FLASH_BUDGET_PERIOD);
    } while (!atomic_compare_exchange_weak(&f->refilled_at, &was, is));
}

static bool
writers_wait(const struct worker *w)
{
    return worker_first_blocked(w, BLOCKED_FLASH_ROOM) != NULL || w->flash->links != NULL;
}

/* Returns false if there is room.  Otherwise the caller adds a writer to those that wait. */
static bool
wait_begin(struct worker *w, size_t bytes)
{
    struct flash *f = w->node->flash;
    uint64_t progress = atomic_load_explicit(&f->progress, memory_order_acquire);

    if (!flash_admit_asks_for_room(w, bytes)) {
        return false;
    }
    if (!writers_wait(w)) {
        w->flash->progress = progress;
        w->flash->waits_since = w->now;
        w->flash->budget = copies_are_at_stake(w) ? FLASH_WRITER_GRACE : budget_left(f, w->now);
        w->flash->steps_down = false;
    }
    metric_add(&w->metrics, M_FLASH_WRITER_WAITS, 1);
    return true;
}

bool
flash_admit_waits_for_room(struct client *client, size_t bytes)
{
    if (!wait_begin(client->worker, bytes)) {
        return false;
    }
    blocked_begin(client, BLOCKED_FLASH_ROOM);
    return true;
}

bool
flash_admit_link_waits(struct client *peer, struct flash_admit_wait *wait, size_t bytes)
{
    struct flash_reader *r = peer->worker->flash;

    if (wait->peer == NULL && wait_begin(peer->worker, bytes)) {
        *wait = (struct flash_admit_wait){ .peer = peer, .next = r->links };
        r->links = wait;
    }
    return wait->peer != NULL && bytes > 0;
}

void
flash_admit_link_cancel(struct worker *w, struct flash_admit_wait *wait)
{
    if (wait->peer == NULL) {
        return;
    }
    struct flash_admit_wait **at = &w->flash->links;

    while (*at != wait) {
        at = &(*at)->next;
    }
    *at = wait->next;
    *wait = (struct flash_admit_wait){ 0 };
}

void
flash_admit_link_wake(struct client *peer)
{
    if (peer->blocked == BLOCKED_NONE || peer->blocked == BLOCKED_FLASH_VALUE) {
        blocked_end(peer);
        blocked_wake(peer);
    }
}

static usec_t
wait_end(const struct worker *w)
{
    usec_t time = flash_patience(w->node->flash), grace = FLASH_WRITER_GRACE;
    usec_t part = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout) / 4;

    grace = w->view != NULL && part < grace ? part : grace;
    time = time_max(time, num_min_i64(time + w->flash->budget, grace));
    return w->flash->waits_since + time + (w->flash->steps_down ? grace : 0);
}

/* The device is to blame for the evictions if the flash thread has been waiting for it.  Returns
 * false if the writers wait on, so that the node hands its keys over before it evicts any. */
static bool
writers_give_up(struct worker *w)
{
    struct flash *f = w->node->flash;
    usec_t busy = atomic_load(&f->busy_since);

    if ((busy != 0 && w->now - busy >= flash_patience(f)) ||
        atomic_load(&f->late_at) >= w->flash->waits_since + flash_patience(f)) {
        flash_note_trouble(f, FLASH_WRITE_IS_SLOW, 0, w->now);
        if (!w->flash->steps_down && copies_are_at_stake(w)) {
            w->flash->steps_down = true;
            flash_health_note_stall(w);
            return false;
        }
    }
    atomic_store(&f->makes_room, false);
    return true;
}

void
flash_admit_poll(struct worker *w)
{
    struct flash *f = w->node->flash;

    if (!writers_wait(w)) {
        return;
    }
    atomic_fetch_or(&f->waiting, UINT64_C(1) << w->index); /* before it looks at the progress */
    if (atomic_load(&f->progress) == w->flash->progress && atomic_load(&f->makes_room)) {
        if ((w->now < wait_end(w) && !self_is_demoted(w)) || !writers_give_up(w)) {
            return;
        }
    }
    budget_charge(f, w->flash->waits_since + flash_patience(f), num_min_i64(w->now, wait_end(w)));
    blocked_end_all(w, BLOCKED_FLASH_ROOM);
    while (w->flash->links != NULL) {
        flash_admit_link_wake(w->flash->links->peer);
        flash_admit_link_cancel(w, w->flash->links);
    }
}

usec_t
flash_admit_due(const struct worker *w)
{
    const struct flash *f = w->node->flash;

    if (!writers_wait(w)) {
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
