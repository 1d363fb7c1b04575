#include "node/stats/client_load.h"
#include "base/hash.h"

#define KIND_HTTP UINT8_MAX /* the HTTP API's connections within this process */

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

        load_count(d, (struct heavy_hitters_load){ weight, weight * (c->key.len + c->value.len) });
    }
    s->left = at - (int32_t)n;
}

void
client_load_note_bytes(const struct client *d, struct sampler *s, size_t bytes)
{
    uint64_t weight = sampler_take(s, d->worker->now);

    load_count(d, (struct heavy_hitters_load){ 0, weight * bytes });
}

bool
client_load_list(const struct node *n, usec_t now, struct heavy_hitters_list *ret)
{
    struct heavy_hitters *sketch[NODE_WORKERS_MAX];

    for (unsigned i = 0; i < n->worker_count; i++) {
        sketch[i] = n->workers[i]->clients;
    }
    return heavy_hitters_read(sketch, n->worker_count, now, ret);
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
