#include "node/stats/setup_findings.h"
#include "cluster/agreement.h"
#include "cluster/view.h"
#include "encoding/stat_rows.h"
#include "findings/pools_rules.h"
#include "node/auth/auth.h"
#include "node/core/gateway_table.h"
#include "node/core/tenant.h"
#include "node/flash/flash.h"
#include "settings/login_names.h"
#include "settings/write_level.h"
#include "store/store_pools.h"
#include "types/member_level.h"
#include "types/region.h"

#include <stdio.h>

#define RESERVED_MAX 0.85f /* of a node; the rest is for the hash table, and for other keys */
#define NAMES_BYTES  96U   /* of a list of nodes; two fit into the cause of a finding */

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

/* Names the nodes that ask for one new pools file, and the others.  Returns false if no node does,
 * or all do. */
static bool
dispute_print(const struct view *v, char *out, size_t size)
{
    uint32_t in_force = v->config.values.of[CLUSTER_SET_POOLS], first = in_force;
    char names[2][NAMES_BYTES] = { "", "" }, name[CLUSTER_NAME_MAX];

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        uint32_t asked = n->info.asks.of[CLUSTER_SET_POOLS];

        if (agreement_heeds(n) && cluster_config_is_known(&n->info.asks)) {
            first = first == in_force ? asked : first;
            char *list = names[asked == first && asked != in_force];

            finding_list_append(list, NAMES_BYTES, slice_of(", ", list[0] != '\0' ? 2 : 0));
            finding_list_append(list, NAMES_BYTES,
                                slice_of(name, strlen(cluster_member_name(&n->info, name))));
        }
    }
    if (names[0][0] == '\0' || names[1][0] == '\0') {
        return false;
    }
    snprintf(out, size, "the new pools_file of %s is not on %s", names[1], names[0]);
    return true;
}

/* Reports the tenants that lack rights while the nodes ask for other pools than those in force. */
static void
tenants_check(struct finding_list *l, const struct worker *w, const struct node_rights_table *t)
{
    char cause[2 * NAMES_BYTES + 40] = "the nodes' pools_file is not in force";
    bool is_split = w->view != NULL && dispute_print(w->view, cause, sizeof cause);
    bool is_disputed = t->is_revoked;

    for (unsigned i = 0; i <= RIGHTS_NEWS_ASKED; i++) {
        is_disputed |= t->asked[i] != NULL;
        pools_rules_check_grants(l, t->in_force, is_split ? t->asked[i] : NULL, cause);
    }
    for (unsigned i = 0; is_disputed && t->in_force != NULL && i < t->in_force->tenant_count; i++) {
        struct slice name = t->in_force->tenant[i].name;

        if (tenant_is_narrowed(w->node, name)) {
            bool has_none = tenant_state_of(w->node, SLICE(""), name) == TENANT_UNNAMED;

            finding_list_add(l, FINDING_tenant_narrowed, 0, "%.*s\t%s\t%s", FINDING_LIST_ARG(name),
                             has_none ? " and is refused all keys" : "", cause);
        }
    }
}

/* Reports on a gateway that acts as this tenant. */
static void
gateway_check(struct finding_list *l, const struct node *n, struct slice tenant)
{
    const struct setting *open = settings_find_open_address(n->settings);
    char address[SETTINGS_TEXT_MAX];

    if (tenant_state_of(n, SLICE(""), tenant) == TENANT_UNNAMED) {
        finding_list_add(l, FINDING_tenant_unnamed, 0, "%.*s\t", FINDING_LIST_ARG(tenant));
    } else if (tenant_lacks_prefix(n, tenant, settings_key_prefix(n->settings))) {
        finding_list_add(l, FINDING_tenant_unnamed, 0, "%.*s\t for the gateway's key_prefix",
                         FINDING_LIST_ARG(tenant));
    }
    if (open != NULL && !node_lacks_users(n)) {
        (void)settings_print(n->settings, open, address, sizeof address);
        finding_list_add(l, FINDING_tenant_exposed, 0, "%s = %.100s\t%.*s", open->name,
                         address[0] != '\0' ? address : "*", FINDING_LIST_ARG(tenant));
    }
}

