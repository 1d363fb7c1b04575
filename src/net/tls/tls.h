/*
 * tls.h - TLS 1.2 and 1.3 over a connected socket, by OpenSSL.
 *
 * A context says who this side is and whom it believes: by certificates, or by keys that both sides
 * know (TLS 1.3 alone, RFC 8446 4.2.11, with an exchange of fresh keys).  It never changes; whoever
 * reads certificates again makes another one, and connections keep theirs.
 *
 * The handshake is no step of its own: the first tls_recv() and tls_send() go through it, as far as
 * the socket allows, and say EAGAIN.
 *
 * Contexts: any thread.  A connection: its owner's thread, which may change between calls.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#define TLS_KEY        32  /* bytes of a key that both sides know */
#define TLS_ERROR_TEXT 160 /* bytes that tls_error() needs */

enum tls_verify {
    TLS_VERIFY_NONE,
    TLS_VERIFY_SHOWN,  /* who shows a certificate must show a good one */
    TLS_VERIFY_REQUIRE
};

/* Keys that both sides know, by their ids.  Both are called by any thread. */
struct tls_keys {
    /* The key with that id; false: there is none. */
    bool (*find)(void *arg, uint64_t id, unsigned char key[TLS_KEY]);
    /* The one that this side calls with. */
    bool (*first)(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY]);
    void *arg; /* kept */
};

/* Files are PEM; NULL means none. */
struct tls_config {
    bool            serves;     /* accepts, rather than calls */
    const char     *cert;       /* what this side shows, and the chain behind it */
    const char     *key;        /* NULL: it is in cert */
    bool            key_is_der;
    const char     *ca;         /* who signs the certificates of others; NULL: for who calls,
                                   whom the system trusts; for who serves, nobody */
    enum tls_verify verify;
    const char     *name;       /* the other's certificate must be for this DNS name or address */
    const char     *ciphers;    /* of TLS 1.2 */
    const char     *groups;     /* of fresh keys, the best first; NULL: as the system has it */
    bool            only_13;
    bool            caches;     /* sessions of those who resume without tickets */
    bool            by_kernel;  /* it seals what is sent, as soon and as far as it can */
    bool            only_data;  /* no passwords and no keys come: what was read need not be wiped
                                   from memory that is given back, which costs a microsecond */
    struct tls_keys keys;       /* first NULL: none; otherwise certificates do not count */
};

/* In seconds since 1970. */
struct tls_life {
    int64_t begins, ends;
};

struct tls_context;
struct tls;

/* ERR_IO: a file cannot be read; ERR_INVALID: it is not what it should be, or key and certificate
 * do not belong together.  Keeps nothing of config but the keys' functions.  Gives. */
MUST_CHECK err_t tls_context_new(const struct tls_config *config, struct tls_context **ret,
                                 struct err_detail *d);
/* Another owner of it. */
struct tls_context *tls_context_share(struct tls_context *c);
/* From when to when the certificate counts that this side shows; zeroes: it shows none. */
struct tls_life tls_context_life(const struct tls_context *c);
/* Connections that were made with it live on.  NULL is fine. */
void tls_context_free(struct tls_context *c);

/* TLS over fd, which stays the caller's; NULL without memory.  Gives. */
struct tls *tls_new(struct tls_context *c, int fd);
/* Before the first byte: the other's certificate must be for this name, not the context's.  False:
 * no memory. */
MUST_CHECK bool tls_expect(struct tls *t, const char *name);
/* Tells the other side that nothing more comes, if that needs no waiting.  After it come
 * tls_error() and tls_free() alone. */
void tls_close(struct tls *t);
/* The same without a word: what it took and the socket did not is forgotten. */
void tls_abort(struct tls *t);
/* Closes it if nobody has.  NULL is fine. */
void tls_free(struct tls *t);

/* See channel.h. */
ssize_t tls_recv(struct tls *t, void *buf, size_t size);
ssize_t tls_send(struct tls *t, struct iovec *iov, int count);
int tls_flush(struct tls *t);
bool tls_is_sent(const struct tls *t);
bool tls_has_more(const struct tls *t);

/* The handshake is over: both sides are who they should be. */
bool tls_is_up(const struct tls *t);
/* The other side waits for this one to begin the handshake. */
bool tls_begins(const struct tls *t);
/* The id of the key that both sides know and go by; 0: they go by certificates alone. */
uint64_t tls_key(const struct tls *t);
/*
 * Of one that is up: bytes that only its two sides know, others for what each of them says (RFC
 * 8446 7.5).  A key that seals them proves itself here, and nowhere else.  False: no memory.
 */
MUST_CHECK bool tls_secret(const struct tls *t, bool ours, unsigned char ret[TLS_KEY]);
/* A key has proved itself so: tls_key() is its id from now on. */
void tls_add_key(struct tls *t, uint64_t id);
/* Of one that is up: it goes on with what was agreed on an earlier connection. */
bool tls_is_resumed(const struct tls *t);
/* Goes on with the handshake alone: 1, it is over; 0, the end came; -1 and errno as tls_recv(). */
int tls_shake(struct tls *t);
/* Why it failed, in words, into out.  Returns out. */
const char *tls_error(const struct tls *t, char out[TLS_ERROR_TEXT]);
