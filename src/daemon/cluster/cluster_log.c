#include "daemon/cluster/cluster_log.h"
#include "base/log.h"
#include "cluster/consensus.h"
#include "membership/gossip_crypto.h"
#include "node/stats/history.h"

#include <stdio.h>
#include <stdlib.h>

#define NAME_MAX_BYTES 160
#define DEAD_EVERY     (3600 * USEC_PER_SEC) /* between two reminders of dead members */
#define REASON_EVERY   (60 * USEC_PER_SEC)   /* between two lines with one reason to compare */

/* Tells more than the name does: the client address, or the ID if the address is the name. */
static const char *
member_detail(const struct member_info *m, char out[CLUSTER_NAME_MAX])
{
    return m->name[0] != '\0' ? cluster_name_print(m->host, m->client_port, out)
                              : view_name(NULL, m->id, out);
}

/* "node NAME (DETAIL)", or only the ID if nothing else is known. */
static const char *
member_name(const struct member_info *m, char out[NAME_MAX_BYTES])
{
    char name[CLUSTER_NAME_MAX], detail[CLUSTER_NAME_MAX];

    if (m->host[0] == '\0') {
        snprintf(out, NAME_MAX_BYTES, "node %s", cluster_member_name(m, name));
    } else {
        snprintf(out, NAME_MAX_BYTES, "node %s (%s)", cluster_member_name(m, name),
                 member_detail(m, detail));
    }
    return out;
}

/* As member_name(), for any ID. */
static const char *
id_name(const struct membership *c, node_id id, char out[NAME_MAX_BYTES])
{
    const struct member_info *m = membership_find(c, id);

    return member_name(m ? m : &(struct member_info){ .id = id }, out);
}

/* Describes the node of a ring event. The entry may arrive before the member's announcement. */
static struct member_info
entry_member(const struct membership *c, const struct membership_event *n)
{
    const struct member_info *known = membership_find(c, n->op.node);
    struct member_info m = known ? *known : n->info;

    if (n->op.kind == RING_ENTRY_MEMBER) {
        memcpy(m.host, n->op.host, sizeof m.host);
        m.client_port = n->op.client_port;
    }
    return m;
}

static unsigned
members_alive(const struct membership *c)
{
    return (unsigned)membership_alive(c);
}

static const char *
accuser_name(const struct membership *c, const struct membership_event *n,
             char room[NAME_MAX_BYTES])
{
    return (n->info.features & CLUSTER_UNREACHABLE) != 0
               ? "most nodes, because its data links do not work"
               : id_name(c, n->from, room);
}

static void
member_log(const struct membership *c, const struct membership_event *n)
{
    char name[NAME_MAX_BYTES], from[NAME_MAX_BYTES], place[ADDR_TEXT_MAX];
    const char *node = member_name(&n->info, name);

    switch ((enum swim_change_kind)n->change) {
    case SWIM_JOINED:
        log_line(LOG_LEVEL_INFO, "cluster: %s joined from %s, %u members", node,
                 addr_print(&n->info.addr, place), members_alive(c));
        return;
    case SWIM_REPORTED: /* see cluster_log_dead_members() */
        return;
    case SWIM_CHANGED:
        log_line(LOG_LEVEL_DEBUG, "cluster: %s is %s now, weight %u, at %s", node,
                 cluster_phase_text(n->info.phase), n->info.weight,
                 addr_print(&n->info.addr, place));
        return;
    case SWIM_SUSPECTED:
        log_line(LOG_LEVEL_INFO, "cluster: %s is not answering, reported by %s", node,
                 id_name(c, n->from, from));
        return;
    case SWIM_REFUTED:
        log_line(LOG_LEVEL_INFO, "cluster: %s answers again", node);
        return;
    case SWIM_DIED:
        log_line(LOG_LEVEL_WARNING,
                 "cluster: %s declared dead by %s; %s; %u members left", node,
                 accuser_name(c, n, from),
                 membership_view(c)->replicas > 1 ? "replicas serve its keys"
                                                  : "its keys miss until it is back",
                 members_alive(c));
        return;
    case SWIM_RETURNED:
        /* If its death was a warning, its return must be equally visible. */
        log_line(n->from == n->info.id ? LOG_LEVEL_INFO : LOG_LEVEL_NOTICE,
                 "cluster: %s is back, %u members", node, members_alive(c));
        return;
    case SWIM_LEFT:
        log_line(LOG_LEVEL_INFO, "cluster: %s has stopped, %u members", node, members_alive(c));
        return;
    case SWIM_FORGOTTEN:
        log_line(LOG_LEVEL_INFO, "cluster: %s removed from the member list", node);
        return;
    case SWIM_SELF_REFUTED:
        log_line(LOG_LEVEL_WARNING,
                 "cluster: %s suspected this node or declared it dead; refuted. Check for "
                 "overload, a firewall that drops UDP, or an advertised address (host) that it "
                 "cannot reach", id_name(c, n->from, from));
        return;
    case SWIM_CONFLICT: /* see duplicate_log.h */
        return;
    case SWIM_REFUSED:
        log_line(LOG_LEVEL_ERROR, "cluster: %s refused, limit of %u members reached", node,
                 members_alive(c));
        return;
    }
}

