/*
 * host_events.c - traces the events of a node's membership, and fails at those that must not occur.
 */
#include "membership/gossip_crypto.h"
#include "sim_conn.h"
#include "sim_host.h"
#include <inttypes.h>

void
host_take_note(struct host *h, const struct membership_event *n)
{
    switch (n->kind) {
    case MEMBERSHIP_MEMBER:
        sim_trace(h->world, "node %u: member %u, change %d", h->index, site_of(&n->info.addr),
                  n->change);
        break;
    case MEMBERSHIP_RING:
        sim_trace(h->world, "node %u: ring entry %d, state %s, of %s, stamp %" PRId64, h->index,
                  n->op.kind, cluster_ring_state_text(n->op.state),
                  n->op.host[0] ? n->op.host : n->info.host, n->op.stamp);
        break;
    case MEMBERSHIP_ISOLATED:
        sim_trace(h->world, "node %u: isolated: %d", h->index, n->on);
        break;
    case MEMBERSHIP_MINORITY:
        sim_trace(h->world, "node %u: in a minority: %d", h->index, n->on);
        break;
    case MEMBERSHIP_UNREACHABLE:
        sim_trace(h->world, "node %u: unreachable: %d", h->index, n->on);
        break;
    case MEMBERSHIP_EPOCH:
        sim_trace(h->world, "node %u: epoch %" PRIu64 ".%" PRIu64, h->index,
                  membership_view(h->control)->quorum.ring.generation,
                  membership_view(h->control)->quorum.ring.epoch);
        break;
    case MEMBERSHIP_FACTS:
        sim_trace(h->world, "node %u: uses facts: %d", h->index, n->on);
        if (!h->may_be_old && !h->may_stall) {
            sim_fail(h->world, "node %u uses facts, although all nodes can vote", h->index);
        }
        break;
    case MEMBERSHIP_STALLED:
        sim_trace(h->world, "node %u: gives up the votes", h->index);
        break;
    case MEMBERSHIP_SLOW_DISK:
        sim_trace(h->world, "node %u: sends a vote before it is saved", h->index);
        break;
    case MEMBERSHIP_MERGED:
        sim_trace(h->world, "node %u: joins another cluster", h->index);
        break;
    case MEMBERSHIP_NO_LEASE:
        sim_trace(h->world, "node %u: lacks a lease: %d", h->index, n->on);
        break;
    case MEMBERSHIP_ORPHANED:
        sim_trace(h->world, "node %u: quorum keys wait for absent nodes: %d", h->index, n->on);
        break;
    case MEMBERSHIP_OUTAGE:
        sim_trace(h->world, "node %u: stops waiting for the nodes of its last run", h->index);
        break;
    case MEMBERSHIP_AWAITS:
    case MEMBERSHIP_BEHIND:
    case MEMBERSHIP_LOST_WRITES:
    case MEMBERSHIP_DISCARDS:
        sim_trace(h->world, "node %u: waits for members that have a ring", h->index);
        break;
    case MEMBERSHIP_DRAINS:
        sim_trace(h->world, "node %u: its %s", h->index,
                  n->on ? "stop becomes a drain" : "drain becomes a stop");
        break;
    case MEMBERSHIP_UNFINISHED:
        sim_trace(h->world, "node %u: its stop gives up step %d", h->index, n->change);
        break;
    case MEMBERSHIP_COMPARES:
        sim_trace_reason(h->world, h->index,
                         membership_anti_entropy_reason_text((enum membership_reason)n->change));
        break;
    case MEMBERSHIP_SLOW:
        sim_trace(h->world, "node %u: slow node %u, change %d, %" PRId64 " us", h->index,
                  site_of(&n->info.addr), n->change, n->ahead);
        break;
    case MEMBERSHIP_STRANGER:
        sim_trace(h->world, "node %u: takes node %u for a stranger", h->index, site_of(&n->addr));
        break;
    case MEMBERSHIP_MALFORMED_PACKET:
    case MEMBERSHIP_FOREIGN_PACKET:
        sim_fail(h->world, "node %u rejects a packet of node %u as malformed or foreign", h->index,
                 site_of(&n->addr));
    case MEMBERSHIP_UNREADABLE_PACKET:
        if (n->change != GOSSIP_CRYPTO_REPLAY && n->change != GOSSIP_CRYPTO_UNKNOWN_KEY) {
            sim_fail(h->world, "node %u rejects a packet of node %u as forged", h->index,
                     site_of(&n->addr));
        }
        break;
    case MEMBERSHIP_KEYS:
        sim_trace(h->world, "node %u: %u keys, first %016" PRIx64, h->index, h->keys.count,
                  n->key);
        break;
    case MEMBERSHIP_PLACEMENT:
    case MEMBERSHIP_CLOCK:
    case MEMBERSHIP_FUTURE:
        break;
    }
}
