#include "net/tls/tls_files.h"
#include "net/tls/tls_impl.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ASIDES_MAX   32   /* control messages per call */
#define SESSIONS_MAX 4096 /* cached for resumption without tickets; a few MB */
#define SECRET_MAX   48   /* bytes of a traffic secret */
#define ID_TEXT      16   /* hex digits of a key's id, the PSK identity */

static const unsigned char session_context[] = "magpie"; /* limits resumption to this program */

/* -- pre-shared keys --------------------------------------------------------------------------- */

/* Returns a PSK session for the key, or NULL if out of memory. */
static SSL_SESSION *
session_of_key(SSL *ssl, const unsigned char key[TLS_KEY])
{
    static const unsigned char aes_256_gcm_sha384[] = { 0x13, 0x02 };
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, aes_256_gcm_sha384);
    SSL_SESSION *s = SSL_SESSION_new();

    if (s == NULL || cipher == NULL || !SSL_SESSION_set1_master_key(s, key, TLS_KEY) ||
        !SSL_SESSION_set_cipher(s, cipher) ||
        !SSL_SESSION_set1_id_context(s, session_context, sizeof session_context) ||
        !SSL_SESSION_set_protocol_version(s, TLS1_3_VERSION)) {
        SSL_SESSION_free(s);
        return NULL;
    }
    return s;
}

static int
keys_on_call(SSL *ssl, const EVP_MD *md, const unsigned char **id, size_t *len, SSL_SESSION **ret)
{
    static _Thread_local char text[ID_TEXT + 1];
    struct tls *t = SSL_get_app_data(ssl);
    const struct tls_context *c = t->context;
    unsigned char key[TLS_KEY];

    (void)md; /* there is one cipher, and so one hash */
    *ret = NULL;
    if (c->keys.first(c->keys.arg, &t->key, key)) {
        *ret = session_of_key(ssl, key);
        snprintf(text, sizeof text, "%016llx", (unsigned long long)t->key);
        *id = (const unsigned char *)text;
        *len = ID_TEXT;
        OPENSSL_cleanse(key, sizeof key);
    }
    return *ret != NULL;
}

static int
keys_on_called(SSL *ssl, const unsigned char *id, size_t len, SSL_SESSION **ret)
{
    struct tls *t = SSL_get_app_data(ssl);
    const struct tls_context *c = t->context;
    char text[ID_TEXT + 1] = { 0 };
    unsigned char key[TLS_KEY];

    *ret = NULL;
    if (len != ID_TEXT) {
        return 1; /* unknown identity: the handshake then needs a certificate */
    }
    memcpy(text, id, ID_TEXT);
    t->key = strspn(text, "0123456789abcdef") == ID_TEXT ? strtoull(text, NULL, 16) : 0;
    if (t->key != 0 && c->keys.find(c->keys.arg, t->key, tls_tenant(t), key)) {
        *ret = session_of_key(ssl, key);
        OPENSSL_cleanse(key, sizeof key);
    }
    return 1;
}

/* -- authorities ------------------------------------------------------------------------------- */

static int64_t
seconds_of(const ASN1_TIME *t)
{
    ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
    int days = 0, seconds = 0;

    if (epoch != NULL) {
        (void)ASN1_TIME_diff(&days, &seconds, epoch, t);
    }
    ASN1_TIME_free(epoch);
    return (int64_t)days * 86400 + seconds;
}

/* Returns the issuer of x that ends last, or NULL.  Without x, any of the CAs will do. */
static X509 *
issuer_find(STACK_OF(X509) *cas, X509 *x)
{
    X509 *last = NULL;

    for (int i = 0; i < sk_X509_num(cas); i++) {
        X509 *ca = sk_X509_value(cas, i);

        if ((x == NULL || X509_check_issued(ca, x) == X509_V_OK) &&
            (!last || ASN1_TIME_compare(X509_get0_notAfter(ca), X509_get0_notAfter(last)) > 0)) {
            last = ca;
        }
    }
    return last;
}

/* Verifies a chain, and looks up it and its issuers in all revocation lists.  Those come from the
 * operator and only take trust away, so neither their signatures nor their dates matter.  OpenSSL's
 * own check would refuse each CA without a current list. */
static int
chain_verify(X509_STORE_CTX *check, void *arg)
{
    const struct tls_context *c = arg;
    int ok = X509_verify_cert(check) == 1;
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
    X509 *x = NULL;
    X509_REVOKED *entry;

    for (int i = 0; ok && i < sk_X509_num(chain) + (int)CERT_CHAIN_MAX; i++) {
        x = i < sk_X509_num(chain) ? sk_X509_value(chain, i) : issuer_find(c->cas, x);
        if (x == NULL || (i > 0 && X509_self_signed(x, 0) == 1)) {
            break;
        }
        for (int k = 0; k < sk_X509_CRL_num(c->crls); k++) {
            if (X509_CRL_get0_by_cert(sk_X509_CRL_value(c->crls, k), &entry, x) == 1) {
                X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REVOKED);
                ok = 0;
            }
        }
    }
    return ok;
}