/* Describes a ring state.  same: the process has not restarted. */
static const char *
place_text(enum ring_state state, bool same)
{
    switch (state) {
    case RING_UP:
        return "is serving as primary for its keys";
    case RING_LEAVING:
        return "is leaving; it stays primary until its data is transferred";
    case RING_JOINING:
        return "is joining; it receives its share of the data";
    case RING_SYNCING:
        return same ? "is catching up; replicas serve its keys meanwhile"
                    : "is back and catching up; replicas serve its keys meanwhile";
    case RING_SYNCING_DISPUTED:
        return "is declared dead by a minority; replicas serve its keys unless it refutes";
    case RING_REPLACED:
        return "is lost; other nodes re-replicate its data";
    case RING_REPLACED_DISPUTED:
        return "is declared lost by a minority, which re-replicates its data unless it refutes";
    }
    return "is in the ring";
}

static bool
member_has_failed(const struct view *v, node_id id)
{
    uint16_t i = view_find(v, id);

    return i < v->count && (v->node[i].state == MEMBER_DEAD || v->node[i].state == MEMBER_SUSPECT);
}

static void
place_log(const struct view *v, const struct membership_event *n, const struct member_info *node)
{
    const struct ring_entry *op = &n->op;
    char name[CLUSTER_NAME_MAX], detail[CLUSTER_NAME_MAX], weight[24] = "";

    if (op->state == RING_UP) {
        snprintf(weight, sizeof weight, ", weight %u", op->weight);
    }
    if (cluster_entry_is_demoted(op)) {
        log_line(LOG_LEVEL_WARNING, "ring: node %s (%s) is demoted because it is slow; replicas "
                 "serve its keys", cluster_member_name(node, name), member_detail(node, detail));
        return;
    }
    if (op->state == RING_REPLACED && !member_has_failed(v, op->node)) {
        log_line(LOG_LEVEL_NOTICE, "ring: node %s (%s) has stepped down; other nodes re-replicate "
                 "its data", cluster_member_name(node, name), member_detail(node, detail));
        return;
    }
    log_line(op->state == RING_REPLACED || op->state == RING_REPLACED_DISPUTED ? LOG_LEVEL_WARNING
                                                                               : LOG_LEVEL_INFO,
             "ring: node %s (%s) %s%s", cluster_member_name(node, name),
             member_detail(node, detail), place_text((enum ring_state)op->state, n->on), weight);
}

