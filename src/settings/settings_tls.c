#include "settings/settings.h"
#include "types/cluster.h"
#include "types/region.h"

#define MUTUAL (GUARD_TLS | GUARD_CERTS)

/* True if a listen address has the prefix, such as "mtls:".  The text also matches in a tag. */
static bool
listen_has(const struct settings *s, const char *prefix)
{
    return strstr(s->net.listen, prefix) != NULL;
}

struct settings_http
settings_http_of(const struct settings *s)
{
    struct settings_http http;
    struct err_detail why;

    if (settings_http(s, &http, &why)) {
        http.is_on = false;
    }
    return http;
}

bool
settings_has_tls(const struct settings *s)
{
    struct settings_http http = settings_http_of(s);

    return s->tls.tls || listen_has(s, "btls:") || listen_has(s, "mtls:") ||
           (http.is_on && http.tls != SETTINGS_TLS_OFF);
}

bool
settings_has_mtls(const struct settings *s)
{
    struct settings_http http = settings_http_of(s);

    return listen_has(s, "mtls:") || (http.is_on && http.tls == SETTINGS_TLS_MUTUAL);
}

bool
settings_asks_certificates(const struct settings *s)
{
    return (s->tls.tls && s->tls.tls_verify > 0) || settings_has_mtls(s);
}

/* True if a client listener requires certificates. */
static bool
clients_show(const struct settings *s)
{
    return (s->tls.tls && s->tls.tls_verify >= 2) || listen_has(s, "mtls:");
}

bool
settings_has_udp(const struct settings *s)
{
    return s->net.udp_port != 0 && s->net.unix_socket[0] == '\0' && !clients_show(s);
}

/* Returns what all client addresses demand.  Loopback counts only if there is no other one. */
static unsigned
listen_guards(const struct settings *s, bool *ret_is_local)
{
    unsigned unsaid = !s->tls.tls ? 0 : s->tls.tls_verify >= 2 ? MUTUAL : GUARD_TLS;
    unsigned of[2] = { MUTUAL, MUTUAL };
    const char *at = s->net.listen + strspn(s->net.listen, ",; ");

    *ret_is_local = true;
    do {
        size_t len = strcspn(at, ",;");
        const char *tls = strstr(at, "tls:");

        tls = tls != NULL && tls > at && tls < at + len ? tls : NULL;
        const char *host = tls != NULL ? tls + 4 : at;
        bool is_local = strncmp(host, "127.", 4) == 0 || strncmp(host, "localhost", 9) == 0 ||
                        strncmp(host + (*host == '['), "::1", 3) == 0;

        of[is_local] &= !tls ? unsaid : tls[-1] == 'm' ? MUTUAL : tls[-1] == 'b' ? GUARD_TLS : 0;
        *ret_is_local &= is_local;
        at += len + strspn(at + len, ",; ");
    } while (*at != '\0');
    return settings_has_udp(s) ? 0 : of[*ret_is_local];
}

uint8_t
settings_guards(const struct settings *s)
{
    bool is_local = true, is_unix = s->net.unix_socket[0] != '\0' && s->net.resp_port == 0;
    unsigned has = is_unix ? 0 : listen_guards(s, &is_local);
    unsigned waived = s->auth.tenant[0] != '\0' || s->cluster.witness ? GUARD_LOGIN : 0;

    has |= settings_require_login(s) ? GUARD_LOGIN : 0;
    /* Its traffic stays on the machine.  Any process there is a client, unless it must log in. */
    if (is_unix || (is_local && settings_is_gateway(s))) {
        waived |= ((has | waived) & GUARD_LOGIN) != 0 ? MUTUAL : GUARD_TLS;
    }
    if (is_unix && (s->net.unix_mode & 7) == 0 && !settings_http_of(s).is_on) {
        waived |= GUARD_LOGIN | MUTUAL; /* the socket's mode chooses the clients */
    }
    /* A gateway for the other regions protects itself, but sets no rule for this region. */
    if (strcmp(s->auth.tenant, REGION_LOGIN) == 0) {
        waived |= has;
        has = 0;
    }
    return (uint8_t)(GUARD_KNOWN | has | GUARD_WAIVED(waived));
}

bool
settings_is_local(const struct settings *s)
{
    bool is_local = true;

    if (s->net.unix_socket[0] == '\0' || s->net.resp_port != 0) {
        (void)listen_guards(s, &is_local);
    }
    return is_local;
}

/* True if HTTP requires a certificate, a token or a login. */
static bool
http_asks(const struct settings *s, const struct settings_http *http)
{
    return http->tls == SETTINGS_TLS_MUTUAL ||
           (http->tls == SETTINGS_TLS_UNSAID && s->tls.tls_verify >= 2) ||
           s->admin.http_token[0] != '\0' || settings_require_login(s);
}

const struct setting *
settings_find_open_address(const struct settings *s)
{
    struct settings_http http = settings_http_of(s);
    bool is_local;

    if (!settings_require_login(s) && !settings_is_local(s) &&
        (listen_guards(s, &is_local) & GUARD_CERTS) == 0) {
        return &setting_table[SETTING_listen];
    }
    return http.is_on && !http.is_local && !http_asks(s, &http) ? &setting_table[SETTING_http]
                                                                : NULL;
}

/* Rejects an unauthenticated listener that would bypass client certificates. */
static err_t
doors_check(const struct settings *s, struct err_detail *d)
{
    struct settings_http http = settings_http_of(s);

    if (!clients_show(s)) {
        return ERR_OK;
    }
    if (http.is_on && !http.is_local && !http_asks(s, &http)) {
        return err_set(d, ERR_INVALID,
                       "http: remote clients would bypass client certificates; use mtls: before "
                       "the address, an http_token, or a loopback address");
    }
    return ERR_OK;
}

err_t
settings_check_tls(const struct settings *s, struct err_detail *d)
{
    if (settings_has_tls(s) && s->tls.tls_cert[0] == '\0') {
        return err_set(d, ERR_INVALID, "tls_cert (-o ssl_chain_cert): TLS needs a certificate");
    }
    if (settings_has_tls(s) && s->tls.tls_ca[0] == '\0' && s->tls.tls_verify >= 2) {
        return err_set(d, ERR_INVALID,
                       "tls_ca (-o ssl_ca_cert): required by tls_verify to verify client "
                       "certificates");
    }
    return doors_check(s, d);
}
