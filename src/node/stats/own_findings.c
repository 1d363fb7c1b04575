#include "node/stats/own_findings.h"
#include "base/hash.h"
#include "cluster/view.h"
#include "encoding/duration.h"
#include "encoding/member_list.h"
#include "encoding/stat_rows.h"
#include "findings/finding_text.h"
#include "findings/server_rules.h"
#include "node/core/app_stats.h"
#include "node/core/gateway_table.h"
#include "node/core/overload_log.h"
#include "node/peer/link_gateway.h"
#include "node/stats/refused_tenants.h"
#include "node/stats/region_findings.h"
#include "node/stats/setup_findings.h"
#include "node/stats/start_findings.h"
#include "node/stats/stats.h"
#include "node/wal/wal_buffer.h"

#include <stdio.h>
#include <stdlib.h>

#define REFUSAL_LASTS  (10 * USEC_PER_SEC)
#define DISK_WAIT_GAP  (5 * USEC_PER_SEC)
#define THROTTLED_MIN  (3 * USEC_PER_SEC)
#define EVICTION_LASTS (60 * USEC_PER_SEC)
#define DROP_LASTS     (60 * USEC_PER_SEC)
#define LOCKOUT_LASTS  (60 * USEC_PER_SEC)
#define LOCKOUTS_MAX   4U   /* tenants; a further one replaces the oldest */
#define EARLY_SECONDS  60   /* as in the alert MagpieEvictsEarly */
#define FULL           0.95 /* of the memory */
#define UNKNOWN_BYTES  400  /* room for the rows of that finding */

/* A value, and the time at which it was first seen. */
struct lasting {
    uint64_t value;
    usec_t since;
};

/* The refusal of a tenant's gateway. */
struct lockout {
    usec_t until;
    char tenant[KEYRING_TENANT_MAX + 1];
};

struct own_findings {
    size_t first_limit; /* memory_limit at the start */
    _Atomic bool is_set[FINDINGS];
    /* The reviewing worker's. */
    size_t reviewed_count;
    uint64_t reviewed[FINDING_LIST_MAX]; /* identities */

    struct spin lock; /* protects the rest */
    struct lasting ring, evictions, no_memory, rejections, drops, disk_waits;
    struct refused_tenants refused;
    struct lockout lockout[LOCKOUTS_MAX];
    size_t condition_count;
    struct lasting condition[FINDING_LIST_MAX];
};

struct own_findings *
own_findings_new(const struct settings *s)
{
    struct own_findings *o = calloc(1, sizeof *o);

    if (o != NULL) {
        o->first_limit = SETTINGS_LIVE(s->store.memory_limit);
    }
    return o;
}

void
own_findings_set(const struct node *n, enum finding_id id, bool holds)
{
    n->findings->is_set[id] = holds;
}

void
own_findings_note_refusal(const struct worker *w, struct slice tenant, struct slice key,
                          unsigned count)
{
    struct own_findings *o = w->node->findings;

    if (spin_try(&o->lock)) { /* a tenant that is refused tries again */
        refused_tenants_note(&o->refused, tenant, key, count, w->now);
        spin_unlock(&o->lock);
    }
}

void
own_findings_note_lockout(const struct node *n, const char *tenant, usec_t now)
{
    struct own_findings *o = n->findings;
    struct lockout *slot = o->lockout;

    spin_lock(&o->lock);
    for (struct lockout *at = o->lockout; at < o->lockout + LOCKOUTS_MAX; at++) {
        if (strcmp(at->tenant, tenant) == 0) {
            slot = at;
            break;
        }
        slot = at->until < slot->until ? at : slot;
    }
    slot->until = now + LOCKOUT_LASTS;
    snprintf(slot->tenant, sizeof slot->tenant, "%s", tenant);
    spin_unlock(&o->lock);
}

/* -- time -------------------------------------------------------------------------------------- */

/* Returns for how long the value has been the same. */
static usec_t
age_of(const struct worker *w, struct lasting *known, uint64_t value)
{
    spin_lock(&w->node->findings->lock);
    *known = known->value == value ? *known : (struct lasting){ value, w->now };
    usec_t age = w->now - known->since;

    spin_unlock(&w->node->findings->lock);
    return age > 0 ? age : 0;
}