static void
ring_log(const struct membership *c, const struct membership_event *n)
{
    static const char *const placement[] = {
        [RING_NATIVE] = "native", [RING_KETAMA_WEIGHTED] = "ketama-weighted",
        [RING_KETAMA_OAT] = "ketama-oat",
    };
    char name[NAME_MAX_BYTES], from[NAME_MAX_BYTES];
    const struct ring_entry *op = &n->op;
    struct member_info node = entry_member(c, n);
    bool known = op->placement <= RING_KETAMA_OAT;

    switch (op->kind) {
    case RING_ENTRY_MEMBER:
        place_log(membership_view(c), n, &node);
        return;
    case RING_ENTRY_REMOVED:
        log_line(op->node == op->proposer ? LOG_LEVEL_INFO : LOG_LEVEL_WARNING,
                 "ring: %s removed by %s; its keys moved to other nodes",
                 member_name(&node, name),
                 op->node == op->proposer ? "itself" : id_name(c, op->proposer, from));
        return;
    case RING_ENTRY_PLACEMENT:
        log_line(n->kind == MEMBERSHIP_PLACEMENT ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO,
                 "ring: placement %s, %u replicas%s",
                 known ? placement[op->placement] : "unknown", op->replicas,
                 n->kind == MEMBERSHIP_PLACEMENT
                     ? "; this node's settings differ, and apply once all nodes have them"
                     : "");
        return;
    }
}

#define SEAL_TEXT_MAX 120

/* Describes a packet's encryption error. */
static const char *
seal_text(const struct membership_event *n, char out[SEAL_TEXT_MAX])
{
    switch ((enum gossip_crypto_result)n->change) {
    case GOSSIP_CRYPTO_OK:
        return "is not encrypted (cluster_encrypt=require)";
    case GOSSIP_CRYPTO_UNKNOWN_KEY:
        snprintf(out, SEAL_TEXT_MAX,
                 "is encrypted with unknown key %016llx (cluster_keys)",
                 (unsigned long long)n->key);
        return out;
    case GOSSIP_CRYPTO_BAD_TAG:
        return "is forged or belongs to another cluster (cluster_name)";
    case GOSSIP_CRYPTO_REPLAY:
        return "is a replay";
    }
    return "";
}

static void
packet_log(const struct membership_event *n)
{
    char place[ADDR_TEXT_MAX], seal[SEAL_TEXT_MAX];

    addr_print(&n->addr, place);
    if (n->kind == MEMBERSHIP_STRANGER && n->on) {
        log_line(LOG_LEVEL_WARNING, "cluster: node at %s belongs to another installation; "
                 "refused, check the settings join and installation", place);
    } else if (n->kind == MEMBERSHIP_STRANGER) {
        log_line(LOG_LEVEL_WARNING, "cluster: node at %s is not of this cluster, an address may "
                 "have been reused; refused, run magpiectl join if it belongs here", place);
    } else if (n->kind == MEMBERSHIP_FOREIGN_PACKET) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster: packet from %s belongs to another cluster or version; ignored", place);
    } else if (n->kind == MEMBERSHIP_MALFORMED_PACKET) {
        log_line(LOG_LEVEL_WARNING, "cluster: packet from %s is malformed; ignored", place);
    } else {
        log_line(LOG_LEVEL_WARNING, "cluster: packet from %s %s; ignored", place,
                 seal_text(n, seal));
    }
}

static void
clock_log(const struct membership_event *n)
{
    char name[NAME_MAX_BYTES];
    long long seconds = llabs(clock_round(n->ahead));

    if (n->kind == MEMBERSHIP_FUTURE && n->ahead != 0) {
        log_line(LOG_LEVEL_WARNING, "cluster: replicated writes refused, the sender's clock is "
                 "%lld s ahead (max_clock_ahead); they are missing until the clocks agree",
                 seconds);
    } else if (n->kind == MEMBERSHIP_FUTURE) {
        log_line(LOG_LEVEL_NOTICE, "cluster: resyncing the refused writes");
    } else if (n->ahead != 0) {
        log_line(LOG_LEVEL_WARNING, "cluster: clock of %s is %lld s %s this node's; writes "
                 "replicated %s it are refused (max_clock_ahead), check NTP",
                 member_name(&n->info, name), seconds,
                 n->ahead > 0 ? "ahead of" : "behind", n->ahead > 0 ? "from" : "to");
    } else {
        log_line(LOG_LEVEL_NOTICE, "cluster: clock of %s agrees with this node's again",
                 member_name(&n->info, name));
    }
}