/* Notes what OpenSSL has skipped beside that many PEM blocks, unless it is plain text.  DER always
 * has some of the tags 1 to 6, and starts with "MI" in base64. */
static void
skipped_note(struct cert_chain *notes, BIO *file, unsigned blocks)
{
    const char *found = NULL;
    unsigned marks = 0;
    char line[256];

    (void)BIO_reset(file);
    for (int len; (len = BIO_get_line(file, line, sizeof line)) > 0;) {
        marks += line[0] != '#' && (strstr(line, "--BEGIN") || strstr(line, "--END"));
        if (strcspn(line, "\1\2\3\4\5\6") < (size_t)len) {
            found = "binary data, such as DER";
        } else if (marks % 2 == 0 && strncmp(line, "MI", 2) == 0 && strcspn(line, " ,.:-") >= 64) {
            found = "base64 outside a PEM block";
        }
    }
    if (found != NULL || marks != 2 * blocks) {
        snprintf(notes->ignored, sizeof notes->ignored, "%s", found ? found : "incomplete PEM");
    }
}

/* Takes the CAs and revocation lists of the CA file, and notes the rest.  False on an error. */
static bool
authorities_read(struct tls_context *c, const struct tls_config *config)
{
    BIO *file = tls_files_open(config, config->ca);
    const char *key = config->key != NULL ? config->key : config->cert;
    bool ok = file != NULL && tls_files_trust(c->ssl, file, config->serves) &&
              (c->crls = sk_X509_CRL_new_null()) != NULL;
    char *label, *head;
    unsigned char *bytes;
    unsigned blocks = 0;
    long len;

    for (; ok && PEM_read_bio(file, &label, &head, &bytes, &len) == 1; blocks++) {
        if (strcmp(label, PEM_STRING_X509_CRL) == 0) {
            X509_CRL *crl = d2i_X509_CRL(NULL, &(const unsigned char *){ bytes }, len);
            const ASN1_TIME *next = crl != NULL ? X509_CRL_get0_nextUpdate(crl) : NULL;

            if (next != NULL && (c->notes.crl_ends == 0 || seconds_of(next) < c->notes.crl_ends)) {
                c->notes.crl_ends = seconds_of(next);
            }
            ok = crl != NULL && sk_X509_CRL_push(c->crls, crl) > 0;
        } else if (strcmp(label, PEM_STRING_X509) != 0 && strcmp(label, PEM_STRING_X509_OLD) != 0 &&
                   strcmp(label, PEM_STRING_X509_TRUSTED) != 0 &&
                   !(strstr(label, "PRIVATE KEY") && key && strcmp(key, config->ca) == 0)) {
            snprintf(c->notes.ignored, sizeof c->notes.ignored, "%s", label);
        }
        OPENSSL_free(label);
        OPENSSL_free(head);
        OPENSSL_clear_free(bytes, (size_t)len);
    }
    ok = ok && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE; /* its end */
    if (ok) {
        skipped_note(&c->notes, file, blocks);
    }
    BIO_free(file);
    return ok;
}

/* -- contexts ---------------------------------------------------------------------------------- */

static err_t
context_complain(struct err_detail *d, err_t e, const char *what, const char *file)
{
    unsigned long code = ERR_peek_error(); /* the first error is the root cause */
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code))
                                                : ERR_reason_error_string(code);

    e = err_set(d, ERR_SYSTEM_ERROR(code) ? ERR_IO : e, "%s %.100s: %s", what, file,
                reason != NULL ? reason : "it is not usable");
    ERR_clear_error();
    return e;
}

static err_t
context_show(SSL_CTX *ssl, const struct tls_config *config, struct err_detail *d)
{
    const char *key = config->key != NULL ? config->key : config->cert;

    if (config->cert == NULL) {
        return ERR_OK;
    }
    if (!tls_files_use_chain(ssl, config)) {
        return context_complain(d, ERR_INVALID, "certificate", config->cert);
    }
    if (!tls_files_use_key(ssl, config) || SSL_CTX_check_private_key(ssl) != 1) {
        return context_complain(d, ERR_INVALID,
                                config->key != NULL
                                    ? "private key"
                                    : "private key (no other file is set for it: tls_key, "
                                      "peer_key, --key)",
                                key);
    }
    return ERR_OK;
}

