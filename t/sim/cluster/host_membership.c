/*
 * host_membership.c - drives the membership of a simulated node, as daemon/cluster/cluster_io.c.
 */
#include "sim_host.h"
#include "base/hash.h"
#include "cluster/swim.h"
#include "cluster/view.h"
#include "gateway/gateway.h"
#include "host_flash.h"
#include "membership/membership.h"
#include "old_release.h"
#include "node/core/claim_wait.h"
#include "node/core/reply_writer.h"
#include "node/node_setup.h"
#include "node/peer/link.h"
#include "node/peer/peers.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "sim_conn.h"
#include "store/store.h"
#include "store/store_admin.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LEAVE_TIME    (300 * USEC_PER_MSEC)
#define SYNCS_MAX     16u

void
host_obey(struct host *h, const struct membership_out *out)
{
    struct loop *main = &h->loop[0];
    struct addr sync[SYNCS_MAX];
    size_t syncs = out->sync_count < SYNCS_MAX ? out->sync_count : SYNCS_MAX;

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
    if (out->view && out->view->ring_ops > 0 && !membership_keeps_saved_ring(h->control)) {
        struct buf ring = { 0 };

        sim_need(membership_write_ring(h->control, &ring));
        host_save_ring(h, slice_of(ring.ptr, ring.len));
        buf_free(&ring);
    }
    if (out->view) {
        host_adopt(h, out->view);
    }
    if (h->leaving && membership_has_left(h->control) && h->leave.place == 0) {
        timer_set(h->world, &h->leave, h->world->now + LEAVE_TIME);
    }
    if (!h->is_up && membership_phase(h->control) != PHASE_JOINING) {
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
host_start_control(struct host *h)
{
    struct addr seed[SITES_MAX];
    struct membership_out out = { 0 };
    bool is_old =
        h->protocol != 0 && (h->is_always_old || rng_below(&h->rng, h->runs == 1 ? 3 : 6) == 0);
    bool saves_votes = h->has_disk && !(is_old && h->may_be_old);
    struct membership_config config = {
        .settings = &h->settings,
        .metrics = &h->node->shared,
        .heartbeat = &h->node->heartbeat,
        /* for its lease and its settings */
        .node = write_level_uses_quorum(&h->settings) || h->changes_settings ? h->node : NULL,
        .seed = h->world->seed * 64 + h->index + (uint64_t)h->runs * 4096,
        .keys = h->keys.count > 0 ? &h->keys : NULL,
        .self = { .id = host_id(h->index),
                  .nonce = host_nonce(h),
                  .addr = site_addr(h->index),
                  .client_port = HOST_PORT_CLIENT,
                  .workers = (uint16_t)h->worker_count },
    };

    snprintf(config.self.host, sizeof config.self.host, "10.0.0.%u", h->index + 1);
    if (saves_votes) { /* its voter_run follows these */
        config.self.features = CLUSTER_NAMED;
        strcpy(config.self.release, "0.2.0");
    }
    h->control = membership_new(&config, host_now(h));
    sim_need(h->control);
    if (is_old && h->may_be_old) {
        old_release_drop_votes(h->control);
    }
    if (is_old) {
        sim_trace(h->world, "node %u: announces protocol level %u", h->index, h->protocol);
        old_release_act(h->control, h->protocol, host_now(h));
    }
    struct last_run_files files = host_last_run(h);

    files.saves_votes = saves_votes;
    (void)membership_resume(h->control, &files, host_now(h));
    membership_tick(h->control, host_now(h), &out);
    host_obey(h, &out);
    for (unsigned i = 0; i < h->seeds; i++) {
        seed[i] = site_addr(i);
    }
    out = (struct membership_out){ 0 };
    membership_seeds(h->control, seed, h->seeds, host_now(h), &out);
    host_obey(h, &out);
}

void
host_leave(struct host *h, bool for_good)
{
    struct membership_out out = { 0 };

    if (h->running && !h->settings.cluster.join[0]) {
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
