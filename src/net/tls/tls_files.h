/*
 * tls_files.h - loads certificates and keys from the files that tls_config.open provides.
 *
 * OpenSSL's own loaders take only paths.  Each function leaves the reason of a failure in OpenSSL's
 * error queue.  Only for tls_context.c.  Tested in t/unit/net/tls/tls.c.
 */
#pragma once
#include "net/tls/tls.h"

#include <openssl/ssl.h>

/* Returns NULL on failure.  The caller frees the result with BIO_free(). */
BIO *tls_files_open(const struct tls_config *config, const char *path);
/* Lets ssl show the certificate and the chain of config->cert. */
bool tls_files_use_chain(SSL_CTX *ssl, const struct tls_config *config);
/* Gives ssl the key of config->key, or else of config->cert. */
bool tls_files_use_key(SSL_CTX *ssl, const struct tls_config *config);
/* Lets ssl trust the CAs of the file, and rewinds it.  A server also names them to its clients. */
bool tls_files_trust(SSL_CTX *ssl, BIO *file, bool serves);
