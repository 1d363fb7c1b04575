/*
 * peer_auth.h - whom this node believes on the cluster port, and what it shows there: the cluster's
 * keys, or certificates beside them.
 *
 * With keys alone the connections between nodes are TLS by a key that both sides know; with
 * certificates each side wants the other's to be signed by peer_ca and for peer_name, and a key
 * proved in the greeting.  Gossip always goes by the keys.
 *
 * NULL is a node without keys: it speaks and hears plain connections alone.  Any thread, except
 * where said.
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
 * Reads what the settings name.  ERR_IO, ERR_INVALID: a file is not what it should be, or this node
 * would not believe itself: its certificate is over, for another name, or of another authority.
 * *ret is NULL if there are no cluster_keys.  Keeps settings.  Gives.
 */
MUST_CHECK err_t peer_auth_open(const struct settings *settings, struct peer_auth **ret,
                                struct err_detail *d);
/* With whoever uses it gone.  NULL is fine. */
void peer_auth_close(struct peer_auth *t);
/* When this node's certificate counts, see tls_context_life().  Main thread; NULL is fine. */
struct tls_life peer_auth_life(const struct peer_auth *t);
/* The key ring, which is the main thread's; NULL: there is none. */
struct keyring_file *peer_auth_keys(const struct peer_auth *t);
/* Reads the certificates again, for connections to come, and tells the log.  What cannot be used
 * changes nothing.  Main thread; NULL is fine. */
void peer_auth_reload(struct peer_auth *t);

/* Whether others may call in plain, and whether this node does so: cluster_encrypt. */
bool peer_auth_accepts_plain(const struct peer_auth *t);
bool peer_auth_sends_plain(const struct peer_auth *t);

/* TLS over a connected socket, for who called there and for who was called; t is not NULL.  NULL
 * without memory.  Gives. */
struct tls *peer_auth_call(struct peer_auth *t, int fd);
struct tls *peer_auth_answer(struct peer_auth *t, int fd);

/*
 * Puts the proof of a key into a greeting, which certificates need beside them: who kept an old key
 * must be out when the keys are exchanged.  On other connections there is none, and none is missed.
 */
void peer_auth_add_proof(const struct peer_auth *t, struct tls *tls, char hello[PEER_HELLO]);
/* Whether the other side's greeting has it.  If ours comes later it is signed with the same key. */
MUST_CHECK bool peer_auth_check_proof(const struct peer_auth *t, struct tls *tls,
                                      const char hello[PEER_HELLO]);

/* Why the other side and this one did not come together, by the error of a channel, as what the
 * other one does ("shows a certificate that ..."); in out, or a text that stays. */
const char *peer_auth_error_text(const struct peer_auth *t, const struct tls *tls, int error,
                                 char out[PEER_AUTH_TEXT]);
