/*
 * stats_cluster.c - answers "stats node", "stats cluster", "stats ring" and "stats peers".
 *
 * Tested in t/cluster/basics.py.
 */
#define _GNU_SOURCE /* strverscmp() */
#include "config.h"

#include "cluster/quorum_status.h"
#include "cluster/view.h"
#include "node/core/conn_table.h"
#include "node/peer/link_stats.h"
#include "node/stats/stats.h"
#include "node/stats/survival.h"
#include "node/stats/sync_verdict.h"

#include <stdio.h>
#include <stdlib.h>

/* "1.2.3.4:5" */
static void
addr_format(const struct cluster_addr *a, char *out, size_t size)
{
    static const uint8_t v4_prefix[12] = { [10] = 0xff, [11] = 0xff };
    struct conn_addr c = { .kind = CONN_TCP6, .port = a->port };
    bool v4 = memcmp(a->ip, v4_prefix, sizeof v4_prefix) == 0;
    char ip[CONN_IP_TEXT];

    if (v4) {
        c.kind = CONN_TCP;
        memcpy(c.u.ip, a->ip + 12, 4);
    } else {
        memcpy(c.u.ip, a->ip, 16);
    }
    conn_ip_print(&c, ip);
    snprintf(out, size, v4 ? "%s:%u" : "[%s]:%u", ip, a->port);
}

/* Returns the node's ring state, or "-" if it has no ring entry. */
static const char *
place_text(const struct view_node *n)
{
    return n->in_ring || n->in_next ? cluster_ring_state_text(n->place) : "-";
}

static const char *
placement_text(enum ring_placement p)
{
    static const char *const text[] = {
        [RING_NATIVE] = "native", [RING_KETAMA_WEIGHTED] = "ketama-weighted",
        [RING_KETAMA_OAT] = "ketama-oat",
    };

    return text[p];
}

static void
emit_hex(struct stats_sink *s, const char *key, uint64_t value)
{
    char text[17];

    snprintf(text, sizeof text, "%016llx", (unsigned long long)value);
    stats_emit(s, key, text);
}

/* A row of one node: "ID:name value". */
static void
emit_of_node(struct stats_sink *s, node_id id, const char *name, const char *value)
{
    char key[128];

    snprintf(key, sizeof key, "%016llx:%s", (unsigned long long)id, name);
    stats_emit(s, key, value);
}

static void
emit_number_of_node(struct stats_sink *s, node_id id, const char *name, int64_t value)
{
    char text[24];

    snprintf(text, sizeof text, "%lld", (long long)value);
    emit_of_node(s, id, name, text);
}

/* Starts the rows of a node: its address for clients, and its name. */
static void
emit_client_of_node(struct stats_sink *s, const struct member_info *m)
{
    char text[CLUSTER_NAME_MAX];

    emit_of_node(s, m->id, "client", cluster_name_print(m->host, m->client_port, text));
    emit_of_node(s, m->id, "name", cluster_member_name(m, text));
}

struct named {
    char     name[CLUSTER_NAME_MAX];
    uint16_t index;
};

static int
named_compare(const void *a, const void *b)
{
    const struct named *x = a, *y = b;
    int order = strverscmp(x->name, y->name);

    return order != 0 ? order : x->index - y->index;
}

/* Calls emit for each node by name, "node-2" before "node-10"; by ID if out of memory. */
static void
emit_by_name(struct stats_sink *s, const struct view *v,
             void (*emit)(struct stats_sink *s, const struct view *v, uint16_t i))
{
    struct named *order = calloc(v->count + 1u, sizeof *order);

    for (uint16_t i = 0; order && i < v->count; i++) {
        (void)cluster_member_name(&v->node[i].info, order[i].name);
        order[i].index = i;
    }
    if (order) {
        qsort(order, v->count, sizeof *order, named_compare);
    }
    for (uint16_t i = 0; i < v->count; i++) {
        emit(s, v, order ? order[i].index : i);
    }
    free(order);
}

/* -- stats node -------------------------------------------------------------------------------- */

