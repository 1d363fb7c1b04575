#include "daemon/cluster/gateway_seeds.h"
#include "base/log.h"
#include "daemon/cluster/cluster_io_impl.h"

#include <string.h>

err_t
gateway_seeds_start(struct gateway_seeds *s, const struct seeds_config *config, bool is_guess,
                    struct err_detail *d)
{
    s->config = *config;
    s->may_widen = is_guess && config->port != CLUSTER_IO_PORT_DEFAULT;
    return seeds_start(config, &s->own, d);
}

void
gateway_seeds_widen(struct gateway_seeds *s)
{
    struct seeds_config config = s->config;
    struct err_detail d = { "" };

    config.port = CLUSTER_IO_PORT_DEFAULT;
    if (s->may_widen && seeds_have_port(s->own, s->config.port) &&
        !seeds_start(&config, &s->fallback, &d)) {
        s->may_widen = false;
        log_line(LOG_LEVEL_NOTICE,
                 "gateway: no answer on port %u; also trying %u for seeds without a port",
                 s->config.port, config.port);
    }
}

void
gateway_seeds_settle(struct gateway_seeds *s, const struct addr *from)
{
    if (!s->is_settled && s->fallback != NULL && from->port == s->config.port) {
        seeds_stop(s->fallback);
        s->fallback = NULL;
        s->has_narrowed = true;
        s->config.changed(s->config.arg);
    }
    s->is_settled = true;
    s->may_widen = false;
}

size_t
gateway_seeds_get(struct gateway_seeds *s, struct addr ret[SEEDS_MAX], bool *ret_news)
{
    struct seed_lookup_result all = { .count = 0 };
    bool news = false;
    size_t more = s->fallback != NULL ? seeds_get(s->fallback, ret, &news) : 0;

    all.count = seeds_get(s->own, all.addr, ret_news);
    for (size_t i = 0; i < more; i++) {
        seed_lookup_add(&all, &ret[i]);
    }
    memcpy(ret, all.addr, all.count * sizeof *ret);
    *ret_news = *ret_news || news || s->has_narrowed;
    s->has_narrowed = false;
    return all.count;
}

void
gateway_seeds_refresh(struct gateway_seeds *s)
{
    seeds_refresh(s->own);
    if (s->fallback != NULL) {
        seeds_refresh(s->fallback);
    }
}

void
gateway_seeds_stop(struct gateway_seeds *s)
{
    seeds_stop(s->own);
    seeds_stop(s->fallback);
    *s = (struct gateway_seeds){ 0 };
}