#define VOTERS_TEXT_MAX (VOTERS_MAX * (CLUSTER_NAME_MAX + 2))

static const char *
voters_text(const struct view *v, char out[VOTERS_TEXT_MAX])
{
    const struct vote_ring *r = &v->quorum.ring;
    char name[CLUSTER_NAME_MAX];

    for (size_t i = 0, len = 0; i < r->voter_count; i++) {
        len += (size_t)snprintf(out + len, VOTERS_TEXT_MAX - len, "%s%s", i > 0 ? ", " : "",
                                view_name(v, r->voter[i].id, name));
    }
    return r->voter_count > 0 ? out : "none known";
}

static void
quorum_log(const struct membership *c, const struct membership_event *n)
{
    const struct view *v = membership_view(c);
    char voters[VOTERS_TEXT_MAX];

    if (n->kind == MEMBERSHIP_EPOCH) {
        log_line(LOG_LEVEL_INFO, "cluster: ring of epoch %llu agreed; voters: %s",
                 (unsigned long long)v->quorum.ring.epoch, voters_text(v, voters));
    } else if (n->kind == MEMBERSHIP_NO_LEASE && n->on && membership_is_provisional(c)) {
        log_line(LOG_LEVEL_WARNING, "cluster: this node has met no seed and is not one itself "
                 "(join); quorum keys are refused");
    } else if (n->kind == MEMBERSHIP_NO_LEASE && n->on) {
        log_line(LOG_LEVEL_WARNING, "cluster: no majority here, too few voters answer (%s); quorum "
                 "keys are refused", voters_text(v, voters));
    } else if (n->kind == MEMBERSHIP_NO_LEASE) {
        log_line(LOG_LEVEL_NOTICE, "cluster: a majority of the voters answers again");
    } else if (n->on) {
        log_line(LOG_LEVEL_WARNING, "cluster: only dead nodes have some quorum keys; those are "
                 "refused, and the ring stays, until the nodes return or are removed");
    } else {
        log_line(LOG_LEVEL_NOTICE, "cluster: no quorum key waits for dead nodes any more");
    }
}

static void
votes_log(const struct membership_event *n, bool is_empty)
{
    if (n->kind == MEMBERSHIP_STALLED) {
        log_line(LOG_LEVEL_WARNING, "cluster: the nodes are alive, but their votes on a change of "
                 "members do not arrive; check for a firewall that drops UDP");
    } else if (n->kind == MEMBERSHIP_SLOW_DISK) {
        log_line(LOG_LEVEL_WARNING, "cluster: vote not saved within %d ms, check the disk; sent "
                 "it anyway", (int)(CONSENSUS_SAVE_WAIT / USEC_PER_MSEC));
    } else if (n->kind == MEMBERSHIP_MERGED && n->on) {
        log_line(LOG_LEVEL_WARNING, "cluster: joins a cluster with pools, and drops its values: "
                 "without pools_file, it has let every login write every key");
    } else if (n->kind == MEMBERSHIP_MERGED && is_empty) {
        log_line(LOG_LEVEL_NOTICE, "cluster: met a larger or older cluster, as is normal when "
                 "nodes start; joining it");
    } else if (n->kind == MEMBERSHIP_MERGED) {
        log_line(LOG_LEVEL_NOTICE, "cluster: met a larger or older cluster; this node joins it "
                 "with its records");
    } else if (n->on) {
        log_line(LOG_LEVEL_NOTICE, "cluster: not all members can vote, because UDP is blocked or "
                 "one is of release 0.1.0; nodes join and leave without a vote meanwhile");
    } else {
        log_line(LOG_LEVEL_NOTICE, "cluster: all members can vote; the voters decide the ring");
    }
}

