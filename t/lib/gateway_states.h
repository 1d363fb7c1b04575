/*
 * gateway_states.h - makes the states that three made-up nodes would send to a gateway.
 */
#pragma once
#include "gateway/gateway_state.h"
#include <assert.h>
#include <stdio.h>

#define STATES_NODES 3u
#define STATES_PORT  21211u /* of node 0 */
#define STATES_START (INT64_C(1750000000) * USEC_PER_SEC)

struct states_spec {
    unsigned from; /* the sender */
    unsigned dead; /* a bit for each node */
    unsigned out;  /* likewise: its keys have failed over */
    unsigned left; /* likewise: it has stopped in order */
    bool starts;   /* the sender has not entered the ring yet */
    bool searches; /* the sender is isolated */
    uint64_t epoch;
    uint64_t run;       /* another value makes another cluster at the same addresses */
    bool has_restarted; /* ... or else another run of the same one */
    uint32_t keys;      /* digest of the key ring */
};

static inline node_id
states_id(unsigned i)
{
    return 100 + i;
}

static inline struct addr
states_addr(unsigned i)
{
    return (struct addr){ .ip = { [10] = 0xff, [11] = 0xff, 10, 0, 0, 1 },
                          .port = (uint16_t)(STATES_PORT + i) };
}

static inline struct view *
states_view(struct states_spec spec)
{
    struct ring_entry op = {
        .kind = RING_ENTRY_PLACEMENT, .stamp = 1, .proposer = 1, .replicas = 2
    };
    struct view_node node[STATES_NODES] = { 0 };
    struct ring_entries *entries = ring_entries_new();
    struct view *v;

    assert(entries);
    (void)ring_entries_merge(entries, &op);
    for (unsigned i = 0; i < STATES_NODES; i++) {
        op = (struct ring_entry){ .kind = RING_ENTRY_MEMBER,
                                  .node = states_id(i),
                                  .state = spec.out >> i & 1 ? RING_SYNCING : RING_UP,
                                  .stamp = 1 + (spec.out >> i & 1),
                                  .proposer = states_id(i),
                                  .client_port = (uint16_t)(11211 + i),
                                  .weight = 1,
                                  .run = 1 + spec.run,
                                  .host = "10.0.0.1" };
        (void)ring_entries_merge(entries, &op);
        node[i].info = (struct member_info){ .id = op.node,
                                             .nonce = 1 + spec.run,
                                             .weight = 1,
                                             .addr = states_addr(i),
                                             .client_port = op.client_port,
                                             .workers = 1,
                                             .phase = PHASE_UP,
                                             .keys = spec.keys,
                                             .version_min = CLUSTER_VERSION,
                                             .version_max = CLUSTER_VERSION,
                                             .host = "10.0.0.1" };
        node[i].state = spec.dead >> i & 1 ? MEMBER_DEAD : MEMBER_ALIVE;
        node[i].state = spec.left >> i & 1 ? MEMBER_LEFT : node[i].state;
    }
    node[spec.from].info.phase = spec.starts ? PHASE_JOINING : PHASE_UP;
    if (spec.searches) { /* only a member that announces its settings says so */
        struct member_info *sender = &node[spec.from].info;

        sender->search = SEARCH_MAJORITY;
        sender->features |= CLUSTER_ASKS;
        sender->asks.of[CLUSTER_SET_REPLICAS] = 2;
        sender->asks.of[CLUSTER_SET_ITEM_SIZE] = 1 << 20;
    }
    v = view_new(1, states_id(spec.from), node, STATES_NODES, entries);
    assert(v);
    v->quorum.ring = (struct vote_ring){ .generation = 1,
                                         .epoch = spec.epoch,
                                         .cluster = 1 + (spec.has_restarted ? 0 : spec.run),
                                         .digest = v->ring_digest,
                                         .voter_count = 1 };
    v->quorum.ring.voter[0].id = states_id(0);
    v->quorum.ring.voter[0].run = 1;
    v->entries = entries;
    return v;
}

/* The caller frees the result. */
static inline struct buf
states_write(struct states_spec spec, usec_t now)
{
    struct view *v = states_view(spec);
    struct buf ret = { 0 };
    bool ok = gateway_state_write(v, gossip_codec_label("magpie"), now, &ret);

    assert(ok);
    view_free(v);
    return ret;
}
