/*
 * membership_impl.h - declares the functions that the membership_*.c files share.
 *
 * Tested in t/unit/membership and in the simulator (t/sim).
 */
#pragma once
#include "membership/membership.h"
#include "membership/membership_state.h"
#include <stdlib.h>

struct gossip_codec_header;

/* -- membership.c ------------------------------------------------------------------------------ */

/* Runs one swim step and copies its output, which the next step would overwrite. */
void membership_swim_step(struct membership *c, const struct swim_event *ev, usec_t now);
/* Gossips c->self. */
void membership_announce(struct membership *c, usec_t now);
/* Requests a push/pull with that address. */
void membership_call(struct membership *c, const struct addr *addr);
/* The same with a member that has another ring, at a limited rate. */
void membership_fetch(struct membership *c, node_id id, usec_t now);

/* -- membership_packet.c ----------------------------------------------------------------------- */

/* Sends the messages in one or more datagrams. */
void membership_send(struct membership *c, const struct addr *to,
                     const struct gossip_message *message, size_t count);
/* The same, encrypted with the key of that id; 0: plaintext. */
void membership_send_sealed(struct membership *c, const struct swim_send *s, uint64_t key);
enum membership_way {
    MEMBERSHIP_DATAGRAM,
    MEMBERSHIP_STATE,  /* push/pull in plaintext */
    MEMBERSHIP_SECRET, /* push/pull over an encrypted connection */
};
enum membership_packet_result {
    MEMBERSHIP_PACKET_REJECTED,
    MEMBERSHIP_PACKET_STRANGER, /* of another cluster, or its refusal of this node */
    MEMBERSHIP_PACKET_TAKEN,
    MEMBERSHIP_PACKET_VOTE, /* it had nothing else */
};
/* Where a packet comes from. */
struct membership_source {
    enum membership_way        way;
    bool                       is_reply; /* to a push/pull of this node */
    const struct addr *addr;
    uint64_t key; /* id of the key that has decrypted a datagram; 0: none */
};
/* A parsed state. */
struct membership_caller {
    struct membership_source source;
    const struct gossip_codec_header *header;
    struct membership_list message, info; /* struct gossip_message; their struct member_info */
    bool is_pending; /* it was sent only a digest, so the full state may follow */
    bool is_awaited; /* this node waits for the nodes of its saved ring */
};
/* Parses and applies a packet. */
enum membership_packet_result membership_packet_take(struct membership *c,
                                                     struct membership_source source,
                                                     struct slice bytes, usec_t now);
/* Returns false if out of memory. */
MUST_CHECK bool membership_rings_init(struct membership_rings *r);
void membership_rings_fini(struct membership_rings *r);
/* Adds a message if it describes a ring. Returns false if it does not. */
bool membership_rings_add(struct membership *c, struct membership_rings *r,
                          const struct gossip_message *m);
/* Returns the vote, with the changes that it brings. They are stored in *room. */
struct vote_message membership_rings_vote(const struct membership_rings *r,
                                          struct ring_changes *room);

/* -- membership_clock.c ------------------------------------------------------------------------ */

/* Returns the time of day at a steady time: for stamps, which other nodes compare. */
usec_t membership_clock_wall(const struct membership *c, usec_t now);
/* Returns a time of day that is not after the versions given at a past steady time. */
usec_t membership_clock_past(const struct membership *c, usec_t time);
/* Makes a GOSSIP_CLOCK.  c->node must not be NULL. */
struct gossip_message membership_send_clock(const struct membership *c, usec_t now);
void membership_clock_received(struct membership *c, node_id from, const struct gossip_message *m,
                               usec_t now);
/* Compares clocks again, warns, and resyncs refused records, as due. */
void membership_clock_step(struct membership *c, usec_t now);

/* -- membership_complete.c --------------------------------------------------------------------- */

/* The last run was complete up to this time, in the saved ring. */
void membership_complete_restore(struct membership *c, usec_t until);
/* This node goes from one vote_ring.cluster to another. */
void membership_complete_on_merge(struct membership *c, uint64_t from, uint64_t to);
/* Updates a view that is about to replace c->view. */
void membership_complete_on_view(struct membership *c, struct view *v);
/* Updates a copy of c->view's state. holds: this node has every acknowledged write now. */
void membership_complete_step(struct membership *c, struct view_quorum *state, bool holds,
                              usec_t now);
/* Returns the time of day to save with the ring; 0: none; INT64_MAX: that of the last record. */
uint64_t membership_complete_saved(const struct membership *c);
void membership_complete_fini(struct membership *c);

/* -- membership_dead.c ------------------------------------------------------------------------- */

/* Returns what the dead members add to the digest of push/pull; 0 if there are none. */
uint64_t membership_dead_digest(const struct membership *c);
/* Makes the GOSSIP_GONE of a member.  Returns false if it is alive or suspected. */
bool membership_dead_message(const struct swim_member *m, usec_t now, struct gossip_message *ret);
/* Keeps the last view's dead nodes that have since left the ring. Call before the next view. */
void membership_dead_keep(struct membership *c, usec_t now);
/* Stops counting a member as dead, on all nodes.  Returns false if it is not dead. */
bool membership_dead_forget(struct membership *c, node_id id, usec_t now);

/* -- membership_superseded.c ------------------------------------------------------------------- */

/* Makes the GOSSIP_FORMER_SIZE of a member. Returns false if it has none. */
bool membership_superseded_message(const struct membership *c, const struct swim_member *m,
                                   struct gossip_message *ret);
