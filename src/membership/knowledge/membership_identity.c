#include "membership/knowledge/membership_identity.h"
#include "base/hash.h"
#include "cluster/seeds_digest.h"
#include "cluster/start_plan.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_rival.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"
#include "proto/gossip_codec.h"
#include <string.h>

/* -- this node --------------------------------------------------------------------------------- */

/* True while the ring of its last run says where this node belongs. Its seeds come first: an
 * operator may have moved the node to another cluster, with its data directory. */
static bool
saved_ring_counts(const struct membership *c)
{
    return ring_entries_count(c->ops) == 0 &&
           (!settings_has_join(c->settings) || c->swim_now >= c->life->join_until);
}

/* Returns vote_ring.cluster, or 0 if this node knows none. */
static uint64_t
cluster_of(const struct membership *c)
{
    if (saved_ring_counts(c)) {
        return c->saved->rings.vote.ring.cluster;
    }
    return c->ring->uses_facts ? c->ring->replaced.cluster
                               : consensus_status(c->consensus)->ring.cluster;
}

static uint64_t
installation_of(const struct membership *c)
{
    return gossip_codec_installation(c->settings->cluster.installation);
}

/* The installation is part of it, since a copy of a data directory has the same cluster. */
static uint32_t
identity_make(uint64_t cluster, uint64_t installation)
{
    const uint32_t first = GOSSIP_CODEC_IDENTITY_NONE + 1;
    uint64_t part[2] = { cluster, installation };

    if (cluster == 0) {
        return GOSSIP_CODEC_IDENTITY_NONE;
    }
    return first + (uint32_t)(hash_bytes(part, sizeof part) % (GOSSIP_CODEC_IDENTITY_END - first));
}

uint32_t
membership_identity(const struct membership *c)
{
    return identity_make(cluster_of(c), installation_of(c));
}

bool
membership_identity_set_seeds(struct membership *c, const struct addr *addr, size_t count)
{
    uint64_t before = c->self.features;
    uint32_t seeds = settings_has_join(c->settings) ? CLUSTER_SEEDS_UNKNOWN : CLUSTER_SEEDS_NONE;

    c->identity->is_own_seed = false;
    for (size_t i = 0; i < count; i++) {
        c->identity->is_own_seed |= membership_addr_is(&addr[i], &c->self.addr);
    }
    if (count > 0) {
        seeds = seeds_digest_of(addr, count);
    }
    c->self.features = (uint64_t)seeds << CLUSTER_SEEDS_SHIFT | (uint32_t)before;
    return c->self.features != before;
}

void
membership_identity_on_own_seed(struct membership *c)
{
    c->identity->is_own_seed = true;
}

bool
membership_is_provisional(const struct membership *c)
{
    return settings_has_join(c->settings) && !c->identity->is_own_seed &&
           consensus_status(c->consensus)->ring.rank == 1;
}

/* -- known nodes ------------------------------------------------------------------------------- */

bool
membership_knows(const struct membership *c, node_id id, uint64_t nonce)
{
    const struct ring_entry *saved =
        saved_ring_counts(c) ? ring_entries_find(c->saved->rings.used, id) : NULL;
    struct swim_member m;

    return nonce != 0 && ((swim_member_find(c->swim, id, &m) && m.info->nonce == nonce) ||
                          (saved && saved->run == nonce));
}

/* True if this node has to admit any node of a release without identities: a member runs one, or
 * this node is alone and may be the first to be upgraded. */
static bool
older_releases_are_admitted(const struct membership *c)
{
    struct swim_member m;
    size_t i = 1;

    for (; swim_member_at(c->swim, i, &m); i++) {
        if (!member_can(m.info, CAN_IDENTITY) && m.state != MEMBER_LEFT && m.info->addr.port != 0) {
            return true;
        }
    }
    return i == 1 && (!settings_has_join(c->settings) || c->self.phase != PHASE_JOINING);
}

/* Finds the other member that started last at an address, in any state. */
static bool
member_find_at(const struct membership *c, const struct addr *addr, struct swim_member *ret)
{
    bool found = false;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (membership_addr_is(&m.info->addr, addr) &&
            (!found || m.info->nonce > ret->info->nonce)) {
            *ret = m;
            found = true;
        }
    }
    return found;
}

/* Returns the seeds that a process at this address needs to be invited; see GOSSIP_ORIGIN. */
static uint32_t
invitation_for(const struct membership *c, const struct addr *addr)
{
    uint32_t seeds = swim_seed_invitation(c->swim, addr);
    struct swim_member m;

    /* A process with the seeds of a member would join this cluster if those were running. */
    if (seeds == CLUSTER_SEEDS_UNKNOWN && member_find_at(c, addr, &m) &&
        cluster_member_seeds(m.info) >= CLUSTER_SEEDS_DIGEST) {
        return cluster_member_seeds(m.info);
    }
    return seeds;
}