void
stats_node_emit(struct stats_sink *s)
{
    const struct view *v = s->worker->view;
    char name[CLUSTER_NAME_MAX];

    if (v && v->self != VIEW_NO_NODE) {
        (void)cluster_member_name(&v->node[v->self].info, name);
    } else {
        (void)cluster_name_of_id(s->worker->node->settings->process.node_id, name);
    }
    stats_emit(s, "name", name[0] != '\0' ? name : "-");
    stats_emit(s, "magpie_version", MAGPIE_VERSION);
}

/* -- stats cluster ----------------------------------------------------------------------------- */

/* Counted since the start or the last "stats reset". */
static const struct {
    const char *name;
    enum metric id;
} cluster_figures[] = {
    { "awareness", M_CLUSTER_AWARENESS },     { "joined", M_CLUSTER_JOINED },
    { "suspected", M_CLUSTER_SUSPECTED },     { "refuted", M_CLUSTER_REFUTED },
    { "died", M_CLUSTER_DIED },               { "returned", M_CLUSTER_RETURNED },
    { "left", M_CLUSTER_LEFT },               { "forgotten", M_CLUSTER_FORGOTTEN },
    { "accused", M_CLUSTER_ACCUSED },         { "conflicts", M_CLUSTER_CONFLICTS },
    { "refused", M_CLUSTER_REFUSED },         { "syncs", M_CLUSTER_SYNCS },
    { "sync_failures", M_CLUSTER_SYNC_FAILS },
    { "gossip_packets_in", M_GOSSIP_IN },     { "gossip_packets_out", M_GOSSIP_OUT },
    { "gossip_bytes_in", M_GOSSIP_IN_BYTES }, { "gossip_bytes_out", M_GOSSIP_OUT_BYTES },
    { "gossip_bad", M_GOSSIP_BAD },           { "gossip_strangers", M_GOSSIP_STRANGERS },
    { "gossip_plain", M_GOSSIP_PLAIN },       { "gossip_no_key", M_GOSSIP_NO_KEY },
    { "gossip_forged", M_GOSSIP_FORGED },     { "gossip_replayed", M_GOSSIP_REPLAYED },
    { "gossip_unsent", M_GOSSIP_UNSENT },     { "keys_behind", M_CLUSTER_KEYS_BEHIND },
    { "forwarded", M_FORWARDED },             { "coalesced", M_COALESCED },
    { "served", M_SERVED },
    { "forward_misses", M_FORWARD_MISSES },   { "forward_errors", M_FORWARD_ERRORS },
    { "forward_timeouts", M_FORWARD_TIMEOUTS },
    { "forward_retries", M_FORWARD_RETRIES }, { "not_owner", M_NOT_OWNER },
    { "strays", M_STRAYS },                   { "breaker_opened", M_BREAKER_OPENED },
    { "copied_records", M_PULLED },           { "confirmed_records", M_CONFIRMED },
    { "copied_bytes", M_PULLED_BYTES },
    { "copies_sent", M_COPIES_SENT },         { "copies_taken", M_COPIES_TAKEN },
    { "copies_refused", M_COPIES_REFUSED },   { "hints_sent", M_HINTS_SENT },
    { "hint_bytes", M_HINT_BYTES },           { "copies_declined", M_COPIES_DECLINED },
    { "copies_fetched", M_COPIES_FETCHED },
    { "future_records", M_VERSIONS_REFUSED },
    { "tombstone_bytes", M_TOMBSTONE_BYTES }, { "tombstones_purged", M_TOMBSTONES_PURGED },
    { "disagreed", M_CLUSTER_DISAGREED },
    { "offered_records", M_OFFERS_SENT },     { "offers_taken", M_OFFERS_TAKEN },
    { "offers_left", M_OFFERS_LEFT },
    { "offers_unchanged", M_OFFERS_UNCHANGED },
    { "offers_outdated", M_OFFERS_OUTDATED },
    { "repair_deletions", M_REPAIR_DELETIONS },
};