/* Takes such a message. The next view drops it unless swim has that death too. */
void membership_superseded_heard(struct membership *c, const struct gossip_message *m);
/* Completes a view that is about to replace c->view. */
void membership_superseded_on_view(struct membership *c, struct view *v, usec_t now);

/* -- membership_disk.c ------------------------------------------------------------------------- */

/* Go on with the saved votes if they are of the cluster of that ring, or give them up. Call one
 * before this node gets its first ring. */
void membership_disk_resume(struct membership *c, const struct vote_ring *heard, usec_t now);
void membership_disk_discard(struct membership *c, usec_t now);
/* Encodes the votes if they have to be saved. Call after membership_votes_step(). */
void membership_disk_step(struct membership *c, usec_t now);

/* -- membership_first_run.c -------------------------------------------------------------------- */

/* True if other nodes served after its last run, and no round has judged its records since. */
bool membership_first_run_has_to_judge(const struct membership *c);
/* Sets v->lacks_later_writes. */
void membership_first_run_instruct(struct membership *c, struct view *v);

/* -- membership_former_keys.c ------------------------------------------------------------------ */

/* Takes a GOSSIP_DIGEST of the saved ring. Returns false if it is of another kind. */
bool membership_former_keys_read(struct membership *c, const struct gossip_message *m);
/* Makes such a message, for a word below VIEW_QUORUM_WORDS. Returns false if it says nothing. */
bool membership_former_keys_message(const struct membership *c, unsigned word,
                                    struct gossip_message *ret);
/* Call it once the saved ring is read. */
void membership_former_keys_restore(struct membership *c);
/* Updates a view that is about to replace c->view, after its lag is known. */
void membership_former_keys_on_view(struct membership *c, struct view *v, usec_t now);
/* No node lacks a write of this one any more, or it has no records. */
void membership_former_keys_forget(struct membership *c);

/* -- membership_config.c ----------------------------------------------------------------------- */

void membership_config_init(struct membership *c);
void membership_config_step(struct membership *c, usec_t now);
/* Returns the placement entry of a cluster that this node starts, without a stamp. */
struct ring_entry membership_config_first(const struct membership *c);
/* Sets v->config. */
void membership_config_on_view(struct membership *c, struct view *v, usec_t now);
/* Takes the GOSSIP_CONFIG of a state. */
void membership_config_heard(struct membership *c, const struct cluster_config *config);
/* Makes that of this node, which points to room. Returns false if there is none. */
bool membership_config_message(const struct membership *c, struct cluster_config *room,
                               struct gossip_message *ret);
/* True if the ring names rules that this node does not know. */
bool membership_config_lacks_rules(const struct membership *c);
/* True if the member's state may bring them, or an announcement for which a change waits. */
bool membership_config_awaits(const struct membership *c, const struct member_info *m);

/* -- membership_rights.c ----------------------------------------------------------------------- */

void membership_rights_step(struct membership *c, usec_t now);
/* Sets v->rights. Call after membership_config_on_view(). */
void membership_rights_on_view(struct membership *c, struct view *v, usec_t now);
/* Takes the GOSSIP_RIGHTS of a state. */
void membership_rights_heard(struct membership *c, const struct rights_news *news);
/* Gets that message, which points to *room. Returns false if there is nothing to tell. */
bool membership_rights_message(const struct membership *c, struct rights_news *room,
                               struct gossip_message *ret);

/* -- membership_group.c ------------------------------------------------------------------------ */

/* Returns how many other nodes join at the same time; 0 unless this node's entry is JOINING. */
unsigned membership_others_joining(const struct membership *c);
/* Announces CLUSTER_CAUGHT_UP for the current ring, until the next membership_announce_ring(). */
void membership_announce_caught_up(struct membership *c, usec_t now);
bool membership_group_is_caught_up(const struct membership *c, const struct member_info *m);
/* Call while this node is ready to take over. Returns false if it has to request that alone. */
bool membership_group_take_over(struct membership *c, usec_t now);

/* -- membership_identity.c --------------------------------------------------------------------- */

/* Returns the identity for the header of a packet. */
uint32_t membership_identity(const struct membership *c);
/* Describes the resolved seeds in c->self. Returns true if that has changed. */
bool membership_identity_set_seeds(struct membership *c, const struct addr *addr,
                                   size_t count);
/* Makes the GOSSIP_ORIGIN of a state. invited: the address called, or NULL for no invitation.
 * Returns false if it says nothing. */
bool membership_identity_origin(const struct membership *c, const struct addr *invited,
                                struct gossip_message *ret);
/* Return false for a stranger, and report it. */
bool membership_identity_admits_datagram(struct membership *c, const struct gossip_codec_header *h);
bool membership_identity_admits_state(struct membership *c, const struct membership_caller *caller,
                                      usec_t now);

/* -- membership_keys.c ------------------------------------------------------------------------- */

/* Returns false if out of memory. */
bool membership_keys_init(struct membership *c, const struct membership_config *config);
/* Returns the id of the key that encrypts datagrams; 0: plaintext. */
uint64_t membership_send_key(const struct membership *c);
/* Returns the first message of an encrypted datagram: the version of the key ring. */
struct gossip_message membership_send_keys_stamp(const struct membership *c);
/* Appends the key ring, if any, to an encrypted state. Returns false if out of memory. */
bool membership_keys_state(const struct membership *c, struct buf *out);
/* Handles GOSSIP_KEYS. Accepts a key ring only by MEMBERSHIP_SECRET. */
void membership_keys_heard(struct membership *c, struct membership_source from,
                           const struct gossip_message *m, usec_t now);
