/*
 * settings_warnings.c - finds configurations that are valid but risky.
 *
 * Tested in t/unit/settings/settings_tls.c.
 */
#include "settings/settings.h"

/* True if all addresses are loopback, judging by the text.  "file:" entries are assumed local. */
static bool
list_is_local(const char *list)
{
    static const char *const own[] = { "127.", "localhost", "::1", "[::1]", "file:" };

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

const char *
settings_warning(const struct settings *s, unsigned which)
{
    bool has_udp = settings_has_udp(s), has_unix = s->net.unix_socket[0] != '\0';
    const struct settings_cluster *c = &s->cluster;
    bool is_member = c->cluster || c->join[0] != '\0';
    bool has_keys = is_member && c->cluster_keys[0] != '\0';
    struct settings_http http = settings_http_of(s);
    bool has_secret = s->admin.http_token[0] != '\0' || s->auth.auth_file[0] != '\0' ||
                      s->auth.sasl;
    const struct {
        bool is_so;
        const char *text;
    } row[] = {
        { s->net.port == 0 && s->net.resp_port == 0 && !has_udp && !has_unix,
          "port: -p 0 turns TCP off, and there is no UDP or Unix socket; no client can connect" },
        { (s->net.port == 80 || s->net.port == 8080) && !s->given[SETTING_http],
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
        { s->net.listen[0] != '\0' && list_is_local(s->net.listen) && !list_is_local(c->join),
          "listen: loopback only; the remote nodes in join cannot reach this node" },
        { !is_member && c->cluster_keys[0] != '\0',
          "cluster_keys has no effect without join or cluster=yes; the file is not read" },
        { has_keys && c->cluster_encrypt == SETTINGS_ENCRYPT_ACCEPT,
          "cluster_encrypt=accept: traffic is unencrypted and nodes without a key can join; "
          "continue with prefer, then require" },
        { has_keys && c->cluster_encrypt == SETTINGS_ENCRYPT_PREFER,
          "cluster_encrypt=prefer: nodes without a key can join; continue with require" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        if (row[i].is_so && which-- == 0) {
            return row[i].text;
        }
    }
    return NULL;
}
