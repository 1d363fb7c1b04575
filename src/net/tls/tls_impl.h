/*
 * tls_impl.h - the inside of TLS, for the files that make it up.
 *
 *   tls_context.c  who this side is, whom it believes, and what OpenSSL tells on the way
 *   tls.c          connections, and the socket as OpenSSL sees it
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
};

struct tls {
    struct tls_context *context;
    SSL          *ssl;
    int           fd;
    bool          up;      /* the handshake is over */
    bool          failed;  /* or closed: nothing more may be said */
    bool          starved; /* what OpenSSL holds is not enough for it: the socket must bring more */
    bool          behind;  /* the end, or an error, came behind the last bytes: it is to be said */
    unsigned long error;
    bool          closed;  /* the socket is not to be read now: what was read is enough */
    bool          ended;   /* it has nothing more */
    int           asides;  /* messages about the connection itself, since all was sent */
    uint64_t      key;     /* id of the one that both sides know */
    struct buf    unsent;  /* records that the socket had no room for, */
    size_t        sent;    /* ... and how much of them is gone since */
    struct ktls_keys *handover; /* for the kernel, when the handshake is over; or NULL */
    uint64_t      records; /* that were made with them since */
    bool          by_kernel; /* it seals what is sent: OpenSSL has nothing to say any more */
};

/* OpenSSL's macros cast const away from text that they only read, of which clang complains. */
static inline char *
tls_lent(const char *text)
{
    union {
        const char *in;
        char *out;
    } u = { text };

    return u.out;
}

/* The kernel has them, or is not to have them. */
static inline void
tls_handover_end(struct tls *t)
{
    OPENSSL_clear_free(t->handover, sizeof *t->handover);
    t->handover = NULL;
}