/* See membership_key() and membership_keys(). */
err_t membership_keys_change(struct membership *c, enum keyring_change what, uint64_t id,
                             const uint8_t fresh[KEYRING_KEY], usec_t now);
void membership_keys_written(struct membership *c, const struct keyring *ring, usec_t now);
/* Counts the members, alive or in the ring, that have a different key ring. */
size_t membership_keys_behind(const struct membership *c);

/* -- membership_view.c ------------------------------------------------------------------------- */

/* Builds the first view. Returns false if out of memory. */
bool membership_view_init(struct membership *c);
/* Builds a view if one is due. */
void membership_view_step(struct membership *c, usec_t now);

/* -- membership_entries.c ---------------------------------------------------------------------- */

/* Uses these entries from now on; takes ownership of them. */
void membership_entries_replace(struct membership *c, struct ring_entries *next, usec_t now);
/* Changes one entry if op is later. Returns false if it is not. */
bool membership_entries_merge(struct membership *c, const struct ring_entry *op, usec_t now);

/* -- membership_ring.c ------------------------------------------------------------------------- */

/* Removes a node from the ring. The stamp is raised above that of the old entry. */
void membership_request_removal(struct membership *c, node_id id, usec_t stamp, usec_t now);
/* Returns since when a node of the ring has been dead, left or unknown; else INT64_MAX. */
usec_t membership_gone_since(struct membership *c, node_id id, usec_t now);
/* The same, but only if failover is due. A node unknown to gossip gets a grace period. */
usec_t membership_dead_since(struct membership *c, const struct ring_entry *op, usec_t now);
/* Requests a ring entry. The stamp is raised above that of the old entry. The caller repeats the
 * request in its later steps until the ring has changed. Without a proposer, this node is it. */
void membership_request_entry(struct membership *c, struct ring_entry op, usec_t now);
typedef bool membership_node_fn(const struct membership *c, const struct view_node *n);
/* True if for some keys `serves` holds for no owner, and `has`, unless it is NULL, for one. */
bool membership_ring_strands(const struct membership *c, membership_node_fn *has,
                             membership_node_fn *serves);
/* True if this node has the lowest id of all live nodes. */
bool membership_self_is_lowest(const struct membership *c);
/* Returns the replication factor. */
unsigned membership_replicas(const struct membership *c);
/* True if the level quorum is in use, and some keys may lack a quorum that re-replication would
 * restore. without_self: once this node has stopped. */
bool membership_ring_lacks_quorum(const struct membership *c, bool without_self);
/* True if a failover of the dead nodes would leave some keys without an owner that serves. */
bool membership_ring_leaves_orphans(const struct membership *c);
/* Gossips c->self with the current ring digest. */
void membership_announce_ring(struct membership *c, usec_t now);
/* Runs failover, removal of dead nodes and ring reconciliation, as due. */
void membership_failover_step(struct membership *c, usec_t now);
void membership_failover_init(struct membership *c, usec_t now);

/* -- membership_votes.c ------------------------------------------------------------------------ */

/* Returns false if out of memory. */
MUST_CHECK bool membership_votes_init(struct membership *c, usec_t now);
/* Adds an entry to the open request. */
void membership_votes_request(struct membership *c, const struct ring_entry *op, usec_t now);
/* Drops an old request. Call before the steps that would repeat it. */
void membership_votes_expire(struct membership *c, usec_t now);
/* Handles the vote of a datagram. */
void membership_votes_received(struct membership *c, struct vote_voter from,
                               const struct membership_rings *heard, usec_t now);
/* Follows a whole ring or draft, if it is later. */
void membership_votes_learn(struct membership *c, const struct membership_rings *heard, usec_t now);
/* True if a cluster with these entries is so new that its nodes may be members of a saved ring that
 * have lost their files, and the other members of that ring are only starting. */
bool membership_votes_is_premature(const struct membership *c, const struct vote_ring *r,
                                   const struct ring_entries *entries,
                                   const struct ring_entries *saved, usec_t now);
/* Starts a series with the entries in use and these changes. Returns false to be called again. */
bool membership_votes_found(struct membership *c, const struct ring_changes *changes, usec_t now);
/* Writes the messages of a vote and its changes, which point to *vote. Returns their number. */
size_t membership_rings_messages(const struct vote_message *vote,
                                 struct gossip_message ret[MEMBERSHIP_VOTE_MAX]);
/* Returns a digest of the agreed ring and the draft in use; 0 if there is no agreed ring. */
uint64_t membership_ring_origin_digest(const struct membership *c);
/* Call after membership_view_step(). It may replace the ring. */
void membership_votes_step(struct membership *c, usec_t now);

/* -- membership_facts.c ------------------------------------------------------------------------ */

/* Merges an entry, and gossips it if it is new. */
void membership_facts_take(struct membership *c, const struct ring_entry *op, usec_t now);
void membership_facts_on_member(struct membership *c, const struct swim_member *m);
/* Merges the entries if this node uses facts. Returns false if they are for the voters' code.
 * is_whole: of a state. */
bool membership_facts_heard(struct membership *c, const struct membership_rings *heard,
                            bool is_whole, usec_t now);
/* False while a member needs facts. */
bool membership_facts_may_end(const struct membership *c);
void membership_facts_step(struct membership *c, usec_t now);

/* -- membership_majority.c --------------------------------------------------------------------- */

