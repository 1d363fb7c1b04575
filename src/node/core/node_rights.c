#include "node/core/node_rights.h"
#include "base/intern.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "node/core/node_pools_table.h"
#include "settings/login_names.h"
#include "types/member_level.h"
#include "types/region.h"

#include <stdlib.h>

static const struct node_rights_table grants_nothing;

/* -- known names ------------------------------------------------------------------------------- */

static bool
tenants_add(struct buf *lines, enum login_mark mark, const struct pools *p)
{
    bool ok = true;

    for (unsigned i = 0; ok && p != NULL && i < p->tenant_count; i++) {
        ok = login_names_add(lines, mark, p->tenant[i].name);
    }
    return ok && (p == NULL || !p->has_regions || login_names_add(lines, mark, p->region.name));
}

/* If no live member has the setting, those names count that all have had in theirs. */
static bool
operators_add(struct buf *lines, const struct node_rights_table *t)
{
    struct slice list = login_names_text(t->operators), known = login_names_text(t->names);
    bool ok = login_names_add(lines, LOGIN_OPERATOR, SLICE(""));
    struct login_name n;

    while (ok && login_names_take_listed(&list, &n)) {
        ok = login_names_add(lines, LOGIN_OPERATOR, n.name);
    }
    while (ok && login_names_take(&known, &n)) {
        if (n.mark == LOGIN_OPERATOR && !login_names_list_has(t->operators, n.name)) {
            ok = login_names_add(lines, LOGIN_LIMITED, n.name);
        }
    }
    return ok;
}

/* Adds what the rest of the table says to its names. */
static bool
names_extend(struct node_rights_table *t)
{
    struct buf lines = { 0 };
    bool is_agreed = t->knows_pools && !t->is_isolated;
    bool ok = tenants_add(&lines, is_agreed ? LOGIN_TENANT : LOGIN_LIMITED, t->in_force) &&
              tenants_add(&lines, LOGIN_LIMITED, t->own) &&
              (!t->is_region || login_names_add(&lines, LOGIN_TENANT, SLICE(REGION_LOGIN))) &&
              (t->operators == NULL || operators_add(&lines, t));

    for (unsigned i = 0; ok && i <= RIGHTS_NEWS_ASKED; i++) {
        ok = tenants_add(&lines, LOGIN_LIMITED, t->asked[i]);
    }
    ok = ok && (lines.len == 0 || login_names_merge(&t->names, slice_of(lines.ptr, lines.len)));
    buf_free(&lines);
    return ok;
}

/* -- the table --------------------------------------------------------------------------------- */

/* Write levels move no key from one tenant to another, so they are left out. */
static const struct node_pools_table *
asked_get(struct node *n, const char *text)
{
    static const struct node_pools_table none;

    return text[0] == RIGHTS_NEWS_LIST
               ? &none
               : node_pools_table_get(&n->pools.tables, n->settings,
                                      &(struct cluster_config){ .pools = text });
}

static bool
table_fill(struct node *n, struct node_rights_table *t)
{
    const struct settings *s = n->settings;
    const struct node_rights *r = &n->rights;
    const char *own = n->config.asked.pools;
    char list[1 + SETTINGS_TEXT_MAX] = { RIGHTS_NEWS_LIST }, path[SETTINGS_TEXT_MAX];
    bool has_list = settings_text(s, SETTING_operators, list + 1)[0] != '\0';

    *t = (struct node_rights_table){
        .in_force = settings_pools(s),
        .own = n->pools.asked,
        .names = r->names,
        .operators = has_list ? intern_text(login_names_text(list)) : NULL,
        .knows_pools = r->knows_pools || !settings_has_cluster(s),
        .is_revoked = r->is_revoked,
        .lacks_list = r->lacks_list,
        .is_region = SETTINGS_LIVE(s->cluster.region[0]) != '\0',
        .is_filled = true,
    };
    t->is_isolated = r->is_isolated && settings_text(s, SETTING_pools_file, path)[0] != '\0' &&
                     (t->own == NULL || t->own->tenant_count > 0);
    if (own != NULL && own != s->pools_text && settings_holds_keys(s)) {
        t->asked[RIGHTS_NEWS_ASKED] = t->own; /* before any view has it */
    }
    for (unsigned i = 0; i < r->news.count; i++) {
        const char *text = r->news.asked[i].text;
        const struct node_pools_table *asked = asked_get(n, text);

        if (asked == NULL) {
            return false;
        }
        t->asked[i] = asked->pools;
        t->lists[i] = text[0] == RIGHTS_NEWS_LIST ? text : NULL;
    }
    return !has_list || t->operators != NULL;
}

