/*
 * settings_warnings.c - finds configurations that are valid but risky, or turn a feature off.
 *
 * Tested in t/unit/settings/settings_tls.c.
 */
#include "settings/settings.h"

#define NO_COMPRESSION        "compression=auto has no effect: "
#define COMPRESSION_LIMIT_MIN (16u << 20) /* the store's; t/system/compression.py compares them */
#define HOT_PERCENT_MIN       40          /* of the memory; memcached keeps a new item as long */

struct warning {
    bool        is_so;
    const char *text;
};

/* True if all addresses are loopback, judging by the text.  "file:" entries are assumed local. */
static bool
list_is_local(const char *list)
{
    static const char *const own[] = { "127.", "localhost", "::1", "[::1]", "file:" };

    list += strspn(list, ", ");
    while (*list != '\0') {
        size_t i = 0;

        while (i < sizeof own / sizeof *own && strncmp(list, own[i], strlen(own[i])) != 0) {
            i++;
        }
        if (i == sizeof own / sizeof *own) {
            return false;
        }
        list += strcspn(list, ",");
        list += strspn(list, ", ");
    }
    return true;
}

/* Returns the text of true row number *which, or NULL after subtracting the true rows. */
static const char *
row_pick(const struct warning *row, size_t count, unsigned *which)
{
    for (size_t i = 0; i < count; i++) {
        if (row[i].is_so && (*which)-- == 0) {
            return row[i].text;
        }
    }
    return NULL;
}

const char *
settings_warning_of_compression(const struct settings *s)
{
    const struct settings_store *t = &s->store;

    if (SETTINGS_LIVE(t->compression) != SETTINGS_COMPRESSION_AUTO) {
        return NULL;
    }
    if (settings_has_geometry(s)) {
        return NO_COMPRESSION "an option such as -f or -n selects memcached's slab classes";
    }
    if (!SETTINGS_LIVE(t->slab_reassign) || SETTINGS_LIVE(t->slab_automove) == 0) {
        return NO_COMPRESSION "slab_automove or slab_reassign is off";
    }
    return SETTINGS_LIVE(t->memory_limit) < COMPRESSION_LIMIT_MIN
               ? NO_COMPRESSION "memory_limit is below 16m"
               : NULL;
}

/* Settings that turn off a feature other than the one that they name. */
static const char *
side_effect_pick(const struct settings *s, unsigned *which)
{
    const char *compression = settings_warning_of_compression(s);
    bool has_unix = s->net.unix_socket[0] != '\0';
    const struct warning row[] = {
        { compression != NULL, compression },
        { has_unix && (s->net.listen[0] != '\0' || s->net.udp_port != 0),
          "unix_socket (-s) turns TCP and UDP off; listen and udp_port serve no memcached client" },
        { (has_unix || s->net.port == 0) && !s->chosen[SETTING_http],
          "without a TCP port for clients, the dashboard and metrics are off; set http to an "
          "address, or to no" },
        { s->auth.sasl && s->net.protocol == SETTINGS_PROTOCOL_AUTO,
          "sasl (-S) turns the text protocol off; confirm it with protocol=binary" },
        { s->store.preallocate, "preallocate (-L): memory_limit cannot change at run time" },
        { settings_has_flash(s) && s->ext.memory_file[0] != '\0',
          "memory_file (-e) has no effect with flash_path; values on flash survive a restart" },
        { s->cluster.weight == 0 && !settings_has_cluster(s),
          "weight=0 without join: this is a standalone cache; for a gateway, set join" },
        { settings_has_udp(s) && settings_has_cluster(s),
          "udp_port (-U) in a cluster: a forwarded command delays the other UDP clients of its "
          "thread; use TCP" },
        { settings_has_cluster(s) && settings_holds_keys(s) && s->ext.memory_file[0] != '\0' &&
              !settings_has_flash(s) && s->disk.data_dir[0] == '\0',
          "memory_file (-e) does not survive a restart of all nodes; data_dir does" },
        { settings_has_cluster(s) && s->cluster.gossip_profile == SETTINGS_PROFILE_WAN &&
              !s->chosen[SETTING_peer_timeout],
          "gossip_profile=wan: commands time out before a failover ends; set peer_timeout=5s" },
        { s->chosen[SETTING_hot_lru_pct] && s->store.hot_lru_pct < HOT_PERCENT_MIN,
          "hot_lru_pct: new items can be evicted earlier than in memcached; remove that setting" },
    };

    return row_pick(row, sizeof row / sizeof *row, which);
}

/* True if a variable or an argument sets an empty value.  A file may just repeat the default. */
static bool
variable_is_blank(const struct settings *s, enum setting_id id)
{
    return s->given[id] > SETTINGS_FROM_FILE && settings_is_blank(s, id);
}

