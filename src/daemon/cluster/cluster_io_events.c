/*
 * cluster_io_events.c - passes seeds, link evidence and client requests to membership.
 *
 * Tested in t/cluster/operators.py.
 */
#include "base/log.h"
#include "daemon/cluster/cluster_io_impl.h"
#include "membership/membership.h"
#include "node/core/node.h"

#include <stdlib.h>
#include <string.h>

#define SEEDS_EVERY (10 * USEC_PER_SEC)


/* In the thread of the resolver. */
static void
gossip_on_seeds(void *arg)
{
    struct cluster_io *g = arg;

    ev_async_send(g->config.loop->ev, &g->news);
}

void
cluster_io_report(struct cluster_io *g, node_id id, enum member_evidence what)
{
    if (g == NULL) {
        return;
    }
    pthread_mutex_lock(&g->lock);
    if (g->evidence_count < CLUSTER_IO_EVIDENCE_MAX) {
        g->evidence[g->evidence_count++] = (struct evidence){ .id = id, .what = what };
    }
    pthread_mutex_unlock(&g->lock);
    ev_async_send(g->config.loop->ev, &g->news);
}

static void
evidence_take(struct cluster_io *g)
{
    struct evidence taken[CLUSTER_IO_EVIDENCE_MAX];
    struct membership_out out;
    size_t count;

    pthread_mutex_lock(&g->lock);
    count = g->evidence_count;
    memcpy(taken, g->evidence, count * sizeof *taken);
    g->evidence_count = 0;
    pthread_mutex_unlock(&g->lock);
    for (size_t i = 0; i < count; i++) {
        membership_evidence(g->membership, taken[i].id, taken[i].what, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
}

void
cluster_io_take_seeds(struct cluster_io *g)
{
    struct addr addr[SEEDS_MAX], added[SEEDS_MAX];
    struct membership_out out;
    bool news = false, added_news = false;
    unsigned unresolved = g->seeds != NULL ? seeds_unresolved(g->seeds) : 0; /* read first */
    size_t count = g->seeds != NULL ? seeds_get(g->seeds, addr, &news) : 0;
    size_t added_count = g->added != NULL ? seeds_get(g->added, added, &added_news) : 0;

    if (membership_seeds_unresolved(g->membership, unresolved)) {
        cluster_io_hurry(g);
    }
    if (count > 0) {
        seeds_put_first(g->seeds, addr, count);
    }
    if (news || added_news) {
        log_line(LOG_LEVEL_INFO, "cluster: %zu seed addresses", count + added_count);
        membership_seeds(g->membership, addr, count, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
        membership_seeds_add(g->membership, added, added_count, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
}

/* A request admits any node at the addresses that its names have now. Addresses that they get later
 * are ordinary seeds. */
static void
requested_take(struct cluster_io *g)
{
    struct addr addr[SEEDS_MAX];
    struct membership_out out;
    bool is_last = seeds_unresolved(g->requested) == 0, news;
    size_t count = seeds_get(g->requested, addr, &news);

    if (news) {
        membership_join(g->membership, addr, count, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
    if (is_last) {
        seeds_stop(g->requested);
        g->requested = NULL;
    }
}

void
cluster_io_on_event(struct ev_loop *ev, struct ev_async *w, int events)
{
    struct cluster_io *g = w->data;

    (void)ev;
    (void)events;
    if (g->workers == NULL) {
        return; /* still recovering; cluster_io_start() picks up pending events */
    }
    evidence_take(g);
    cluster_io_take_seeds(g);
    if (g->requested != NULL) {
        requested_take(g);
    }
}

err_t
cluster_io_resolve(struct cluster_io *g, const char *list, struct seeds **ret, struct err_detail *d)
{
    struct seeds_config config = {
        .list = list,
        .port = g->settings->cluster.cluster_port < 0 ? CLUSTER_IO_PORT_DEFAULT
                                                      : (uint16_t)g->places.port,
        .interval = cluster_io_scale(g, SEEDS_EVERY),
        .changed = gossip_on_seeds,
        .arg = g,
    };

    return list[0] == '\0' ? ERR_OK : seeds_start(&config, ret, d);
}

void
cluster_io_follow_settings(struct cluster_io *g)
{
    char join[SETTINGS_TEXT_MAX];
    struct err_detail d = { "" };
    struct membership_out out;

    if (g == NULL || g->leaves) {
        return;
    }
    if (g->workers != NULL) {
        membership_follow_settings(g->membership, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
    if (strcmp(settings_text(g->settings, SETTING_join, join), g->join) == 0) {
        return;
    }
    if (g->seeds ? seeds_set(g->seeds, join, &d) : cluster_io_resolve(g, join, &g->seeds, &d)) {
        log_line(LOG_LEVEL_ERROR, "seeds: %s; keeping the previous seeds", d.text);
        return;
    }
    memcpy(g->join, join, strlen(join) + 1);
    gossip_on_seeds(g);
}

/* Adds the entries to a resolver, which is started if it is NULL. */
static err_t
resolver_extend(struct cluster_io *g, struct seeds **resolver, const char *list,
                struct err_detail *d)
{
    return *resolver != NULL ? seeds_add(*resolver, list, d)
                             : cluster_io_resolve(g, list, resolver, d);
}

/* Applies a client's request to add seeds. */
static void
join_take(struct cluster_io *g)
{
    char *list = atomic_exchange_explicit(&g->config.node->join, NULL, memory_order_acquire);
    char quoted[LOG_QUOTE_MAX];
    struct err_detail d = { "" };
    err_t e;

    if (list == NULL) {
        return;
    }
    e = resolver_extend(g, &g->added, list, &d);
    if (!e) {
        e = resolver_extend(g, &g->requested, list, &d);
    }
    log_line(e ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO,
             "cluster: client request to join %s%s%s",
             log_quote(slice_of(list, strlen(list)), quoted), e ? "; ignored: " : "", d.text);
    free(list);
}

/* Applies a client's request to forget a dead node. */
static void
forget_take(struct cluster_io *g)
{
    node_id id = atomic_exchange_explicit(&g->config.node->forget, 0, memory_order_relaxed);
    const struct member_info *m = id != 0 ? membership_find(g->membership, id) : NULL;
    char name[CLUSTER_NAME_MAX];
    struct membership_out out;
    err_t e;

    if (id == 0) {
        return;
    }
    (void)cluster_member_name(m ? m : &(struct member_info){ .id = id }, name);
    e = membership_remove_dead(g->membership, id, g->config.loop->now, &out);
    log_line(e ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO,
             "cluster: client request to forget node %s%s", name,
             e == ERR_DENIED ? "; refused, the node is alive"
             : e ? "; ignored, the node is not in the ring" : "");
    cluster_io_apply(g, &out);
}

void
cluster_io_poll(struct cluster_io *g)
{
    struct membership_progress work;
    struct membership_out out;

    if (g == NULL || g->workers == NULL) {
        return;
    }
    forget_take(g);
    join_take(g);
    cluster_io_keys_obey(g);
    membership_progress_get(g->config.node, &work);
    if (memcmp(&work, &g->work, sizeof work) == 0) {
        return;
    }
    work.gap = atomic_exchange_explicit(&g->config.node->gap, 0, memory_order_acq_rel);
    g->work = work;
    g->work.gap = 0;
    membership_report_progress(g->membership, &work, g->config.loop->now, &out);
    cluster_io_apply(g, &out);
}
