/*
 * member_level.h - tells what a member understands, from the protocol level of its release.
 *
 * Releases 0.1.0 to 0.4.0 have the levels 1 to 4, and announce them as bits of features. Later
 * levels travel in member_info.version_max, which every release relays unread. Frames and hellos
 * keep CLUSTER_VERSION. Any thread. Tested in t/unit/types/member_level.c.
 */
#pragma once
#include "types/cluster.h"

#define MEMBER_LEVEL         6 /* of this build; a released level gets no further capability */
#define MEMBER_LEVEL_BY_BITS 4 /* the last level that only bits announce */

/* The value of a capability is the level that brought it. */
enum member_capability {
    /* 0.2.0 */
    CAN_OFFERS = 2,   /* takes offers (node/replication/resync/handoff.h); serves as a fallback */
    CAN_PAUSES = 2,   /* notices its short pauses, so it may be declared dead within a second */
    CAN_LONG_IDS = 2, /* deduplicates commands with a chunked value too */
    /* 0.3.0 */
    CAN_REMOVALS = 3,    /* takes the frames of removal_sync.h */
    CAN_IDENTITY = 3,    /* refuses strangers (membership/knowledge/membership_identity.h) */
    CAN_COPIES = 3,      /* takes the frames of node/replication/copies/key_lookup.h */
    CAN_RELAYS = 3,      /* takes PEER_RELAY, PEER_ECHO, GOSSIP_LINK and GOSSIP_RELAYED */
    CAN_GROUP_JOINS = 3, /* knows RING_PROPOSER_GROUP */
    CAN_VIEWS = 3,       /* sends PEER_VIEW to gateways */
    CAN_WALKS = 3,       /* takes WALK_STEP, and notes of kind PREFIX */
    /* 0.4.0 */
    CAN_APP_REPORTS = 4,  /* adds up what gateways report (node/core/app_stats.h) */
    CAN_POOLS = 4,        /* knows tenants, and types/pools.h */
    CAN_AGREEMENT = 4,    /* takes part in changes of the settings (cluster/agreement.h) */
    CAN_AUDITS = 4,       /* takes OFFER with PEER_AUDIT */
    CAN_TALLIES = 4,      /* counts the deleted keys in WALK_SWEEP */
    CAN_TOUCHES = 4,      /* applies the expiry time of a record without its value */
    CAN_EVICTIONS = 4,    /* takes LOOKUP with PEER_GONE */
    CAN_FLUSH_PROBES = 4, /* knows PEER_FLUSH_PROBE */
    CAN_AGES = 4,         /* takes records that are marked as new */
    CAN_DRAIN_RESYNC = 4, /* asks for a resync after a drain (resync/page_scan.c) */
    CAN_TRANSACTIONS = 4, /* takes commands with CMD_TRANSACTION */
    /* 0.5.0 */
    CAN_FINDINGS = 5, /* takes the findings of a gateway */
    CAN_RIGHTS = 5,   /* spreads types/rights_news.h */
    CAN_PRIORITY = 5, /* takes RESYNC with PEER_PRIORITY and PEER_REST */
    CAN_STREAMS = 5,  /* takes COMMANDS with PEER_STREAM */
    CAN_DIGESTS = 5,  /* takes strict words, runs and digests (types/removal_note.h) */
    CAN_RAISES = 5,   /* raises the version of a WALK_APPLY (proto/walk_codec.h) */
    CAN_REGIONS = 5,  /* takes commands with CMD_REGION */
    CAN_RETIRE = 5,   /* chooses no voter that has stopped without saving its votes */

    /* 0.6.0 */
    CAN_HIDE = 6,   /* announces CLUSTER_HIDES until it has offered the records of its files */
    CAN_MISSES = 6, /* takes the records of record_is_miss() */
    CAN_QUEUE_DELETES = 6, /* queues the records of record_is_region_delete() */
    CAN_LEFT_CLAIMS = 6,   /* takes AWAIT with PEER_LEFT */
};

/* The bits of features that each level has added. The releases test them one by one. */
#define MEMBER_LEVEL_2_BITS 0x00000052u
#define MEMBER_LEVEL_3_BITS (0x00920900u | CLUSTER_IDENTITY | CLUSTER_RELAYS)
#define MEMBER_LEVEL_4_BITS (0x1f402200u | CLUSTER_ASKS)

/* Returns 0 for a node that is known only from its ring entry. */
static inline unsigned
member_level(const struct member_info *m)
{
    if (m->version_max > MEMBER_LEVEL_BY_BITS) {
        return m->version_max;
    }
    if ((m->features & MEMBER_LEVEL_2_BITS) != MEMBER_LEVEL_2_BITS) {
        return m->version_max != 0 ? 1 : 0;
    }
    if ((m->features & MEMBER_LEVEL_3_BITS) != MEMBER_LEVEL_3_BITS) {
        return 2;
    }
    return (m->features & MEMBER_LEVEL_4_BITS) != MEMBER_LEVEL_4_BITS ? 3 : 4;
}

static inline bool
member_can(const struct member_info *m, enum member_capability capability)
{
    return member_level(m) >= (unsigned)capability;
}

/* Makes m announce a level from 1 on, as its release does. Keeps the bits that carry state. */
static inline void
member_level_set(struct member_info *m, uint8_t level)
{
    m->features &= ~(uint64_t)(MEMBER_LEVEL_2_BITS | MEMBER_LEVEL_3_BITS | MEMBER_LEVEL_4_BITS);
    m->features |= level >= 2 ? MEMBER_LEVEL_2_BITS : 0;
    m->features |= level >= 3 ? MEMBER_LEVEL_3_BITS : 0;
    m->features |= level >= 4 ? MEMBER_LEVEL_4_BITS : 0;
    m->version_min = CLUSTER_VERSION_MIN;
    m->version_max = level > MEMBER_LEVEL_BY_BITS ? level : CLUSTER_VERSION;
}
