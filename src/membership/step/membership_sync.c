#include "membership/step/membership_sync.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_rights.h"
#include "membership/decisions/membership_search.h"
#include "membership/gossip/membership_dead.h"
#include "membership/gossip/membership_keys.h"
#include "membership/gossip/membership_send.h"
#include "membership/gossip/membership_superseded.h"
#include "membership/knowledge/membership_identity.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_rings.h"
#include "proto/gossip_codec.h"
#include <assert.h>
#include <string.h>

static uint64_t
members_digest(const struct membership *c)
{
    return swim_digest(c->swim) + membership_dead_digest(c) + membership_ring_origin_digest(c);
}

/* -- receiving --------------------------------------------------------------------------------- */

void
membership_sync_begin(struct membership *c)
{
    c->sync->has_digest = c->sync->is_refused = false;
}

void
membership_sync_refuse(struct membership *c)
{
    c->sync->is_refused = true;
}

void
membership_sync_digest(struct membership *c, const struct gossip_message *m)
{
    assert(m->kind == GOSSIP_DIGEST);
    c->sync->has_digest = true;
    c->sync->digest = m->digest;
    c->sync->ring_digest = m->ring_digest;
}

/* True if the peer has the same state. A peer omits the digest to request the full state. */
static bool
is_same(const struct membership *c)
{
    return c->sync->has_digest && c->sync->digest == members_digest(c) &&
           c->sync->ring_digest == c->digest;
}

/* Returns the place of an address that was sent only a digest, or NULL. */
static struct addr *
asked_find(const struct membership *c, const struct addr *addr)
{
    for (struct addr *a = c->sync->asked; a < c->sync->asked + MEMBERSHIP_ASKED_MAX; a++) {
        if (membership_addr_is(a, addr)) {
            return a;
        }
    }
    return NULL;
}

bool
membership_sync_is_pending(const struct membership *c, const struct addr *addr)
{
    return asked_find(c, addr) != NULL;
}

/* Removes addr from c->sync->asked. Returns true if it had been sent only a digest. */
static bool
asked_take(struct membership *c, const struct addr *addr)
{
    struct addr *place = asked_find(c, addr);

    return place != NULL && memset(place, 0, sizeof *place);
}

void
membership_sync_answered(struct membership *c, const struct addr *from)
{
    /* At most once: the follow-up sends the full state and is not entered in c->sync->asked. */
    if (asked_take(c, from) && !is_same(c)) {
        membership_call(c, from);
        c->sync->tell = *from;
    }
    membership_sync_begin(c);
}

/* -- sending ----------------------------------------------------------------------------------- */

/* True if a live member has that address. */
static bool
is_alive_at(const struct membership *c, const struct addr *addr)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state == MEMBER_ALIVE && membership_addr_is(&m.info->addr, addr)) {
            return true;
        }
    }
    return false;
}

/* True if this node needs the full state even if the digests match, as in an id conflict. */
static bool
self_is_unsure(const struct membership *c)
{
    return c->life->is_taken || c->self.phase == PHASE_JOINING || membership_config_lacks_rules(c);
}

/* True if the full state has to be sent. */
static bool
is_whole(struct membership *c, bool calls, const struct addr *to)
{
    bool same, tell;

    if (!calls) {
        same = is_same(c);
        membership_sync_begin(c);
        return !same;
    }
    tell = membership_addr_is(&c->sync->tell, to);
    (void)asked_take(c, to); /* an earlier exchange failed */
    if (tell) {
        c->sync->tell = (struct addr){ .port = 0 };
    }
    if (tell || self_is_unsure(c) || !is_alive_at(c, to)) {
        return true;
    }
    c->sync->asked[c->sync->asked_next++ % MEMBERSHIP_ASKED_MAX] = *to;
    return false;
}

bool
membership_sync_append_ring(const struct membership *c, const struct ring_entries *used,
                            struct buf *out)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct vote_message vote = { .kind = VOTE_NEWS, .flags = VOTE_FACTS,
                                 .ring = c->ring->replaced };
    struct gossip_message news = { .kind = GOSSIP_VOTE, .vote = &vote }, rules;
    struct cluster_config room;

    if (!c->ring->uses_facts) {
        vote = (struct vote_message){ .kind = VOTE_NEWS,
                                      .ring = s->ring,
                                      .digest = ring_entries_digest(used) };
        vote.number = c->ring->draft + (vote.digest != c->digest);
    }
    if (!membership_rings_append(used, GOSSIP_RING, out) ||
        (membership_config_message(c, &room, &rules) && !gossip_codec_append(&rules, out))) {
        return false;
    }
    return vote.ring.generation == 0 ||
           (gossip_codec_append(&news, out) &&
            (vote.number == 0 || membership_rings_append(s->entries, GOSSIP_VOTED, out)));
}

static bool
state_add_all(struct membership *c, struct buf *out)
{
    struct gossip_message m;

    for (size_t i = 0; swim_state_at(c->swim, i, &m); i++) {
        if (!gossip_codec_append(&m, out)) {
            return false;
        }
    }
    for (struct swim_member member = SWIM_OTHERS; swim_member_next(c->swim, &member);) {
        if ((membership_dead_message(&member, c->swim_now, &m) && !gossip_codec_append(&m, out)) ||
            (membership_superseded_message(c, &member, &m) && !gossip_codec_append(&m, out))) {
            return false;
        }
    }
    return membership_sync_append_ring(c, c->ops, out);
}

void
membership_sync_invite_former(struct membership *c)
{
    c->sync->invites_former = true;
}

/* As membership_identity_origin(). */
static bool
origin_make(const struct membership *c, const struct addr *invited, struct gossip_message *ret)
{
    const struct isolation *s = &c->search->isolation;
    uint32_t seeds = cluster_member_seeds(&c->self);
    bool has_origin = membership_identity_origin(c, invited, ret);
    bool may_invite = invited && c->sync->invites_former && isolation_searches(c->view) &&
                      seeds >= CLUSTER_SEEDS_DIGEST && ret->seq == CLUSTER_SEEDS_UNKNOWN;

    for (unsigned i = 0; may_invite && i < s->former_count; i++) {
        if (membership_addr_is(&s->former[i].addr, invited)) {
            ret->seq = seeds;
            return true;
        }
    }
    return has_origin;
}

bool
membership_write_state(struct membership *c, bool calls, bool secret, const struct addr *to,
                       struct buf *out)
{
    struct gossip_message digest = {
        .kind = GOSSIP_DIGEST,
        .digest = members_digest(c),
        .ring_digest = c->digest,
    };
    bool unsure = calls && self_is_unsure(c);
    bool refuses = !calls && c->sync->is_refused;
    bool whole = is_whole(c, calls, to);
    struct gossip_message origin, rights;
    struct rights_news room;
    bool has_origin = origin_make(c, calls && whole ? to : NULL, &origin);

    assert(whole || !unsure);
    if (refuses) {
        origin.refused = true;
        return membership_send_header(c, c->self.nonce, out) && gossip_codec_append(&origin, out);
    }
    if (!membership_send_header(c, c->self.nonce, out) ||
        (!unsure && !gossip_codec_append(&digest, out)) ||
        (has_origin && !gossip_codec_append(&origin, out)) || (whole && !state_add_all(c, out)) ||
        (membership_rights_message(c, &room, &rights) && !gossip_codec_append(&rights, out))) {
        return false;
    }
    /* The keys come last, so that no reallocation leaves a copy in freed memory. */
    return !secret || !c->crypto || membership_keys_state(c, out);
}
