#define _DEFAULT_SOURCE /* explicit_bzero(), MAP_ANONYMOUS, madvise() */
#include "crypto/secret.h"
#include "base/vm.h"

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
    /* Best effort: a failure must not prevent startup. */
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
    if (size > 0) { /* an empty buffer may be NULL */
        explicit_bzero(bytes, size);
    }
}

/* Not inlined: its frame must overlay the frames of earlier calls. */
__attribute__((noinline)) void
secret_wipe_stack(void)
{
    char below[STACK];

    secret_wipe(below, sizeof below);
    vm_discard(below, sizeof below); /* or the wiped pages would stay resident */
}