static bool
has_grown(const struct worker *w, struct lasting *known, int64_t count, usec_t within)
{
    return count > 0 && age_of(w, known, (uint64_t)count) < within;
}

static uint64_t
identity_of(const struct finding *f)
{
    return hash_bytes(f->subject, strlen(f->subject)) + f->id;
}

/* Removes the findings that have not lasted long enough. */
static void
patience_apply(struct finding_list *l, struct own_findings *o, usec_t now)
{
    struct lasting seen[FINDING_LIST_MAX];

    spin_lock(&o->lock);
    for (size_t i = 0; i < l->count; i++) {
        seen[i] = (struct lasting){ identity_of(&l->row[i]), now };
        for (size_t k = 0; k < o->condition_count; k++) {
            seen[i] = o->condition[k].value == seen[i].value ? o->condition[k] : seen[i];
        }
    }
    memcpy(o->condition, seen, l->count * sizeof *seen);
    o->condition_count = l->count;
    spin_unlock(&o->lock);
    for (size_t i = l->count; i-- > 0;) {
        usec_t needed = finding_table[l->row[i].id].seconds * USEC_PER_SEC;

        if (needed > 0 && now - seen[i].since < needed) {
            finding_list_remove(l, i);
        }
    }
}

/* -- deciding ---------------------------------------------------------------------------------- */

/* A cache is meant to be full.  The age of evicted items tells whether it is large enough. */
static void
evictions_check(struct finding_list *l, const struct worker *w, const int64_t *metric, double used)
{
    const struct settings *s = w->node->settings;
    bool evicts = has_grown(w, &w->node->findings->evictions, metric[M_EVICTIONS], EVICTION_LASTS);
    uint64_t weight = UINT32_MAX - (uint32_t)metric[M_EVICTED_IDLE];
    char idle[DURATION_MAX];

    (void)duration_of_seconds((double)metric[M_EVICTED_IDLE], idle);
    if (evicts && metric[M_EVICTED_IDLE] < EARLY_SECONDS) {
        finding_list_add(l, FINDING_evicts_early, weight, "%s", idle);
    }
    if (settings_has_flash(s) || !settings_holds_keys(s)) {
        return; /* the memory beside flash is always full */
    }
    if (used >= FULL && evicts && metric[M_EVICTED_IDLE] > 0) {
        finding_list_add(l, FINDING_full, weight, ", and items last used %s ago are evicted", idle);
    }
    int64_t max_items = SETTINGS_LIVE(s->store.max_items);

    finding_list_add_if(l, FINDING_full, used >= FULL);
    finding_list_add_if(l, FINDING_max_items,
                        max_items > 0 && (double)metric[M_CURR_ITEMS] >= FULL * (double)max_items);
}

static void
overload_check(struct finding_list *l, const struct worker *w)
{
    char name[CLUSTER_NAME_MAX];

    spin_lock(&w->node->overload.lock);
    struct overload_log_entry e = w->node->overload.last;

    spin_unlock(&w->node->overload.lock);
    bool refuses = e.refused_at != 0 && w->now - e.refused_at < REFUSAL_LASTS;

    finding_list_add_if(l, FINDING_connection_storm,
                        w->now < atomic_load(&w->node->overload.storm_until));
    finding_list_add_if(l, FINDING_writes_slowed,
                        overload_log_input_max(w->node, NULL, w->now) > 0);
    if (refuses || (w->now - e.at < OVERLOAD_LOG_GAP && e.at - e.since >= THROTTLED_MIN)) {
        finding_list_add(l, refuses ? FINDING_overloaded : FINDING_throttled, 0, "%s for %s\t%s",
                         e.is_replica ? "copies" : "commands",
                         e.node != 0 ? view_name(w->view, e.node, name) : "a replica", e.client);
    }
}

