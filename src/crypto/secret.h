/*
 * secret.h - memory for keys and passwords.
 *
 * It is left out of core dumps, is not swapped out where the limit of locked memory allows, and is
 * wiped before it is given back.  A page at least each: for a few, not for one a connection.
 * Any thread.
 */
#pragma once
#include <stddef.h>

/* Zeroed; gives, for secret_free() with the same size, which is not 0.  NULL: no memory. */
void *secret_new(size_t size);
/* Wipes it first.  NULL is a no-op. */
void secret_free(void *secret, size_t size);

/* Overwrites what need not be known any longer, wherever it lies; no compiler leaves that out. */
void secret_wipe(void *bytes, size_t size);
/* The same for copies that calls have left on the calling thread's stack: up to half a MiB. */
void secret_wipe_stack(void);
