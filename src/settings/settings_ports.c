/*
 * settings_ports.c - parses the HTTP address and checks that ports do not collide.
 *
 * Tested in t/unit/settings/settings.c.
 */
#include "settings/settings.h"

#include "base/num.h"

/* -- http ---------------------------------------------------------------------------------- */

/* Splits "HOST:PORT" or "[HOST]:PORT"; false: it is neither. */
static bool
place_split(const char *text, struct slice *ret_host, uint64_t *ret_port)
{
    const char  *colon = strrchr(text, ':');
    struct slice host;

    if (colon == NULL || !num_parse_u64(slice_of(colon + 1, strlen(colon + 1)), ret_port) ||
        *ret_port > UINT16_MAX) {
        return false;
    }
    host = slice_of(text, (size_t)(colon - text));
    if (host.len > 2 && host.ptr[0] == '[' && host.ptr[host.len - 1] == ']') {
        host = slice_of(host.ptr + 1, host.len - 2);
    } else if (host.len == 0 || memchr(host.ptr, ':', host.len) != NULL) {
        return false;
    }
    *ret_host = host;
    return strcspn(text, " ,;/") == strlen(text);
}

/* Consumes the TLS prefix.  Without one, the clients' TLS settings apply. */
static enum settings_tls_prefix
tls_prefix(const struct settings *s, const char **text)
{
    static const struct {
        const char *text;
        enum settings_tls_prefix tls;
    } row[] = { { "notls:", SETTINGS_TLS_OFF },
                { "btls:", SETTINGS_TLS_ON },
                { "mtls:", SETTINGS_TLS_MUTUAL } };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        if (strncmp(*text, row[i].text, strlen(row[i].text)) == 0) {
            *text += strlen(row[i].text);
            return row[i].tls;
        }
    }
    return s->tls.tls ? SETTINGS_TLS_UNSAID : SETTINGS_TLS_OFF;
}

err_t
settings_http(const struct settings *s, struct settings_http *ret, struct err_detail *d)
{
    const char  *text = s->admin.http;
    struct slice host = SLICE("127.0.0.1");
    uint64_t     port = 0;

    memset(ret, 0, sizeof *ret);
    if (strcmp(text, "no") == 0) {
        return ERR_OK;
    }
    ret->tls = tls_prefix(s, &text);
    if (num_parse_u64(slice_of(text, strlen(text)), &port) && port <= UINT16_MAX) {
        ret->is_on = port != 0;
    } else if (place_split(text, &host, &port)) {
        ret->is_on = true;
    } else {
        return err_set(d, ERR_INVALID,
                       "http: '%.64s' is not HOST:PORT (*:PORT for all addresses), a PORT, or no",
                       text);
    }
    if (!slice_is(host, "*")) {
        memcpy(ret->host, host.ptr, host.len);
    }
    ret->is_local = strncmp(ret->host, "127.", 4) == 0 || strcmp(ret->host, "::1") == 0 ||
                    strcmp(ret->host, "localhost") == 0;
    ret->port = (unsigned)port;
    return ERR_OK;
}

/* -- port conflicts ---------------------------------------------------------------------------- */

uint16_t
settings_cluster_port(const struct settings *s, int64_t client_port)
{
    int64_t port = s->cluster.cluster_port;

    if (port == 0 && client_port > 0) {
        port = client_port + SETTINGS_CLUSTER_OFFSET;
    }
    return port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* *ret is 0 if the cluster port is disabled or ephemeral. */
static err_t
cluster_port(const struct settings *s, int64_t client, int64_t *ret, struct err_detail *d)
{
    bool is_member = settings_has_cluster(s) && !settings_is_gateway(s);

    *ret = is_member ? settings_cluster_port(s, client) : 0;
    if (!is_member || s->cluster.cluster_port != 0) {
        return ERR_OK;
    }
    if (client == 0) {
        return err_set(d, ERR_INVALID, "without a TCP port for clients a cluster_port is needed");
    }
    if (client > 0 && *ret == 0) {
        return err_set(d, ERR_RANGE, "port %lld + %d is out of range; set cluster_port",
                       (long long)client, SETTINGS_CLUSTER_OFFSET);
    }
    return ERR_OK;
}

/* True if HTTP and clients share an address, judging by the text. */
static bool
http_shares_address(const struct settings *s, const struct settings_http *http)
{
    return s->net.listen[0] == '\0' || http->host[0] == '\0' ||
           strcmp(s->net.listen, http->host) == 0;
}

err_t
settings_check_ports(const struct settings *s, struct err_detail *d)
{
    struct {
        const char *name;
        int64_t     port; /* <= 0: disabled or ephemeral */
    } row[] = {
        { "port (-p)", s->net.unix_socket[0] == '\0' ? s->net.port : 0 },
        { "resp_port", s->net.resp_port },
        { "the cluster's port", 0 },
        { "http", 0 },
    };
    struct settings_http http;
    err_t                e = settings_http(s, &http, d);

    if (!e) {
        e = cluster_port(s, row[0].port, &row[2].port, d);
    }
    if (e) {
        return e;
    }
    /* A conflict with the default HTTP port is not fatal: the node runs without HTTP. */
    if (http.is_on && s->chosen[SETTING_http] && http_shares_address(s, &http)) {
        row[3].port = http.port;
    }
    for (size_t i = 1; i < sizeof row / sizeof *row; i++) {
        for (size_t j = 0; j < i; j++) {
            if (row[i].port > 0 && row[i].port == row[j].port) {
                return err_set(d, ERR_INVALID, "%s and %s are both %lld", row[j].name, row[i].name,
                               (long long)row[i].port);
            }
        }
    }
    return ERR_OK;
}
