/*
 * tls_impl.h - declares the state shared by tls.c (connections, socket BIO) and tls_context.c
 * (certificates, keys, OpenSSL callbacks).  Tested in t/unit/net/tls/tls.c.
 */
#pragma once
#include "base/buf.h"
#include "net/tls/ktls.h"
#include "net/tls/tls.h"

#include <openssl/ssl.h>
#include <stdatomic.h>

struct tls_context {
    atomic_int      owners;
    SSL_CTX        *ssl;
    bool            serves;
    struct tls_keys keys;
    char           *name; /* NULL: any */
    STACK_OF(X509)     *cas;  /* of the CA file; NULL without one */
    STACK_OF(X509_CRL) *crls; /* likewise */
    struct cert_chain   notes; /* about that file; no entries */
    char            tenant[TLS_TENANT_MAX + 1]; /* that a client names */
};

struct tls {
    struct tls_context *context;
    SSL          *ssl;
    int           fd;
    bool          up;      /* the handshake is complete */
    bool          failed;  /* or closed: nothing more may be sent */
    bool          starved; /* OpenSSL needs more input from the socket, or has read the end */
    bool          behind;  /* EOF or an error followed the last data and is not yet reported */
    unsigned long error;
    bool          closed;  /* socket reads are suspended, unless filled is set */
    bool          filled;  /* the last read has filled its room, so the socket may have more */
    bool          ended;   /* the socket is at EOF */
    bool          keeps_buffers;
    struct slice  ahead;   /* records that precede the socket's, during tls_recv_from() */
    int           asides;  /* control messages since the output was last empty */
    uint64_t      key;     /* id of the pre-shared key */
    char         *tenant;  /* see tls_tenant(); NULL: none */
    const char   *alias;   /* see tls_expect_also() */
    struct buf    unsent;  /* records that the socket had no room for */
    size_t        sent;    /* bytes of unsent that were sent since */
    struct ktls_keys *handover; /* kTLS keys to install after the handshake, or NULL */
    uint64_t      records; /* records already encrypted with those keys */
    bool          by_kernel; /* kTLS is active: OpenSSL must not write any more */
};

/* Drops const for OpenSSL macros that only read the text; avoids a clang warning. */
static inline char *
tls_lent(const char *text)
{
    union {
        const char *in;
        char *out;
    } u = { text };

    return u.out;
}

/* Wipes and frees the kTLS keys. */
static inline void
tls_handover_end(struct tls *t)
{
    OPENSSL_clear_free(t->handover, sizeof *t->handover);
    t->handover = NULL;
}