static void
unfinished_log(const struct view *v, const struct membership_event *n)
{
    char name[NAME_MAX_BYTES], voters[VOTERS_TEXT_MAX];

    switch ((enum membership_unfinished)n->change) {
    case UNFINISHED_COPY:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, %s did not finish copying "
                 "within drain_timeout; some keys may lose a replica or miss",
                 n->info.id != 0 ? member_name(&n->info, name) : "the other nodes");
        return;
    case UNFINISHED_OFFERS:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, the primaries did not take this "
                 "node's records within drain_timeout; some keys may miss");
        return;
    case UNFINISHED_TAKEOVER:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, the next primaries did not "
                 "fetch this node's keys in time; rarely read keys may miss");
        return;
    case UNFINISHED_RING:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, the voters (%s) did not change "
                 "the ring; this node exits like a crash", voters_text(v, voters));
        return;
    case UNFINISHED_WRITES:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, a replica did not acknowledge "
                 "the last writes; this node exits like a crash");
        break;
    case UNFINISHED_ROOM:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, the other nodes lack room; keys "
                 "that only stopped nodes have miss until one of those is back");
        return;
    case UNFINISHED_JOIN:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, this node has not joined yet; "
                 "it exits like a crash");
        return;
    case UNFINISHED_QUORUM:
        log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, this node stays in the ring; "
                 "its quorum keys are refused until it returns or is forgotten");
        return;
    }
}

static void
restart_log(const struct membership_event *n)
{
    if (n->kind == MEMBERSHIP_OUTAGE) {
        log_line(LOG_LEVEL_WARNING, "cluster: not all nodes are back with the same ring; serving "
                 "without them, and values from before the start may miss until they return");
    } else if (n->kind == MEMBERSHIP_BEHIND) {
        log_line(LOG_LEVEL_WARNING, "cluster: other nodes ran on after this one; its values at "
                 "level all miss until those nodes are back");
    } else if (n->kind == MEMBERSHIP_LOST_WRITES) {
        log_line(LOG_LEVEL_WARNING, "cluster: a node that ran on after this one is gone or has "
                 "lost its files; dropping the values at level all that no other node confirms");
    } else if (n->kind == MEMBERSHIP_DISCARDS) {
        log_line(LOG_LEVEL_WARNING, "cluster: discarding the items of the memory file or flash "
                 "file, because %s; they may be outdated",
                 n->on ? "this node is no longer in the ring" : "no other node has kept running");
    } else {
        log_line(LOG_LEVEL_NOTICE, "cluster: other members are restarting with their data; this "
                 "node joins when they serve");
    }
}

static void
drain_log(const struct membership_event *n)
{
    if (n->on) {
        log_line(LOG_LEVEL_NOTICE, "cluster: too few nodes would remain for some keys; this node "
                 "drains and leaves the ring");
    } else {
        log_line(LOG_LEVEL_NOTICE, "cluster: other nodes wait for this node to confirm their "
                 "files; this node ends its drain and stays in the ring");
    }
}

static void
slow_log(const struct membership_event *n)
{
    char name[NAME_MAX_BYTES];
    long long ms = n->ahead / USEC_PER_MSEC;

    switch ((enum membership_slow_change)n->change) {
    case SLOW_PEER:
        log_line(LOG_LEVEL_WARNING, "cluster: %s is slow, round trip %lld ms; check its CPU, "
                 "memory and network", member_name(&n->info, name), ms);
        return;
    case SLOW_PEER_RECOVERED:
        log_line(LOG_LEVEL_NOTICE, "cluster: %s is no longer slow", member_name(&n->info, name));
        return;
    case SLOW_SELF:
        log_line(LOG_LEVEL_WARNING, "cluster: most peers find this node slow, round trip %lld ms; "
                 "handing its keys over", ms);
        return;
    case SLOW_DEVICE:
        log_line(LOG_LEVEL_WARNING, "cluster: the flash device of this node %s; handing its keys "
                 "over", n->ahead == CLUSTER_DEVICE_SLOW ? "is slow" : "fails or hangs");
        return;
    case SLOW_STAYS_OUT:
        log_line(LOG_LEVEL_WARNING, "cluster: this node keeps stalling and being replaced; it is "
                 "demoted, and stays out of the ring");
        return;
    case SLOW_DEMOTED:
        log_line(LOG_LEVEL_NOTICE, "cluster: this node takes its keys back once it has been "
                 "healthy for %lld s", ms / 1000);
        return;
    case SLOW_NEEDED:
        log_line(LOG_LEVEL_NOTICE, "cluster: other nodes are away; this node takes its keys back "
                 "although it may be slow");
        return;
    }
}

