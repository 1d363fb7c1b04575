#include "node/stats/start_findings.h"
#include "cluster/view.h"
#include "encoding/duration.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#include <stdio.h>

#define LIMIT_MAX (DURATION_MAX + 16)

static const char *
limit_print(usec_t until, usec_t now, char out[LIMIT_MAX])
{
    usec_t seconds = (until - now) / USEC_PER_SEC + 1;
    char time[DURATION_MAX];

    snprintf(out, LIMIT_MAX, ", for at most %s", duration_of_seconds((double)seconds, time));
    return until > now ? out : "";
}

/* Returns a bit for each level in use with hidden records. */
static unsigned
hidden_levels(const struct worker *w)
{
    unsigned levels = 0;

    for (unsigned i = 0; i < START_TIERS * START_LEVELS; i++) {
        if (w->view->restored.worth[i / START_LEVELS][i % START_LEVELS] == START_HIDDEN) {
            levels |= 1U << i % START_LEVELS;
        }
    }
    return levels & write_level_set(w->node->settings);
}

void
start_findings_add(struct finding_list *l, const struct worker *w)
{
    static const char *const words[] = {
        "",
        "level one",
        "level all",
        "one and all",
        "level quorum",
        "one and quorum",
        "all and quorum",
        "every level",
    };
    const struct view *v = w->view;
    char name[CLUSTER_NAME_MAX], limit[LIMIT_MAX];
    bool any_serves = false;

    if (v == NULL || v->saved == NULL || v->restored.awaited == 0) {
        return;
    }
    const struct view_restored *r = &v->restored;
    unsigned levels = hidden_levels(w);

    (void)view_name(view_find_node(v, r->awaited) ? v : v->saved, r->awaited, name);
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        any_serves |= n->serving && n->state < MEMBER_DEAD && n->info.phase != PHASE_JOINING &&
                      n->info.weight > 0;
    }
    if (!any_serves && r->is_open && v->node[v->self].info.phase < PHASE_UP) {
        finding_list_add(l, FINDING_behind, 0, "%s\t%s", name,
                         limit_print(r->serves_by, w->now, limit));
    } else if (levels != 0 && store_unverified(w->node->store) > 0) {
        finding_list_add(l, FINDING_hidden, levels, "%s\t%s\t%s", words[levels], name,
                         r->hidden_until == INT64_MAX
                             ? ", replaced or forgotten"
                             : limit_print(r->hidden_until, w->now, limit));
    }
}
