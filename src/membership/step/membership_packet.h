/*
 * membership_packet.h - dispatches received datagrams and states.
 */
#pragma once
#include "membership/knowledge/membership_identity.h"
#include "membership/knowledge/membership_rings.h"

struct membership_packet {
    /* Contents of the current packet. */
    struct array message; /* struct gossip_message */
    struct array info;    /* struct member_info */
    struct membership_rings rings;
    usec_t sealed_next, foreign_next, bad_next, conflict_next; /* the next such events */
};

enum membership_packet_result {
    MEMBERSHIP_PACKET_REJECTED,
    MEMBERSHIP_PACKET_STRANGER, /* of another cluster, or its refusal of this node */
    MEMBERSHIP_PACKET_TAKEN,
    MEMBERSHIP_PACKET_VOTE, /* it had nothing else */
};

/* Passes the changes of members on to the parts that act on them. Any step of SWIM may queue some.
 */
void membership_packet_follow_members(struct membership *c, usec_t now);
/* Parses and applies a packet. */
enum membership_packet_result membership_packet_take(struct membership *c,
                                                     struct membership_source source,
                                                     struct slice bytes, usec_t now);
