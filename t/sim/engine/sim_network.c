#include "sim_network.h"
#include "sim_tcp.h"
#include <stdlib.h>
#include <string.h>

#define CLUSTER_PORT 11212

struct datagram {
    struct timer timer;
    struct sim_network *paths;
    struct datagram *next, *prev;
    unsigned from, to;
    size_t len;
    char bytes[];
};

void
sim_network_init(struct sim_network *p, struct sim_clock *w, unsigned sites)
{
    *p = (struct sim_network){ .world = w, .count = sites };
    rng_init(&p->rng, w->seed ^ UINT64_C(0x7061746873));
    p->site[sites - 1].powered = true; /* the clients */
    for (unsigned a = 0; a < sites; a++) {
        p->path[a] = sim_alloc(sites * sizeof *p->path[a]);
        for (unsigned b = 0; b < sites; b++) {
            p->path[a][b] = (struct path){ .delay = 100, .jitter = 400 };
        }
    }
}

static void
datagram_free(struct datagram *d)
{
    timer_stop(d->paths->world, &d->timer);
    if (d->next) {
        d->next->prev = d->prev;
    }
    if (d->prev) {
        d->prev->next = d->next;
    } else {
        d->paths->datagrams = d->next;
    }
    free(d);
}

void
sim_network_fini(struct sim_network *p)
{
    while (p->datagrams) {
        datagram_free(p->datagrams);
    }
    tcp_free_all(p);
    for (unsigned a = 0; a < p->count; a++) {
        free(p->path[a]);
    }
}

bool
sim_network_chance(struct sim_network *p, double share)
{
    return share > 0 && rng_unit(&p->rng) < share;
}

usec_t
path_delay(struct sim_network *p, unsigned from, unsigned to)
{
    const struct path *path = &p->path[from][to];

    return path->delay + (usec_t)rng_below(&p->rng, (uint64_t)path->jitter + 1);
}

static void
datagram_arrive(void *arg)
{
    struct datagram *d = arg;
    struct sim_network *p = d->paths;
    const struct site *s = &p->site[d->to];

    if (s->powered && s->listening && !path_is_blocked(p, d->from, d->to)) {
        sim_trace_bytes(p->world, slice_of(d->bytes, d->len));
        s->datagram(s->arg, d->from, slice_of(d->bytes, d->len));
    } else {
        p->lost++;
    }
    datagram_free(d);
}

static void
datagram_send(struct sim_network *p, unsigned from, unsigned to, struct slice bytes)
{
    struct datagram *d = sim_alloc(sizeof *d + bytes.len);
    usec_t delay = path_delay(p, from, to);

    d->paths = p;
    d->from = from;
    d->to = to;
    d->len = bytes.len;
    memcpy(d->bytes, bytes.ptr, bytes.len);
    d->next = p->datagrams;
    if (d->next) {
        d->next->prev = d;
    }
    p->datagrams = d;
    if (sim_network_chance(p, p->path[from][to].reorder)) {
        delay += (usec_t)rng_below(&p->rng, 20000);
    }
    timer_init(&d->timer, datagram_arrive, d);
    timer_set(p->world, &d->timer, p->world->now + delay);
}

void
sim_network_datagram(struct sim_network *p, unsigned from, unsigned to, struct slice bytes)
{
    if (to >= p->count || bytes.len == 0) {
        return;
    }
    p->sent++;
    if (path_is_blocked(p, from, to) || sim_network_chance(p, p->path[from][to].loss)) {
        p->lost++;
        return;
    }
    datagram_send(p, from, to, bytes);
    if (sim_network_chance(p, p->path[from][to].duplicate)) {
        datagram_send(p, from, to, bytes);
    }
}

struct addr
site_addr(unsigned site)
{
    struct addr a = { .ip = { [10] = 0xff, [11] = 0xff, [12] = 10 }, .port = CLUSTER_PORT };

    a.ip[15] = (uint8_t)(site + 1);
    return a;
}

unsigned
site_of(const struct addr *addr)
{
    struct addr a;

    if (addr->ip[15] == 0 || addr->ip[15] >= NETWORK_SITES_MAX) {
        return NETWORK_SITES_MAX;
    }
    a = site_addr(addr->ip[15] - 1u);
    return memcmp(a.ip, addr->ip, sizeof a.ip) == 0 && a.port == addr->port ? addr->ip[15] - 1u
                                                                            : NETWORK_SITES_MAX;
}