/* Empty values that are valid, but probably come from an unset template variable. */
static const char *
blank_pick(const struct settings *s, unsigned *which)
{
    bool is_member = settings_has_cluster(s);
    const struct warning row[] = {
        { settings_is_blank(s, SETTING_listen),
          "listen is empty: the node listens on all addresses; write * if that is intended" },
        { variable_is_blank(s, SETTING_unix_socket),
          "unix_socket is empty: the node listens on TCP" },
        { variable_is_blank(s, SETTING_auth_file) && !s->auth.sasl,
          "auth_file is empty: clients need no password" },
        { variable_is_blank(s, SETTING_http_token), "http_token is empty: HTTP needs no token" },
        { variable_is_blank(s, SETTING_cluster_keys) && is_member,
          "cluster_keys is empty: traffic between nodes is unencrypted, and any node can join" },
        { variable_is_blank(s, SETTING_join) && !is_member,
          "join is empty: the node runs alone, and no other node can join it" },
        { variable_is_blank(s, SETTING_data_dir), "data_dir is empty: no data is kept on disk" },
        { variable_is_blank(s, SETTING_flash_path), "flash_path is empty: flash is off" },
    };

    return row_pick(row, sizeof row / sizeof *row, which);
}

static bool
has_users(const struct settings *s)
{
    char path[SETTINGS_TEXT_MAX];

    return s->auth.sasl || settings_text(s, SETTING_auth_file, path)[0] != '\0';
}

bool
settings_require_login(const struct settings *s)
{
    return has_users(s) && SETTINGS_LIVE(s->auth.require_login);
}

bool
settings_has_unprotected_cluster(const struct settings *s)
{
    const struct settings_cluster *c = &s->cluster;

    return (c->cluster || settings_has_join(s)) &&
           (has_users(s) || settings_has_tls(s)) &&
           (c->cluster_keys[0] == '\0' || !settings_refuse_plain(c));
}

static const char *
risk_pick(const struct settings *s, unsigned *which)
{
    bool has_udp = settings_has_udp(s), has_unix = s->net.unix_socket[0] != '\0';
    const struct settings_cluster *c = &s->cluster;
    bool is_member = c->cluster || settings_has_join(s);
    bool has_keys = is_member && c->cluster_keys[0] != '\0';
    struct settings_http http = settings_http_of(s);
    bool has_secret = s->admin.http_token[0] != '\0' || s->auth.auth_file[0] != '\0' ||
                      s->auth.sasl;
    const struct warning row[] = {
        { s->net.port == 0 && s->net.resp_port == 0 && !has_udp && !has_unix,
          "port: -p 0 turns TCP off, and there is no UDP or Unix socket; no client can connect" },
        { (s->net.port == 80 || s->net.port == 8080) && !s->chosen[SETTING_http],
          "port (-p) serves memcached's protocol, not HTTP; for curl and browsers, set http" },
        { s->net.udp_port != 0 && !has_udp && !has_unix,
          "udp_port (-U): UDP would bypass client certificates; UDP stays off" },
        { settings_has_mtls(s) && s->tls.tls_ca[0] == '\0',
          "tls_ca (-o ssl_ca_cert): not set; mtls: listeners refuse every client" },
        { has_udp && settings_has_tls(s),
          "TLS does not protect UDP (-U): any client that reaches that port can read and change "
          "all data" },
        { s->tls.tls_cert[0] != '\0' && !settings_has_tls(s),
          "tls_cert has no effect without tls (-Z), or btls: or mtls: before an address" },
        { (s->tls.tls_ca[0] != '\0' || s->tls.tls_verify > 0) && !settings_asks_certificates(s),
          "tls_ca and tls_verify have no effect: client certificates need both with tls (-Z), or "
          "mtls: before an address" },
        { http.is_on && !http.is_local && http.tls == SETTINGS_TLS_OFF && has_secret,
          "http: passwords and tokens are sent unencrypted; put btls: before the address" },
        { s->net.listen[0] != '\0' && list_is_local(s->net.listen) && !list_is_local(c->join) &&
              !settings_is_gateway(s),
          "listen: loopback only; the remote nodes in join cannot reach this node" },
        { !is_member && c->cluster_keys[0] != '\0',
          "cluster_keys has no effect without join or cluster=yes; the file is not read" },
        { !has_keys && settings_has_unprotected_cluster(s),
          "cluster_keys is not set: logins and TLS do not protect the nodes' cluster port; any "
          "host that reaches it can read and change all data" },
        { has_keys && c->cluster_encrypt == SETTINGS_ENCRYPT_ACCEPT,
          "cluster_encrypt=accept: traffic is unencrypted and nodes without a key can join; "
          "continue with require" },
        { has_keys && c->cluster_encrypt == SETTINGS_ENCRYPT_PREFER,
          "cluster_encrypt=prefer: nodes without a key can join; continue with require" },
        { has_keys && c->cluster_encrypt == SETTINGS_ENCRYPT_KEY && c->peer_cert[0] != '\0',
          "cluster_encrypt=key: nodes without a certificate can join; continue with require" },
        { has_users(s) && !s->auth.require_login, "require_login=no: clients need no password" },
    };

    return row_pick(row, sizeof row / sizeof *row, which);
}

const char *
settings_warning(const struct settings *s, unsigned which)
{
    const char *text = risk_pick(s, &which);

    text = text != NULL ? text : blank_pick(s, &which);
    return text != NULL ? text : side_effect_pick(s, &which);
}
