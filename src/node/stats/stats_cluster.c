/*
 * stats_cluster.c - answers "stats node", "stats cluster", "stats ring" and "stats peers".
 *
 * Tested in t/cluster/basics.py.
 */
#define _GNU_SOURCE /* strverscmp() */
#include "config.h"

#include "cluster/isolation.h"
#include "cluster/quorum_status.h"
#include "cluster/view.h"
#include "node/core/conn_table.h"
#include "node/peer/link_stats.h"
#include "node/stats/agreement_text.h"
#include "node/stats/memory_used.h"
#include "node/stats/stats.h"
#include "store/store_census.h"
#include "store/store_replication.h"
#include "node/stats/survival.h"
#include "node/stats/sync_verdict.h"

#include <stdio.h>
#include <stdlib.h>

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
        uint16_t index = order ? order[i].index : i;

        if (view_is_member(v, index)) {
            stats_set_prefix(s, "%016llx", (unsigned long long)v->node[index].info.id);
            emit(s, v, index);
        }
    }
    free(order);
}

/* -- stats node -------------------------------------------------------------------------------- */

#define CERTIFICATE_WARN_SECONDS (INT64_C(14) * 86400)
#define CERTIFICATE_LAST_SECONDS 7200 /* earlier, the own one warns only in its last sixth */

/* Describes a certificate that is not valid yet, or one that ends soon.  Returns NULL for none. */
static const char *
certificate_text(struct stats_sink *s, bool is_early)
{
    static const char *const file[][2] = { { "tls_cert", "tls_ca" }, { "peer_cert", "peer_ca" } };
    struct node *n = s->worker->node;
    int64_t now = (int64_t)worker_wall_ms(s->worker) / 1000, least = CERTIFICATE_WARN_SECONDS;

    spin_lock(&n->chains_lock);
    for (unsigned k = 0; k < NODE_CHAINS; k++) {
        for (unsigned i = 0; i < n->chains[k].count; i++) {
            const struct cert_chain_entry *e = &n->chains[k].at[i];
            int64_t left = (is_early ? e->begins : e->ends) - now;
            bool is_due =
                i > 0 || left < CERTIFICATE_LAST_SECONDS || left < (e->ends - e->begins) / 6;

            if (is_early ? left > 0 : left < least && is_due) {
                least = is_early ? 0 : left;
                snprintf(s->text, sizeof s->text, "%lld %s %s", (long long)left,
                         file[k][e->is_in_ca_file], e->subject[0] ? e->subject + 1 : "-");
            }
        }
    }
    spin_unlock(&n->chains_lock);
    return least < CERTIFICATE_WARN_SECONDS ? s->text : NULL;
}

/* Lists the marked settings.  Returns NULL if there are none. */
static const char *
settings_list(const _Atomic bool *is_marked, bool with_join, char *out, size_t size)
{
    size_t len = 0;

    for (size_t i = 0; i < SETTINGS && len < size; i++) {
        if (is_marked[i] || (i == SETTING_join && with_join)) {
            len += (size_t)snprintf(out + len, size - len, ",%s", setting_table[i].name);
        }
    }
    return len > 0 ? out + 1 : NULL;
}

void
stats_node_emit(struct stats_sink *s)
{
    const struct node_config *config = &s->worker->node->config;
    const struct process_info *process = &s->worker->node->facts;
    unsigned crashes = crash_times_count(&process->crashes, s->worker->now);
    const struct view *v = s->worker->view;
    char name[CLUSTER_NAME_MAX], list[2048];

    if (v && v->self != VIEW_NO_NODE) {
        (void)cluster_member_name(&v->node[v->self].info, name);
    } else {
        (void)cluster_name_of_id(s->worker->node->settings->process.node_id, name);
    }
#define STATS_ROWS ROWS_OF_NODE
#include "node/stats/stats_rows.def"
}

/* -- stats cluster ----------------------------------------------------------------------------- */

