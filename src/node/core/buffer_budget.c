#include "node/core/buffer_budget.h"
#include "node/core/worker.h"

#define STEP_PART    32          /* of the total; all workers together may be wrong by that */
#define CLIENT_PART  8           /* of the free room; one client may queue that much */
#define READ_MIN     (16u << 10) /* bytes of one read, once leftovers have little room */
#define SHRUNK_BYTES (2 << 20)

static int64_t
budget_get(const struct buffer_budget *b, enum buffer_kind kind)
{
    return atomic_load_explicit(&b->bytes[kind], memory_order_relaxed);
}

static int64_t
budget_used(const struct buffer_budget *b)
{
    return budget_get(b, BUFFER_CLIENTS) + budget_get(b, BUFFER_LINKS);
}

void
buffer_budget_add(struct buffer_budget *b, enum buffer_kind kind, int64_t bytes)
{
    atomic_fetch_add_explicit(&b->bytes[kind], bytes, memory_order_relaxed);
    atomic_fetch_add_explicit(&b->changes, 1, memory_order_release);
    if (budget_used(b) > atomic_load_explicit(&b->peak, memory_order_relaxed)) {
        atomic_store_explicit(&b->peak, budget_used(b), memory_order_relaxed);
    }
}

static void
budget_publish(struct buffer_budget *b, struct buffer_use *u)
{
    for (unsigned kind = 0; kind < BUFFER_KINDS; kind++) {
        if (buffer_budget_count(u, kind, 0)) {
            buffer_budget_add(b, kind, u->unpublished[kind]);
            u->unpublished[kind] = 0;
        }
    }
}

/* Returns the limit of one client's unsent replies, if all clients have room bytes left. */
static size_t
client_limit(const struct worker *w, int64_t room)
{
    size_t limit = WORKER_OWES_MAX, share = worker_buffer_share(w);

    while (limit > WORKER_OWES_MIN && (int64_t)limit > room / CLIENT_PART) {
        limit /= 2;
    }
    if ((size_t)metric_get(&w->metrics, M_RESP_BUF_BYTES) >= share) {
        return WORKER_OWES_MIN;
    }
    return limit < share ? limit : share;
}

void
buffer_budget_update(struct worker *w)
{
    struct buffer_budget *b = &w->node->buffers;
    struct buffer_use *u = &w->buffers;
    const struct settings *s = w->node->settings;
    int64_t total = (int64_t)settings_buffer_total(s), eighth = total / 8, used, links;

    u->step = (int64_t)worker_buffer_share(w) / STEP_PART;
    u->step /= s->net.read_buf_mem_limit > 0 ? 1 : s->net.threads;
    budget_publish(b, u);
    u->seen = atomic_load_explicit(&b->changes, memory_order_acquire);
    used = budget_used(b);
    links = budget_get(b, BUFFER_LINKS);
    u->level = used >= total        ? BUFFER_EXHAUSTED
               : used >= 7 * eighth ? BUFFER_CRITICAL
               : used >= 5 * eighth ? BUFFER_SCARCE
                                    : BUFFER_AMPLE;
    u->links = links >= 4 * eighth || u->level >= BUFFER_CRITICAL ? BUFFER_EXHAUSTED
               : links >= 3 * eighth                              ? BUFFER_SCARCE
                                                                  : BUFFER_AMPLE;
    u->is_large = used >= 2 * eighth;
    u->needs_driver = u->needs_driver || u->is_large;
    u->link_floor = (size_t)(eighth / s->net.threads);
    w->owes_max = client_limit(w, (total - links) / 2 - budget_get(b, BUFFER_CLIENTS) -
                                      budget_get(b, BUFFER_PROMISED));
    w->read_max = worker_buffer_share(w) / 2;
    if (used >= 4 * eighth && w->read_max > READ_MIN) {
        w->read_max = READ_MIN;
    }
}

bool
buffer_budget_claim(struct buffer_budget *b, const void *client)
{
    const void *is = NULL;

    return atomic_compare_exchange_strong(&b->reader, &is, client) || is == client;
}

void
buffer_budget_yield(struct buffer_budget *b, const void *client)
{
    (void)atomic_compare_exchange_strong(&b->reader, &client, NULL);
}

bool
buffer_budget_has_shrunk(struct buffer_budget *b)
{
    int64_t used = budget_used(b), peak = atomic_load_explicit(&b->peak, memory_order_relaxed);

    if (peak - used < SHRUNK_BYTES || used > peak / 2) {
        return false;
    }
    atomic_store_explicit(&b->peak, used, memory_order_relaxed);
    return true;
}
