/*
 * sim_gateway.c - drives the main thread of a simulated gateway, as daemon/cluster/gateway_io.c.
 */
#include "gateway/gateway.h"
#include "sim_conn.h"
#include <stdio.h>
#include <string.h>

static void
obey(struct host *h, const struct gateway_out *out)
{
    if (out->keys) {
        h->keys = *out->keys;
    }
    if (out->view) {
        host_adopt(h, out->view);
    }
    h->is_up = true;
    host_wake_at(h, out->wake_at);
    for (size_t i = 0; i < out->call_count; i++) {
        unsigned site = site_of(&out->call[i]);

        sim_trace(h->world, "gateway %u: asks node %u", h->gateway_number, site);
        if (site < h->paths->count) {
            conn_call(h, &h->loop[0], CONN_SYNC_CALL, site);
        }
    }
}

void
sim_gateway_start(struct host *h)
{
    struct gateway_config config = {
        .settings = &h->settings,
        .metrics = &h->node->shared,
        .inbox = &h->node->inbox,
        .self = { .nonce = (uint64_t)host_now(h), .workers = (uint16_t)h->worker_count },
        .keys = h->keys.count > 0 ? &h->keys : NULL,
        .seed = rng_next(&h->rng),
    };

    snprintf(config.self.name, sizeof config.self.name, "g%u", h->gateway_number);
    h->gateway = gateway_new(&config, host_now(h));
    sim_need(h->gateway);
    sim_gateway_on_seeds(h);
}

void
sim_gateway_on_seeds(struct host *h)
{
    struct addr seed[NETWORK_SITES_MAX];
    struct gateway_out out;

    gateway_on_seeds(h->gateway, seed, host_seeds(h, seed), host_now(h), &out);
    obey(h, &out);
}

void
sim_gateway_tick(struct host *h)
{
    struct gateway_out out;

    gateway_tick(h->gateway, host_now(h), &out);
    obey(h, &out);
}

void
sim_gateway_on_state(struct host *h, const struct addr *from, struct slice bytes)
{
    struct gateway_out out;

    gateway_on_state(h->gateway, from, h->keys.count > 0, bytes, host_now(h), &out);
    obey(h, &out);
}

void
sim_gateway_on_evidence(struct host *h, node_id id, enum member_evidence what)
{
    struct gateway_out out;

    if (what == EVIDENCE_DIFFERS) {
        gateway_on_doubt(h->gateway, id, host_now(h), &out);
        obey(h, &out);
    }
}