/* Disables resumption, which would admit a peer after its certificate has expired. */
static void
context_forget(SSL_CTX *ssl)
{
    SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(ssl, 0);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
}

static err_t
context_believe(struct tls_context *c, const struct tls_config *config, struct err_detail *d)
{
    SSL_CTX *ssl = c->ssl;
    int mode = SSL_VERIFY_PEER;

    if (config->verify == TLS_VERIFY_NONE) {
        return ERR_OK;
    }
    if (config->verify == TLS_VERIFY_REQUIRE) {
        mode |= SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
    }
    SSL_CTX_set_verify(ssl, mode, NULL);
    context_forget(ssl);
    if (config->ca == NULL && config->serves) {
        return ERR_OK; /* trust no CA: a public certificate must not authorize a client */
    }
    if (config->ca == NULL) {
        return SSL_CTX_set_default_verify_paths(ssl) == 1
                   ? ERR_OK
                   : err_set(d, ERR_IO, "the system's certificates cannot be read");
    }
    if (!authorities_read(c, config) ||
        (c->cas = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(ssl))) == NULL) {
        return context_complain(d, ERR_INVALID, "authorities", config->ca);
    }
    /* A chain may end below a root.  Otherwise the root's limits and dates must apply. */
    for (int i = 0; i < sk_X509_num(c->cas); i++) {
        if (issuer_find(c->cas, sk_X509_value(c->cas, i)) == NULL) {
            X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ssl), X509_V_FLAG_PARTIAL_CHAIN);
        }
    }
    ERR_clear_error();
    SSL_CTX_set_cert_verify_callback(ssl, chain_verify, c);
    return ERR_OK;
}

/* True for a KeyUpdate with update_requested (RFC 8446 4.6.3). */
static bool
wants_keys(const uint8_t *message, size_t len)
{
    return len == 5 && message[0] == SSL3_MT_KEY_UPDATE && message[4] == SSL_KEY_UPDATE_REQUESTED;
}

/* Key updates and renegotiations are cheap to send but costly to process, and OpenSSL handles
 * them until data arrives.  Stop reading from a peer that sends many. */
static void
on_message(int sent, int version, int type, const void *bytes, size_t len, SSL *ssl, void *arg)
{
    struct tls *t = arg;

    (void)version;
    if (sent) {
        t->records += type == SSL3_RT_HEADER;
    } else if (type == SSL3_RT_HANDSHAKE && t->up) {
        bool ends = ++t->asides > ASIDES_MAX;

        if (wants_keys(bytes, len)) {
            tls_handover_end(t);
            ends |= t->by_kernel; /* kTLS keys cannot be updated */
        }
        if (ends) {
            SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN);
        }
    }
}

/* Key log callback, the only way to get traffic secrets from OpenSSL.  A line has a label, the
 * client random and the secret. */
static void
on_secret(const SSL *ssl, const char *line)
{
    static const char label[] = "SERVER_TRAFFIC_SECRET_0 ";
    struct tls *t = SSL_get_app_data(ssl);
    uint8_t secret[SECRET_MAX];
    size_t len = 0;

    if (strncmp(line, label, sizeof label - 1) != 0 ||
        OPENSSL_hexstr2buf_ex(secret, sizeof secret, &len, strrchr(line, ' ') + 1, '\0') != 1) {
        ERR_clear_error();
        return;
    }
    t->handover = OPENSSL_malloc(sizeof *t->handover);
    if (t->handover != NULL &&
        !ktls_derive(SSL_CIPHER_get_protocol_id(SSL_get_current_cipher(ssl)),
                     slice_of(secret, len), t->handover)) {
        tls_handover_end(t);
    }
    OPENSSL_cleanse(secret, sizeof secret);
    t->records = 0;
}

/* A system default of P-384 would cost each side 3 ms per handshake instead of 0.2 ms.  OpenSSL
 * refuses a list with a group that it lacks, such as X25519 in FIPS mode. */
static void
context_prefer_fast_groups(SSL_CTX *ssl)
{
    if (SSL_CTX_set1_groups_list(ssl, tls_lent("X25519:P-256:P-384")) != 1) {
        (void)SSL_CTX_set1_groups_list(ssl, tls_lent("P-256:P-384")); /* or the default stays */
        ERR_clear_error();
    }
}

