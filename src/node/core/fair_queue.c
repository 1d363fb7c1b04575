#include "node/core/fair_queue.h"
#include "node/core/deferred.h"
#include "node/core/tenant.h"

#define QUANTUM       (16 << 10)  /* bytes of one turn */
#define ARREARS_MAX   (512 << 10) /* bytes by which a tenant may catch up */
#define GROUPS_SPARE  64u
#define LATE_MS       50u
#define CLOSES_MIN    3u /* fewer clients may have crashed */
#define CLOSES_PAUSE  (2 * USEC_PER_SEC)
#define PATIENCE_MS   1000u /* a client that has been behind for longer may have had replies */
#define REFUSE_FOR    USEC_PER_SEC
#define REFUSE_MAX    (10 * USEC_PER_SEC)
#define SHARED_FOR    (100 * USEC_PER_MSEC)
#define MS_MASK       0x7fffffffu
#define NSEC_PER_BYTE 16 /* of the worker's window, which so holds half a millisecond */

struct waiter {
    struct deferred deferred; /* without a client if that has closed, or has been woken */
    struct waiter *next;
    usec_t since;
    bool may_refuse;
};

/* The clients of one tenant that wait for a window. */
struct fair_group {
    struct fair_group *next;
    struct waiter *first, *last;
    uint32_t tenant;
    int64_t credit; /* bytes */
};

static uint32_t
client_tenant(const struct client *client)
{
    return client->tenant != NULL ? client->tenant->hash : 0;
}

/* Returns the time as client.behind_since has it: in ms, modulo 24 days, and never 0. */
static uint32_t
now_ms(const struct worker *w)
{
    return ((uint32_t)(w->now / USEC_PER_MSEC) | 1) & MS_MASK;
}

static uint32_t
behind_ms(const struct client *client)
{
    return client->behind_since != 0 ? (now_ms(client->worker) - client->behind_since) & MS_MASK
                                     : 0;
}

/* Returns the account of the client's tenant. It replaces the longest unused one of its set. */
static struct fair_queue_account *
account_of(const struct client *client)
{
    uint32_t tenant = client_tenant(client);
    struct fair_queue_account *set = client->worker->fair.account[tenant / 2 % FAIR_QUEUE_SETS];
    struct fair_queue_account *oldest = set;

    for (struct fair_queue_account *a = set; a < set + FAIR_QUEUE_WAYS; a++) {
        if (a->tenant == tenant) {
            return a;
        }
        oldest = a->used_at < oldest->used_at ? a : oldest;
    }
    *oldest = (struct fair_queue_account){ .tenant = tenant, .used_at = oldest->used_at + 1 };
    return oldest;
}

/* -- waiting ----------------------------------------------------------------------------------- */

static struct fair_group *
group_find(const struct flow_window *f, uint32_t tenant)
{
    struct fair_group *g = f->first;

    while (g != NULL && g->tenant != tenant) {
        g = g->next;
    }
    return g;
}

static _Atomic int64_t *
served_of(const struct client *client)
{
    return &client->worker->node->overload.served[client_tenant(client) % FAIR_QUEUE_SHARES];
}

/* True if the client's tenant has had less than another, and none of its clients waits here. A
 * connection waits at one window at a time, while a tenant with many is served at all others. */
static bool
may_catch_up(const struct client *client, const struct flow_window *f, uint32_t bytes)
{
    const struct fair_group *g;

    return *served_of(client) + bytes <= client->worker->node->overload.most_served &&
           f->waiters > 0 && f->flight < flow_window_size(f) + FLOW_WINDOW_USUAL &&
           ((g = group_find(f, client_tenant(client))) == NULL || g->first == NULL);
}

/* Workers may overwrite each other's counts, which is a little unfair at worst. */
static void
served_add(const struct client *client, uint32_t bytes)
{
    _Atomic int64_t *most = &client->worker->node->overload.most_served;
    int64_t had = *served_of(client), least = *most - ARREARS_MAX;
    int64_t has = (had > least ? had : least) + bytes;

    account_of(client)->used_at = client->worker->now;
    atomic_store_explicit(served_of(client), has, memory_order_relaxed);
    if (has > *most) {
        atomic_store_explicit(most, has, memory_order_relaxed);
    }
}

