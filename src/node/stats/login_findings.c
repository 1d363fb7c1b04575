#include "node/stats/login_findings.h"
#include "node/auth/auth.h"
#include "node/core/node.h"
#include "node/core/tenant.h"
#include "settings/login_names.h"

static void
users_check(struct finding_list *l, const struct node *n, bool names_operators)
{
    struct slice rest = login_names_text(auth_users(n->auth));
    struct login_name user;

    while (login_names_take_listed(&rest, &user)) {
        if (login_names_list_has(rest.ptr, user.name)) {
            continue; /* it has a further password */
        }
        enum tenant_state state = tenant_state_of(n, user.name, SLICE(""));

        if (state == TENANT_UNNAMED || (state == TENANT_NONE && names_operators)) {
            finding_list_add(
                l, state == TENANT_NONE ? FINDING_login_unrestricted : FINDING_login_without_rights,
                0, "%.*s", FINDING_LIST_ARG(user.name));
        }
    }
}

static void
tenants_check(struct finding_list *l, const struct node *n, const struct node_rights_table *t)
{
    bool is_disputed = t->is_revoked;

    for (unsigned i = 0; i <= RIGHTS_NEWS_ASKED; i++) {
        is_disputed |= t->asked[i] != NULL;
    }
    for (unsigned i = 0; is_disputed && i < t->in_force->tenant_count; i++) {
        if (tenant_is_narrowed(n, t->in_force->tenant[i].name)) {
            finding_list_add(l, FINDING_tenant_narrowed, 0, "%.*s",
                             FINDING_LIST_ARG(t->in_force->tenant[i].name));
        }
    }
}

void
login_findings_add(struct finding_list *l, const struct node *n)
{
    const struct node_rights_table *t = node_rights_table(n);
    struct slice forced = tenant_of_gateway(n), operators = login_names_text(t->operators);
    struct login_name name;

    if (forced.len > 0 && tenant_state_of(n, SLICE(""), forced) == TENANT_UNNAMED) {
        finding_list_add(l, FINDING_tenant_unnamed, 0, "%.*s", FINDING_LIST_ARG(forced));
    }
    if (t->in_force != NULL && !l->is_gateway) {
        tenants_check(l, n, t);
    }
    if (n->auth == NULL || t->names == NULL || !t->knows_pools) {
        return;
    }
    bool is_closed = strncmp(t->names, LOGIN_NAMES_CLOSED, strlen(LOGIN_NAMES_CLOSED)) == 0;
    bool is_open = !is_closed && forced.len == 0;

    finding_list_add_if(l, FINDING_operators_missing, is_closed && t->operators == NULL);
    if (is_open && auth_users(n->auth) == NULL) {
        finding_list_add(l, FINDING_login_unrestricted, 0, "of any other SASL user");
    }
    users_check(l, n, is_open);
    while (login_names_take_listed(&operators, &name)) {
        if (auth_has_removed(n->auth, name.name)) {
            finding_list_add(l, FINDING_operator_unknown, 0, "%.*s", FINDING_LIST_ARG(name.name));
        }
    }
}