/* A member is suspected or gone: finds out anew whether this node reaches a majority. */
void membership_majority_poll(struct membership *c, usec_t now);
/* A packet came from that member. */
void membership_majority_received(struct membership *c, node_id from, usec_t now);
void membership_majority_step(struct membership *c, usec_t now);
/* True if this node may change the ring entries of others. */
bool membership_majority_decides(const struct membership *c, usec_t now);
/* True if the voters that keep running are a majority without this node. */
bool membership_majority_remains(const struct membership *c);
/* Returns a copy of the ring entries in which skipped nodes do not serve; NULL if out of memory.
 * Free with ring_entries_free(). */
struct ring_entries *membership_majority_entries(struct membership *c, usec_t now);

/* -- membership_quorum.c ----------------------------------------------------------------------- */

/* True if dead nodes have to stay in the draft. Without their entries, nodes that restart would not
 * know that they are absent, and might found a series beside theirs. */
bool membership_quorum_keeps_dead(const struct membership *c);
/* Tells the other nodes if this one has begun or ceased to use the level quorum. */
void membership_config_announce_quorum(struct membership *c, usec_t now);
/* Follows the version clock of a vote's sender. */
void membership_quorum_on_version(struct membership *c, uint64_t version, usec_t now);
/* Fills in what the report says about leases. */
void membership_quorum_report(struct membership *c, struct consensus_report *report, usec_t now);
/* The next view v makes this node the primary of keys that it has not copied. */
void membership_quorum_on_uncopied(struct membership *c, struct view *v);
/* Completes a view that is about to replace c->view. Returns false if out of memory. */
MUST_CHECK bool membership_quorum_on_view(struct membership *c, struct view *v, usec_t now);
/* The former primaries have stopped serving the keys that v, a copy of c->view, takes over. */
void membership_quorum_on_handover(struct membership *c, struct view *v);
/* True after a resync, while quorum keys would have to wait for other nodes. */
bool membership_quorum_delays_takeover(struct membership *c, usec_t now);
/* Call after membership_votes_step(). */
void membership_quorum_step(struct membership *c, usec_t now);

/* -- membership_anti_entropy.c ----------------------------------------------------------------- */

/* Makes the nodes that the reason names compare their replicas with the primaries; reports that. */
void membership_anti_entropy_request(struct membership *c, enum membership_reason reason,
                                     usec_t now);
/* Tells the workers of a view, about to replace c->view, what to resync and what may be missing. */
void membership_anti_entropy_instruct(struct membership *c, struct view *v);
/* Makes the GOSSIP_DIGEST for the saved ring. Returns false unless the cluster is degraded. */
bool membership_coverage_message(const struct membership *c, struct gossip_message *ret);

/* A packet has arrived from any node. */
void membership_anti_entropy_on_packet(struct membership *c, usec_t now);
/* It has served so far, and may have missed updates lately. The resync omits older values. */
void membership_anti_entropy_on_contact_lost(struct membership *c, usec_t now);
/* Its own entry has begun a resync; has begun the barrier after that; marks it as demoted. */
void membership_anti_entropy_on_resync(struct membership *c, usec_t now);
void membership_anti_entropy_on_catch_up(struct membership *c);
void membership_anti_entropy_on_demoted(struct membership *c);
/* Returns true if its demotion needs no resync: it has all writes, and stays a replica. */
bool membership_anti_entropy_stays_current(struct membership *c);
/* The workers may have ended the resync, or found a gap. */
void membership_anti_entropy_on_progress(struct membership *c,
                                         const struct membership_progress *work, usec_t now);
/* Compares if a ring entry, or a view that is about to replace c->view, requires it. */
void membership_anti_entropy_on_entry(struct membership *c, const struct ring_entry *was,
                                      const struct ring_entry *is, usec_t now);
/* Returns true if it makes this node the primary of keys that it has not copied. */
bool membership_anti_entropy_on_view(struct membership *c, struct view *v, usec_t now);

/* Questions. True if the resync for c->view is complete; if the barrier after it has begun. */
bool membership_anti_entropy_has_copied(const struct membership *c);
bool membership_anti_entropy_has_caught_up(const struct membership *c);
/* True from a request until the end of that comparison. A resync does not count. */
bool membership_anti_entropy_is_comparing(const struct membership *c);
/* The write levels have changed: this node fetches the copies that it has done without. */
void membership_anti_entropy_on_levels(struct membership *c);
/* True from a join or resync until this node serves, and has verified its earlier records. */
bool membership_anti_entropy_was_away(const struct membership *c);
/* True once a round has verified or dropped the records of its last run. */
bool membership_anti_entropy_has_judged(const struct membership *c);
/* True if it may serve although no round has verified or dropped the records of its last run. If it
 * has to judge them, the ownership walk has to hide them first. */
bool membership_first_run_may_serve(const struct membership *c);
/* True if the store has unverified records. */
bool membership_anti_entropy_has_unverified(const struct membership *c);
/* True if it has none, and no comparison or ownership walk is due or running. */
bool membership_anti_entropy_is_verified(const struct membership *c);
/* True until it has compared its quorum keys after missed updates or an absence. */
bool membership_anti_entropy_may_lack_writes(const struct membership *c);
/* True if c->view has a past, and membership_progress.swept says that no walk needs it any more. */
bool membership_anti_entropy_is_swept(const struct membership *c, uint64_t swept);

/* -- membership_coverage.c --------------------------------------------------------------------- */

/* Tracks whether the cluster is degraded. */
void membership_coverage_step(struct membership *c, usec_t now);