static bool
tables_agree(const struct node_rights_table *a, const struct node_rights_table *b)
{
    return a->in_force == b->in_force && a->own == b->own && a->names == b->names &&
           a->operators == b->operators && a->knows_pools == b->knows_pools &&
           a->is_isolated == b->is_isolated && a->is_revoked == b->is_revoked &&
           a->lacks_list == b->lacks_list && a->is_region == b->is_region &&
           memcmp((const void *)a->lists, (const void *)b->lists, sizeof a->lists) == 0 &&
           memcmp((const void *)a->asked, (const void *)b->asked, sizeof a->asked) == 0;
}

/* Returns the node's copy of the table, or NULL if out of memory. */
static const struct node_rights_table *
table_keep(struct node_rights *r, const struct node_rights_table *wanted)
{
    struct node_rights_table *t = r->tables;

    while (t != NULL && !tables_agree(t, wanted)) {
        t = t->next;
    }
    if (t == NULL && (t = malloc(sizeof *t)) != NULL) {
        *t = *wanted;
        t->next = r->tables;
        r->tables = t;
    }
    return t;
}

void
node_rights_update_locked(struct node *n)
{
    struct node_rights *r = &n->rights;
    const struct node_rights_table *kept = NULL, *before = r->table;
    struct node_rights_table t;
    char operators[SETTINGS_TEXT_MAX];

    if (table_fill(n, &t) && ((before != NULL && tables_agree(before, &t)) || names_extend(&t))) {
        r->names = t.names;
        kept = table_keep(r, &t);
    }
    r->table = kept != NULL ? kept : &grants_nothing;
    r->needs_users = r->had_logins && SETTINGS_LIVE(n->settings->auth.require_login) &&
                     settings_text(n->settings, SETTING_operators, operators)[0] != '\0';
}

static void
names_merge_locked(struct node_rights *r, struct slice names)
{
    if (names.len > 0 && !slice_eq(names, login_names_text(r->names)) &&
        !login_names_merge(&r->names, names)) {
        r->names = LOGIN_NAMES_CLOSED;
    }
}

void
node_rights_learn(struct node *n, struct slice names)
{
    spin_lock(&n->config.lock);
    names_merge_locked(&n->rights, names);
    node_rights_update_locked(n);
    spin_unlock(&n->config.lock);
}

void
node_rights_recall_logins(struct node *n)
{
    spin_lock(&n->config.lock);
    n->rights.had_logins = true;
    node_rights_update_locked(n);
    spin_unlock(&n->config.lock);
}

/* -- views ------------------------------------------------------------------------------------- */

/* True if the view has the cluster's pools, or an older release keeps them from being known. */
static bool
view_settles_pools(const struct view *v)
{
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->in_ring && n->state < MEMBER_DEAD && !member_can(&n->info, CAN_POOLS)) {
            return true;
        }
    }
    return (view_is_serving(v) && (!v->is_gateway || v->terms.rules == 0)) ||
           (cluster_config_is_known(&v->config.values) &&
            cluster_config_rules_digest(&v->config.values) == v->terms.rules);
}

static void
members_note(struct node_rights *r, const struct view *v)
{
    unsigned live = 0, without_pools = 0;
    bool has_others = false;

    r->lacks_list = false;
    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->state < MEMBER_DEAD && n->info.weight > 0) {
            live++;
            has_others |= n - v->node != v->self;
            without_pools +=
                cluster_config_is_known(&n->info.asks) && n->info.asks.of[CLUSTER_SET_POOLS] == 0;
            r->lacks_list |= n->info.operators == 0;
        }
    }
    r->is_revoked = live > 0 && without_pools == live;
    /* That login could make the node a cluster of its own, in which it has all rights. */
    bool is_set_apart = r->is_isolated && r->is_repaired && !has_others;

    r->is_isolated = is_set_apart || (v->self != VIEW_NO_NODE &&
                                      cluster_member_is_isolated(&v->node[v->self].info));
}

void
node_rights_prepare(struct node *n, const struct view *v)
{
    for (unsigned i = 0; i < v->rights.count; i++) {
        (void)asked_get(n, v->rights.asked[i].text);
    }
}

void
node_rights_follow(struct node *n, const struct view *v)
{
    struct node_rights *r = &n->rights;

    if (v->number <= r->view) {
        return;
    }
    spin_lock(&n->config.lock);
    if (v->number > r->view) {
        if (v->rights.names != r->news.names) {
            names_merge_locked(r, login_names_text(v->rights.names));
        }
        r->news = v->rights;
        r->knows_pools = r->knows_pools || view_settles_pools(v);
        members_note(r, v);
        node_rights_update_locked(n);
        r->view = v->number;
    }
    spin_unlock(&n->config.lock);
}

void
node_rights_fini(struct node *n)
{
    for (struct node_rights_table *t; (t = n->rights.tables) != NULL; free(t)) {
        n->rights.tables = t->next;
    }
}
