#include "ctl/setup/certificate.h"
#include "base/clock.h"
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#define CA_DAYS     7300
#define SERVER_DAYS 824 /* Apple's clients accept 825 */

/* Frees a memory BIO and returns its text. Records an error unless is_complete. */
static const char *
pem_take(struct file_set *s, BIO *pem, bool is_complete)
{
    const char *text = "";
    char *bytes;

    if (is_complete) {
        long len = BIO_get_mem_data(pem, &bytes);

        text = file_set_copy(s, slice_of(bytes, (size_t)len));
    } else {
        file_set_fail(s, "cannot sign a certificate; check ca.key, ca.pem and node.key");
    }
    BIO_free(pem);
    return text;
}

static EVP_PKEY *
key_parse(const char *text)
{
    BIO *pem = BIO_new_mem_buf(text, -1);
    EVP_PKEY *key = pem ? PEM_read_bio_PrivateKey(pem, NULL, NULL, NULL) : NULL;

    BIO_free(pem);
    return key;
}

static bool
extension_add(X509 *cert, X509 *issuer, const char *name, const char *value)
{
    X509V3_CTX context = { 0 };

    X509V3_set_ctx(&context, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf(NULL, &context, name, value);
    bool ok = extension && X509_add_ext(cert, extension, -1);

    X509_EXTENSION_free(extension);
    return ok;
}

/* Sets what both kinds of certificate have. The validity starts yesterday, as clocks differ. */
static bool
fields_set(X509 *cert, X509 *issuer, EVP_PKEY *key, const char *subject, int days)
{
    return X509_set_version(cert, X509_VERSION_3) && X509_set_pubkey(cert, key) &&
           ASN1_INTEGER_set_int64(X509_get_serialNumber(cert), clock_wall()) &&
           X509_time_adj_ex(X509_getm_notBefore(cert), -1, 0, NULL) &&
           X509_time_adj_ex(X509_getm_notAfter(cert), days, 0, NULL) &&
           X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "CN", MBSTRING_ASC,
                                      (const uint8_t *)subject, -1, -1, 0) &&
           X509_set_issuer_name(cert, X509_get_subject_name(issuer)) &&
           extension_add(cert, issuer, "subjectKeyIdentifier", "hash");
}

const char *
certificate_new_key(struct file_set *s)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    BIO *out = BIO_new(BIO_s_mem());
    bool ok = key && out && PEM_write_bio_PrivateKey(out, key, NULL, NULL, 0, NULL, NULL);

    EVP_PKEY_free(key);
    return pem_take(s, out, ok);
}

const char *
certificate_new_ca(struct file_set *s, const char *ca_key)
{
    EVP_PKEY *key = key_parse(ca_key);
    X509 *cert = X509_new();
    BIO *out = BIO_new(BIO_s_mem());
    bool ok = key && cert && out && fields_set(cert, cert, key, "Magpie CA", CA_DAYS) &&
              extension_add(cert, cert, "basicConstraints", "critical,CA:TRUE") &&
              extension_add(cert, cert, "keyUsage", "critical,keyCertSign,cRLSign") &&
              X509_sign(cert, key, EVP_sha256()) && PEM_write_bio_X509(out, cert);

    EVP_PKEY_free(key);
    X509_free(cert);
    return pem_take(s, out, ok);
}

const char *
certificate_new_server(struct file_set *s, const char *key, const char *names, const char *ca,
                       const char *ca_key)
{
    EVP_PKEY *own = key_parse(key), *signer = key_parse(ca_key);
    BIO *in = BIO_new_mem_buf(ca, -1), *out = BIO_new(BIO_s_mem());
    X509 *issuer = in ? PEM_read_bio_X509(in, NULL, NULL, NULL) : NULL;
    X509 *cert = X509_new();
    bool ok = own && signer && out && issuer && cert && X509_check_private_key(issuer, signer) &&
              fields_set(cert, issuer, own, "magpie", SERVER_DAYS) &&
              extension_add(cert, issuer, "basicConstraints", "CA:FALSE") &&
              extension_add(cert, issuer, "keyUsage", "critical,digitalSignature") &&
              extension_add(cert, issuer, "extendedKeyUsage", "serverAuth,clientAuth") &&
              extension_add(cert, issuer, "authorityKeyIdentifier", "keyid") &&
              extension_add(cert, issuer, "subjectAltName", names) &&
              X509_sign(cert, signer, EVP_sha256()) && PEM_write_bio_X509(out, cert);

    BIO_free(in);
    EVP_PKEY_free(own);
    EVP_PKEY_free(signer);
    X509_free(issuer);
    X509_free(cert);
    return pem_take(s, out, ok);
}

bool
certificate_is_valid(const char *text)
{
    BIO *in = BIO_new_mem_buf(text, -1);
    X509 *cert = in ? PEM_read_bio_X509(in, NULL, NULL, NULL) : NULL;
    bool is_valid = cert != NULL;

    BIO_free(in);
    X509_free(cert);
    return is_valid;
}
