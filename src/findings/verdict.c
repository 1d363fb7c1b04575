#include "findings/verdict.h"
#include "encoding/stat_lists.h"
#include "encoding/stat_rows.h"
#include "findings/finding_text.h"
#include "findings/server_rules.h"
#include "findings/usage_rules.h"

#define MEMORY_SPREAD 1.5 /* tolerated ratio between two nodes' memory per weight */
/* An older release does not tell how long a condition has lasted.  One that needs at most these
 * seconds counts at once, and the others never. */
#define OLDER_SECONDS 15U

/* A server counts a list that it lacks as an error of an application. */
#define LISTS_1 "stats,stats cluster,stats settings all,stats metrics,stats persist"
#define LISTS_3 LISTS_1 ",stats flash"
#define LISTS_4 LISTS_3 ",stats apps,stats gateways,stats pools,stats prefixes"
#define LISTS_5 "stats findings,stats pools,stats prefixes"

const char *
verdict_commands_of(struct slice release)
{
    static const char *const lists[] = { LISTS_1, LISTS_1, LISTS_3, LISTS_4, LISTS_5 };

    return lists[member_list_release(release) - 1];
}

const char *
verdict_commands(const struct listed_member *m)
{
    return m->rows.len > 0 ? verdict_commands_of(member_list_value(m, "magpie_version")) : LISTS_5;
}

/* -- the findings of one server ---------------------------------------------------------------- */

static void
finding_take(struct finding_list *l, struct finding *f, bool takes_view)
{
    bool is_of_view = finding_table[f->id].source == FINDING_VIEW;

    if (is_of_view && !takes_view) {
        return;
    }
    if (f->count > 0 && (is_of_view || f->is_of_gateway)) {
        finding_list_repeat(l, f);
    } else {
        l->is_gateway = f->is_of_gateway;
        finding_list_adopt(l, f);
        l->is_gateway = false;
    }
}

static void
older_judge(struct finding_list *l, const struct buf *rows, bool takes_view)
{
    const struct slice list[SERVER_LISTS] = {
        [SERVER_LIST_CLUSTER] = stat_lists_find(rows, "stats cluster"),
        [SERVER_LIST_SETTINGS] = stat_lists_find(rows, "stats settings all"),
        [SERVER_LIST_METRICS] = stat_lists_find(rows, "stats metrics"),
        [SERVER_LIST_PERSIST] = stat_lists_find(rows, "stats persist"),
        [SERVER_LIST_FLASH] = stat_lists_find(rows, "stats flash"),
        [SERVER_LIST_APPS] = stat_lists_find(rows, "stats apps"),
        [SERVER_LIST_POOLS] = stat_lists_find(rows, "stats pools"),
    };
    struct slice gateways = stat_lists_find(rows, "stats gateways");
    struct finding_list own = { .node = l->node };
    struct listed_member gateway;

    own.is_gateway = stat_rows_says(list[SERVER_LIST_CLUSTER], "gateway", "yes");
    server_rules_apply(&own, list);
    finding_list_add_if(&own, FINDING_older_release,
                        !stat_rows_says(list[SERVER_LIST_CLUSTER], "cluster", "yes"));
    own.is_gateway = true;
    while (member_list_next(&gateways, &gateway)) {
        own.node = gateway.name;
        finding_list_add_if(&own, FINDING_gateway_unrestricted,
                            slice_is(member_list_value(&gateway, "unrestricted"), "yes"));
    }
    for (size_t i = 0; i < own.count; i++) {
        if (finding_table[own.row[i].id].seconds <= OLDER_SECONDS) {
            finding_take(l, &own.row[i], takes_view);
        }
    }
    l->is_partial |= own.is_partial;
    l->lacks_notes |= own.lacks_notes;
    finding_list_fini(&own);
}

/* -- comparisons ------------------------------------------------------------------------------- */