/* A turn also counts at other windows, or a pipeline would send one command in each. */
bool
fair_queue_admit(struct client *client, const struct flow_window *f, uint32_t bytes)
{
    struct fair_queues *q = &client->worker->fair;
    bool has_turn = q->turn.client == client && q->turn.window != &q->worker &&
                    q->turn.group->credit > 0 &&
                    (q->turn.window == f || f->flight < 2 * flow_window_size(f));

    if (has_turn) {
        q->turn.group->credit -= bytes;
        served_add(client, bytes);
    } else if (f->waiters > 0 || !flow_window_has_room(f)) {
        if (!may_catch_up(client, f, bytes)) {
            return false;
        }
        served_add(client, bytes);
    }
    account_of(client)->admitted++;
    return true;
}

bool
fair_queue_is_late(const struct client *client, const struct flow_window *f)
{
    const struct fair_queues *q = &client->worker->fair;

    return q->turn.client == client && q->turn.window == f && behind_ms(client) >= LATE_MS;
}

static void
group_append(struct flow_window *f, struct fair_group *g)
{
    g->next = NULL;
    *(f->first != NULL ? &f->last->next : &f->first) = g;
    f->last = g;
}

/* Finds or adds the tenant's group. Returns NULL if out of memory. */
static struct fair_group *
group_of(struct fair_queues *q, struct flow_window *f, uint32_t tenant)
{
    struct fair_group *g = group_find(f, tenant);

    if (g == NULL && (g = freelist_alloc(&q->spare_groups, sizeof *g)) != NULL) {
        *g = (struct fair_group){ .tenant = tenant, .credit = QUANTUM };
        if (f->first == NULL) {
            f->next = q->first;
            q->first = f;
        }
        group_append(f, g);
    }
    return g;
}

void
fair_queue_note_wait(struct client *client, bool may_refuse)
{
    if (client->behind_since == 0) {
        client->behind_since = now_ms(client->worker) & MS_MASK;
    }
    client->waits_quietly = !may_refuse;
}

bool
fair_queue_wait(struct client *client, struct flow_window *f, bool may_refuse)
{
    struct worker *w = client->worker;
    struct fair_group *g = group_of(&w->fair, f, client_tenant(client));
    struct deferred_target no_reply = { .is_peer = true };
    struct waiter *x = g != NULL ? deferred_new(client, DEFERRED_TURN, &no_reply, sizeof *x) : NULL;

    if (x == NULL) {
        return false;
    }
    *x = (struct waiter){ .deferred = x->deferred, .since = w->now, .may_refuse = may_refuse };
    *(g->first != NULL ? &g->last->next : &g->first) = x;
    g->last = x;
    f->waiters++;
    fair_queue_note_wait(client, may_refuse);
    blocked_begin(client, BLOCKED_TURN);
    return true;
}

/* -- waking ------------------------------------------------------------------------------------ */

/* Frees a waiter that is in no group any more. Wakes and returns its client, unless it has none. */
static struct client *
waiter_end(struct worker *w, struct flow_window *f, struct waiter *x)
{
    struct client *client = x->deferred.client;

    f->waiters--;
    deferred_free(w, &x->deferred);
    if (client != NULL) {
        blocked_end(client);
        blocked_wake(client);
    }
    return client;
}

/* Returns false if the window's queue is empty. */
static bool
turn_begin(struct worker *w, struct flow_window *f)
{
    struct fair_queues *q = &w->fair;

    for (struct fair_group *g; q->turn.client == NULL && (g = f->first) != NULL;) {
        struct waiter *x = g->first;

        if (x == NULL) {
            f->first = g->next;
            freelist_release(&q->spare_groups, g, GROUPS_SPARE);
        } else if (g->credit <= 0) {
            g->credit += QUANTUM;
            f->first = g->next;
            group_append(f, g);
        } else {
            g->first = x->next;
            q->turn.client = waiter_end(w, f, x);
            q->turn.window = f;
            q->turn.group = g;
        }
    }
    return q->turn.client != NULL;
}

bool
fair_queue_wake_next(struct worker *w)
{
    w->fair.turn.client = NULL;
    for (struct flow_window **at = &w->fair.first, *f; (f = *at) != NULL;) {
        if (f->waiters > 0 && !flow_window_has_room(f)) {
            at = &f->next;
        } else if (turn_begin(w, f)) {
            return true;
        } else {
            *at = f->next;
        }
    }
    return false;
}

void
fair_queue_wake_all(struct worker *w)
{
    for (struct flow_window *f; (f = w->fair.first) != NULL; w->fair.first = f->next) {
        do {
            w->fair.turn.client = NULL;
        } while (turn_begin(w, f));
    }
}

/* -- giving up --------------------------------------------------------------------------------- */

