/*
 * peer_auth.h - authenticates connections between nodes by cluster keys and optional certificates.
 *
 * With keys alone, connections use TLS with a pre-shared key.  With certificates, each side
 * requires one signed by peer_ca for peer_name, and proof of a key in the hello.  Gossip always
 * uses the keys.  With cluster_encrypt=key, a handshake offers both, and the pre-shared key wins
 * unless the other side requires certificates.
 *
 * A gateway may have a tenant's keys (crypto/keyring.h).  It then always encrypts, and names the
 * tenant in the handshake.  The node derives the key from that name, so a false one proves nothing.
 *
 * NULL stands for a node without keys, which uses only plaintext.  Any thread, unless noted.
 * Tested in t/cluster/security.py and t/scenarios/tenant_key_life.py.
 */
#pragma once
#include "base/err.h"
#include "net/tls/tls.h"
#include "proto/peer.h"
#include <stdbool.h>

#define PEER_AUTH_TEXT 160 /* bytes that peer_auth_error_text() needs */

struct keyring_file;
struct settings;
struct peer_auth;

/*
 * Loads keys and certificates.  ERR_IO, ERR_INVALID: a file is unusable, or this node's certificate
 * has expired or has the wrong name or CA.  *ret is NULL without cluster_keys.  Stores settings.
 * The caller owns the result.
 */
MUST_CHECK err_t peer_auth_open(const struct settings *settings, struct peer_auth **ret,
                                struct err_detail *d);
/* Call when no thread uses t any more.  NULL is allowed. */
void peer_auth_close(struct peer_auth *t);
/* Returns the chain of this node's certificate.  Main thread.  NULL is allowed. */
struct cert_chain peer_auth_chain(const struct peer_auth *t);
/* The key ring, which is the main thread's; NULL: there is none. */
struct keyring_file *peer_auth_keys(const struct peer_auth *t);
/* Reloads the certificates for new connections and logs a success.  Invalid files change
 * nothing.  Main thread.  NULL is allowed. */
MUST_CHECK err_t peer_auth_reload(struct peer_auth *t, struct err_detail *d);

/* True if cluster_encrypt allows a connection with this completed handshake; NULL: plaintext. */
bool peer_auth_admits(const struct peer_auth *t, const struct tls *tls);
/* True if cluster_encrypt selects plaintext for outgoing connections. */
bool peer_auth_sends_plain(const struct peer_auth *t);
/* Records that a node has refused plaintext, and has then proved that it has a key. */
void peer_auth_note_demand(struct peer_auth *t);
/* True if that has happened since the last call. */
bool peer_auth_take_demand(struct peer_auth *t);

/* Start TLS on a connected socket, as client or server.  t must not be NULL.  Return NULL if out
 * of memory.  The caller owns the result. */
struct tls *peer_auth_call(struct peer_auth *t, int fd);
struct tls *peer_auth_answer(struct peer_auth *t, int fd);

/* Adds proof of a cluster key to the hello, so that key rotation also locks out a node with a
 * valid certificate.  Connections without certificates need no proof. */
void peer_auth_add_proof(const struct peer_auth *t, struct tls *tls, char hello[PEER_HELLO]);
/* Checks the peer's hello against this node's own: proof of a key, cluster, ID and version.  bytes
 * is its encoded form.  A local hello sent later uses the same key. */
MUST_CHECK enum peer_verdict peer_auth_judge(const struct peer_auth *t, struct tls *tls,
                                             const struct peer_hello *self,
                                             const struct peer_hello *hello,
                                             const char bytes[PEER_HELLO]);

/* Describes a failed handshake, with the peer as subject ("has none of this node's keys").
 * Returns out or a static string. */
const char *peer_auth_error_text(const struct peer_auth *t, const struct tls *tls, int error,
                                 char out[PEER_AUTH_TEXT]);