/* Rings differ for a moment with every change, so only those that have stayed are compared. */
static void
ring_compare(struct verdict *v, struct slice head)
{
    struct slice ring = stat_rows_find(head, "ring_digest");

    if (stat_rows_number(head, "ring_seconds") < finding_table[FINDING_rings_differ].seconds) {
        return;
    }
    if (v->ring.len == 0) {
        v->ring = ring;
        v->ring_node = v->list.node;
    } else if (!slice_eq(ring, v->ring)) {
        finding_list_add(&v->list, FINDING_rings_differ, 0, "%.*s", FINDING_LIST_ARG(v->ring_node));
    }
}

static void
usage_add(struct verdict *v, const struct listed_member *m, const struct buf *rows)
{
    struct slice all = slice_of(rows->ptr, rows->len);
    struct slice pools = stat_lists_find(rows, "stats pools");
    double weight = stat_rows_real(member_list_value(m, "weight"));
    double bytes = stat_rows_number(all, "limit_maxbytes");

    v->prefixes.stripped = v->stripped; /* a line of pools_file needs the whole prefix */
    v->has_gap |=
        pool_sum_add(&v->pools, pools) != ERR_OK ||
        prefix_report_add(&v->prefixes, stat_lists_find(rows, "stats prefixes")) != ERR_OK;
    v->has_safe_level |=
        server_rules_uses_level(all, pools, "all") || server_rules_uses_level(all, pools, "quorum");
    if (weight > 0 && bytes > 0 && !stat_rows_says(all, "flash", "yes")) {
        struct verdict_memory own = { m->name, bytes / weight };

        v->least =
            v->least.per_weight > 0 && v->least.per_weight <= own.per_weight ? v->least : own;
        v->most = v->most.per_weight >= own.per_weight ? v->most : own;
    }
}

void
verdict_add(struct verdict *v, const struct listed_member *m, const struct buf *rows,
            const char *error)
{
    struct slice head = member_list_head(v->cluster);
    struct slice found = stat_lists_find(rows, "stats findings");
    bool is_member = m->rows.len > 0;
    bool asks_gateway = stat_rows_says(head, "gateway", "yes");
    bool takes_view = !is_member || slice_eq(m->id, stat_rows_find(head, "self")) ||
                      (asks_gateway && !v->has_view);
    bool is_older = stat_lists_find(rows, "stats metrics").len > 0;
    struct finding f;

    v->list.node = m->name;
    if (error != NULL || (!is_older && stat_rows_find(found, "findings").len == 0)) {
        finding_list_add(&v->list, FINDING_not_checked, 0, "%.*s\t%s", FINDING_LIST_ARG(m->name),
                         error ? error : "unknown reply");
        v->has_gap = true;
        return;
    }
    v->has_view |= is_member && takes_view;
    if (is_older) {
        older_judge(&v->list, rows, takes_view);
    }
    ring_compare(v, found);
    while (finding_text_read(&found, &f)) {
        finding_take(&v->list, &f, takes_view);
    }
    if (is_member ? !member_list_is_witness(m) : !asks_gateway) {
        usage_add(v, m, rows);
    }
}

bool
verdict_finish(struct verdict *v)
{
    struct finding_list *l = &v->list;

    l->node = SLICE("");
    finding_list_add_if(l, FINDING_unconfirmed,
                        v->has_view && slice_is(member_list_sync_status(v->cluster), "no"));
    if (v->has_safe_level && stat_rows_number(v->cluster, "replicas") > 1 &&
        v->most.per_weight > MEMORY_SPREAD * v->least.per_weight) {
        finding_list_add(l, FINDING_memory_uneven, 0, "%.*s\t%.*s", FINDING_LIST_ARG(v->least.node),
                         FINDING_LIST_ARG(v->most.node));
    }
    l->is_partial |= !prefix_report_finish(&v->prefixes);
    if (!v->has_gap && stat_rows_number(v->cluster, "dead") < 1) {
        usage_rules_apply_prefixes(l, &v->prefixes, &v->pools);
        if (v->pools.nodes > 1) {
            usage_rules_apply_pools(l, &v->pools);
        }
    }
    return finding_list_finish(l);
}

void
verdict_fini(struct verdict *v)
{
    finding_list_fini(&v->list);
    pool_sum_fini(&v->pools);
    prefix_report_fini(&v->prefixes);
}
