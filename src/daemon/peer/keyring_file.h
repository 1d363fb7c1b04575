/*
 * keyring_file.h - loads and saves the cluster key ring, and derives connection keys from it.
 *
 * The main thread owns it and changes it on reload, or when gossip brings a new key ring, which is
 * then saved.  Any thread may ask for keys.
 *
 * Tested in t/cluster/keys.py and t/scenarios/renewed_keys_faults.py.
 */
#pragma once
#include "base/err.h"
#include "crypto/keyring.h"
#include <stdbool.h>
#include <stdint.h>

struct keyring_file;

/* Loads the key ring and warns if other users can read the file.  ERR_IO; ERR_INVALID: no valid
 * key ring.  Stores path and the cluster name.  The caller owns the result. */
MUST_CHECK err_t keyring_file_open(const char *path, const char *cluster, struct keyring_file **ret,
                                   struct err_detail *d);
/* Call when no thread needs keys any more.  After keyring_file_limit_waits(), it gives up a write
 * that hangs.  NULL is allowed. */
void keyring_file_close(struct keyring_file *k);

/* A copy of the ring.  Owner thread. */
struct keyring keyring_file_ring(const struct keyring_file *k);
/* Returns the tenant of these keys; empty for the cluster's.  It never changes: a file of
 * another kind is an error.  k may be NULL.  Any thread. */
const char *keyring_file_tenant(const struct keyring_file *k);
/* Lets later calls wait only briefly for a write, which a thread of its own does.  An unfinished
 * write counts as failed.  k may be NULL.  Owner thread. */
void keyring_file_limit_waits(struct keyring_file *k);
/* Returns true if such a write has just ended.  k may be NULL.  Owner thread. */
bool keyring_file_poll(struct keyring_file *k);
/* Warns if the file cannot be written.  k may be NULL.  Owner thread. */
void keyring_file_try(struct keyring_file *k);
/* Reloads the file.  Returns true and fills *ret if its keys were edited; keyring_file_take()
 * applies them.  Otherwise retries a failed save.  Logs errors.  Owner thread. */
bool keyring_file_reload(struct keyring_file *k, struct keyring *ret);
/* Reads the file.  Edited keys become the goal of a rotation, which is saved with the keys.
 * ERR_DENIED: this process has retired one of them.  Owner thread. */
MUST_CHECK err_t keyring_file_renew(struct keyring_file *k, struct err_detail *d);
/* Returns that goal, or NULL.  It ends when it is reached, or when the keys change in another
 * direction.  k may be NULL.  Valid until the keys change.  Owner thread. */
const struct keyring *keyring_file_wanted(const struct keyring_file *k);
/* True if the goal is from before the start.  It may be outdated or unknown to the cluster, so it
 * must wait for contact with a member.  Owner thread. */
bool keyring_file_is_resumed(const struct keyring_file *k);
/* Installs and saves the key ring.  A file that now names another tenant gets that tenant's keys,
 * or stays as it is if they cannot be derived.  Logs errors.  Owner thread. */
void keyring_file_take(struct keyring_file *k, const struct keyring *ring);
/* True if the keys in use have failed to reach the file.  k may be NULL.  Owner thread. */
bool keyring_file_is_outdated(const struct keyring_file *k);
/* False if the last write attempt failed.  Owner thread. */
bool keyring_file_are_saved(const struct keyring_file *k);
/* True if a peer has just presented the id of a key that this process has removed.  That proves
 * nothing, because the key is gone and ids are not secret.  k may be NULL.  Any thread. */
bool keyring_file_refuses_retired(const struct keyring_file *k);

/* Callbacks for struct tls_keys (net/tls/tls.h); arg is the struct keyring_file.  They return
 * derived keys, never those of the ring.  Any thread. */
bool keyring_file_find(void *arg, uint64_t id, const char *tenant, unsigned char key[KEYRING_KEY]);
bool keyring_file_first(void *arg, uint64_t *ret_id, unsigned char key[KEYRING_KEY]);
