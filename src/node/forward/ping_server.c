#include "node/forward/ping_server.h"
#include "node/core/hit_meter.h"
#include "node/core/regions.h"
#include "node/forward/eviction_relay.h"
#include "node/peer/peers.h"
#include "node/stats/sync_verdict.h"
#include "node/stats/totals.h"
#include "proto/peer_reports.h"
#include "store/store_sizing.h"

bool
ping_server_answer(struct client *d, struct gateway_server *gateway, const struct peer_frame *f,
                   struct slice body)
{
    struct worker *w = d->worker;
    struct peer_ping ping = peer_control_read_ping(f);
    struct peer_pong pong = { .id = ping.id,
                              .is_cut_off = w->peers && w->peers->is_cut_off,
                              .hears_none = network_pause_hears_none(w->peers) };

    if (ping.is_gateway ? !gateway_server_ping(d, gateway, &ping, body) : d->tenant != NULL) {
        return false;
    }
    sync_verdict_report(w, &pong);
    link_pace_answer(w, &ping, &pong);
    if (ping.wants_hits) {
        struct hit_report hits = hit_meter_read(w->node, w->now);
        struct size_report sizes;

        (void)store_size_report(w->node->store, &sizes);
        peer_write_sizes(&sizes, w->tx + w->tx_used + PEER_HEADER + PEER_HITS);
        peer_write_hits(&hits, w->tx + w->tx_used + PEER_HEADER);
        pong.body_len = PEER_HITS + PEER_SIZES;
    }
    if (ping.wants_hits && ping.wants_totals) {
        struct cache_totals totals = totals_report(w);

        peer_write_totals(&totals, w->tx + w->tx_used + PEER_HEADER + pong.body_len);
        pong.body_len += PEER_TOTALS;
    }
    if (ping.wants_hits && !ping.is_gateway && !ping.wants_totals) {
        char *end = w->tx + w->tx_used + PEER_HEADER + pong.body_len;

        pong.body_len += (uint32_t)regions_write_report(w->node, end);
    }
    struct peer_frame reply = peer_control_write_pong(&pong);

    peer_write_header(&reply, w->tx + w->tx_used);
    w->tx_used += PEER_HEADER + pong.body_len;
    if (ping.is_gateway) {
        eviction_relay_serve(d, gateway, ping.wants_events);
    }
    return true;
}
