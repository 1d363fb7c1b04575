#include "net/tls/tls_files.h"

#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <unistd.h>

BIO *
tls_files_open(const struct tls_config *config, const char *path)
{
    if (config->open == NULL) {
        return BIO_new_file(path, "r");
    }
    int fd = config->open(path, 0);
    FILE *stream = fd >= 0 ? fdopen(fd, "r") : NULL;
    BIO *ret = stream != NULL ? BIO_new_fp(stream, BIO_CLOSE) : NULL;

    if (ret == NULL) {
        ERR_raise(ERR_LIB_SYS, errno);
        if (fd >= 0) {
            (void)(stream != NULL ? fclose(stream) : close(fd));
        }
    }
    return ret;
}

/* Adds the remaining certificates of the file to the chain. */
static bool
issuers_add(SSL_CTX *ssl, BIO *file)
{
    for (X509 *issuer; (issuer = PEM_read_bio_X509(file, NULL, NULL, NULL)) != NULL;) {
        if (SSL_CTX_add0_chain_cert(ssl, issuer) != 1) {
            X509_free(issuer);
            return false;
        }
    }
    bool is_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;

    if (is_end) {
        ERR_clear_error();
    }
    return is_end;
}

bool
tls_files_use_chain(SSL_CTX *ssl, const struct tls_config *config)
{
    ERR_clear_error();
    BIO *file = tls_files_open(config, config->cert);
    X509 *own = file != NULL ? PEM_read_bio_X509_AUX(file, NULL, NULL, NULL) : NULL;
    bool ret = own != NULL && SSL_CTX_use_certificate(ssl, own) == 1 && issuers_add(ssl, file);

    X509_free(own);
    BIO_free(file);
    return ret;
}

bool
tls_files_use_key(SSL_CTX *ssl, const struct tls_config *config)
{
    BIO *file = tls_files_open(config, config->key != NULL ? config->key : config->cert);

    if (file == NULL) {
        return false;
    }
    bool is_der = config->key != NULL && config->key_is_der;
    EVP_PKEY *key =
        is_der ? d2i_PrivateKey_bio(file, NULL) : PEM_read_bio_PrivateKey(file, NULL, NULL, NULL);
    bool ret = key != NULL && SSL_CTX_use_PrivateKey(ssl, key) == 1;

    EVP_PKEY_free(key);
    BIO_free(file);
    return ret;
}

/* A renewed CA keeps its name, which clients need only once. */
static bool
name_offer(SSL_CTX *ssl, X509 *ca)
{
    const STACK_OF(X509_NAME) *names = SSL_CTX_get_client_CA_list(ssl);

    for (int i = 0; i < sk_X509_NAME_num(names); i++) {
        if (X509_NAME_cmp(sk_X509_NAME_value(names, i), X509_get_subject_name(ca)) == 0) {
            return true;
        }
    }
    return SSL_CTX_add_client_CA(ssl, ca) == 1;
}

bool
tls_files_trust(SSL_CTX *ssl, BIO *file, bool serves)
{
    char no_password[] = "";
    STACK_OF(X509_INFO) *entries = PEM_X509_INFO_read_bio(file, NULL, NULL, no_password);
    bool ret = entries != NULL, has_any = false;

    for (int i = 0; ret && i < sk_X509_INFO_num(entries); i++) {
        const X509_INFO *entry = sk_X509_INFO_value(entries, i);

        has_any = has_any || entry->x509 != NULL || entry->crl != NULL;
        if (entry->x509 != NULL) {
            ret = X509_STORE_add_cert(SSL_CTX_get_cert_store(ssl), entry->x509) == 1 &&
                  (!serves || name_offer(ssl, entry->x509));
        }
    }
    if (ret && !has_any) {
        ERR_raise(ERR_LIB_X509, X509_R_NO_CERTIFICATE_OR_CRL_FOUND);
    }
    sk_X509_INFO_pop_free(entries, X509_INFO_free);
    (void)BIO_reset(file);
    return ret && has_any;
}
