/*
 * membership_setup.c - creates and frees a membership.
 */
#include "base/num.h"
#include "membership/decisions/membership_self.h"
#include "membership/knowledge/membership_rings.h"
#include "membership/step/membership_view.h"
#include "membership/step/membership_whole.h"
#include "node/core/node.h"
#include "proto/gossip_codec.h"
#include "settings/write_level.h"
#include <assert.h>
#include <string.h>

/* The first incarnation is the start time in this unit, so that it exceeds those of the previous
 * run. Each announcement takes one, and a node makes a few in its first second. */
#define INCARNATION_UNIT (USEC_PER_SEC / 16)
/* A pause of 5 s declares no node dead, and the last node of a cluster serves within 10 s. */
#define NETWORK_PAUSE (6 * USEC_PER_SEC)
/* Seeds asked at once. The first few may all be in a site that has just lost its locks. */
#define EAGER_QUORUM 32u

static void
self_init(struct membership *c, const struct member_info *given, usec_t now)
{
    const struct settings_cluster *set = &c->settings->cluster;

    c->self = *given;
    c->self.first_run = c->self.nonce;
    c->self.guards = settings_guards(c->settings);
    c->self.incarnation = (uint64_t)(now / INCARNATION_UNIT);
    c->self.weight = set->witness || set->gateway ? 0 : (uint16_t)set->weight;
    membership_life_begin(c, now);
    member_level_set(&c->self, MEMBER_LEVEL);
    c->self.features |= CLUSTER_VOTES | (write_level_uses_quorum(c->settings) ? CLUSTER_QUORUM : 0);
    membership_config_init(c);
    c->self.features |= set->witness || c->self.weight > 0 ? CLUSTER_WITNESSES : 0;
    (void)membership_identity_set_seeds(c, NULL, 0);
    c->self.keys = c->crypto ? keyring_digest(gossip_crypto_keyring(c->crypto)) : 0;
    c->digest = ring_entries_digest(c->ops);
    c->self.ring_ops = ring_entries_count(c->ops);
    c->self.ring_digest = c->digest;
    memcpy(c->self.zone, set->zone, strnlen(set->zone, CLUSTER_ZONE_MAX));
}

static struct swim *
swim_make(struct membership *c, usec_t now)
{
    struct swim_config s;

    swim_config_defaults(&s);
    s.self = c->self;
    s.seed = rng_next(&c->rng);
    s.probe_interval = membership_scale(c, s.probe_interval);
    s.probe_timeout = membership_scale(c, s.probe_timeout);
    s.silence = membership_scale_up(c, s.silence);
    s.pause = num_min_i64(NETWORK_PAUSE, membership_scale(c, NETWORK_PAUSE));
    s.gossip_interval = membership_scale(c, s.gossip_interval);
    s.sync_interval = membership_scale(c, s.sync_interval);
    s.rejoin_interval = membership_scale(c, s.rejoin_interval);
    s.eager = write_level_uses_quorum(c->settings) ? EAGER_QUORUM : s.eager;
    return swim_new(&s, now);
}

struct membership *
membership_new(const struct membership_config *config, usec_t now)
{
    struct membership_whole *whole = calloc(1, sizeof *whole);
    struct membership *c = whole ? membership_whole_link(whole) : NULL;

    assert(config->settings && config->metrics && config->self.id != 0);
    if (!c) {
        return NULL;
    }
    c->settings = config->settings;
    c->metrics = config->metrics;
    c->node = config->node;
    c->heartbeat = config->heartbeat;
    rng_init(&c->rng, config->seed);
    c->label = gossip_codec_label(c->settings->cluster.cluster_name);
    c->ops = ring_entries_new();
    if (config->keys) {
        c->crypto = gossip_crypto_new(config->keys, c->settings->cluster.cluster_name,
                                      config->self.id, config->self.nonce);
    }
    if (c->ops && membership_rings_init(&c->saved->rings) &&
        membership_rings_init(&c->packet->rings) && membership_rings_init(&c->disk->votes) &&
        (c->crypto || !config->keys)) {
        self_init(c, &config->self, now);
        membership_search_init(c, config);
        c->swim = swim_make(c, now);
    }
    if (!c->swim || !membership_votes_init(c, now) || !membership_view_init(c)) {
        membership_free(c);
        return NULL;
    }
    if (c->node && c->settings->cluster.witness) {
        atomic_store(&c->node->cluster_guards, GUARD_LOGIN); /* until it knows a node */
    }
    membership_failover_init(c, now);
    membership_self_init(c, now);
    c->out.members_moved = c->out.keys_told = true;
    return c;
}

void
membership_free(struct membership *c)
{
    if (!c) {
        return;
    }
    if (!c->out.view_given) {
        view_free(c->view);
    }
    view_free(c->complete->view);
    view_free(c->saved->view);
    gossip_crypto_free(c->crypto);
    swim_free(c->swim);
    ring_entries_free(c->ops);
    membership_rings_fini(&c->saved->rings);
    saved_run_fini(&c->saved->run);
    membership_rings_fini(&c->packet->rings);
    membership_rings_fini(&c->disk->votes);
    buf_free(&c->out.votes);
    consensus_free(c->consensus);
    buf_free(&c->out.bytes);
    buf_free(&c->file->given);
    buf_free(&c->file->next);
    free(c->others->absent.items);
    free(c->failover->given_up.items);
    free(c->superseded->deaths.items);
    free(c->majority->heard.items);
    free(c->unreachable->reports.items);
    free(c->unreachable->senders.items);
    free(c->barrier->confirmed.items);
    free(c->barrier->neighbours.items);
    free(c->out.send.items);
    free(c->out.sync.items);
    free(c->out.tcp.items);
    free(c->out.note.items);
    free(c->out.changed.items);
    free(c->packet->message.items);
    free(c->packet->info.items);
    free(c);
}
