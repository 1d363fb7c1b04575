#include "membership/gossip/membership_keys.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_ring.h"
#include <string.h>

/* A key ring stamped further ahead is rejected, because it would override all later changes. */
#define STAMP_AHEAD (365 * 24 * 3600 * USEC_PER_SEC * 100)

size_t
membership_keys_behind(const struct membership *c)
{
    size_t count = 0;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        /* A dead node in the ring may return, so it counts until it is removed. */
        count += m.info->keys != c->self.keys &&
                 (m.state < MEMBER_DEAD || membership_entry(c, m.info->id));
    }
    return count;
}

static void
ring_use(struct membership *c, const struct keyring *ring, bool brought)
{
    gossip_crypto_set_keyring(c->crypto, ring);
    c->self.keys = keyring_digest(ring);
    c->out.keys_new = c->out.members_moved = c->out.view_stale = true;
    MEMBERSHIP_NOTE(c, MEMBERSHIP_KEYS, .on = brought, .key = ring->key[0].id);
}

/* Returns 1 if the other key ring is newer, -1 if older, else 0. The digest breaks ties, as
 * after concurrent changes in a partition. Hand-written files have stamp 0 and do not spread. */
static int
ring_compare(const struct membership *c, usec_t stamp, uint64_t digest)
{
    usec_t own = gossip_crypto_keyring(c->crypto)->stamp;

    if (stamp != own) {
        return stamp > own ? 1 : -1;
    }
    return own == 0 || digest == c->self.keys ? 0 : digest > c->self.keys ? 1 : -1;
}

bool
membership_keys_state(const struct membership *c, struct buf *out)
{
    char packed[KEYRING_PACKED_MAX];
    struct gossip_message m = membership_send_keys_stamp(c);

    m.keys = slice_of(packed, keyring_pack(gossip_crypto_keyring(c->crypto), packed));
    bool ok = gossip_codec_append(&m, out);

    explicit_bzero(packed, sizeof packed);
    return ok;
}

/* Adopts the key ring from an encrypted push/pull if it is newer. */
static void
ring_hear(struct membership *c, const struct gossip_message *m, usec_t now)
{
    struct keyring ring;

    if (m->stamp < membership_clock_wall(c, now) + STAMP_AHEAD &&
        keyring_unpack(m->keys, m->stamp, &ring) &&
        ring_compare(c, m->stamp, keyring_digest(&ring)) > 0) {
        ring_use(c, &ring, true);
    }
}

/* Replies with the key that the peer used, since it may lack this node's active key. */
static void
stamp_tell(struct membership *c, struct membership_source to)
{
    struct gossip_message m = membership_send_keys_stamp(c);

    membership_send_sealed(c, &(struct swim_send){ .addr = *to.addr, .message = &m, .count = 1 },
                           to.key);
}

void
membership_keys_heard(struct membership *c, struct membership_source from,
                      const struct gossip_message *m, usec_t now)
{
    int order;

    if (c->crypto && from.way == MEMBERSHIP_SECRET) {
        ring_hear(c, m, now);
    }
    if (from.key == 0) {
        return; /* a state, or an unauthenticated datagram */
    }
    order = ring_compare(c, m->stamp, m->digest);
    if (order < 0) {
        stamp_tell(c, from);
    } else if (order > 0 && now >= c->out.differs_next) {
        c->out.differs_next = now + MEMBERSHIP_DIFFERS_EVERY;
        membership_call(c, from.addr);
    }
}

err_t
membership_keys_change(struct membership *c, enum keyring_change what, uint64_t id,
                       const uint8_t fresh[KEYRING_KEY], usec_t now)
{
    if (!c->crypto || what == KEYRING_NOTHING) {
        return c->crypto ? ERR_OK : ERR_UNKNOWN;
    }
    struct keyring ring = *gossip_crypto_keyring(c->crypto);
    usec_t wall = membership_clock_wall(c, now);
    err_t e = what == KEYRING_INSTALL         ? keyring_install(&ring, fresh, wall)
              : membership_keys_behind(c) > 0 ? ERR_DENIED
              : what == KEYRING_USE           ? keyring_use(&ring, id, wall)
                                              : keyring_remove(&ring, id, wall);

    if (!e && ring.stamp != gossip_crypto_keyring(c->crypto)->stamp) {
        ring_use(c, &ring, false);
    }
    return e;
}

void
membership_keys_written(struct membership *c, const struct keyring *ring, usec_t now)
{
    usec_t stamp = gossip_crypto_keyring(c->crypto)->stamp;
    struct keyring r = *ring;
    usec_t wall = membership_clock_wall(c, now);

    r.stamp = wall > stamp ? wall : stamp + 1;
    ring_use(c, &r, false);
}

void
membership_keys_saved(struct membership *c, bool saved)
{
    uint64_t unsaved = saved ? 0 : CLUSTER_KEYS_UNSAVED;

    if ((c->self.features & CLUSTER_KEYS_UNSAVED) != unsaved) {
        c->self.features ^= CLUSTER_KEYS_UNSAVED;
        c->out.keys_told = false;
        c->out.view_stale = true;
    }
}
