#include "node/auth/login_check.h"
#include "node/core/conn_table.h"
#include "node/core/tenant.h"
#include "settings/login_names.h"

#include <stdlib.h>

#define OWN_TO_FREE 8 /* so one of several tenants can have 88 % of max_connections */
#define RESERVED    4 /* connections that all tenants together leave to operators */

static void
refusal_note(struct worker *w, const struct conn_addr *from, enum auth_verdict verdict,
             struct slice name)
{
    struct login_state *notes = w->login_state;
    struct login_note *n;

    if (notes->count == LOGIN_NOTES) {
        notes->missed++;
        return;
    }
    notes->has_notes = true;
    n = &notes->note[notes->count++];
    *n = (struct login_note){ .from = *from, .verdict = (uint8_t)verdict };
    if (verdict == AUTH_BAD_PASSWORD) {
        n->name_len = (uint8_t)(name.len < sizeof n->name ? name.len : sizeof n->name);
        memcpy(n->name, name.ptr, n->name_len);
    }
}

const struct conn_addr *
login_address(const struct client *d)
{
    static const struct conn_addr nowhere;

    return d->row ? &d->row->peer : &nowhere;
}

bool
login_set_user(struct client *d, struct slice name)
{
    const struct node *n = d->worker->node;
    struct slice forced = tenant_of_gateway(n);
    struct tenant *tenant = NULL;

    if (name.len + forced.len > 0 && (tenant = tenant_new(n, name, forced)) == NULL) {
        return false;
    }
    (void)tenant_follow(tenant);
    if (d->row && (tenant || d->tenant)) {
        conn_table_set_user(n->conns, d->row, name.len > 0 ? name : forced);
    }
    free(d->tenant);
    d->tenant = tenant;
    d->is_logged_in = name.len > 0;
    return true;
}

enum reply_code
login_check(struct client *d, struct slice name, struct slice password)
{
    struct worker *w = d->worker;
    int64_t per_minute = SETTINGS_LIVE(w->node->settings->auth.failed_logins);
    enum auth_verdict verdict =
        auth_check(w->node->auth, login_address(d), per_minute, name, password, w->now);

    return login_conclude(d, verdict, name);
}

/* The kinds of clients that can connect here, besides one login. */
struct other_users {
    bool has_tenant;
    bool has_operator;
};

static struct other_users
other_users_find(const struct node *n, struct slice name)
{
    const struct node_rights_table *t = node_rights_table(n);
    struct slice rest = login_names_text(auth_users(n->auth));
    struct other_users ret = { .has_operator = !node_requires_login(n) };
    struct login_name user;

    if (auth_get_lookup(n->auth) != NULL) { /* an external database does not list its users */
        const struct pools *p = t->in_force != NULL ? t->in_force : t->own;

        return (struct other_users){ p != NULL && p->tenant_count > 1, true };
    }
    while (!(ret.has_tenant && ret.has_operator) && login_names_take_listed(&rest, &user)) {
        if (slice_eq(user.name, name)) {
            continue;
        }
        if (tenant_may_be_operator(n, user.name, SLICE(""))) {
            ret.has_operator = true;
        } else if (!ret.has_tenant) {
            enum tenant_state state = tenant_state_of(n, user.name, SLICE(""));

            ret.has_tenant = state == TENANT_NAMED ||
                             (state == TENANT_EARLY && pools_find_tenant(t->own, user.name));
        }
    }
    return ret;
}

/* Counts the connection that logs in as free. */
static int64_t
free_connections(const struct node *n, int64_t limit)
{
    int64_t free = limit - metric_get(&n->shared, M_CURR_CONNS) + 1;

    for (unsigned i = 0; i < n->worker_count; i++) {
        free -= metric_get(&n->workers[i]->metrics, M_CURR_CONNS);
    }
    return free;
}

/* True if a tenant must leave the free connections to other users. Tenants share them by the
 * dynamic threshold of Choudhury and Hahne (1998), by which some stay free. */
static bool
has_too_many(const struct node *n, struct slice name)
{
    int64_t limit = SETTINGS_LIVE(n->settings->net.max_connections);
    int64_t reserved = limit / 16 < RESERVED ? limit / 16 : RESERVED;
    int64_t free = free_connections(n, limit);
    int64_t own = conn_table_count_user(n->conns, name);

    /* Most logins end here, before the search through all users. */
    if (own < OWN_TO_FREE * (free - reserved) ||
        tenant_may_be_operator(n, name, tenant_of_gateway(n))) {
        return false;
    }
    struct other_users others = other_users_find(n, name);

    free -= others.has_operator ? reserved : 0;
    return others.has_tenant ? own >= OWN_TO_FREE * free : others.has_operator && free <= 0;
}

enum reply_code
login_conclude(struct client *d, enum auth_verdict verdict, struct slice name)
{
    struct worker *w = d->worker;

    if (verdict == AUTH_PENDING) {
        w->login_state->put_off = true;
        return RPL_NOTHING;
    }
    metric_add(&w->metrics, M_AUTH_CMDS, 1);
    if (verdict == AUTH_OK && has_too_many(w->node, name)) {
        metric_add(&w->metrics, M_REJECTED_CONNS, 1);
        d->closing = true;
        return RPL_LOGIN_FULL;
    }
    if (verdict == AUTH_OK) {
        w->node->has_external_users = auth_get_lookup(w->node->auth) != NULL;
        return name.len > 0 && login_set_user(d, name) ? RPL_OK : RPL_LOGIN_WRONG;
    }
    metric_add(&w->metrics, M_AUTH_ERRORS, 1);
    metric_add(&w->metrics, M_AUTH_UNSEEN, verdict == AUTH_THROTTLED);
    refusal_note(w, login_address(d), verdict, name);
    return verdict == AUTH_THROTTLED ? RPL_LOGIN_LATER : RPL_LOGIN_WRONG;
}
