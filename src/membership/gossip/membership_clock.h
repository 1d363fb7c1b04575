/*
 * membership_clock.h - detects clock skew between nodes, and resyncs records refused because of it.
 *
 * Pings and acks carry the sender's time of day. A delayed datagram makes its sender seem behind,
 * never ahead. So the node that is behind detects a skew and reports it to the other. Both then
 * exchange their times every second until the clocks agree or one node dies or leaves.
 *
 * Workers refuse records from a node that is too far ahead (clock_skew.h). When no clock is ahead
 * any more, this node resyncs, as after any missed updates.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

#define MEMBERSHIP_SKEWS_MAX 8 /* members with clock skew that are tracked at once */

/* A member with a clock skew above max_clock_ahead. */
struct membership_skew {
    node_id id;   /* 0: the slot is free */
    usec_t ahead; /* its time of day minus this node's */
    bool refuses; /* it has refused replicated records */
    usec_t send_next, warn_next;
};

struct membership_clock {
    struct membership_skew skew[MEMBERSHIP_SKEWS_MAX];
    node_id slowest;   /* the member of clock_skew.lag */
    usec_t refused_at; /* the last refusal that was seen */
    usec_t repair_next, warn_next;
};

void membership_clock_received(struct membership *c, node_id from, const struct gossip_message *m,
                               usec_t now);
/* Compares clocks again, warns, and resyncs refused records, as due. */
void membership_clock_step(struct membership *c, usec_t now);
