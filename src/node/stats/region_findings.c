#include "node/stats/region_findings.h"
#include "encoding/duration.h"
#include "node/auth/auth.h"
#include "node/core/regions.h"
#include "node/core/tenant.h"
#include "node/stats/stats.h"
#include "settings/region_list.h"
#include "store/store_replication.h"

#define FAR_BEHIND (60 * USEC_PER_SEC)

static void
row_check(struct finding_list *l, const struct regions_row *row, usec_t clock)
{
    usec_t lag = clock - store_time_of(row->synced_until);
    char time[DURATION_MAX];

    if (row->state <= REGION_REFUSED) {
        enum finding_id id = row->state == REGION_REFUSED       ? FINDING_region_refused
                             : row->state == REGION_UNREACHABLE ? FINDING_region_unreachable
                                                                : FINDING_region_unknown;

        finding_list_add(l, id, 0, "%s\t%s", row->name, row->reason);
    } else if (row->state == REGION_COMPARING &&
               clock - store_time_of(row->received_until) > FAR_BEHIND) {
        finding_list_add(l, FINDING_region_unknown, 0,
                         "%s\tit does not confirm that its changes were sent", row->name);
    } else if (row->state == REGION_COMPARING) {
        finding_list_add(l, FINDING_region_comparing, 100 - row->percent, "%s\t%u %%%s%s",
                         row->name, row->percent, row->reason[0] != '\0' ? ", " : "", row->reason);
    }
    if (row->has_rival) {
        finding_list_add(l, FINDING_region_rival, 0, "%s", row->name);
    }
    if (row->is_full) {
        finding_list_add(l, FINDING_region_behind, UINT32_MAX,
                         "%s\tits queue is full, so a comparison will follow", row->name);
    } else if (row->state == REGION_BEHIND && row->synced_until != 0 && lag > FAR_BEHIND) {
        finding_list_add(l, FINDING_region_behind, (uint64_t)(lag / USEC_PER_SEC), "%s\t%s",
                         row->name, duration_of_seconds((double)lag / USEC_PER_SEC, time));
    }
}

/* These have cost keys in all regions. */
static void
notices_check(struct finding_list *l, const struct regions_row *row)
{
    if (row->notices >> REGION_NOTICE_CUT & 1) {
        finding_list_add(l, FINDING_region_lost_changes, 0, "%s", row->name);
    } else if (row->notices >> REGION_NOTICE_EMPTY & 1) {
        finding_list_add(l, FINDING_region_started_empty, 0, "%s", row->name);
    }
    if (row->notices >> REGION_NOTICE_CROWDED & 1) {
        finding_list_add(l, FINDING_region_crowded, 0, "%s", row->name);
    }
}

/* True if a flush elsewhere ends this region's sessions, and no operator has asked for that. */
static bool
sessions_follow_flushes(const struct node *n)
{
    const struct pools *p = settings_pools(n->settings);
    bool follow = false;

    for (unsigned id = 0; p != NULL && id < p->id_count; id++) {
        follow |=
            p->pool[id].regions == POOL_REGIONS_WRITES && regions_take_flushes(n, &p->pool[id]);
    }
    return follow && n->settings->given[SETTING_region_flush] == SETTINGS_FROM_DEFAULT;
}

void
region_findings_add(struct finding_list *l, const struct worker *w)
{
    struct node *n = w->node;
    bool travels = regions_travel(n);
    bool is_set = region_list_is_set(n->settings);
    struct regions_row row[REGIONS_MAX];
    unsigned count = stats_regions_rows(n, row);

    for (unsigned i = 1; i < count; i++) {
        row_check(l, &row[i], store_time_of(store_version_at(n->store, w->now)));
    }
    for (unsigned i = 0; i < count; i++) {
        notices_check(l, &row[i]);
    }
    finding_list_add_if(l, FINDING_region_flushed,
                        count > 0 && (row[0].notices >> REGION_NOTICE_FLUSHED & 1));
    finding_list_add_if(l, FINDING_regions_unset,
                        travels && !is_set && settings_holds_keys(n->settings));
    finding_list_add_if(l, FINDING_foreign_flushes, count > 1 && sessions_follow_flushes(n));
    finding_list_add_if(l, FINDING_regions_unused, is_set && !travels);
    /* Other regions use neither a witness nor a tenant's gateway. */
    finding_list_add_if(l, FINDING_region_login_missing,
                        travels && node_requires_login(n) && !n->settings->cluster.witness &&
                            tenant_of_gateway(n).len == 0 &&
                            auth_has_removed(n->auth, SLICE(REGION_LOGIN)));
}