static void
udp_check(struct finding_list *l, const struct worker *w)
{
    unsigned count = atomic_load(&w->node->no_udp_count);
    node_id first = atomic_load(&w->node->no_udp_first);
    char name[CLUSTER_NAME_MAX];
    char more[32] = "";

    if (w->view == NULL || count == 0 || first == 0) {
        return;
    }
    if (count > 1 && count + 1 >= w->view->count) {
        finding_list_add(l, FINDING_udp_blocked, 0, "any other node");
        return;
    }
    if (count > 1) {
        snprintf(more, sizeof more, " and %u more", count - 1);
    }
    finding_list_add(l, FINDING_udp_blocked, count, "%s\t%s", view_name(w->view, first, name),
                     more);
}

/* Such a gateway cannot report for itself. */
static void
lockouts_check(struct finding_list *l, const struct worker *w)
{
    struct own_findings *o = w->node->findings;
    struct lockout all[LOCKOUTS_MAX];

    spin_lock(&o->lock);
    memcpy(all, o->lockout, sizeof all);
    spin_unlock(&o->lock);
    for (const struct lockout *at = all; at < all + LOCKOUTS_MAX; at++) {
        struct slice name = slice_of(at->tenant, strlen(at->tenant));

        if (w->now < at->until && !pools_find_tenant(node_rights_table(w->node)->in_force, name)) {
            finding_list_add(l, FINDING_tenant_locked_out, 0, "%s", at->tenant);
        }
    }
}

/* The finding needs longer than DISK_WAIT_GAP, so a single wait causes none. */
static void
disk_check(struct finding_list *l, const struct worker *w, int64_t waits_for_room)
{
    const struct node *n = w->node;
    int64_t waits = n->wal != NULL ? waits_for_room + wal_buffer_slow_syncs(n->wal) : 0;

    if (has_grown(w, &n->findings->disk_waits, waits, DISK_WAIT_GAP)) {
        finding_list_add(l, FINDING_disk_slow, 0, "%s", n->settings->disk.data_dir);
    }
}

/* Adds what only the growth of counters shows. */
static void
counters_check(struct finding_list *l, const struct worker *w, struct slice node)
{
    struct own_findings *o = w->node->findings;
    struct metrics_sum m;

    node_metrics(w->node, &m);
    finding_list_add_if(l, FINDING_no_memory,
                        has_grown(w, &o->no_memory, m.value[M_NO_MEMORY], REFUSAL_LASTS));
    finding_list_add_if(l, FINDING_max_connections,
                        has_grown(w, &o->rejections, m.value[M_REJECTED_CONNS], REFUSAL_LASTS) ||
                            atomic_load(&w->node->accepting) == 0);
    finding_list_add_if(l, FINDING_writes_dropped,
                        has_grown(w, &o->drops, m.value[M_FORWARD_DROPPED], DROP_LASTS));
    overload_check(l, w);
    disk_check(l, w, m.value[M_JOURNAL_WAITS]);
    evictions_check(l, w, m.value, stat_rows_number(node, "memory_used"));
    spin_lock(&o->lock);
    struct refused_tenants refused = o->refused;

    spin_unlock(&o->lock);
    refused_tenants_report(&refused, l, w->now);
}

/* Writes the statistics into w->blob.  Returns false if out of memory. */
static bool
lists_make(struct worker *w, struct slice ret[SERVER_LISTS])
{
    static void (*const emit[SERVER_LISTS])(struct stats_sink *) = {
        [SERVER_LIST_CLUSTER] = stats_cluster_emit,   [SERVER_LIST_NODE] = stats_node_emit,
        [SERVER_LIST_SETTINGS] = stats_settings_emit, [SERVER_LIST_METRICS] = stats_metrics_emit,
        [SERVER_LIST_PERSIST] = stats_persist_emit,   [SERVER_LIST_FLASH] = stats_flash_emit,
        [SERVER_LIST_APPS] = stats_apps_emit,         [SERVER_LIST_POOLS] = stats_pools_emit,
    };
    const struct command text = { .protocol = PROTO_TEXT, .args = SLICE("settings all") };
    struct stats_sink s = { .worker = w, .command = &text };
    size_t start[SERVER_LISTS + 1] = { 0 };

    w->blob.len = 0;
    for (unsigned i = 0; i < SERVER_LISTS; i++) {
        emit[i](&s);
        start[i + 1] = w->blob.len;
    }
    for (unsigned i = 0; !s.failed && i < SERVER_LISTS; i++) {
        ret[i] = slice_of(w->blob.ptr + start[i], start[i + 1] - start[i]);
    }
    w->blob.len = 0;
    return !s.failed;
}

