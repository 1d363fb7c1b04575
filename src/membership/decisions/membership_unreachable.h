/*
 * membership_unreachable.h - takes this node out while most others cannot use its data links.
 *
 * Gossip uses UDP, so a node without TCP refutes every suspicion. Its peers therefore tell the node
 * itself, once a second, that no route to it works, or that its own links fail
 * (node/peer/link_route.h). Only a peer that reaches most other nodes does so, and a fault of the
 * whole network takes no node out. The reports also go to the address that the node's datagrams
 * come from, because a node that advertises a wrong address refutes every suspicion too.
 *
 * If most peers say so, the node gives up its keys as for a resync. So does one of two nodes if its
 * own link to the other one works, as behind a firewall that blocks new connections. If the links
 * of both fail, and with them the writes at all, the one with the higher id does. It announces
 * CLUSTER_UNREACHABLE, which all nodes take for its death, and announces nothing more. The others
 * keep dialing it. It returns when most of their reports are good, or if none arrives any more.
 *
 * Tested in t/unit/membership/membership_unreachable.c and by "t/sim/nodes --links".
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_unreachable {
    struct array reports; /* struct report */
    struct array senders; /* struct sender */
    usec_t give_up_until; /* end of UNREACHABLE_GIVES_UP */
    usec_t report_until;  /* the first reports of UNREACHABLE_OUT arrive by then */
    usec_t tell_at;       /* when it next repeats why it is dead */
    usec_t ran_at;        /* time of the last step */
    usec_t late_until;    /* reports may be about a pause until then */
};

/* Call for each datagram of another node, after SWIM has had it. */
void membership_unreachable_on_datagram(struct membership *c, node_id id, const struct addr *from);
/* Sends a member a GOSSIP_LINK. */
void membership_unreachable_tell(struct membership *c, node_id id, bool is_usable);
void membership_unreachable_received(struct membership *c, node_id from,
                                     const struct gossip_message *m, usec_t now);
/* Changes c->life->reach by the reports. membership_self_step() follows that state. */
void membership_unreachable_step(struct membership *c, usec_t now);
