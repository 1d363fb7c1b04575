/*
 * tls_tenant.c - carries the name of a tenant in an extension of the ClientHello.
 *
 * The server needs it before it looks up a pre-shared key, and in a handshake with certificates.
 * Tested in t/cluster/tenant_keys.py.
 */
#include "net/tls/tls_impl.h"

#include <stdio.h>
#include <string.h>

#define EXTENSION 0xff4dU /* for private use, RFC 8446 11; its data is the name */

static int
name_add(SSL *ssl, unsigned type, const unsigned char **ret, size_t *ret_len,
         int *alert, /* NOLINT(readability-non-const-parameter): OpenSSL's type */
         void *arg)
{
    (void)ssl;
    (void)type;
    (void)alert;
    *ret = arg;
    *ret_len = strlen(arg);
    return *ret_len > 0;
}

/* The second ClientHello of a handshake cannot change the name, or take it back. */
static int
name_take(SSL *ssl, int *alert, void *arg)
{
    struct tls *t = SSL_get_app_data(ssl);
    const unsigned char *name = NULL;
    size_t len = 0;

    (void)arg;
    if (t->tenant != NULL) {
        return SSL_CLIENT_HELLO_SUCCESS;
    }
    if (SSL_client_hello_get0_ext(ssl, EXTENSION, &name, &len) != 1) {
        t->tenant = strdup("");
    } else if (len > 0 && len <= TLS_TENANT_MAX && memchr(name, '\0', len) == NULL) {
        t->tenant = strndup((const char *)name, len);
    }
    *alert = SSL_AD_DECODE_ERROR;
    return t->tenant != NULL ? SSL_CLIENT_HELLO_SUCCESS : SSL_CLIENT_HELLO_ERROR;
}

bool
tls_tenant_enable(struct tls_context *c, const char *tenant)
{
    if (c->serves) { /* OpenSSL keeps only the extensions that it knows */
        SSL_CTX_set_client_hello_cb(c->ssl, name_take, NULL);
        return SSL_CTX_add_custom_ext(c->ssl, EXTENSION, SSL_EXT_CLIENT_HELLO, NULL, NULL, NULL,
                                      NULL, NULL) == 1;
    }
    snprintf(c->tenant, sizeof c->tenant, "%s", tenant);
    return SSL_CTX_add_client_custom_ext(c->ssl, EXTENSION, name_add, NULL, c->tenant, NULL,
                                         NULL) == 1;
}

const char *
tls_tenant(const struct tls *t)
{
    return t != NULL && t->tenant != NULL ? t->tenant : "";
}