static err_t
context_tune(SSL_CTX *ssl, const struct tls_config *config, struct err_detail *d)
{
    uint64_t options = SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                       SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_IGNORE_UNEXPECTED_EOF;

    if (!config->only_data) {
        options |= SSL_OP_CLEANSE_PLAINTEXT; /* also wipes 16 KiB for each freed buffer */
    }

    SSL_CTX_set_options(ssl, options);
    SSL_CTX_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_min_proto_version(ssl, config->only_13 ? TLS1_3_VERSION : TLS1_2_VERSION);
    SSL_CTX_set_msg_callback(ssl, on_message);
    if (config->by_kernel) {
        SSL_CTX_set_keylog_callback(ssl, on_secret);
    }
    /* One recv() for a record's header and body together. */
    SSL_CTX_set_read_ahead(ssl, 1);
    SSL_CTX_set_session_id_context(ssl, session_context, sizeof session_context);
    SSL_CTX_set_session_cache_mode(ssl, config->serves && config->caches ? SSL_SESS_CACHE_SERVER
                                                                         : SSL_SESS_CACHE_OFF);
    SSL_CTX_sess_set_cache_size(ssl, SESSIONS_MAX);
    if (config->fast_groups) {
        context_prefer_fast_groups(ssl);
    }
    if (config->ciphers != NULL && SSL_CTX_set_cipher_list(ssl, config->ciphers) != 1) {
        return context_complain(d, ERR_INVALID, "ciphers", config->ciphers);
    }
    return ERR_OK;
}

/* Uses a pre-shared key.  No certificate is accepted, unless context_believe() follows. */
static void
context_key(SSL_CTX *ssl)
{
    SSL_CTX_set_min_proto_version(ssl, TLS1_3_VERSION);
    SSL_CTX_set_ciphersuites(ssl, "TLS_AES_256_GCM_SHA384");
    SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_num_tickets(ssl, 0);
    SSL_CTX_set_psk_use_session_callback(ssl, keys_on_call);
    SSL_CTX_set_psk_find_session_callback(ssl, keys_on_called);
}

err_t
tls_context_new(const struct tls_config *config, struct tls_context **ret, struct err_detail *d)
{
    struct tls_context *c = calloc(1, sizeof *c);
    err_t e = ERR_OK;

    if (c == NULL || (config->name != NULL && (c->name = strdup(config->name)) == NULL) ||
        (c->ssl = SSL_CTX_new(config->serves ? TLS_server_method() : TLS_client_method())) ==
            NULL) {
        e = err_set(d, ERR_NOMEM, "out of memory for TLS");
    }
    if (c != NULL) {
        atomic_init(&c->owners, 1);
        c->serves = config->serves;
        c->keys = config->keys;
    }
    if (!e) {
        e = context_tune(c->ssl, config, d);
    }
    if (!e && c->keys.first != NULL) {
        context_key(c->ssl);
    }
    if (!e && (c->keys.first == NULL || config->cert != NULL)) {
        e = context_show(c->ssl, config, d);
        if (!e) {
            e = context_believe(c, config, d);
        }
    }
    if (e) {
        tls_context_free(c);
        return e;
    }
    *ret = c;
    return ERR_OK;
}

struct tls_context *
tls_context_share(struct tls_context *c)
{
    atomic_fetch_add(&c->owners, 1);
    return c;
}

/* Returns false if x is NULL, or if there is no room. */
static bool
chain_add(struct cert_chain *chain, const X509 *x, bool is_in_ca_file)
{
    if (x == NULL || chain->count == CERT_CHAIN_MAX) {
        return false;
    }
    struct cert_chain_entry *e = &chain->at[chain->count++];

    e->begins = seconds_of(X509_get0_notBefore(x));
    e->ends = seconds_of(X509_get0_notAfter(x));
    e->is_in_ca_file = is_in_ca_file;
    (void)X509_NAME_oneline(X509_get_subject_name(x), e->subject, sizeof e->subject); /* escapes */
    return true;
}

struct cert_chain
tls_context_chain(const struct tls_context *c, bool verifies)
{
    STACK_OF(X509) *shown = NULL, *cas = c->cas;
    X509 *x = SSL_CTX_get0_certificate(c->ssl), *ca = NULL;
    struct cert_chain chain = c->notes;

    (void)SSL_CTX_get0_chain_certs(c->ssl, &shown);
    for (int i = 0; chain_add(&chain, x, false); x = sk_X509_value(shown, i++)) {
        ca = ca != NULL ? ca : issuer_find(cas, x);
    }
    ca = ca == NULL && verifies && chain.count > 0 ? issuer_find(cas, NULL) : ca;
    while (chain_add(&chain, ca, true) && X509_self_signed(ca, 0) != 1) {
        ca = issuer_find(cas, ca);
    }
    ERR_clear_error();
    return chain;
}

void
tls_context_free(struct tls_context *c)
{
    if (c == NULL || atomic_fetch_sub(&c->owners, 1) > 1) {
        return;
    }
    SSL_CTX_free(c->ssl);
    sk_X509_pop_free(c->cas, X509_free);
    sk_X509_CRL_pop_free(c->crls, X509_CRL_free);
    free(c->name);
    free(c);
}
