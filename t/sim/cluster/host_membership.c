/*
 * host_membership.c - drives the membership of a simulated node, as daemon/cluster/cluster_io.c.
 */
#include "cluster/view.h"
#include "config.h"
#include "membership/membership.h"
#include "old_release.h"
#include "sim_conn.h"

#include <stdio.h>
#include <string.h>

#define SYNCS_MAX 512U
#define TIME_WAIT (60 * USEC_PER_SEC) /* the kernel remembers a closed connection for so long */

void
host_obey(struct host *h, const struct membership_out *out)
{
    struct loop *main = &h->loop[0];
    struct addr sync[SYNCS_MAX];
    size_t syncs = out->sync_count;

    sim_need(syncs <= SYNCS_MAX);
    if (out->keys) {
        h->keys = *out->keys;
    }
    if (out->votes.len > 0) {
        host_save_votes(h, out->votes, out->votes_number);
    }
    /* Copy first: connecting calls into membership, which invalidates *out. */
    for (size_t i = 0; i < syncs; i++) {
        sync[i] = out->sync[i];
    }
    for (size_t i = 0; i < out->send_count; i++) {
        sim_network_datagram(h->paths, h->index, site_of(&out->send[i].addr), out->send[i].bytes);
    }
    for (size_t i = 0; i < out->note_count; i++) {
        host_take_note(h, &out->note[i]);
    }
    for (size_t i = 0; i < out->tcp_count; i++) {
        unsigned site = site_of(&out->tcp[i].addr);

        if (site < h->paths->count) {
            conn_call(h, main, CONN_PROBE, site)->id = out->tcp[i].id;
        }
    }
    if (out->ring.len > 0) {
        host_save_ring(h, out->ring);
    }
    if (out->view) {
        host_adopt(h, out->view);
    }
    if (out->exits) {
        timer_hasten(h->world, &h->leave, h->world->now);
    }
    if (membership_alive(h->control) > 1) {
        h->had_peers_at = h->world->now;
    }
    if (!h->is_up && membership_is_up(h->control)) {
        sim_trace(h->world, "node %u: is up", h->index);
        h->is_up = true;
        h->up_at = h->world->now;
    }
    host_wake_at(h, out->wake_at);
    for (size_t i = 0; i < syncs; i++) {
        unsigned site = site_of(&sync[i]);

        if (site < h->paths->count && site != h->index) {
            sim_trace(h->world, "node %u: exchanges its state with %u", h->index, site);
            conn_call(h, main, CONN_SYNC_CALL, site);
        }
    }
}

/* A view that never changes, instead of gossip. */
void
host_fix_view(struct host *h)
{
    struct view_node node[SITES_MAX];
    struct ring_entries *ops = ring_entries_new();

    sim_need(ops);
    memset(node, 0, sizeof node);
    for (unsigned i = 0; i < h->fixed; i++) {
        struct member_info *m = &node[i].info;
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER,
                                 .node = host_id(i),
                                 .stamp = HOST_START,
                                 .proposer = host_id(i),
                                 .client_port = HOST_PORT_CLIENT,
                                 .weight = 1 };

        *m = (struct member_info){ .id = host_id(i),
                                   .incarnation = 1,
                                   .addr = site_addr(i),
                                   .client_port = HOST_PORT_CLIENT,
                                   .weight = 1,
                                   .workers = 1,
                                   .phase = PHASE_UP,
                                   .version_min = 1,
                                   .version_max = 1 };
        snprintf(m->host, sizeof m->host, "10.0.0.%u", i + 1);
        memcpy(op.host, m->host, sizeof op.host);
        (void)ring_entries_merge(ops, &op);
    }
    host_adopt(h, view_new(1, host_id(h->index), node, h->fixed, ops));
    ring_entries_free(ops);
}