static void
reach_log(const struct membership_event *n)
{
    if (n->kind == MEMBERSHIP_ISOLATED) {
        log_line(n->on ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, n->on
                     ? "cluster: too many members unreachable, this node may be isolated; not "
                       "declaring others dead"
                     : "cluster: this node is no longer isolated");
    } else if (n->kind == MEMBERSHIP_MINORITY) {
        log_line(n->on ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, n->on
                     ? "cluster: no majority of the nodes is reachable; quorum keys are refused "
                       "and no node is replaced or added; use \"magpiectl forget\" for "
                       "permanently lost nodes"
                     : "cluster: a majority of the nodes is reachable again");
    } else if (n->on) {
        log_line(LOG_LEVEL_ERROR, "cluster: most nodes cannot use the data links to this node; it "
                 "serves no keys until they work, check TCP on the cluster port");
    } else {
        log_line(LOG_LEVEL_NOTICE, "cluster: the data links to this node work again; it resyncs");
    }
}

void
cluster_log_event(const struct membership *c, const struct membership_event *n, bool is_empty)
{
    switch (n->kind) {
    case MEMBERSHIP_MEMBER:
        member_log(c, n);
        return;
    case MEMBERSHIP_RING:
    case MEMBERSHIP_PLACEMENT:
        ring_log(c, n);
        return;
    case MEMBERSHIP_CLOCK:
    case MEMBERSHIP_FUTURE:
        clock_log(n);
        return;
    case MEMBERSHIP_ISOLATED:
    case MEMBERSHIP_MINORITY:
    case MEMBERSHIP_UNREACHABLE:
        reach_log(n);
        return;
    case MEMBERSHIP_EPOCH:
    case MEMBERSHIP_NO_LEASE:
    case MEMBERSHIP_ORPHANED:
        quorum_log(c, n);
        return;
    case MEMBERSHIP_FACTS:
    case MEMBERSHIP_STALLED:
    case MEMBERSHIP_SLOW_DISK:
    case MEMBERSHIP_MERGED:
        votes_log(n, is_empty);
        return;
    case MEMBERSHIP_OUTAGE:
    case MEMBERSHIP_AWAITS:
    case MEMBERSHIP_BEHIND:
    case MEMBERSHIP_LOST_WRITES:
    case MEMBERSHIP_DISCARDS:
        restart_log(n);
        return;
    case MEMBERSHIP_DRAINS:
        drain_log(n);
        return;
    case MEMBERSHIP_SLOW:
        slow_log(n);
        return;
    case MEMBERSHIP_UNFINISHED:
        unfinished_log(membership_view(c), n);
        return;
    case MEMBERSHIP_STRANGER:
    case MEMBERSHIP_FOREIGN_PACKET:
    case MEMBERSHIP_MALFORMED_PACKET:
    case MEMBERSHIP_UNREADABLE_PACKET:
        packet_log(n);
        return;
    case MEMBERSHIP_KEYS:
        log_line(LOG_LEVEL_INFO, "cluster: keys changed%s; encrypting with key %016llx",
                 n->on ? " by another node" : "", (unsigned long long)n->key);
        return;
    case MEMBERSHIP_COMPARES:
        return; /* see cluster_log_comparison() */
    }
}

void
cluster_log_comparison(struct cluster_log_reasons *last, const struct membership_event *n,
                       bool is_empty, usec_t now)
{
    enum membership_reason reason = (enum membership_reason)n->change;

    if (n->kind != MEMBERSHIP_COMPARES || now < last->next[is_empty][reason]) {
        return;
    }
    last->next[is_empty][reason] = now + REASON_EVERY;
    /* The ring entry of a resync has its own line. */
    log_line(reason == REASON_RESYNC || is_empty ? LOG_LEVEL_INFO : LOG_LEVEL_NOTICE,
             "cluster: comparing replicas with their primaries, %s; clients are served meanwhile",
             membership_anti_entropy_reason_text(reason));
}

