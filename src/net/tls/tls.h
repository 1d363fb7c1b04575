/*
 * tls.h - runs TLS 1.2 and 1.3 over a connected socket (OpenSSL).
 *
 * A context holds this side's identity and trust: certificates, or pre-shared keys (PSK; TLS 1.3
 * only, RFC 8446 4.2.11, with ephemeral key exchange).  It is immutable: reloading certificates
 * creates a new context, and connections keep their old one.
 *
 * tls_recv() and tls_send() perform the handshake implicitly and fail with EAGAIN until it is done.
 *
 * Contexts: any thread.  A connection: its owner's thread, which may change between calls.
 */
#pragma once
#include "base/cert_chain.h"
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#define TLS_KEY        32  /* bytes of a pre-shared key */
#define TLS_ERROR_TEXT 160 /* bytes that tls_error() needs */
#define TLS_TENANT_MAX 250 /* bytes of a tenant's name */

enum tls_verify {
    TLS_VERIFY_NONE,
    TLS_VERIFY_SHOWN,  /* a certificate is optional, but verified if presented */
    TLS_VERIFY_REQUIRE
};

/* Looks up pre-shared keys.  Any thread may call the functions. */
struct tls_keys {
    /* False if the id is unknown.  tenant is tls_tenant(). */
    bool (*find)(void *arg, uint64_t id, const char *tenant, unsigned char key[TLS_KEY]);
    /* Returns the key for outgoing connections. */
    bool (*first)(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY]);
    void *arg; /* not owned */
};

/* Files are PEM; NULL means none. */
struct tls_config {
    bool            serves;     /* true for a server, false for a client */
    const char     *cert;       /* this side's certificate and chain */
    const char     *key;        /* NULL: it is in cert */
    bool            key_is_der;
    const char     *ca;         /* trusted CAs of any level, and revocation lists; NULL: a client
                                   uses the system's CAs, a server has none */
    int           (*open)(const char *path, int flags); /* opens those files; NULL: fopen() */
    enum tls_verify verify;
    const char     *name;       /* DNS name or address that the peer's certificate must match */
    const char     *ciphers;    /* of TLS 1.2 */
    bool            fast_groups; /* prefers a cheap key exchange to the system's default */
    bool            only_13;
    bool            caches;     /* caches sessions for resumption without tickets */
    bool            by_kernel;  /* uses kTLS for sending where possible */
    bool            only_data;  /* input has no passwords or keys: skips wiping freed read
                                   buffers, which costs a microsecond */
    struct tls_keys keys;       /* unless keys.first is NULL; with cert, either suffices */
};

struct tls_context;
struct tls;

/* ERR_IO: a file is unreadable; ERR_INVALID: it is malformed, or key and certificate do not
 * match.  Stores no pointer of config except keys.  Free with tls_context_free(). */
MUST_CHECK err_t tls_context_new(const struct tls_config *config, struct tls_context **ret,
                                 struct err_detail *d);
/* Adds a reference. */
struct tls_context *tls_context_share(struct tls_context *c);
/* Returns the certificates that this side shows, and their issuers among its CAs.  verifies: if no
 * CA is such an issuer, the one that ends last counts, because no peer passes after that. */
struct cert_chain tls_context_chain(const struct tls_context *c, bool verifies);
/* Drops a reference; connections hold their own.  NULL is allowed. */
void tls_context_free(struct tls_context *c);

/* The caller keeps ownership of fd.  Returns NULL if out of memory.  Free with tls_free(). */
struct tls *tls_new(struct tls_context *c, int fd);
/* Sends no TLS 1.3 session tickets.  Call before the handshake. */
void tls_omit_tickets(struct tls *t);
/* Overrides the expected peer name.  Call before the handshake.  False if out of memory. */
MUST_CHECK bool tls_expect(struct tls *t, const char *name);
/* Also accepts a certificate for this DNS name or address.  Call before the handshake.  Stores the
 * pointer; it must outlive the handshake. */
void tls_expect_also(struct tls *t, const char *alias);
/* Sends close_notify without blocking.  Only tls_error() and tls_free() may follow. */
void tls_close(struct tls *t);
/* The same without close_notify; discards buffered output. */
void tls_abort(struct tls *t);
/* Discards buffered output after the socket has refused it, so that the input can still be read. */
void tls_drop_output(struct tls *t);
/* Closes t if it is still open.  NULL is allowed. */
void tls_free(struct tls *t);

/* See channel.h. */
ssize_t tls_recv(struct tls *t, void *buf, size_t size);
ssize_t tls_send(struct tls *t, struct iovec *iov, int count);
int tls_flush(struct tls *t);
bool tls_is_sent(const struct tls *t);
bool tls_has_more(const struct tls *t);

/* As tls_recv(), but first consumes *ahead: bytes that the caller has read from the socket. */
ssize_t tls_recv_from(struct tls *t, struct slice *ahead, void *buf, size_t size);
/* As tls_send(), but writes the records to *room and shortens it to them.  The caller sends them,
 * and calls tls_seal_end() next.  With kTLS or too little room, it sends and empties *room. */
ssize_t tls_seal(struct tls *t, struct iovec *iov, int count, struct iovec *room);
/* Buffers those records from byte `sent` on, for tls_flush().  False if out of memory. */
MUST_CHECK bool tls_seal_end(struct tls *t, struct iovec records, size_t sent);
/* Keeps OpenSSL's two buffers of 17 KB between records, or frees them.  By default, each call
 * allocates, wipes and frees one. */
void tls_keep_buffers(struct tls *t, bool keeps);

/* True if the handshake has succeeded. */
bool tls_is_up(const struct tls *t);
/* True if this side must start the handshake. */
bool tls_begins(const struct tls *t);
/* Returns the id of the pre-shared key in use; 0: certificates only. */
uint64_t tls_key(const struct tls *t);
/* Lets the ClientHello of c's connections name a tenant, in clear text.  A client names this one,
 * unless it is empty.  Call before the first connection.  False if out of memory. */
MUST_CHECK bool tls_tenant_enable(struct tls_context *c, const char *tenant);
/* Returns the tenant that the client has named to this server; empty: none.  It is only a claim
 * until the client has proved that tenant's key.  Valid until tls_free().  NULL is allowed. */
const char *tls_tenant(const struct tls *t);
/* Exports keying material for one direction, after the handshake (RFC 8446 7.5).  It binds the
 * proof of a key to this connection.  False if out of memory. */
MUST_CHECK bool tls_secret(const struct tls *t, bool ours, unsigned char ret[TLS_KEY]);
/* Records that the peer has proved a key; tls_key() then returns id. */
void tls_add_key(struct tls *t, uint64_t id);
/* True if the completed handshake resumed a session, or used a pre-shared key. */
bool tls_is_resumed(const struct tls *t);
/* Continues the handshake.  Returns 1 if done, 0 at EOF, or -1 and errno as tls_recv(). */
int tls_handshake(struct tls *t);
/* True if the handshake has failed because the peer sent bytes that are not TLS. */
bool tls_peer_is_plain(const struct tls *t);
/* True if the handshake has failed because the peer's certificate was not accepted. */
bool tls_peer_is_unverified(const struct tls *t);
/* Writes the reason for the failure into out.  Returns out. */
const char *tls_error(const struct tls *t, char out[TLS_ERROR_TEXT]);

/* Frees what OpenSSL keeps for the calling thread.  A detached thread must do that before it lets
 * the process exit, which frees the library. */
void tls_thread_end(void);