bool
membership_admits(const struct membership *c, node_id id, uint64_t nonce, const struct addr *called)
{
    uint32_t seeds = called ? swim_seed_invitation(c->swim, called) : CLUSTER_SEEDS_UNKNOWN;

    return seeds == CLUSTER_SEEDS_ANY || seeds == CLUSTER_SEEDS_NONE ||
           membership_knows(c, id, nonce) || older_releases_are_admitted(c);
}

/* -- datagrams --------------------------------------------------------------------------------- */

bool
membership_identity_admits_datagram(struct membership *c, const struct gossip_codec_header *h)
{
    uint32_t own = membership_identity(c);

    if ((h->identity == own && own != GOSSIP_CODEC_IDENTITY_NONE) ||
        membership_knows(c, h->from, h->nonce) ||
        (h->identity == GOSSIP_CODEC_IDENTITY_OLD && older_releases_are_admitted(c))) {
        return true;
    }
    /* A node that has just started has no identity, and is not known everywhere yet. */
    metric_add(c->metrics, M_GOSSIP_STRANGERS,
               own != GOSSIP_CODEC_IDENTITY_NONE && h->identity != GOSSIP_CODEC_IDENTITY_NONE);
    return false;
}

/* -- states ------------------------------------------------------------------------------------ */

bool
membership_identity_origin(const struct membership *c, const struct addr *invited,
                           struct gossip_message *ret)
{
    struct start_claim claim = membership_rival_claim(c);

    *ret = (struct gossip_message){
        .kind = GOSSIP_ORIGIN,
        .id = claim.cluster,
        .stamp = claim.until > c->swim_now ? claim.until - c->swim_now : 0,
        .digest = installation_of(c),
        .seq = invited ? invitation_for(c, invited) : CLUSTER_SEEDS_UNKNOWN,
    };
    return ret->digest != 0 || ret->id != 0 || ret->seq != CLUSTER_SEEDS_UNKNOWN;
}

/* What a state says about its sender. */
struct sender {
    struct gossip_message origin; /* zero if there is none */
    uint64_t cluster;             /* of its ring; 0: none */
    uint32_t rank;                /* of its ring */
    uint32_t seeds;               /* its own; see CLUSTER_SEEDS_UNKNOWN */
    bool has_members;
    bool is_isolated; /* it has not found its cluster */
    bool shares_run;
    bool has_member_here;    /* at this node's address */
    bool has_member_at_seed; /* at another of this node's seeds */
};

static struct sender
sender_read(const struct membership *c, const struct membership_caller *caller)
{
    const struct gossip_codec_header *h = caller->header;
    const struct gossip_message *m = caller->message.items;
    const struct member_info *info = caller->info.items;
    struct sender s = { .shares_run = membership_knows(c, h->from, h->nonce) };

    for (size_t i = 0; i < caller->message.count; i++) {
        if (m[i].kind == GOSSIP_ORIGIN) {
            s.origin = m[i];
        } else if (m[i].kind == GOSSIP_VOTE) {
            s.cluster = m[i].vote->ring.cluster;
            s.rank = m[i].vote->ring.rank;
        }
    }
    for (size_t i = 0; i < caller->info.count; i++) {
        s.has_members = true;
        s.seeds = info[i].id == h->from ? cluster_member_seeds(&info[i]) : s.seeds;
        s.is_isolated |= info[i].id == h->from && info[i].search != SEARCH_DONE;
        s.shares_run = s.shares_run || membership_knows(c, info[i].id, info[i].nonce);
        s.has_member_here |= membership_addr_is(&info[i].addr, &c->self.addr);
        s.has_member_at_seed |=
            swim_seed_invitation(c->swim, &info[i].addr) != CLUSTER_SEEDS_UNKNOWN;
    }
    return s;
}

/* True if this node may be the caller's first node, restarted without its data. It may have got
 * seeds since its last run: those of the caller, or itself and other members of that cluster. */
static bool
self_may_be_first(const struct membership *c, const struct sender *s)
{
    uint32_t own = cluster_member_seeds(&c->self);
    uint64_t cluster = cluster_of(c);

    if (own == CLUSTER_SEEDS_NONE) {
        return cluster == 0 || consensus_is_founder(c->consensus, cluster);
    }
    return c->identity->is_own_seed && (own == s->seeds || s->has_member_at_seed);
}