void
host_lock_out(struct host *h)
{
    struct membership_out out;

    membership_locked_out(h->control, host_now(h), &out);
    host_obey(h, &out);
    if (membership_is_locked_out(h->control)) {
        sim_trace(h->world, "node %u: is locked out", h->index);
    }
}

size_t
host_seeds(const struct host *h, struct addr ret[NETWORK_SITES_MAX])
{
    size_t count = 0;

    for (unsigned i = 0; i < h->paths->count; i++) {
        if (h->seed_set != 0 ? i < 32 && (h->seed_set >> i & 1) != 0 : i < h->seeds) {
            ret[count++] = site_addr(i);
        }
    }
    return count;
}

static void
seeds_tell(struct host *h)
{
    struct addr seed[NETWORK_SITES_MAX];
    struct membership_out out;

    if (settings_has_join(&h->settings)) {
        membership_seeds(h->control, seed, host_seeds(h, seed), host_now(h), &out);
        host_obey(h, &out);
    }
}

void
host_set_seeds(struct host *h, uint32_t seed_set)
{
    h->seed_set = seed_set;
    if (h->gateway) {
        sim_gateway_on_seeds(h);
    } else if (h->control) {
        seeds_tell(h);
    }
}

/* As daemon/cluster/local_member.c. A restart takes longer than two clocks differ. */
static struct member_info
self_describe(struct host *h, bool is_named)
{
    struct member_info self = { .id = host_id(h->index),
                                .addr = site_addr(h->index),
                                .client_port = HOST_PORT_CLIENT,
                                .workers = (uint16_t)h->worker_count };

    h->nonce = (uint64_t)host_now(h) > h->nonce ? (uint64_t)host_now(h) : h->nonce + 1;
    self.nonce = h->nonce;
    snprintf(self.host, sizeof self.host, "10.0.0.%u", h->index + 1);
    if (is_named) {
        self.features = CLUSTER_NAMED;
        snprintf(self.release, sizeof self.release, "%.*s", CLUSTER_RELEASE_MAX, MAGPIE_VERSION);
    }
    return self;
}

void
host_start_control(struct host *h)
{
    bool is_old =
        h->protocol != 0 && (h->is_always_old || rng_below(&h->rng, h->runs == 1 ? 3 : 6) == 0);
    bool lacks_voters = is_old && h->may_be_old;
    struct membership_config config = {
        .settings = &h->settings,
        .metrics = &h->node->shared,
        .heartbeat = &h->node->heartbeat,
        .node = h->node,
        .seed = h->world->seed * 64 + h->index + (uint64_t)h->runs * 4096,
        .keys = h->keys.count > 0 ? &h->keys : NULL,
        .self = self_describe(h, !lacks_voters),
        .had_peers = h->had_peers_at != 0 && h->world->now - h->had_peers_at < TIME_WAIT,
    };
    struct last_run_files files = host_last_run(h);
    struct membership_out out;

    h->control = membership_new(&config, host_now(h));
    sim_need(h->control);
    if (lacks_voters) {
        old_release_drop_votes(h->control);
    }
    if (is_old) {
        sim_trace(h->world, "node %u: announces protocol level %u", h->index, h->protocol);
        old_release_act(h->control, h->protocol, host_now(h));
    }
    files.saves_votes = h->has_disk && !lacks_voters;
    (void)membership_resume(h->control, &files, host_now(h));
    membership_tick(h->control, host_now(h), &out);
    host_obey(h, &out);
    seeds_tell(h);
}

void
host_leave(struct host *h, bool for_good)
{
    struct membership_out out = { 0 };

    if (h->running && !settings_has_cluster(&h->settings)) {
        timer_hasten(h->world, &h->leave, h->world->now); /* a standalone node ends at once */
    }
    if (!h->running || !h->control || h->leaving) {
        return;
    }
    sim_trace(h->world, "node %u: leaves", h->index);
    h->leaving = true;
    h->leaving_at = h->world->now;
    membership_leave(h->control, for_good, host_now(h), &out);
    host_obey(h, &out);
}