static bool
is_overdue(const struct client *client)
{
    struct fair_queue_account *p = account_of(client);
    usec_t now = client->worker->now;

    if (now >= p->until && p->refused > 0) {
        bool goes_on = p->refused > p->admitted / 4 && now - p->until < REFUSE_FOR &&
                       now - p->closed_at < REFUSE_MAX;

        p->until = goes_on ? now + REFUSE_FOR : p->until;
        p->admitted = p->refused = 0;
    }
    /* Waiting input takes buffers, and at their end connections are closed. */
    return client->is_overdue || client->is_gone ||
           client->worker->buffers.level >= BUFFER_CRITICAL ||
           (now < p->until && behind_ms(client) >= p->least_ms / 4);
}

bool
fair_queue_refuses(const struct client *client)
{
    bool refuses = is_overdue(client);

    account_of(client)->refused += refuses;
    return refuses;
}

static void
group_expire(struct worker *w, struct flow_window *f, struct fair_group *g, usec_t limit)
{
    for (struct waiter **at = &g->first, *x; (x = *at) != NULL;) {
        struct client *client = x->deferred.client;

        if (client != NULL && w->now - x->since >= limit) {
            client->is_overdue = true;
        }
        if (client == NULL || (x->may_refuse && is_overdue(client))) {
            *at = x->next;
            (void)waiter_end(w, f, x);
        } else {
            g->last = x;
            at = &x->next;
        }
    }
}

void
fair_queue_expire(struct worker *w, usec_t limit)
{
    for (struct flow_window *f = w->fair.first; f != NULL; f = f->next) {
        for (struct fair_group *g = f->first; g != NULL; g = g->next) {
            group_expire(w, f, g, limit);
        }
    }
}

/* A client that ends its input sooner has not given up: it only has nothing more to send. Neither
 * has one that expects no reply. */
void
fair_queue_note_close(const struct client *client, bool is_reset)
{
    struct fair_queue_account *p = account_of(client);
    usec_t now = client->worker->now;
    uint32_t waited = behind_ms(client);

    if (client->waits_quietly || (waited < 2 * LATE_MS && !is_reset)) {
        return;
    }
    if (now - p->closed_at >= CLOSES_PAUSE) {
        p->closes = 0;
        p->until = p->until > now ? p->until : now;
        p->least_ms = PATIENCE_MS;
    }
    p->closed_at = p->used_at = now;
    waited = waited > 4 * LATE_MS ? waited : 4 * LATE_MS;
    p->least_ms = waited < p->least_ms ? waited : p->least_ms;
    /* Closes after a stall count only if they go on. Without refusals, until is their start. */
    bool is_pause = now - client->worker->fair.stalled_at < FAIR_QUEUE_STALL_LASTS &&
                    now >= p->until && now - p->until < CLOSES_PAUSE;

    if (++p->closes >= CLOSES_MIN && !is_pause) {
        p->until = now + REFUSE_FOR;
        p->admitted = p->refused = 0;
    }
}

/* -- the worker's time ------------------------------------------------------------------------- */

bool
fair_queue_share_begin(struct client *client)
{
    struct worker *w = client->worker;
    struct fair_queues *q = &w->fair;

    q->shared_at = q->last_tenant != client_tenant(client) ? w->now : q->shared_at;
    q->last_tenant = client_tenant(client);
    flow_window_shrink(&q->worker);
    if (client->tenant == NULL || q->turn.client == client || client->blocked != BLOCKED_NONE ||
        (q->worker.waiters == 0 && flow_window_has_room(&q->worker))) {
        return true;
    }
    w->wakes |= UINT64_C(1) << w->index;
    return !fair_queue_wait(client, &q->worker, false);
}

void
fair_queue_share_end(const struct client *client, nsec_t took)
{
    struct fair_queues *q = &client->worker->fair;
    uint32_t bytes = (uint32_t)((took < NSEC_PER_SEC ? took : NSEC_PER_SEC) / NSEC_PER_BYTE);
    bool has_turn = q->turn.client == client && q->turn.window == &q->worker;

    if (has_turn) {
        q->turn.group->credit -= bytes;
    }
    if (client->tenant != NULL && (has_turn || client->worker->now - q->shared_at < SHARED_FOR)) {
        q->worker.flight += bytes;
    }
}

void
fair_queue_share_reset(struct worker *w)
{
    w->fair.worker.flight = 0;
    if (w->fair.worker.waiters > 0) { /* this iteration may not serve them all */
        w->wakes |= UINT64_C(1) << w->index;
    }
}
