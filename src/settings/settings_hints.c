/*
 * settings_hints.c - finds the setting that a mistyped name, or the name in another system, means.
 *
 * Tested in t/unit/settings/settings_hints.c.
 */
#include "settings/settings.h"

#include "base/nearest.h"

#include <ctype.h>

#define NAME_BYTES (NEAREST_COMPARED_MAX + 1)

/* Names in Redis, Consul, etcd, Cassandra and container images of memcached, and usual guesses. */
static const char *const foreign[SETTINGS] = {
    [SETTING_memory_limit] =
        "max_memory max_memory_mb maxmemory memory memory_mb mem_limit cache_size cachesize",
    [SETTING_max_items] = "max_keys max_entries",
    [SETTING_default_ttl] = "ttl default_expiry",
    [SETTING_evict] = "maxmemory_policy eviction_policy",
    [SETTING_item_size_max] = "max_value_size",
    [SETTING_port] = "tcp_port client_port memcached_port",
    [SETTING_resp_port] = "redis_port",
    [SETTING_unix_socket] = "unixsocket socket",
    [SETTING_listen] = "bind bind_addr bind_address listen_address client_addr",
    [SETTING_host] = "advertise advertise_addr advertise_address cluster_announce_ip",
    [SETTING_max_connections] = "maxclients max_clients maxconn maxconns",
    [SETTING_threads] = "io_threads num_threads workers worker_threads",
    [SETTING_idle_timeout] = "timeout",
    [SETTING_join] = "seed seeds seed_nodes peers retry_join initial_cluster cluster_nodes",
    [SETTING_cluster] = "cluster_enabled bootstrap",
    [SETTING_cluster_port] = "gossip_port",
    [SETTING_zone] = "rack availability_zone",
    [SETTING_replicas] = "replication replication_factor num_replicas copies",
    [SETTING_write_level] = "consistency consistency_level write_concern write_quorum",
    [SETTING_cluster_keys] = "encrypt gossip_key",
    [SETTING_data_dir] = "dir data_path appendonly persistence",
    [SETTING_fsync] = "appendfsync",
    [SETTING_verbosity] = "log_level loglevel debug",
    [SETTING_http] = "http_port http_addr http_address metrics_port admin_port dashboard_port",
    [SETTING_slow_log] = "slowlog_log_slower_than",
    [SETTING_config] = "conf config_file",
    [SETTING_node_id] = "name node node_name",
    [SETTING_auth_file] = "requirepass password aclfile",
};

/* Copies a name in lower case, with underscores for dashes and dots. */
static const char *
name_fold(struct slice name, char out[NAME_BYTES])
{
    size_t len = name.len < NAME_BYTES ? name.len : NAME_BYTES - 1;

    for (size_t i = 0; i < len; i++) {
        char c = name.ptr[i];

        out[i] = c == '-' || c == '.' ? '_' : (char)tolower((unsigned char)c);
    }
    out[len] = '\0';
    return out;
}

static bool
list_has(const char *list, const char *name)
{
    return list != NULL && slice_is_listed(slice_of(name, strlen(name)), list, ' ');
}

/* Looks a folded name up among ours, the foreign ones and memcached's options. */
static const struct setting *
name_find(const char *name)
{
    const struct setting *row = settings_find(name);
    char folded[NAME_BYTES];

    for (size_t i = 0; row == NULL && i < SETTINGS; i++) {
        row = list_has(foreign[i], name) ? &setting_table[i] : NULL;
    }
    for (const struct settings_long *o = settings_long_options; row == NULL && o->name; o++) {
        if (strcmp(name_fold(slice_of(o->name, strlen(o->name)), folded), name) == 0) {
            row = settings_find_letter(o->letter);
        }
    }
    return row != NULL ? row : settings_find_word(slice_of(name, strlen(name)));
}

const struct setting *
settings_hint(struct slice name)
{
    char folded[NAME_BYTES];
    struct nearest nearest = { .typed = name_fold(name, folded) };
    const struct setting *row = name_find(folded);

    for (size_t i = 0; row == NULL && i < SETTINGS; i++) {
        const char *alias = settings_alias(&setting_table[i]);

        nearest_offer(&nearest, setting_table[i].name);
        if (alias != NULL) {
            nearest_offer(&nearest, alias);
        }
    }
    return nearest.name != NULL ? settings_find(nearest.name) : row;
}

err_t
settings_hint_unknown(const char *name, struct err_detail *d)
{
    const struct setting *row = settings_hint(slice_of(name, strlen(name)));

    if (row == NULL) {
        return err_set(d, ERR_UNKNOWN, "no setting is called '%.*s'", NEAREST_COMPARED_MAX, name);
    }
    return err_set(d, ERR_UNKNOWN, "no setting is called '%.*s'; did you mean '%s'?",
                   NEAREST_COMPARED_MAX, name, row->name);
}

/* True for the first word of a variable that is meant for this server. */
static bool
prefix_is_ours(const char *word)
{
    struct nearest nearest = { .typed = word };

    nearest_offer(&nearest, "magpie");
    return (nearest.name != NULL && nearest.distance <= 1) || strcmp(word, "memcached") == 0;
}

const struct setting *
settings_hint_variable(const struct settings *s, const char *variable)
{
    struct slice name = slice_of(variable, strcspn(variable, "="));
    const struct setting *row;
    char folded[NAME_BYTES], *rest;

    name_fold(name, folded);
    rest = strchr(folded, '_');
    /* Single words such as USER and PORT are everywhere.  Ports and hosts name other services. */
    if (rest == NULL || strncmp(variable, "MAGPIE_", strlen("MAGPIE_")) == 0 ||
        list_has("redis_port memcached_port memcached_host memcached_user", folded)) {
        return NULL;
    }
    row = name_find(folded);
    *rest++ = '\0';
    if (row == NULL && prefix_is_ours(folded)) {
        row = name_find(rest);
    }
    return row != NULL && !s->given[settings_id(row)] ? row : NULL;
}
