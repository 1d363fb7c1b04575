#include "node/core/overload_log.h"
#include "base/hash.h"
#include "node/core/conn_table.h"

#include <stdio.h>

#define PUBLISH_EVERY (200 * USEC_PER_MSEC)
#define STORM_LASTS   (10 * USEC_PER_SEC)
#define INPUT_MIN     2304 /* bytes; with less, the kernel takes only one full packet at a time */
#define INPUT_HOLD    (8 * USEC_PER_SEC)
#define INPUT_STEP    (2 * USEC_PER_SEC)
#define INPUT_STEPS   5
#define RECONNECT_GAP (125 * USEC_PER_MSEC)

static uint64_t
client_hash(const struct conn_row *row)
{
    return row->user[0] != '\0' ? hash_bytes(row->user, strlen(row->user))
                                : hash_bytes(row->peer.addr.ip, sizeof row->peer.addr.ip);
}

static void
client_print(const struct conn_row *row, struct overload_log_entry *e)
{
    char address[ADDR_TEXT_MAX] = "local";

    if (row->peer.kind != CONN_UNIX) {
        addr_print_ip(&row->peer.addr, address);
    }
    snprintf(e->client, sizeof e->client, "%s", row->user[0] != '\0' ? row->user : address);
}

void
overload_log_add(const struct client *client, uint32_t bytes, node_id node, bool is_replica,
                 bool is_refused)
{
    static const struct conn_row unknown = { .user = "unknown" };
    const struct conn_row *row = client->row != NULL ? client->row : &unknown;
    struct worker *w = client->worker;
    struct overload_log_vote *v = &w->overload;
    struct overload_log *all = &w->node->overload;
    uint64_t hash = client_hash(row);

    v->lead += hash == v->client ? (int64_t)bytes : -(int64_t)bytes;
    if (v->lead <= 0) {
        v->lead = -v->lead;
        v->client = hash;
        client_print(row, &v->entry);
    }
    bool is_due = (hash == v->client && w->now - v->entry.at >= PUBLISH_EVERY) ||
                  (is_refused && w->now - v->entry.refused_at >= OVERLOAD_LOG_GAP);

    v->entry.refused_at = is_refused ? w->now : v->entry.refused_at;
    if (is_due && spin_try(&all->lock)) {
        v->entry.since = w->now - all->last.at < OVERLOAD_LOG_GAP ? all->last.since : w->now;
        v->entry.at = w->now;
        v->entry.node = node;
        v->entry.is_replica = is_replica;
        if (all->last.refused_at > v->entry.refused_at) {
            v->entry.refused_at = all->last.refused_at;
        }
        all->last = v->entry;
        spin_unlock(&all->lock);
        v->lead /= 2; /* so that the next client takes over soon */
    }
}

static size_t
source_of(const struct addr *from)
{
    return hash_bytes(from->ip, sizeof from->ip) % OVERLOAD_SOURCES;
}

void
overload_log_add_waste(const struct client *client)
{
    struct overload_log *all = &client->worker->node->overload;

    if (client->row != NULL && client->row->is_remote) {
        atomic_store(&all->wasted_at, client->worker->now);
        atomic_store(&all->wasted_by[source_of(&client->row->peer.addr)], client->worker->now);
    }
}

int
overload_log_input_max(const struct node *n, const struct addr *from, usec_t now)
{
    usec_t at = from != NULL ? n->overload.wasted_by[source_of(from)] : n->overload.wasted_at;
    usec_t steps = now - at > INPUT_HOLD ? (now - at - INPUT_HOLD) / INPUT_STEP : 0;

    return at != 0 && steps < INPUT_STEPS ? INPUT_MIN << steps : 0;
}

void
overload_log_add_reconnect(struct node *n, usec_t now)
{
    usec_t until = n->overload.reconnects_until > now ? n->overload.reconnects_until : now;

    n->overload.reconnects_until = until - now < 2 * USEC_PER_SEC ? until + RECONNECT_GAP : until;
}

void
overload_log_add_storm(struct node *n, usec_t now)
{
    atomic_store(&n->overload.storm_until, now + STORM_LASTS);
}

bool
overload_log_holds_clients(const struct node *n, usec_t now)
{
    usec_t at = atomic_load_explicit(&n->overload.waited_at, memory_order_relaxed);

    return (at != 0 && now - at < OVERLOAD_LOG_GAP) || now < atomic_load(&n->overload.storm_until);
}