/* Returns the findings of this process.  They point to name. */
static struct finding_list
findings_decide(struct worker *w, char name[CLUSTER_NAME_MAX])
{
    const struct node *n = w->node;
    const struct view *v = w->view;
    struct finding_list l = { .node = SLICE(""), .is_gateway = settings_is_gateway(n->settings) };
    struct slice list[SERVER_LISTS];

    if (v != NULL && v->self != VIEW_NO_NODE) {
        l.node = slice_of(name, strlen(cluster_member_name(&v->node[v->self].info, name)));
        (void)age_of(w, &n->findings->ring, v->ring_digest);
    }
    l.is_partial = !lists_make(w, list);
    if (!l.is_partial) {
        server_rules_apply(&l, list);
        counters_check(&l, w, list[SERVER_LIST_NODE]);
        setup_findings_add(&l, w, n->findings->first_limit);
        region_findings_add(&l, w);
        start_findings_add(&l, w);
        udp_check(&l, w);
        lockouts_check(&l, w);
        finding_list_add_if(&l, FINDING_joining, v == NULL && settings_has_cluster(n->settings));
        for (unsigned id = 0; id < FINDINGS; id++) {
            finding_list_add_if(&l, (enum finding_id)id, n->findings->is_set[id]);
        }
        patience_apply(&l, n->findings, w->now);
    }
    return l;
}

/* -- gateways ---------------------------------------------------------------------------------- */

/* Returns false unless the finding fits, and leaves so many bytes free. */
static bool
report_add(struct app_findings *report, const struct finding *f, struct buf *rows, size_t reserve)
{
    rows->len = 0;
    if (!finding_text_write(f, report->len, rows) ||
        report->len + rows->len + reserve > sizeof report->rows) {
        return false;
    }
    memcpy(report->rows + report->len, rows->ptr, rows->len);
    report->len += (uint16_t)rows->len;
    return true;
}

/* Sets what this gateway reports: as many of its findings as fit, the worst first. */
static void
report_set(struct worker *w, const struct finding_list *l)
{
    struct app_findings report = { .len = 0 };
    struct finding_list rest = { .is_gateway = true };

    report.len = (uint16_t)snprintf(report.rows, sizeof report.rows, "STAT guards %u\r\n",
                                    settings_guards(w->node->settings));
    for (size_t i = 0; i < l->count; i++) {
        const struct finding *f = &l->row[i];

        rest.is_partial |= f->is_of_gateway && finding_table[f->id].source == FINDING_OWN &&
                           !report_add(&report, f, &w->blob, UNKNOWN_BYTES) &&
                           f->level < FINDING_NOTE;
    }
    if (finding_list_finish(&rest) && rest.count > 0) {
        (void)report_add(&report, rest.row, &w->blob, 0);
    }
    finding_list_fini(&rest);
    app_stats_set_findings(w->node->apps, &report);
}

/* A tenant's gateway may lie. It reports only on itself, and cannot make the cluster critical. */
static bool
tenant_may_report(const char *tenant, struct finding *f)
{
    const struct finding_row *row = &finding_table[f->id];

    f->level = f->level < FINDING_WARNING ? FINDING_WARNING : f->level;
    return f->id != FINDINGS && row->source == FINDING_OWN &&
           ((row->flags & FINDING_IS_PRIVATE) == 0 || strcmp(f->subject, tenant) == 0);
}

