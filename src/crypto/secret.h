/*
 * secret.h - allocates protected memory for keys and passwords.
 *
 * The memory is excluded from core dumps, locked if RLIMIT_MEMLOCK allows, and zeroed when freed.
 * An allocation takes at least a page, so do not make one per connection.  Any thread.
 */
#pragma once
#include <stddef.h>

/* Returns size > 0 zeroed bytes, or NULL if out of memory.  Free with secret_free(). */
void *secret_new(size_t size);
/* Zeroes and frees; size is as allocated.  NULL is allowed. */
void secret_free(void *secret, size_t size);

/* Zeroes size bytes.  The compiler cannot optimize the call away. */
void secret_wipe(void *bytes, size_t size);
/* Zeroes 512 KiB of stack below the caller, where earlier calls may have left secrets. */
void secret_wipe_stack(void);