static void
cluster_emit_figures(struct stats_sink *s)
{
    struct node *n = s->worker->node;
    struct metrics_sum now, base;

    node_metrics(n, &now);
    stats_baseline(n, &base);
    for (size_t i = 0; i < sizeof cluster_figures / sizeof cluster_figures[0]; i++) {
        stats_emit_number(s, cluster_figures[i].name,
                          metrics_since(&now, &base, cluster_figures[i].id));
    }
}

static void
cluster_emit_sync(struct stats_sink *s, node_id id, const struct sync_member *m)
{
    char peer[17];

    snprintf(peer, sizeof peer, "%016llx", (unsigned long long)m->peer);
    emit_of_node(s, id, "link", m->link != SYNC_FAULT_UNKNOWN ? sync_fault_word(m->link) : "-");
    emit_of_node(s, id, "lacks_writes", m->lacks_writes ? "yes" : "no");
    emit_of_node(s, id, "sync", m->fault != SYNC_FAULT_UNKNOWN ? sync_fault_word(m->fault) : "-");
    emit_of_node(s, id, "sync_peer", m->peer != 0 ? peer : "-");
}

static const char *
copies_text(enum survival_copies copies)
{
    static const char *const text[] = {
        [SURVIVAL_COPIES_COMPLETE] = "no", [SURVIVAL_COPIES_PARTIAL] = "yes",
        [SURVIVAL_COPIES_UNKNOWN] = "-",
    };

    return text[copies];
}

static void
cluster_emit_hits(struct stats_sink *s, const struct member_info *info,
                  const struct survival_member *m)
{
    char rate[24] = "-", copied[24] = "-";

    if (m->has_report) {
        snprintf(rate, sizeof rate, "%.1f", (double)m->report.rate / HIT_REPORT_RATE_UNIT);
    }
    if (m->has_report && m->report.copied != HIT_REPORT_UNKNOWN) {
        snprintf(copied, sizeof copied, "%.4f", (double)m->report.copied / HIT_REPORT_ALL);
    }
    emit_of_node(s, info->id, "partial_copies", copies_text(survival_member_copies(info)));
    emit_of_node(s, info->id, "hit_rate", rate);
    emit_of_node(s, info->id, "copied_hits", copied);
}

static void
cluster_emit_survival(struct stats_sink *s, const struct view *v)
{
    char share[24] = "-", worst[CLUSTER_NAME_MAX] = "-";
    struct survival survival = survival_of(v, s->hits);

    if (survival.is_known) {
        snprintf(share, sizeof share, "%.4f", survival.share);
    }
    if (survival.worst != VIEW_NO_NODE) {
        (void)cluster_member_name(&v->node[survival.worst].info, worst);
    }
    stats_emit(s, "partial_copies", copies_text(survival_cluster_copies(v)));
    stats_emit(s, "surviving_hits", share);
    stats_emit(s, "worst_node", worst);
}

static void
cluster_emit_member(struct stats_sink *s, const struct view *v, uint16_t i)
{
    const struct view_node *m = &v->node[i];
    usec_t now = s->worker->now;
    node_id id = m->info.id;
    char text[64];

    emit_client_of_node(s, &m->info);
    addr_format(&m->info.addr, text, sizeof text);
    emit_of_node(s, id, "cluster", text);
    emit_of_node(s, id, "state", cluster_state_text(m->state));
    emit_of_node(s, id, "phase", cluster_phase_text(m->info.phase));
    emit_number_of_node(s, id, "since",
                        now > m->since ? (int64_t)((now - m->since) / USEC_PER_SEC) : 0);
    emit_of_node(s, id, "place", place_text(m));
    emit_of_node(s, id, "in_ring", m->in_ring ? "yes" : "no");
    emit_of_node(s, id, "acts", m->serving ? "yes" : "no");
    emit_of_node(s, id, "voter", quorum_status_is_voter(v, id) ? "yes" : "no");
    emit_number_of_node(s, id, "weight", m->info.weight);
    emit_of_node(s, id, "zone", m->info.zone[0] != '\0' ? m->info.zone : "-");
    emit_number_of_node(s, id, "workers", m->info.workers);
    emit_number_of_node(s, id, "version", m->info.version_max);
    emit_of_node(s, id, "magpie_version", cluster_member_release(&m->info));
    cluster_emit_sync(s, id, &s->members[i]);
    cluster_emit_hits(s, &m->info, &s->hits[i]);
}