/* -- membership_unreachable.c ------------------------------------------------------------------ */

/* Sends a member a GOSSIP_LINK. */
void membership_unreachable_tell(struct membership *c, node_id id, bool is_usable);
void membership_unreachable_received(struct membership *c, node_id from,
                                     const struct gossip_message *m, usec_t now);
/* Changes c->life.reach by the reports. membership_self_step() follows that state. */
void membership_unreachable_step(struct membership *c, usec_t now);

/* -- membership_stand_in.c --------------------------------------------------------------------- */

/* Tracks whether the ring of c->view is complete. */
void membership_stand_in_step(struct membership *c);
/* Completes a view that is about to replace c->view. */
void membership_stand_in_on_view(struct membership *c, struct view *v, usec_t now);

/* -- membership_self.c ------------------------------------------------------------------------- */

void membership_self_init(struct membership *c, usec_t now);
/* Enters the phase of a node that has to resync. The caller announces it. */
void membership_change_step_down(struct membership *c, usec_t now);
/* Advances this node through its phases: joining, resync, serving, leaving. */
void membership_self_step(struct membership *c, usec_t now);
/* Requests a change of this node's entry. c->change.kind is set until the entry has changed. */
void membership_request_own(struct membership *c, enum change_kind change,
                             enum ring_state state, usec_t now);
/* This node's entry has changed. settled: nothing else has, since the last barrier and view. */
void membership_change_on_entry(struct membership *c, bool settled, usec_t now);
/* True if another live node serves keys, so that this one can resync from it. */
bool membership_others_serve(const struct membership *c);
/* True if another live node is draining, and still serves. */
bool membership_others_drain(const struct membership *c);
/* True if another live node is joining, and has a majority to take its keys over. Until it has, a
 * ring without a draining node would give some of them to nodes that have not copied them. */
bool membership_others_join(const struct membership *c);
/* True if another primary compares its replicas, or copies further ones. */
bool membership_others_compare(const struct membership *c);
/* True if all other live nodes of the next ring have finished their resync for it, and no failover
 * is due. */
bool membership_others_ready(const struct membership *c);

/* -- membership_barrier.c ---------------------------------------------------------------------- */

/* Suspends serving until all other live nodes have applied the current ring. cause: the node with
 * the changed entry. takes_over: only its new keys wait. */
void membership_barrier_begin(struct membership *c, node_id cause, bool takes_over, usec_t now);
/* The same after a change of this node's entry.  Call before the next view is built. */
void membership_barrier_lead(struct membership *c, bool takes_over, usec_t now);
/* Handles a barrier request. */
void membership_barrier_asked(struct membership *c, const struct gossip_message *m,
                              const struct addr *from);
/* Drops a request for that agreed ring if this node has another. The vote of the same packet brings
 * the later ring to the node that lacks it, so no push/pull is needed. */
void membership_barrier_on_vote(struct membership *c, const struct vote_ring *theirs);
/* Another node has applied the ring with this digest. */
void membership_barrier_heard(struct membership *c, node_id from, uint64_t digest);
/* Passes a GOSSIP_RELAYED on, or handles it. sender: of the datagram. */
void membership_barrier_relayed(struct membership *c, node_id sender,
                                const struct gossip_message *m);
/* Answers the pending barrier request once this node has applied the ring. */
void membership_barrier_answer(struct membership *c);
/* Sends the barrier requests that are due.  Call after the view is built: it says which are. */
void membership_barrier_ask(struct membership *c, bool was_away, usec_t now);

/* -- membership_leave.c ------------------------------------------------------------------------ */

/* Notes that a member has answered a call. */
void membership_leave_answered(struct membership *c, const struct addr *from);
/* Begins to leave (for_good) or to stop temporarily. */
void membership_leave_begin(struct membership *c, bool for_good, usec_t now);
/* Gives the transfers drain_timeout from now, as far as the deadline of the stop allows. */
void membership_deadline_allow_transfer(struct membership *c, usec_t now);
void membership_leave_step(struct membership *c, usec_t now);
/* True if this node stops, has ceased to serve, and the owners that serve have all its writes. */
bool membership_leave_has_handed_over(const struct membership *c);

/* -- membership_stopped.c ---------------------------------------------------------------------- */

/* True if that node, which may be this one, stops or has stopped and must keep its place.
 * has_orphans: some keys may be only on nodes that do not serve. */
bool membership_stopped_stays(const struct membership *c, node_id id, bool has_orphans);
/* Returns the cluster_restart_bits() of this node's temporary stop; not 0 with a data directory. */
uint64_t membership_stopped_restart_bits(const struct membership *c);

/* -- membership_memfile.c ---------------------------------------------------------------------- */

/* Call when the node is about to enter the ring. Returns false, and sets a timer, while it has
 * records of a memory file that it may not keep. */
bool membership_memfile_is_settled(struct membership *c, usec_t now);

/* -- membership_takeover.c --------------------------------------------------------------------- */

/* Call when a stop or demotion begins, before it is announced. */
void membership_takeover_begin(struct membership *c, usec_t now);
/* True if this node steps down for a while, and keeps its records. */
bool membership_takeover_will_return(const struct membership *c);
/* True while it has to wait for nodes that fetch its keys. */
bool membership_takeover_is_due(struct membership *c, usec_t now);
/* True while a drain has to wait, because a node that gets its keys has only just returned. */
bool membership_takeover_heir_is_back(struct membership *c, usec_t now);

