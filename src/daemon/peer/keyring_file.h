/*
 * keyring_file.h - the key ring of this process: its file, and keys for the connections between
 * nodes.
 *
 * The main thread changes it: when it is told to read the file again, and when gossip brings
 * another ring, which is then written to the file.  Any thread may ask for keys.
 */
#pragma once
#include "base/err.h"
#include "crypto/keyring.h"
#include <stdbool.h>
#include <stdint.h>

struct keyring_file;

/*
 * Reads the ring from the file, and warns if others than its owner can.  ERR_IO; ERR_INVALID: it
 * holds none.  Keeps path, and cluster, its name.  Gives.
 */
MUST_CHECK err_t keyring_file_open(const char *path, const char *cluster, struct keyring_file **ret,
                                   struct err_detail *d);
/* With whoever asks for keys gone.  NULL is fine. */
void keyring_file_close(struct keyring_file *k);

/* A copy of the ring.  Owner thread. */
struct keyring keyring_file_ring(const struct keyring_file *k);
/* Tries whether the file could be written now, and warns if not.  Owner thread. */
void keyring_file_try(struct keyring_file *k);
/*
 * Reads the file again.  True: somebody has written other keys into it, which *ret is; they count
 * from keyring_file_take() on.  If not, what the file could not take before is written now.  The
 * log has what fails.  Owner thread.
 */
bool keyring_file_reload(struct keyring_file *k, struct keyring *ret);
/* From now on that is the ring.  It is written to the file, or the log says why not.  Owner
 * thread. */
void keyring_file_take(struct keyring_file *k, const struct keyring *ring);
/* False: the file could not be written when that was tried last.  Owner thread. */
bool keyring_file_are_saved(const struct keyring_file *k);

/*
 * The functions of struct tls_keys (net/tls/tls.h) with arg = struct keyring_file *: keys for the
 * connections between nodes, each made from one of the ring, which itself never leaves it.  Any
 * thread.
 */
bool keyring_file_find(void *arg, uint64_t id, unsigned char key[KEYRING_KEY]);
bool keyring_file_first(void *arg, uint64_t *ret_id, unsigned char key[KEYRING_KEY]);