static void
cluster_emit_members(struct stats_sink *s, const struct view *v)
{
    int64_t count[MEMBER_LEFT + 1] = { 0 }, acting = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        count[v->node[i].state]++;
        acting += v->node[i].serving;
    }
    stats_emit_number(s, "members", v->count);
    /* A suspected member counts as alive until it is declared dead. */
    stats_emit_number(s, "alive", count[MEMBER_ALIVE] + count[MEMBER_SUSPECT]);
    stats_emit_number(s, "suspect", count[MEMBER_SUSPECT]);
    stats_emit_number(s, "dead", count[MEMBER_DEAD] + count[MEMBER_LEFT]);
    stats_emit_number(s, "acting", acting);
}

static void
cluster_emit_quorum(struct stats_sink *s, const struct quorum_status *q)
{
    static const char *const keys[] = {
        [QUORUM_STATUS_UNUSED] = "unused",   [QUORUM_STATUS_MIXED] = "mixed",
        [QUORUM_STATUS_SERVED] = "served",   [QUORUM_STATUS_WAITING] = "waiting",
        [QUORUM_STATUS_REFUSED] = "refused",
    };
    char text[24];

    stats_emit(s, "quorum", keys[q->keys]);
    stats_emit_number(s, "epoch", (int64_t)q->ring.epoch);
    stats_emit_number(s, "generation", (int64_t)q->ring.generation);
    stats_emit(s, "epoch_pending", q->is_pending ? "yes" : "no");
    stats_emit_number(s, "voters", q->ring.voter_count);
    stats_emit(s, "lease", q->has_lease ? "yes" : "no");
    snprintf(text, sizeof text, "%.4f", (double)q->orphaned / CLUSTER_PARTITIONS);
    stats_emit(s, "orphaned", text);
}

void
stats_cluster_emit(struct stats_sink *s)
{
    const struct view *v = s->worker->view;
    struct quorum_status quorum;
    struct sync_verdict own;

    if (!v) {
        stats_emit(s, "cluster", "no");
        return;
    }
    s->members = calloc(v->count + 1u, sizeof *s->members);
    s->hits = calloc(v->count + 1u, sizeof *s->hits);
    if (!s->members || !s->hits) {
        s->failed = true;
        goto out;
    }
    survival_collect(s->worker->node, v, s->worker->now, s->hits);
    own = sync_verdict_of(s->worker->node, v, s->worker->now, s->members);
    quorum = quorum_status_of(v);
    stats_emit(s, "cluster", "yes");
    stats_emit(s, "name", s->worker->node->settings->cluster.cluster_name);
    if (v->self != VIEW_NO_NODE) {
        emit_hex(s, "self", v->node[v->self].info.id);
        stats_emit(s, "phase", cluster_phase_text(v->node[v->self].info.phase));
    }
    stats_emit_number(s, "view", (int64_t)v->number);
    stats_emit(s, "in_sync", own.is_in_sync ? "all" : "no");
    stats_emit(s, "ready", own.is_ready ? "yes" : "no");
    stats_emit(s, "majority", v->minority || quorum_status_lacks_majority(v) ? "no" : "yes");
    stats_emit(s, "copying", own.copies ? "yes" : "no");
    stats_emit(s, "sweeping", view_has_past(v) ? "yes" : "no");
    stats_emit(s, "clock_refusals", own.is_skewed ? "yes" : "no");
    stats_emit_number(s, "clock_skew", metric_get(&s->worker->node->shared, M_CLUSTER_CLOCK_SKEW));
    emit_hex(s, "clock_peer", atomic_load(&s->worker->node->skew.peer));
    cluster_emit_members(s, v);
    stats_emit_number(s, "replicas", v->replicas);
    cluster_emit_survival(s, v);
    stats_emit_number(s, "ring_ops", v->ring_ops);
    emit_hex(s, "ring_digest", v->ring_digest);
    stats_emit(s, "placement", placement_text(v->placement));
    cluster_emit_quorum(s, &quorum);
    cluster_emit_figures(s);
    emit_by_name(s, v, cluster_emit_member);
out:
    free(s->members);
    free(s->hits);
}

