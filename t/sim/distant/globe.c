#include "globe.h"
#include "../cluster/host_flash.h"
#include "../cluster/sim_conn.h"
#include "agent_driver.h"
#include "checker.h"
#include "cluster/view.h"
#include "node/session/session.h"
#include <stdio.h>

#define FLASH_BYTES (4u << 20)

struct globe globe;

/* -- machines ---------------------------------------------------------------------------------- */

static void
on_nothing(void *arg, struct host *h)
{
    (void)arg;
    (void)h;
}

static void
on_started(void *arg, struct host *h)
{
    (void)arg;
    if (h->weight > 0) {
        checker_on_start((struct machine *)h);
        agent_driver_start((struct machine *)h);
    }
}

static void
on_saved(void *arg, struct host *h)
{
    (void)arg;
    checker_on_save((struct machine *)h);
}

static void
on_end(void *arg, struct host *h, bool in_peace)
{
    (void)arg;
    (void)in_peace;
    if (h->weight > 0) {
        agent_driver_stop((struct machine *)h);
        checker_on_end((struct machine *)h);
    }
}

static void
on_discard(void *arg, struct host *h)
{
    (void)arg;
    checker_on_end((struct machine *)h);
    checker_on_wipe((struct machine *)h);
}

static const struct host_ops ops = { .ring = on_nothing,
                                     .end = on_end,
                                     .saved = on_saved,
                                     .started = on_started,
                                     .loaded = on_nothing,
                                     .closed = on_nothing,
                                     .discards = on_discard };

static void
on_accept(void *arg, struct tcp_end *end, int port)
{
    static const char *const tenants[] = { NULL, "", "shop", REGION_LOGIN };
    struct host *h = arg;
    uint64_t before = h->conns_made;

    host_accept(h, end, port == HOST_PORT_PEER ? port : HOST_PORT_CLIENT);
    if (port <= PORT_REGION && h->conns_made > before) {
        struct conn *c = h->conns;

        session_free(c->session);
        c->session = session_new(c->loop->worker, SESSION_TRUSTED, NULL);
        sim_need(c->session != NULL && session_limit_to_key(c->session, tenants[port]));
        session_set_driver(c->session, c);
    }
}

static void
on_gateway_accept(void *arg, struct tcp_end *end, int port)
{
    struct host *h = arg;

    if (h->running) {
        on_accept(h, end, port);
    } else {
        tcp_reset(end);
    }
}

static void
machine_init(struct region *r, unsigned index, unsigned workers)
{
    struct machine *m = &r->machine[index];
    struct host *h = &m->host;

    host_init(h, &globe.world, &r->paths, index, &ops);
    rng_init(&h->rng, rng_next(&globe.rng));
    r->paths.site[index].accept = on_accept;
    m->region = r;
    m->bit = 1u << (r->index * GLOBE_MACHINES + index);
    h->worker_count = workers;
    h->options = r->options;
    h->pools = r->pools;
    h->seeds = r->nodes;
    h->weight = 1;
    h->offset_max = globe.skew / 8;
    h->offset_base = r->offset;
    h->has_disk = r->has_disks;
    h->disk_every = SECONDS(3);
    h->compresses = r->has_flash;
    if (r->has_flash) {
        host_flash_new(h, FLASH_BYTES);
    }
}

void
machine_wipe(struct machine *m)
{
    host_wipe(&m->host);
    if (m->region->has_flash) {
        host_flash_free(&m->host);
        host_flash_new(&m->host, FLASH_BYTES);
    }
    checker_on_wipe(m);
}

bool
machine_sees(const struct machine *m, const struct machine *other)
{
    const struct view *v = atomic_load(&m->host.node->view);
    const struct view_node *n = v != NULL ? view_find_node(v, other->host.id) : NULL;

    return n != NULL && n->state == MEMBER_ALIVE && n->info.nonce == host_nonce(&other->host);
}

bool
machine_is_primary(const struct machine *m, struct slice key)
{
    const struct view *v = atomic_load(&m->host.node->view);

    return v != NULL && view_primary(v, key, store_hash(key)) == v->self;
}

struct machine *
globe_machine_of(const struct store *s)
{
    EACH_REGION (r) {
        EACH_MACHINE (m, r) {
            if (m->host.running && m->host.node != NULL && m->host.node->store == s) {
                return m;
            }
        }
    }
    return NULL;
}

/* -- regions ----------------------------------------------------------------------------------- */

struct machine *
region_any_node(struct region *r)
{
    struct machine *found = NULL;
    unsigned count = 0;

    EACH_MACHINE (m, r) {
        if (m->host.running && m->host.is_up && globe_random(++count) == 0) {
            found = m;
        }
    }
    return found;
}

static void
texts_write(struct region *r)
{
    int at = sprintf(r->list_option, "regions=");

    EACH_REGION (other) {
        if (other != r && other->is_listed && r->is_listed) {
            at += sprintf(r->list_option + at, "%sr%u=notls:r%u:1",
                          r->list_option[at - 1] == '=' ? "" : ",", other->index, other->index);
        }
    }
    snprintf(r->name_option, sizeof r->name_option, "region=r%u", r->index);
    snprintf(r->pools, sizeof r->pools,
             "one prefix=w: level=one regions=writes\n"
             "all prefix=a: level=all regions=writes users=shop\n"
             "nested prefix=a:31 level=all\n"
             "x prefix=x: level=all%s\n"
             "local prefix=l: level=all users=shop\n"
             "locks prefix=q: level=quorum\n"
             "default regions=deletes lag=2s%s\n",
             r->shares_x ? " regions=writes" : "",
             globe.repeats_at_home ? " repeat=everywhere" : "");
}