/* Returns the replaced member that died last and is not superseded, or NULL. */
static const struct view_node *
dead_latest(const struct view *v)
{
    const struct view_node *latest = NULL;

    for (uint16_t i = 0; i < v->count; i++) {
        if (view_node_is_replaced(&v->node[i]) && !v->node[i].is_superseded &&
            (!latest || v->node[i].since > latest->since)) {
            latest = &v->node[i];
        }
    }
    return latest;
}

void
cluster_log_dead_members(struct cluster_log_dead *last, const struct view *v, usec_t now)
{
    char name[NAME_MAX_BYTES];
    const struct view_node *n;
    unsigned count, members = 0;
    bool due = last->count > 0 && now >= last->at + DEAD_EVERY;

    if (v->number == last->view && !due) {
        return;
    }
    last->view = v->number;
    count = view_dead_count(v);
    if (count == last->count && v->ring_digest == last->ring_digest && !due) {
        return;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        members += !v->node[i].is_superseded;
    }
    n = dead_latest(v);
    if (n) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster: %u of %u members dead, %s for %lld s; the cache is smaller, start the "
                 "node or run magpiectl forget", count, members, member_name(&n->info, name),
                 (long long)((now - n->since) / USEC_PER_SEC));
    } else if (count == 0 && last->count > 0) {
        log_line(LOG_LEVEL_NOTICE, "cluster: no dead members remain");
    }
    *last = (struct cluster_log_dead){ v->number, v->ring_digest, n ? count : 0, now };
}

/* Returns the event name for "watch sysevents". */
static const char *
member_event(int change)
{
    static const char *const word[] = {
        [SWIM_JOINED] = "joined",       [SWIM_CHANGED] = "changed",
        [SWIM_SUSPECTED] = "suspected", [SWIM_REFUTED] = "refuted",
        [SWIM_DIED] = "died",           [SWIM_RETURNED] = "returned",
        [SWIM_LEFT] = "left",           [SWIM_FORGOTTEN] = "forgotten",
        [SWIM_SELF_REFUTED] = "accused",     [SWIM_CONFLICT] = "conflict",
        [SWIM_REFUSED] = "refused",     [SWIM_REPORTED] = "reported",
    };

    return word[change];
}

void
cluster_log_tell(const struct membership *c, const struct watch_from *f,
                 const struct membership_event *n)
{
    if (n->kind == MEMBERSHIP_MEMBER) {
        watch_member(f, member_event(n->change), &n->info);
    } else if (n->kind == MEMBERSHIP_RING && n->op.kind != RING_ENTRY_PLACEMENT) {
        struct member_info node = entry_member(c, n);

        watch_ring_state(
            f, n->op.kind == RING_ENTRY_MEMBER ? cluster_ring_state_text(n->op.state) : "removed",
            &node);
    }
}

void
cluster_log_keep(const struct membership *c, struct history *h, const struct membership_event *n)
{
    /* The other changes repeat without a change of state, and would displace these. */
    const unsigned kept = 1u << SWIM_JOINED | 1u << SWIM_SUSPECTED | 1u << SWIM_REFUTED |
                          1u << SWIM_DIED | 1u << SWIM_RETURNED | 1u << SWIM_LEFT |
                          1u << SWIM_FORGOTTEN;
    char name[CLUSTER_NAME_MAX];

    if (n->kind == MEMBERSHIP_MEMBER && (kept & 1u << n->change)) {
        history_note(h, clock_wall(), member_event(n->change), n->info.id,
                     cluster_member_name(&n->info, name));
    } else if (n->kind == MEMBERSHIP_RING && n->op.kind != RING_ENTRY_PLACEMENT) {
        struct member_info node = entry_member(c, n);

        history_note(h, clock_wall(),
                     n->op.kind == RING_ENTRY_MEMBER ? cluster_ring_state_text(n->op.state)
                                                     : "removed",
                     n->op.node, cluster_member_name(&node, name));
    }
}