static const char *
fault_text(enum sync_fault fault)
{
    return fault != SYNC_FAULT_UNKNOWN ? sync_fault_word(fault) : "-";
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

static const char *
quorum_text(const struct quorum_status *q)
{
    static const char *const text[] = {
        [QUORUM_STATUS_UNUSED] = "unused",   [QUORUM_STATUS_MIXED] = "mixed",
        [QUORUM_STATUS_SERVED] = "served",   [QUORUM_STATUS_WAITING] = "waiting",
        [QUORUM_STATUS_REFUSED] = "refused",
    };

    return text[q->keys];
}

static const char *
slow_text(const struct node *n, const struct view *v, uint16_t i)
{
    usec_t round_trip = i == v->self ? atomic_load(&n->slow.round_trip)
                                     : slow_nodes_find(&n->slow, v->node[i].info.id);

    if (v->node[i].state >= MEMBER_DEAD) {
        return "no";
    }
    return v->node[i].is_demoted ? "demoted" : round_trip > 0 ? "yes" : "no";
}

static void
cluster_emit_member(struct stats_sink *s, const struct view *v, uint16_t i)
{
    const struct view_node *m = &v->node[i];
    const struct sync_member *sync = &s->members[i];
    const struct survival_member *hits = &s->hits[i];
    usec_t round_trip =
        i == v->self ? atomic_load(&s->worker->node->slow.round_trip) : sync->round_trip;

#define STATS_ROWS ROWS_OF_CLUSTER_MEMBER
#include "node/stats/stats_rows.def"
}

/* Returns the gateway's error reply without its first word, or NULL if it has none. */
static const char *
problem_text(const struct node *n)
{
    enum reply_code problem = gateway_inbox_explain(&n->inbox, RPL_OK);

    return reply_is_error(problem) ? strchr(reply_text(problem), ' ') + 1 : NULL;
}

static const char *
change_text(struct stats_sink *s, const struct view *v)
{
    struct node *n = s->worker->node;
    int64_t copied = v->is_reshaping ? node_copied_bytes(n) - n->copied_before_move : 0;

    return agreement_text_change(s->agreement, v, copied, s->text);
}

/* Also fills s->members.  s->hits must be filled. */
static void
cluster_emit_totals(struct stats_sink *s, const struct view *v)
{
    static const char *const seeds[] = { "none", "ok", "stale", "unresolved" }; /* cluster_join */
    struct node *n = s->worker->node;
    const struct member_info *self = v->self != VIEW_NO_NODE ? &v->node[v->self].info : NULL;
    struct sync_verdict own = sync_verdict_of_worker(s->worker, s->members);
    struct quorum_status quorum = quorum_status_of(v);
    struct survival survival = survival_of(v, s->hits);
    const char *problem = problem_text(n), *zone = quorum_status_critical_zone(v);
    int64_t in_state[MEMBER_LEFT + 1] = { 0 }, acting = 0, superseded = 0;
    struct metrics_sum counts;
    char missing_seeds[sizeof n->missing_seeds], refusal[sizeof n->refusal];

    spin_lock(&n->config.lock);
    memcpy(missing_seeds, n->missing_seeds, sizeof missing_seeds);
    memcpy(refusal, n->refusal, sizeof refusal);
    spin_unlock(&n->config.lock);
    for (uint16_t i = 0; i < v->count; i++) {
        in_state[v->node[i].state] += view_is_member(v, i);
        acting += v->node[i].serving && !cluster_member_is_witness(&v->node[i].info);
        superseded += v->node[i].is_superseded;
    }
    stats_counts(n, &counts);
#define STATS_ROWS ROWS_OF_CLUSTER
#include "node/stats/stats_rows.def"
}

void
stats_cluster_emit(struct stats_sink *s)
{
    const struct view *v = s->worker->view;

    if (!v) {
        stats_emit(s, "cluster", "no");
        return;
    }
    struct agreement agreement = agreement_of(v);

    s->agreement = &agreement;
    s->members = calloc(v->count + 1u, sizeof *s->members);
    s->hits = calloc(v->count + 1u, sizeof *s->hits);
    if (!s->members || !s->hits) {
        s->failed = true;
        goto out;
    }
    survival_collect(s->worker->node, v, s->worker->now, s->hits);
    cluster_emit_totals(s, v);
    emit_by_name(s, v, cluster_emit_member);
out:
    free(s->members);
    free(s->hits);
    s->agreement = NULL;
}

/* -- stats ring -------------------------------------------------------------------------------- */

static void
ring_emit_node(struct stats_sink *s, const struct view *v, uint16_t i)
{
    const struct view_node *m = &v->node[i];

    if (m->in_ring || m->in_next) {
#define STATS_ROWS ROWS_OF_RING_MEMBER
#include "node/stats/stats_rows.def"
    }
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
#define STATS_ROWS ROWS_OF_RING
#include "node/stats/stats_rows.def"
    emit_by_name(s, v, ring_emit_node);
}

/* -- stats peers ------------------------------------------------------------------------------- */

static void
peer_emit(void *arg, const struct link_stats_row *link)
{
    struct stats_sink *s = arg;

    stats_set_prefix(s, "%016llx:%u", (unsigned long long)link->node, link->worker);
#define STATS_ROWS ROWS_OF_LINK
#include "node/stats/stats_rows.def"
}

static void
peer_emit_node(struct stats_sink *s, const struct view *v, uint16_t i)
{
    const struct view_node *m = &v->node[i];

    if (i != v->self && !view_node_is_replaced(m)) {
#define STATS_ROWS ROWS_OF_PEER
#include "node/stats/stats_rows.def"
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