void
globe_configure(struct region *r)
{
    texts_write(r);
    sim_trace(&globe.world, "r%u: %s, pool x travels: %d", r->index, r->list_option, r->shares_x);
    EACH_MACHINE (m, r) {
        struct settings *draft = m->host.running ? node_config_begin(m->host.node) : NULL;
        struct err_detail d = { "" };

        if (draft == NULL) {
            continue;
        }
        if (settings_set_live(draft, "regions", strchr(r->list_option, '=') + 1, &d) ||
            settings_set_pools(draft, r->pools, &d) || node_config_commit(m->host.node, NULL, &d)) {
            sim_fail(&globe.world, "r%u refuses its settings: %s", r->index, d.text);
        }
        node_config_end(m->host.node);
    }
}

static void
options_choose(struct region *r)
{
    const char **o = r->options;

    texts_write(r);
    *o++ = r->name_option;
    *o++ = r->list_option;
    *o++ = "join=unused.invalid"; /* seeds are given as addresses */
    *o++ = "peer_error=error";
    *o++ = r->is_full ? "memory_limit=3m" : "memory_limit=8m";
    if (globe_random(2) == 0) {
        *o++ = "rereplicate_after=6s";
        *o++ = "tombstone_life=10s";
    }
    if (r->keeps_sessions) {
        *o++ = "region_flush=no";
    }
    if (r->has_flash) {
        *o++ = "flash_path=flash:16m"; /* simulated by host_flash.h */
    }
    *o = r->has_disks ? "data_dir=disk" : NULL;
}

static void
region_start(struct region *r)
{
    unsigned workers = 1 + (globe_random(4) == 0);
    double loss = globe_random(4) == 0 ? 0.05 : 0;

    sim_network_init(&r->paths, &globe.world, SITE_CLIENTS + 1);
    rng_init(&r->paths.rng, rng_next(&globe.rng));
    for (unsigned far = SITE_FOREIGN; far < SITE_CLIENTS; far++) {
        r->paths.site[far].powered = true;
        for (unsigned i = 0; i < SITE_FOREIGN; i++) {
            r->paths.path[far][i].delay = r->paths.path[i][far].delay = GLOBE_DISTANCE;
            r->paths.path[far][i].loss = r->paths.path[i][far].loss = loss;
        }
    }
    options_choose(r);
    for (unsigned i = 0; i < GLOBE_MACHINES; i++) {
        machine_init(r, i, workers);
        if (i < r->nodes) {
            host_start(&r->machine[i].host);
            globe_run(MSEC(20));
        }
    }
    if (r->has_gateway) {
        host_init_gateway(&r->gateway, &r->machine[0].host, 0, &ops);
        r->gateway.index = SITE_GATEWAY;
        r->paths.site[SITE_GATEWAY] = (struct site){
            .powered = true, .listening = true, .accept = on_gateway_accept, .arg = &r->gateway
        };
        host_start(&r->gateway);
    }
}

void
globe_start(uint64_t seed)
{
    static const usec_t skews[] = { 0, 0, MSEC(20), MSEC(400), SECONDS(3), SECONDS(8) };

    rng_init(&globe.rng, seed);
    globe.kind = seed % 8 == 0 ? GLOBE_GENTLE : seed % 8 == 4 ? GLOBE_EMPTIED : GLOBE_WILD;
    bool is_wild = globe.kind == GLOBE_WILD, evicts = is_wild && globe_random(3) == 0;

    globe.is_hasty = is_wild && seed % 4 != 1;
    globe.repeats_at_home = seed % 3 == 0;
    globe.count = 2 + (globe_random(3) != 0);
    globe.skew = skews[globe_random(sizeof skews / sizeof *skews)];
    globe.queue_limit = is_wild && globe_random(3) == 0 ? 1500 : 0;
    sim_trace(&globe.world, "kind %d, skew %d ms, queue limit %zu", globe.kind,
              (int)(globe.skew / MSEC(1)), globe.queue_limit);
    EACH_REGION (r) {
        r->index = (unsigned)(r - globe.region);
        r->offset = globe.skew * 3 / 8 * globe_random(3);
        r->nodes = 1 + globe_random(3);
        r->has_gateway = globe_random(4) == 0;
        r->has_disks = globe_random(2) == 0;
        r->is_full = evicts && globe_random(3) != 0;
        r->has_flash = r->is_full && globe_random(3) == 0;
        r->is_listed = !is_wild || r->index + 1 < globe.count || globe_random(8) != 0;
        r->shares_x = seed % 16 < 8;
        r->keeps_sessions = seed % 5 == 0;
        r->missed_at = is_wild ? INT64_MAX : 0;
        sim_trace(&globe.world, "r%u: %u nodes, gateway %d, disks %d, full %d, flash %d, listed %d",
                  r->index, r->nodes, r->has_gateway, r->has_disks, r->is_full, r->has_flash,
                  r->is_listed);
    }
    EACH_REGION (r) {
        region_start(r);
    }
}

void
globe_run(usec_t time)
{
    for (usec_t until = globe.world.now + time; sim_clock_step(&globe.world, until);) {
    }
}

void
globe_cut(const struct region *from, struct region *to, bool is_cut)
{
    unsigned far = SITE_FOREIGN + from->index;

    if (globe_is_cut(from, to) != is_cut) {
        sim_trace(&globe.world, "r%u to r%u: %s", from->index, to->index,
                  is_cut ? "cut" : "healed");
    }
    for (unsigned i = 0; i < SITE_FOREIGN; i++) {
        to->paths.path[far][i].blocks = to->paths.path[i][far].blocks = is_cut;
    }
}
