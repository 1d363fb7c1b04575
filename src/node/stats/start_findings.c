#include "node/stats/start_findings.h"
#include "cluster/view.h"
#include "encoding/duration.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#include <stdio.h>

#define LIMIT_MAX  (DURATION_MAX + 16)
#define NAME_SHOWN 64 /* bytes: the text of a finding is limited */
#define NAMES_MAX  (VIEW_AWAITED_NAMED * (NAME_SHOWN + 8) + 24)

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

/* Prints "a", "a and b", or "a, b, c and 2 more". */
static void
awaited_print(const struct view *v, char out[NAMES_MAX])
{
    const struct view_awaited *a = &v->restored.awaited;
    char name[CLUSTER_NAME_MAX];
    size_t len = 0;

    for (unsigned i = 0; i < a->count && i < VIEW_AWAITED_NAMED; i++) {
        const char *before = i + 1 == a->count ? " and " : ", ";

        (void)view_name(view_find_node(v, a->id[i]) ? v : v->saved, a->id[i], name);
        len += (size_t)snprintf(out + len, NAMES_MAX - len, "%s%.*s%s", i > 0 ? before : "",
                                NAME_SHOWN, name, strlen(name) > NAME_SHOWN ? "..." : "");
    }
    if (a->count > VIEW_AWAITED_NAMED) {
        snprintf(out + len, NAMES_MAX - len, " and %u more",
                 (unsigned)a->count - VIEW_AWAITED_NAMED);
    }
}

static void
hidden_add(struct finding_list *l, const struct worker *w, unsigned levels, usec_t until)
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
    char names[NAMES_MAX], limit[LIMIT_MAX];

    if (levels != 0) {
        awaited_print(w->view, names);
        finding_list_add(l, FINDING_hidden, w->view->restored.awaited.count, "%s\t%s %s\t%s",
                         words[levels], names, w->view->restored.awaited.count > 1 ? "are" : "is",
                         until == INT64_MAX ? ", replaced or forgotten"
                                            : limit_print(until, w->now, limit));
    }
}

void
start_findings_add(struct finding_list *l, const struct worker *w)
{
    const struct view *v = w->view;
    char names[NAMES_MAX], limit[LIMIT_MAX];
    bool any_serves = false;

    if (v == NULL || v->saved == NULL || v->restored.awaited.count == 0) {
        return;
    }
    const struct view_restored *r = &v->restored;
    unsigned levels = hidden_levels(w);
    unsigned ends_sooner = r->hidden_until == INT64_MAX ? levels & 1U << WRITE_LEVEL_ONE : 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        any_serves |= n->serving && n->state < MEMBER_DEAD && n->info.phase != PHASE_JOINING &&
                      n->info.weight > 0;
    }
    if (!any_serves && r->is_open && v->node[v->self].info.phase < PHASE_UP) {
        awaited_print(v, names);
        finding_list_add(l, FINDING_behind, 0, "%s\t%s", names,
                         limit_print(r->serves_by, w->now, limit));
    } else if (store_unverified(w->node->store) > 0) {
        hidden_add(l, w, levels & ~ends_sooner, r->hidden_until);
        hidden_add(l, w, ends_sooner, r->one_until);
    }
}