/* Reports logins that may have other rights than the operator intends. */
static void
logins_check(struct finding_list *l, const struct worker *w)
{
    const struct node *n = w->node;
    const struct node_rights_table *t = node_rights_table(n);
    struct slice forced = tenant_of_gateway(n), operators = login_names_text(t->operators);
    struct login_name name;

    if (forced.len > 0) {
        gateway_check(l, n, forced);
    }
    if (!l->is_gateway) {
        tenants_check(l, w, t);
    }
    if (n->auth == NULL || t->names == NULL || !t->knows_pools) {
        return;
    }
    bool is_closed = strncmp(t->names, LOGIN_NAMES_CLOSED, strlen(LOGIN_NAMES_CLOSED)) == 0;
    bool is_open = !is_closed && forced.len == 0;

    /* A gateway for the other regions has no operator's login. */
    finding_list_add_if(l, FINDING_operators_missing,
                        is_closed && t->operators == NULL && !slice_is(forced, REGION_LOGIN));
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

static void
rights_check(struct finding_list *l, const struct worker *w)
{
    const struct node *n = w->node;
    const struct view *v = w->view;
    const struct pools *pools = settings_pools(n->settings);
    bool has_older = gateway_table_sum(n->gateways, w->now).older > 0;

    for (uint16_t i = 0; v != NULL && !v->is_gateway && i < v->count; i++) {
        has_older |= v->node[i].state < MEMBER_DEAD && !member_can(&v->node[i].info, CAN_POOLS);
    }
    finding_list_add_if(l, FINDING_tenants_ignored,
                        has_older && pools != NULL && pools->tenant_count > 0);
    finding_list_add_if(l, l->is_gateway ? FINDING_gateway_unrestricted : FINDING_node_unrestricted,
                        tenant_is_bypassed(n));
    finding_list_add_if(l, FINDING_auth_file_missing, node_lacks_users(n));
    logins_check(l, w);
    pools_rules_check(l, n->pools.asked);
}

/* As gateway_table_next().  *ret_guards is 0 for an older release. */
static bool
gateway_next(const struct worker *w, size_t *at, struct gateway_row *ret, unsigned *ret_guards)
{
    bool found = gateway_table_next(w->node->gateways, at, ret);
    struct slice rows = found ? slice_of(ret->findings.rows, ret->findings.len) : SLICE("");

    *ret_guards = (uint8_t)(uint64_t)stat_rows_number(rows, "guards");
    return found;
}

static void
guard_check(struct finding_list *l, const struct worker *w, unsigned guard, const char *what)
{
    const struct view *v = w->view;
    const struct slice self = l->node;
    unsigned enough = guard | GUARD_WAIVED(guard), guards;
    char other[2 * CLUSTER_NAME_MAX] = "";
    struct gateway_row g;
    /* A process that requires logins but has no users admits no client. */
    bool is_shut = w->node->auth == NULL && node_requires_login(w->node);

    for (size_t at = 0; gateway_next(w, &at, &g, &guards);) {
        if ((guards & guard) != 0 && g.tenant[0] == '\0') { /* a team sets no rule for others */
            snprintf(other, sizeof other, "gateway %s", g.report.name);
        }
    }
    for (uint16_t i = 0; i < v->count; i++) {
        if (v->node[i].state < MEMBER_DEAD && (v->node[i].info.guards & guard) != 0) {
            (void)cluster_member_name(&v->node[i].info, other);
        }
    }
    if (other[0] != '\0' && !is_shut && (v->node[v->self].info.guards & enough) == 0) {
        finding_list_add(l, FINDING_more_open, 0, "%s\t%s", what, other);
    }
    l->is_gateway = true;
    for (size_t at = 0; other[0] != '\0' && gateway_next(w, &at, &g, &guards);) {
        l->node = slice_of(g.report.name, strlen(g.report.name));
        if (guards != 0 && (guards & enough) == 0) {
            finding_list_add(l, FINDING_more_open, 0, "%s\t%s", what, other);
        }
    }
    l->is_gateway = false;
    l->node = self;
}

/* Each worker of a node or gateway has a link to each node of the other zones. */
static void
witness_check(struct finding_list *l, const struct worker *w)
{
    const struct view_node *first = w->view->node, *end = first + w->view->count;
    unsigned links = 0, most = w->node->facts.relays_max;
    struct gateway_row g;

    for (const struct view_node *to = first; w->node->settings->cluster.witness && to < end; to++) {
        bool is_called = to->state < MEMBER_DEAD && to->info.weight > 0;

        for (const struct view_node *n = first; is_called && n < end; n++) {
            bool calls = n->state < MEMBER_DEAD && n->info.weight > 0;

            links += calls && strcmp(n->info.zone, to->info.zone) != 0 ? n->info.workers : 0u;
        }
        for (size_t at = 0; is_called && gateway_table_next(w->node->gateways, &at, &g);) {
            links += strcmp(g.report.zone, to->info.zone) != 0 ? g.report.workers : 0u;
        }
    }
    if (links > most) {
        finding_list_add(l, FINDING_witness_too_small, links, "%u\t%u", most, links);
    }
}

static void
authorities_check(struct finding_list *l, const struct worker *w)
{
    for (unsigned k = 0; k < NODE_CHAINS; k++) {
        const char *setting = k == NODE_CHAIN_TLS ? "tls_ca" : "peer_ca";

        spin_lock(&w->node->chains_lock);
        struct cert_chain chain = w->node->chains[k];

        spin_unlock(&w->node->chains_lock);
        if (chain.ignored[0] != '\0') {
            finding_list_add(l, FINDING_ca_block_ignored, 0, "%s\t%s", setting, chain.ignored);
        }
        if (chain.crl_ends != 0 && chain.crl_ends < (int64_t)worker_wall_ms(w) / 1000) {
            finding_list_add(l, FINDING_crl_outdated, 0, "%s", setting);
        }
    }
}

static void
reserves_check(struct finding_list *l, const struct node *n)
{
    const struct live_map_shape *file = n->flash != NULL ? &n->flash->map->shape : NULL;
    uint64_t room = SETTINGS_LIVE(n->settings->store.memory_limit), used = 0;

    for (unsigned id = 0; n->pools.loss_growth > 1 && id < POOLS_IDS; id++) {
        struct store_pool_stats p = store_pool_stats(n->store, id);
        uint64_t bytes = p.memory_bytes + p.flash_bytes;

        used += bytes < p.reserve_bytes ? bytes : p.reserve_bytes;
    }
    room += file != NULL ? (uint64_t)file->regions * file->region_bytes : 0;
    finding_list_add_if(l, FINDING_reserves_at_risk,
                        (float)used * n->pools.loss_growth > RESERVED_MAX * (float)room);
}

static void
storage_check(struct finding_list *l, const struct worker *w, size_t first_limit)
{
    const struct node *n = w->node;
    const struct settings *s = n->settings;
    struct err_detail why;
    bool has_sites = false;

    for (uint16_t i = 0; w->view != NULL && i < w->view->count; i++) {
        has_sites |= cluster_member_is_witness(&w->view->node[i].info);
    }
    has_sites = has_sites && (write_level_set(s) >> WRITE_LEVEL_QUORUM & 1);
    finding_list_add_if(l, FINDING_sites_never_replace,
                        has_sites && SETTINGS_LIVE(s->cluster.rereplicate_after) == 0);
    finding_list_add_if(l, FINDING_sites_without_disk, has_sites && s->disk.data_dir[0] == '\0');
    finding_list_add_if(l, FINDING_flash_region,
                        n->flash != NULL && SETTINGS_LIVE(s->store.item_size_max) >
                                                n->flash->map->shape.region_bytes);
    finding_list_add_if(l, FINDING_memory_file_resized,
                        s->ext.memory_file[0] != '\0' && !settings_has_flash(s) &&
                            SETTINGS_LIVE(s->store.memory_limit) != first_limit);
    if (settings_memory_check_room(s, &s->machine, &why)) {
        finding_list_add(l, FINDING_memory_exceeds, 0, "%s", why.text);
    }
}

void
setup_findings_add(struct finding_list *l, const struct worker *w, size_t first_limit)
{
    const struct node_config *c = &w->node->config;
    const struct settings *s = w->node->settings;

    rights_check(l, w);
    authorities_check(l, w);
    if (w->view != NULL && !l->is_gateway && w->view->self != VIEW_NO_NODE) {
        guard_check(l, w, GUARD_LOGIN, "login");
        guard_check(l, w, GUARD_TLS, "TLS");
        guard_check(l, w, GUARD_CERTS, "certificate");
        witness_check(l, w);
    }
    if (settings_holds_keys(s)) {
        storage_check(l, w, first_limit);
        reserves_check(l, w->node);
    }
    finding_list_add_if(l, FINDING_join_missing,
                        !settings_has_cluster(s) && s->cluster.cluster_keys[0] != '\0');
    /* The warnings about cluster keys have findings of their own. */
    for (unsigned i = 0; i < sizeof c->warning / sizeof *c->warning; i++) {
        const char *text = c->warning[i];

        if (text && !strstr(text, "cluster_encrypt=") && !strstr(text, "cluster_keys is not set") &&
            !strstr(text, "cluster_keys has no effect")) {
            finding_list_add(l, FINDING_doubtful_setting, 0, "%s", text);
        }
    }
}