/* -- stats ring -------------------------------------------------------------------------------- */

static void
ring_emit_node(struct stats_sink *s, const struct view *v, uint16_t i)
{
    const struct view_node *n = &v->node[i];
    char text[24];

    if (!n->in_ring && !n->in_next) {
        return;
    }
    emit_client_of_node(s, &n->info);
    emit_of_node(s, n->info.id, "place", place_text(n));
    emit_number_of_node(s, n->info.id, "weight", n->info.weight);
    snprintf(text, sizeof text, "%.4f", ring_share(v->ring, i));
    emit_of_node(s, n->info.id, "share", text);
    snprintf(text, sizeof text, "%.4f", ring_share(v->next, i));
    emit_of_node(s, n->info.id, "next_share", text);
    emit_of_node(s, n->info.id, "acts", n->serving ? "yes" : "no");
}

void
stats_ring_emit(struct stats_sink *s)
{
    const struct view *v = s->worker->view;
    int64_t nodes = 0;

    if (!v) {
        stats_emit(s, "cluster", "no");
        return;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        nodes += v->node[i].in_ring;
    }
    stats_emit(s, "placement", placement_text(v->placement));
    stats_emit_number(s, "replicas", v->replicas);
    stats_emit(s, "changing", v->next_ring_id != v->ring_id ? "yes" : "no");
    stats_emit_number(s, "nodes", nodes);
    stats_emit_number(s, "points", (int64_t)ring_points(v->ring));
    stats_emit_number(s, "ring_ops", v->ring_ops);
    emit_hex(s, "ring_digest", v->ring_digest);
    emit_by_name(s, v, ring_emit_node);
}

/* -- stats peers ------------------------------------------------------------------------------- */

static void
peer_emit(void *arg, const struct link_stats_row *row)
{
    static const struct {
        const char *name;
        enum peer_row_field field;
    } number[] = {
        { "queued_bytes", PEER_ROW_QUEUED_BYTES }, { "in_flight", PEER_ROW_IN_FLIGHT },
        { "sent", PEER_ROW_SENT },                 { "answered", PEER_ROW_ANSWERED },
        { "timeouts", PEER_ROW_TIMEOUTS },         { "retries", PEER_ROW_RETRIES },
        { "reconnects", PEER_ROW_RECONNECTS },
    };
    struct stats_sink *s = arg;
    usec_t since = link_stats_get(row, PEER_ROW_SINCE);
    char name[48];

#define PEER_NAME(word) (snprintf(name, sizeof name, "%u:%s", row->worker, word), name)
    emit_of_node(s, row->node, PEER_NAME("state"),
                 link_stats_state_text(link_stats_get(row, PEER_ROW_STATE)));
    emit_number_of_node(s, row->node, PEER_NAME("since"),
                        s->worker->now > since ? (s->worker->now - since) / USEC_PER_SEC : 0);
    for (size_t i = 0; i < sizeof number / sizeof number[0]; i++) {
        emit_number_of_node(s, row->node, PEER_NAME(number[i].name),
                            link_stats_get(row, number[i].field));
    }
    emit_of_node(s, row->node, PEER_NAME("fault"),
                 link_stats_error_text(link_stats_get(row, PEER_ROW_FAULT)));
#undef PEER_NAME
}

static void
peer_emit_node(struct stats_sink *s, const struct view *v, uint16_t i)
{
    if (i != v->self && !view_node_is_replaced(&v->node[i])) {
        emit_client_of_node(s, &v->node[i].info);
    }
}

void
stats_peers_emit(struct stats_sink *s)
{
    const struct view *v = s->worker->view;

    if (!v) {
        stats_emit(s, "cluster", "no");
        return;
    }
    emit_by_name(s, v, peer_emit_node);
    link_stats_each(s->worker->node->peer_rows, peer_emit, s);
}