/* -- membership_slow.c ------------------------------------------------------------------------- */

/* Reports slow peers, and demotes this node if that is due. Returns true if it has requested so. */
bool membership_slow_step(struct membership *c, usec_t now);
/* True while a demoted node must not take its keys back. */
bool membership_slow_stays_out(struct membership *c, usec_t now);
/* True if it is demoted, and quorum writes have not waited for it or its flash device has failed.
 * It then needs a new resync. */
bool membership_slow_needs_resync(const struct membership *c);

/* -- membership_restore.c ---------------------------------------------------------------------- */

enum restore_result {
    RESTORE_NOT,  /* resync from the serving nodes, if any */
    RESTORE_WAIT, /* undecided; a timer is set */
    RESTORE_ALL,  /* serve the restored records */
};
enum restore_result membership_restore_look(struct membership *c, usec_t now);
/* Returns membership_is_behind(), and reports the first wait for that reason. */
bool membership_restore_holds_back(struct membership *c, usec_t now);
/* Call before this node follows an agreed ring. It may take up its saved ring instead. */
void membership_restore_on_ring(struct membership *c, const struct vote_ring *r,
                                const struct ring_entries *entries, usec_t now);
/* True if this node has no files of its cluster, and no node serves. It then waits: its misses
 * could free locks that clients hold. */
bool membership_first_run_lacks_files(const struct membership *c);
/* See membership_locked_out(). */
void membership_restore_shut(struct membership *c, usec_t now);

/* -- membership_sync.c ------------------------------------------------------------------------- */

/* Resets the exchange, before reading a state or after answering it. */
void membership_sync_begin(struct membership *c);
/* Records the sender's digest. */
void membership_sync_digest(struct membership *c, const struct gossip_message *m);
/* True if that address was sent only a digest, so that the full state may follow. */
bool membership_sync_is_pending(const struct membership *c, const struct addr *addr);
/* After merging a reply: requests another exchange if the digests still differ. */
void membership_sync_answered(struct membership *c, const struct addr *from);

/* Drops the open request. */
void membership_votes_withdraw(struct membership *c);
/* Drops the past of the view once the ownership walk does not need it any more. */
void membership_view_on_progress(struct membership *c);
/* Lets the workers serve after a barrier. Copying a view is much faster than building one. If a new
 * view is due, it replaces the copy in the same call and inherits the handover. */
void membership_view_on_barrier(struct membership *c, struct membership_barrier_end end,
                                usec_t now);
/* Takes a message of the saved ring. Returns false if it is for another part. */
bool membership_saved_read(struct membership *c, const struct gossip_message *m);
/* Call after the last message. id: that of the last run, which may have had another address. */
void membership_saved_finish(struct membership *c, node_id id);
/* Makes this a node without a last run. Returns false if out of memory. */
bool membership_saved_forget(struct membership *c);
/* The other nodes have been given the saved ring. */
void membership_saved_on_told(struct membership *c);
/* Changes one entry if op is later. Returns false if it is not. */
bool membership_ring_merge(struct membership *c, const struct ring_entry *op);
/* Takes ownership of the entries, and returns the former ones. The caller frees those. */
struct ring_entries *membership_ring_replace(struct membership *c, struct ring_entries *next);
/* Notes that an entry has changed, and asks for a view. */
void membership_ring_on_change(struct membership *c, usec_t now);
/* The next entries are those of the voters' latest ring, or a draft with that number. */
void membership_ring_use_votes(struct membership *c, uint64_t draft);
/* Begins or ceases to use facts. Afterwards any agreed ring counts as new. */
void membership_ring_use_facts(struct membership *c, bool on);
/* Notes a ring that facts have replaced on some node. */
void membership_ring_note_replaced(struct membership *c, const struct vote_ring *r);
/* Replaces c->view, and takes ownership of v. is_built: from the entries in use; else a copy. */
void membership_ring_set_view(struct membership *c, struct view *v, bool is_built);
/* Call after each report of the workers. */
void membership_ring_on_progress(struct membership *c);
/* Changes the ring state of an unresponsive node. Every node derives the identical entry. The stamp
 * rises only slightly, so that an entry that the node itself requests meanwhile wins. */
void membership_request_verdict(struct membership *c, const struct ring_entry *was,
                                enum ring_state state, usec_t now);
/* True if the entry matches this node's host, port, weight and zone. */
bool membership_request_fits(const struct membership *c, const struct ring_entry *own);
/* Requests the placement entry of a cluster that this node starts. */
void membership_request_placement(struct membership *c, struct ring_entry op, usec_t now);
/* Replaces c->view as membership_ring_set_view() does, and sets the gauges that follow it. */
void membership_quorum_publish(struct membership *c, struct view *v, bool is_built);
/* True if the member has announced a temporary stop. */
bool membership_member_stops(const struct membership *c, const struct swim_member *m);
/* Counts the other live nodes that own keys (*ret_all), and returns how many of them stop. */
unsigned membership_others_stopping(const struct membership *c, unsigned *ret_all);
/* Forgets the unknown nodes that no call has asked about since the last sweep. */
void membership_others_sweep(struct membership *c);
/* Starts the search for members. Call it again after a long pause before the first step. */
void membership_life_begin(struct membership *c, usec_t now);
/* Makes a transition. The caller announces the new phase. */
void membership_life_on(struct membership *c, enum life_event event);
/* Ends a stop, in any of its stages. */
void membership_life_end(struct membership *c);
/* Another node's full state has arrived. */
void membership_life_on_state(struct membership *c);
/* This node goes over to another cluster. */
void membership_life_on_merge(struct membership *c);
/* A live node that started earlier has this node's id. */
void membership_life_on_conflict(struct membership *c, usec_t now);
void membership_life_set_reach(struct membership *c, enum life_reach reach);
/* Returns true if the process has been paused since the last step. */
bool membership_life_step(struct membership *c, usec_t now);
/* See membership_remove_dead(). */
err_t membership_failover_give_up(struct membership *c, node_id id, usec_t now);
void membership_deadline_begin(struct membership *c, usec_t now);
/* Sets the timeout of the stage. */
void membership_deadline_limit(struct membership *c, usec_t until);
/* Call before c->work is replaced by the report. */
void membership_deadline_on_progress(struct membership *c, const struct membership_progress *work,
                                     usec_t now);
