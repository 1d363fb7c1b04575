#include "node/stats/hotkeys.h"
#include "node/core/route.h"
#include "node/stats/prefix_traffic.h"

__attribute__((noinline)) void
hotkeys_note(struct worker *w, struct sampler *s, const struct command *c, const struct reply *r)
{
    uint32_t weight = sampler_take(s, w->now);
    bool has_value = r->code == RPL_HIT || r->code == RPL_ON_FLASH;
    uint64_t bytes = c->key.len + (c->has_value ? c->value_len : 0);

    bytes += has_value ? r->value_len : 0;
    if (route_has_key(c) && w->node->settings->admin.dump_enabled) {
        heavy_hitters_count(w->hotkeys, c->key, c->hash,
                            (struct heavy_hitters_load){ weight, weight * bytes }, w->now);
        prefix_traffic_count(w->node->prefix_traffic, c, r->code, weight, w->now);
    }
}

bool
hotkeys_list(const struct node *n, usec_t now, struct heavy_hitters_list *ret)
{
    struct heavy_hitters *sketch[NODE_WORKERS_MAX];

    for (unsigned i = 0; i < n->worker_count; i++) {
        sketch[i] = n->workers[i]->hotkeys;
    }
    return heavy_hitters_read(sketch, n->worker_count, now, ret);
}
