#include "node/stats/client_load.h"
#include "base/hash.h"
#include "node/core/app_stats.h"

#include <stdio.h>

#define IDLE_BYTES 1024      /* a second; without commands, that is no load */
#define KIND_HTTP  UINT8_MAX /* the HTTP API's connections within this process */

/* True for a request of the dashboard, of top or of a scrape. */
static bool
is_monitoring(const struct client *d, const struct command *c)
{
    return c->op == OP_STATS ||
           (d->accepts == SESSION_TRUSTED && latency_kinds[c->op] == LATENCY_OTHER);
}

/* The name is the IP address, or one byte with the kind of a socket that has none. */
static void
load_count(const struct client *d, struct heavy_hitters_load load)
{
    const struct conn_addr *from = client_address(d);
    uint8_t kind = from ? (uint8_t)from->kind : CONN_NONE;
    struct slice name = slice_of(&kind, 1);

    if (d->accepts == SESSION_PEER || (d->accepts == SESSION_TRUSTED && kind != CONN_UNIX)) {
        return;
    }
    if (d->accepts == SESSION_TRUSTED) {
        kind = KIND_HTTP;
    } else if (d->is_datagram) {
        kind = CONN_UDP;
    } else if (kind == CONN_TCP || kind == CONN_TCP6) {
        name = slice_of(from->addr.ip, CLIENT_LOAD_NAME_MAX);
    }
    heavy_hitters_count(d->worker->clients, name, hash_bytes(name.ptr, name.len), load,
                        d->worker->now);
}

void
client_load_note_batch(const struct client *d, unsigned n)
{
    struct worker *w = d->worker;
    struct sampler *s = &w->samplers.requests;
    int32_t at = s->left + (int32_t)n; /* as it was before client_load_batch() */

    for (; at < (int32_t)n; at += 1 + s->left) {
        const struct command *c = &w->batch[at];
        uint64_t weight = sampler_take(s, w->now);
        uint64_t bytes = weight * (c->key.len + c->value.len);

        if (!is_monitoring(d, c)) {
            load_count(d, (struct heavy_hitters_load){ weight, bytes });
        }
    }
    s->left = at - (int32_t)n;
}

void
client_load_note_bytes(const struct client *d, struct sampler *s, size_t bytes)
{
    uint64_t weight = sampler_take(s, d->worker->now);

    if (!is_monitoring(d, &d->worker->batch[0])) {
        load_count(d, (struct heavy_hitters_load){ 0, weight * bytes });
    }
}

/* False for what monitoring leaves: replies to its logins, and those that were sent late. */
static bool
row_is_client(const struct heavy_hitters_row *row)
{
    bool is_http = row->len == 1 && (uint8_t)row->name[0] == KIND_HTTP;

    return row->rate > 0 || (!is_http && row->byte_rate >= IDLE_BYTES);
}

bool
client_load_list(const struct node *n, usec_t now, struct heavy_hitters_list *ret)
{
    struct heavy_hitters *sketch[NODE_WORKERS_MAX];
    unsigned kept = 0;

    for (unsigned i = 0; i < n->worker_count; i++) {
        sketch[i] = n->workers[i]->clients;
    }
    if (!heavy_hitters_read(sketch, n->worker_count, now, ret)) {
        return false;
    }
    for (unsigned i = 0; i < ret->count; i++) {
        if (row_is_client(&ret->row[i])) {
            memmove(&ret->row[kept++], &ret->row[i], sizeof ret->row[i]);
        }
    }
    ret->count = kept;
    return true;
}

/* Removes the row with the most commands or bytes from a list that is not empty. */
static struct heavy_hitters_row
list_take(struct heavy_hitters_list *list, bool by_bytes)
{
    struct heavy_hitters_row *best = list->row;

    for (struct heavy_hitters_row *r = list->row; r < list->row + list->count; r++) {
        if (by_bytes ? r->byte_rate > best->byte_rate : r->rate > best->rate) {
            best = r;
        }
    }
    struct heavy_hitters_row taken = *best;

    memmove(best, &list->row[--list->count], sizeof *best);
    return taken;
}

void
client_load_report(const struct node *n, usec_t now)
{
    struct heavy_hitters_list list;
    struct app_clients clients = { 0 };
    char text[ADDR_TEXT_MAX];

    if (!client_load_list(n, now, &list)) {
        return;
    }
    while (list.count > 0 && clients.count < APP_REPORT_CLIENTS) {
        struct heavy_hitters_row row = list_take(&list, clients.count % 2 != 0);
        struct app_client *c = &clients.row[clients.count++];

        c->rate = (uint64_t)row.rate;
        c->byte_rate = (uint64_t)row.byte_rate;
        snprintf(c->address, sizeof c->address, "%s", client_load_print(&row, text));
    }
    app_stats_set_clients(n->apps, &clients);
}

const char *
client_load_print(const struct heavy_hitters_row *row, char out[ADDR_TEXT_MAX])
{
    struct addr address = { .port = 0 };

    if (row->len == CLIENT_LOAD_NAME_MAX) {
        memcpy(address.ip, row->name, sizeof address.ip);
        return addr_print_ip(&address, out);
    }
    if ((uint8_t)row->name[0] == KIND_HTTP) {
        return "http";
    }
    if (row->name[0] == CONN_UDP) {
        return "udp";
    }
    return row->name[0] == CONN_UNIX ? "unix" : "unknown";
}