/* Notes that a transfer has timed out. Returns false if it has done so before in this stage. */
bool membership_deadline_miss(struct membership *c, enum membership_unfinished what);
/* Notes a request for an entry with that state. repeats: the last one may count as its start. */
void membership_change_begin(struct membership *c, enum change_kind kind, enum ring_state state,
                             bool repeats, usec_t now);
/* An entry has changed, so an open barrier holds back all keys. */
void membership_barrier_on_change(struct membership *c);
/* Ends the barrier when all live nodes have confirmed, or it times out. Returns true then.
 * was_away: see membership_anti_entropy.h. */
bool membership_barrier_step(struct membership *c, bool was_away, usec_t now,
                             struct membership_barrier_end *ret);

/* The sender of the state is a stranger, so the reply is a refusal. */
void membership_sync_refuse(struct membership *c);
/* Appends the entries in use, and the agreed ring that they are, or are a draft of. Returns false
 * if out of memory. */
bool membership_sync_append_ring(const struct membership *c, const struct ring_entries *used,
                                 struct buf *out);
/* Takes the name of the last complete ring of the last run; 0: none. */
void membership_stand_in_restore(struct membership *c, uint32_t name);
/* Appends the header of a state from that run. Returns false if out of memory. */
bool membership_send_header(struct membership *c, uint64_t run, struct buf *out);
/* Returns the entries of the agreed ring. They differ from those in use if that is a draft. */
const struct ring_entries *membership_rings_agreed(const struct membership_rings *r);
/* Appends the entries as messages of that kind. Returns false if out of memory. */
bool membership_rings_append(const struct ring_entries *ops, enum gossip_kind kind,
                             struct buf *out);
/* Call once the saved ring of a data directory is read. */
void membership_restore_begin(struct membership *c, usec_t now);
/* Passes the changes of members on to the parts that act on them. Any step of SWIM may queue some.
 */
void membership_packet_follow_members(struct membership *c, usec_t now);
/* Call once the saved ring of such a file is read. */
void membership_memfile_begin(struct membership *c, usec_t now);
/* Reports that this node has begun or ceased to seem isolated. */
void membership_members_step(struct membership *c);
/* True once this node has reached most nodes, or has had a lease, while there are quorum keys. */
bool membership_majority_allows_leases(struct membership *c, usec_t now);
/* Returns the member that has ended if a later process has its address, or 0. Its lease is still
 * awaited: an address can also move between running machines. */
node_id membership_identity_displaced(const struct membership *c, const struct addr *addr,
                                      uint64_t nonce);
/* It has loaded or discarded the records of its last run. They have all writes up to sure_until.
 * All members were last present at whole_at, and all but replaced ones at covered_at. */
void membership_coverage_on_records(struct membership *c, usec_t sure_until, usec_t whole_at,
                                    usec_t covered_at);
void membership_coverage_on_entry(struct membership *c, const struct ring_entry *was,
                                  const struct ring_entry *is, usec_t now);
/* Marks the nodes that were out while this one served, or have changed since it was last in sync
 * with them, and sums up what they may lack. */
void membership_coverage_on_view(const struct membership *c, struct view *v);
/* Tells the workers of a view, about to replace c->view, since when writes may be missing. */
void membership_coverage_instruct(const struct membership *c, struct view *v);
/* Takes the values that were in force at the end of the last run. */
void membership_config_restore(struct membership *c, const struct cluster_config *config);
/* The last run ended while this node was foreign. The file does not name the other cluster. */
void membership_complete_restore_foreign(struct membership *c);
/* It has loaded or discarded the records of its last run. They have all writes up to sure_until. */
void membership_anti_entropy_on_records(struct membership *c, usec_t sure_until);
/* Events. This node begins to join. */
void membership_anti_entropy_on_start(struct membership *c, usec_t now);
/* Forgets an absence or a gap once no record from before it is left to verify. */
void membership_anti_entropy_step(struct membership *c, bool is_degraded);
/* True if both n and this node were resyncing while some keys had no serving owner, and n serves
 * now. Either may have the older value of such a key, and neither was a primary for the other. */
bool membership_anti_entropy_returns_beside(const struct view *before, const struct view_node *n);

/* True if the driver calls so late that the process must have been paused. */
static inline bool
membership_is_late(const struct membership *c, usec_t now)
{
    return c->due != 0 && now - c->due > USEC_PER_SEC;
}

/* -- helpers ----------------------------------------------------------------------------------- */

static inline bool
membership_barrier_is_open(const struct membership *c)
{
    return c->barrier.state != BARRIER_PASSED;
}

