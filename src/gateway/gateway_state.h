/*
 * gateway_state.h - writes and reads the state that a gateway gets from a node: members and ring.
 *
 * It has the format of a push/pull state (proto/gossip_codec.h). So a gateway can read the reply of
 * any release to its request, which is a state without messages. A worker writes a shorter one from
 * its view, for PEER_VIEW.
 *
 * Any thread. Tested in t/unit/gateway/gateway.c and t/fuzz/gateway.c.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "cluster/view.h"
#include "proto/gossip_codec.h"

/* A zeroed one is empty. */
struct gateway_state {
    struct gossip_codec_header header;
    uint64_t installation; /* gossip_codec_installation() of the sender */
    uint64_t digest;       /* equals gateway_state_digest() only in a worker's state */
    struct vote_ring ring; /* generation 0: no voters decide it */
    struct ring_entries *entries;
    struct cluster_config config; /* in force on the sender; may be unknown */
    struct rights_news rights;    /* empty if the sender is of an older release */
    struct view_node *node;       /* sorted by id, with room for one more */
    size_t count;
    usec_t keys_stamp;
    struct slice keys; /* as from keyring_pack(); points into the bytes that were read */
};

/* Appends a gateway's request. Returns false if out of memory. */
MUST_CHECK bool gateway_state_write_request(const struct member_info *self, uint16_t label,
                                            struct buf *out);
bool gateway_state_is_request(struct slice bytes, uint16_t label);

/* Returns a digest of all that a gateway uses of a member's view; 0 if it has no ring yet. Nodes
 * that agree about ring and members have the same. */
uint64_t gateway_state_digest(const struct view *v);
/* Appends the state of a view that has a digest. Returns false if out of memory. */
MUST_CHECK bool gateway_state_write(const struct view *v, uint16_t label, usec_t now,
                                    struct buf *out);

/*
 * Reads a state. before is the gateway's current view, which supplies what a state leaves out.
 * Returns ERR_INVALID or ERR_NOMEM. The caller frees *ret with gateway_state_fini() in any case.
 */
MUST_CHECK err_t gateway_state_read(struct slice bytes, uint16_t label, const struct view *before,
                                    usec_t now, struct gateway_state *ret);
void gateway_state_fini(struct gateway_state *s);

/* Returns the member with this id, or NULL. */
struct view_node *gateway_state_find(const struct gateway_state *s, node_id id);
/* Skips the dead primaries of a minority, as the views of its nodes do. A reply to a push/pull has
 * the entries without that. No effect if out of memory. */
void gateway_state_skip_dead(struct gateway_state *s);
/* True if the sender suspects more than half of the nodes that own keys, or takes them for dead. */
bool gateway_state_is_minority(const struct gateway_state *s);
