#define _DEFAULT_SOURCE /* explicit_bzero(), MAP_ANONYMOUS, madvise() */
#include "crypto/secret.h"

#include <assert.h>
#include <string.h>
#include <sys/mman.h>

#define STACK (512u << 10) /* bytes */

void *
secret_new(size_t size)
{
    void *secret;

    assert(size > 0);
    secret = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (secret == MAP_FAILED) {
        return NULL;
    }
    /* Better a secret that might be swapped out than a node that does not start. */
    (void)mlock(secret, size);
    (void)madvise(secret, size, MADV_DONTDUMP);
    return secret;
}

void
secret_free(void *secret, size_t size)
{
    if (secret != NULL) {
        secret_wipe(secret, size);
        (void)munmap(secret, size);
    }
}

void
secret_wipe(void *bytes, size_t size)
{
    if (size > 0) { /* an empty buffer is nowhere */
        explicit_bzero(bytes, size);
    }
}

/* Not inline: its room must lie below the caller's, where others had theirs. */
__attribute__((noinline)) void
secret_wipe_stack(void)
{
    char below[STACK];

    secret_wipe(below, sizeof below);
}