/* Returns a node's ring entry, or NULL if it is not in the ring. */
static inline const struct ring_entry *
membership_entry(const struct membership *c, node_id id)
{
    const struct ring_entry *op = ring_entries_find(c->ops, id);

    return op && op->kind == RING_ENTRY_MEMBER ? op : NULL;
}

static inline const struct ring_entry *
membership_self_entry(const struct membership *c)
{
    return membership_entry(c, c->self.id);
}

/* True if this node can be a primary. A stopping node is one until its entry changes. */
static inline bool
membership_may_serve(const struct membership *c)
{
    return c->self.phase == PHASE_UP ||
           (c->self.phase == PHASE_DRAINING && cluster_entry_is_serving(membership_self_entry(c)));
}

/* Finds a member. Returns false unless it is alive or suspected. */
static inline bool
membership_find_live(const struct membership *c, node_id id, struct swim_member *ret)
{
    return swim_member_find(c->swim, id, ret) && ret->state < MEMBER_DEAD;
}

/* True if no barrier is open, and the view has the current ring. */
static inline bool
membership_is_settled(const struct membership *c)
{
    return !membership_barrier_is_open(c) && !c->view->waits && c->ring.view_digest == c->digest;
}

/* True if this node follows an agreed ring. */
static inline bool
membership_is_voted(const struct membership *c)
{
    return !c->ring.uses_facts && consensus_status(c->consensus)->ring.generation != 0;
}

/* True if only a minority claims that the node does not serve. */
static inline bool
membership_entry_is_disputed(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER &&
           (op->state == RING_SYNCING_DISPUTED || op->state == RING_REPLACED_DISPUTED);
}

static inline bool
membership_entry_is_joining(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER && op->state == RING_JOINING;
}

/* True if the entry made its node the primary of some keys. */
static inline bool
membership_entry_is_held(const struct ring_entry *op)
{
    return (cluster_entry_is_serving(op) || membership_entry_is_disputed(op)) && op->weight > 0;
}

/* True if a list of node_id has id. */
static inline bool
membership_list_has(const struct membership_list *l, node_id id)
{
    for (size_t i = 0; i < l->count; i++) {
        if (((const node_id *)l->items)[i] == id) {
            return true;
        }
    }
    return false;
}

/* Appends an uninitialized item. Returns NULL if out of memory. */
static inline void *
membership_list_add(struct membership *c, struct membership_list *l, size_t size)
{
    if (l->count == l->cap) {
        size_t cap = l->cap ? 2 * l->cap : 8;
        void *items = realloc(l->items, cap * size);

        if (!items) {
            metric_add(c->metrics, M_MALLOC_FAILS, 1);
            return NULL;
        }
        l->items = items;
        l->cap = cap;
    }
    return (char *)l->items + size * l->count++;
}

/* Adds id to a list of node_id, unless it is there. Returns false if out of memory. */
static inline bool
membership_list_put(struct membership *c, struct membership_list *l, node_id id)
{
    node_id *added = membership_list_has(l, id) ? &id : membership_list_add(c, l, sizeof id);

    if (added) {
        *added = id;
    }
    return added != NULL;
}

/* Scales a duration of the profile "lan" to this node's gossip_profile. */
static inline usec_t
membership_scale(const struct membership *c, usec_t lan)
{
    switch ((enum settings_profile)c->settings->cluster.gossip_profile) {
    case SETTINGS_PROFILE_LAN:
        return lan;
    case SETTINGS_PROFILE_WAN:
        return 5 * lan;
    case SETTINGS_PROFILE_LOCAL:
        return 2 * lan / 5;
    }
    return lan;
}

/* The same for a limit that the profile "local" must not shorten: a busy machine would reach it. */
static inline usec_t
membership_scale_up(const struct membership *c, usec_t lan)
{
    return membership_scale(c, lan) > lan ? membership_scale(c, lan) : lan;
}

/* The same, and longer in a larger cluster, where gossip takes longer. */
static inline usec_t
membership_timeout(const struct membership *c, usec_t lan, size_t members)
{
    return membership_scale(c, lan) * (usec_t)(1 + swim_alive(c->swim) / members);
}

/* Returns the pause after a poll, or a push/pull for a differing ring: 5 ms with 10 members, 0.5 s
 * from 100. Both their cost and the number of nodes that begin one grow with the cluster. */
static inline usec_t
membership_exchange_pause(const struct membership *c)
{
    usec_t members = swim_alive(c->swim) < 100 ? (usec_t)swim_alive(c->swim) : 100;

    return 50 * members * members;
}

static inline void
membership_wake_by(struct membership *c, usec_t at)
{
    if (at < c->out.wake_at) {
        c->out.wake_at = at;
    }
}

/* True if the time has come. Otherwise it asks for a call at that time. */
static inline bool
membership_is_due(struct membership *c, usec_t at, usec_t now)
{
    if (now < at) {
        membership_wake_by(c, at);
    }
    return now >= at;
}

/* Appends an event. Returns NULL if out of memory; only the report is lost then. */
static inline struct membership_event *
membership_note_add(struct membership *c, enum membership_event_kind kind)
{
    struct membership_event *n = membership_list_add(c, &c->out.note, sizeof *n);

    if (n) {
        *n = (struct membership_event){ .kind = kind };
    }
    return n;
}

/* The same for an event that has no field but "on". Returns false if out of memory. */
static inline bool
membership_note(struct membership *c, enum membership_event_kind kind, bool on)
{
    struct membership_event *n = membership_note_add(c, kind);

    if (n) {
        n->on = on;
    }
    return n != NULL;
}