static void
gateways_add(struct finding_list *l, const struct worker *w)
{
    const struct finding_list self = *l;
    struct gateway_row g;

    l->is_gateway = true;
    for (size_t at = 0; gateway_table_next(w->node->gateways, &at, &g);) {
        struct slice release = slice_of(g.report.release, strlen(g.report.release));
        struct slice rest = slice_of(g.findings.rows, g.findings.len);
        usec_t silence = w->now - g.heard;
        char time[DURATION_MAX];

        l->node = slice_of(g.report.name, strlen(g.report.name));
        if (silence > GATEWAY_TABLE_SILENT) {
            finding_list_add(l, FINDING_gateway_silent, (uint64_t)silence, "%s",
                             duration_of_seconds((double)silence / USEC_PER_SEC, time));
        } else if (member_list_release(release) < MEMBER_LIST_FINDINGS) {
            finding_list_add_if(l, FINDING_older_release, true);
            finding_list_add_if(l, FINDING_gateway_unrestricted, g.is_unrestricted);
        }
        for (struct finding f; finding_text_read(&rest, &f);) {
            if (g.tenant[0] == '\0' || tenant_may_report(g.tenant, &f)) {
                finding_list_adopt(l, &f);
            }
        }
    }
    l->node = self.node;
    l->is_gateway = self.is_gateway;
}

/* -- outputs ----------------------------------------------------------------------------------- */

void
own_findings_review(struct worker *w, void (*log)(const char *text))
{
    struct own_findings *o = w->node->findings;
    char name[CLUSTER_NAME_MAX];
    char text[FINDING_TEXT_MAX];
    struct finding_list l = findings_decide(w, name);
    bool has_changed = finding_list_finish(&l) && l.count != o->reviewed_count;

    if (l.is_gateway) {
        report_set(w, &l);
    }
    for (size_t i = 0; i < l.count; i++) {
        uint64_t identity = identity_of(&l.row[i]);
        bool is_new = true;

        for (size_t k = 0; k < o->reviewed_count; k++) {
            is_new &= o->reviewed[k] != identity;
        }
        has_changed |= is_new;
        if (is_new && (finding_table[l.row[i].id].flags & FINDING_IS_LOGGED) != 0) {
            l.row[i].count = 0; /* its own log need not name the process */
            log(finding_text_line(&l.row[i], text));
        }
    }
    for (o->reviewed_count = 0; o->reviewed_count < l.count; o->reviewed_count++) {
        o->reviewed[o->reviewed_count] = identity_of(&l.row[o->reviewed_count]);
    }
    if (l.is_gateway && has_changed && w->peers != NULL) {
        link_gateway_report_soon(w->peers);
    }
    finding_list_fini(&l);
}

/* Removes what the client may not know. */
static void
secrets_hide(struct finding_list *l, const struct stats_sink *s)
{
    const struct tenant *t = s->tenant;

    for (size_t i = l->count; i-- > 0;) {
        struct finding *f = &l->row[i];

        if (!s->worker->node->settings->admin.dump_enabled) {
            f->prefix[0] = '\0';
        }
        if (t != NULL && f->id == FINDING_disk_failed) { /* the remedy has a path */
            strcpy(f->remedy, "the log there says why");
        }
        if (t != NULL && f->id == FINDING_disk_slow) { /* likewise */
            strcpy(f->remedy, "write less, or ask the operator for a faster disk");
        }
        if (t != NULL && (finding_table[f->id].flags & FINDING_IS_PRIVATE) != 0 &&
            (f->subject[0] == '\0' ||
             (!slice_is(t->login, f->subject) && !slice_is(t->forced, f->subject)))) {
            finding_list_remove(l, i);
        }
    }
}

void
own_findings_emit(struct stats_sink *s)
{
    struct worker *w = s->worker;
    const struct settings *set = w->node->settings;
    bool is_member = w->view != NULL && !w->view->is_gateway;
    char name[CLUSTER_NAME_MAX];
    char level[16];
    struct finding_list l = findings_decide(w, name);

    (void)settings_print(set, &setting_table[SETTING_write_level], level, sizeof level);
    gateways_add(&l, w);
    secrets_hide(&l, s);
    s->failed = !finding_list_finish(&l);
#define STATS_ROWS ROWS_OF_FINDINGS
#include "node/stats/stats_rows.def"
    for (size_t i = 0; !s->failed && i < l.count; i++) {
        s->failed = !finding_text_write(&l.row[i], i, &w->blob);
    }
    finding_list_fini(&l);
}
