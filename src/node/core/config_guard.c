#include "node/core/config_guard.h"
#include "cluster/view.h"
#include "node/core/gateway_table.h"

static const enum setting_id protections[CONFIG_GUARD_PROTECTIONS] = {
    SETTING_flush_enabled,
    SETTING_require_login,
    SETTING_cluster_encrypt,
};

/* Returns a higher number for a value that allows less. */
static unsigned
strength_of(const struct settings *s, enum setting_id id)
{
    static const unsigned encryption[] = {
        [SETTINGS_ENCRYPT_ACCEPT] = 0,
        [SETTINGS_ENCRYPT_PREFER] = 1,
        [SETTINGS_ENCRYPT_KEY] = 2,
        [SETTINGS_ENCRYPT_REQUIRE] = 3,
    };

    if (id == SETTING_cluster_encrypt) {
        return encryption[s->cluster.cluster_encrypt];
    }
    return id == SETTING_require_login ? s->auth.require_login : !s->admin.flush_enabled;
}

/* An "OK" must not suggest a protection that the process cannot give. */
static err_t
effect_check(const struct settings *s, struct err_detail *d)
{
    if (s->given[SETTING_require_login] == SETTINGS_FROM_LIVE && !s->auth.sasl &&
        s->auth.auth_file[0] == '\0') {
        return err_set(d, ERR_INVALID, "require_login: set auth_file in the configuration first");
    }
    if (s->given[SETTING_cluster_encrypt] == SETTINGS_FROM_LIVE &&
        s->cluster.cluster_keys[0] == '\0') {
        return err_set(d, ERR_INVALID, "cluster_encrypt: restart with cluster_keys first");
    }
    return ERR_OK;
}

/* Any server at an address without TLS would get the password. */
static bool
regions_lose_tls(const struct settings *now, const struct settings *next)
{
    const struct settings_cluster *was = &now->cluster;

    return next->given[SETTING_regions] == SETTINGS_FROM_LIVE &&
           next->cluster.region_password_file[0] != '\0' &&
           strstr(next->cluster.regions, "=notls:") != NULL &&
           strstr(was->regions, "=notls:") == NULL &&
           (was->regions[0] != '\0' || was->region_ca[0] != '\0');
}

bool
config_guard_changes_role(const struct settings *now, const char *join)
{
    return settings_has_join(now) != (join[0] != '\0') && !now->cluster.witness &&
           (!now->cluster.cluster || now->cluster.gateway || now->cluster.weight == 0);
}

err_t
config_guard_check(struct config_guard *g, const struct settings *now, const struct settings *next,
                   struct err_detail *d)
{
    err_t e = effect_check(next, d);

    if (config_guard_changes_role(now, next->cluster.join)) {
        return err_set(d, ERR_DENIED, "join needs a restart to change the role of the process");
    }
    if (regions_lose_tls(now, next)) {
        return err_set(d, ERR_DENIED,
                       "regions: config set cannot turn TLS off; change the configuration");
    }
    e = e || !g->check_join ? e : g->check_join(next->cluster.join, d);
    for (unsigned i = 0; !e && i < CONFIG_GUARD_PROTECTIONS; i++) {
        enum setting_id id = protections[i];

        if (now->given[id] != SETTINGS_FROM_LIVE) {
            g->configured[i] = strength_of(now, id);
        }
        if (next->given[id] == SETTINGS_FROM_LIVE && strength_of(next, id) < g->configured[i]) {
            e = err_set(d, ERR_DENIED,
                        "%s: config set cannot lift a configured protection; change the "
                        "configuration",
                        setting_table[id].name);
        }
    }
    if (!e && g->connections_max != 0 && next->net.max_connections > g->connections_max) {
        e = err_set(d, ERR_RANGE,
                    "max_connections needs a restart beyond %lld, with a higher hard limit on open "
                    "files",
                    (long long)g->connections_max);
    }
    return e;
}

static err_t
peer_refuse(const char *kind, const char *name, struct err_detail *d)
{
    return err_set(d, ERR_DENIED,
                   "cluster_encrypt: %s %s has other cluster_keys or none, and would be cut off",
                   kind, name);
}

err_t
config_guard_check_peers(const struct view *v, struct gateway_table *gateways,
                         const struct settings *now, const struct settings *next,
                         struct err_detail *d)
{
    char name[CLUSTER_NAME_MAX];
    struct gateway_row row;

    if (v == NULL || v->self == VIEW_NO_NODE ||
        strength_of(next, SETTING_cluster_encrypt) <= strength_of(now, SETTING_cluster_encrypt)) {
        return ERR_OK;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        if (v->node[i].state < MEMBER_DEAD && v->node[i].info.keys != v->node[v->self].info.keys) {
            return peer_refuse("node", cluster_member_name(&v->node[i].info, name), d);
        }
    }
    for (size_t at = 0; gateway_table_next(gateways, &at, &row);) {
        /* A gateway that has proved a tenant's key encrypts already. */
        if (row.tenant[0] == '\0' && row.report.keys != v->node[v->self].info.keys) {
            return peer_refuse("gateway", row.report.name, d);
        }
    }
    return ERR_OK;
}