static bool
self_is_invited(const struct membership *c, const struct sender *s)
{
    uint32_t seeds = s->origin.seq;

    if (seeds == CLUSTER_SEEDS_NONE) {
        return self_may_be_first(c, s);
    }
    return seeds == CLUSTER_SEEDS_ANY ||
           (seeds != CLUSTER_SEEDS_UNKNOWN && seeds == cluster_member_seeds(&c->self));
}

static bool
caller_belongs(const struct membership *c, const struct gossip_codec_header *h,
               const struct sender *s)
{
    uint64_t cluster = cluster_of(c);

    if (s->shares_run) {
        return true;
    }
    if (h->identity == GOSSIP_CODEC_IDENTITY_OLD) {
        /* It sends no invitation. But it calls only seeds and the addresses of its members. */
        return (s->has_members && !s->has_member_here) || (cluster != 0 && s->cluster == cluster) ||
               older_releases_are_admitted(c);
    }
    return (cluster != 0 && h->identity == identity_make(cluster, s->origin.digest)) ||
           self_is_invited(c, s);
}

/* True if the caller has started a cluster alone, while this node waits to resume its own. This
 * node would otherwise give up its ring and votes. The caller retries, and is then taken in. A node
 * of the saved ring is taken in at once, since this node waits for it. */
static bool
caller_is_early(const struct membership *c, node_id id, const struct sender *s)
{
    uint64_t saved = c->saved->rings.vote.ring.cluster;

    return ring_entries_count(c->ops) == 0 && saved != 0 && s->rank == 1 && s->cluster != saved &&
           !s->shares_run &&
           (!ring_entries_find(c->saved->rings.used, id) || c->saved->rings.vote.ring.rank == 1);
}

/* The same if the sender serves the remains of another cluster, as from a wrong data directory.
 * Its ring may be the higher one, so it has to wait until this cluster has its majority. */
static bool
sender_is_remnant(const struct membership *c, node_id id, const struct sender *s, usec_t now)
{
    uint64_t saved = c->saved->rings.vote.ring.cluster;

    return s->is_isolated && s->rank > 1 && saved != 0 && s->cluster != saved &&
           !ring_entries_find(c->saved->rings.used, id) &&
           !consensus_status(c->consensus)->has_majority &&
           now < c->life->join_until + START_DISPUTES;
}

static struct start_claim
sender_claim(const struct sender *s, usec_t now)
{
    usec_t lasts = s->origin.stamp < START_DISPUTES ? s->origin.stamp : START_DISPUTES;

    return (struct start_claim){ .cluster = s->origin.id, .until = lasts > 0 ? now + lasts : 0 };
}

node_id
membership_identity_displaced(const struct membership *c, const struct addr *addr, uint64_t nonce)
{
    struct swim_member m;

    return member_find_at(c, addr, &m) && m.state < MEMBER_DEAD && m.info->nonce < nonce
               ? m.info->id
               : 0;
}

bool
membership_identity_admits_state(struct membership *c, const struct membership_caller *caller,
                                 usec_t now)
{
    const struct gossip_codec_header *h = caller->header;
    struct sender s = sender_read(c, caller);
    uint64_t own = installation_of(c);
    bool calls = caller->source.is_reply;
    bool is_other = own != 0 && s.origin.digest != 0 && s.origin.digest != own;
    /* A digest brings no invitation; the full state follows it. A node without a ring may still
     * find this cluster through its own seeds. */
    bool is_final = (calls ? !caller->is_pending : s.has_members) &&
                    h->identity != GOSSIP_CODEC_IDENTITY_NONE &&
                    membership_identity(c) != GOSSIP_CODEC_IDENTITY_NONE;

    c->out.is_other_installation = is_other;
    if (!is_other && caller->is_awaited &&
        ((!calls && caller_is_early(c, h->from, &s)) || sender_is_remnant(c, h->from, &s, now))) {
        return false;
    }
    if (!is_other &&
        start_plan_keeps_apart(membership_rival_claim(c), sender_claim(&s, now), now)) {
        return false;
    }
    if (!is_other && (calls ? !s.origin.refused : caller_belongs(c, h, &s))) {
        membership_start_on_claim(c, sender_claim(&s, now));
        return true;
    }
    if (is_other || is_final) {
        metric_add(c->metrics, M_GOSSIP_STRANGERS, 1);
        if (membership_may_note(&c->identity->stranger_next, now)) {
            MEMBERSHIP_NOTE(c, MEMBERSHIP_STRANGER, .addr = *caller->source.addr, .on = is_other);
        }
    }
    return false;
}
