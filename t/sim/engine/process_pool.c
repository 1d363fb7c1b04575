#include "process_pool.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

unsigned
process_pool_jobs(void)
{
    long n = sysconf(_SC_NPROCESSORS_ONLN);

    return n > 0 ? (unsigned)n : 1;
}

unsigned
process_pool_run(unsigned jobs, unsigned count, size_t size, void *ret,
                 void (*fn)(unsigned i, void *result, const void *arg), const void *arg)
{
    size_t bytes = (size + 1) * count + sizeof(unsigned);
    char *shared = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    char *done = shared + size * count;
    unsigned died = count;

    if (shared == MAP_FAILED) {
        abort();
    }
    for (unsigned i = 0; jobs == 0 && i < count; i++) {
        fn(i, shared + size * i, arg);
        done[i] = 1;
    }
    fflush(NULL);
    for (unsigned j = 0; j < jobs; j++) {
        pid_t pid = fork();

        if (pid < 0) {
            abort();
        }
        if (pid == 0) {
            for (unsigned i = j; i < count; i += jobs) {
                fn(i, shared + size * i, arg);
                done[i] = 1;
            }
            fflush(NULL);
            _exit(0);
        }
    }
    for (unsigned j = 0; j < jobs; j++) {
        (void)wait(NULL);
    }
    memcpy(ret, shared, size * count);
    for (unsigned i = count; i > 0; i--) {
        died = done[i - 1] ? died : i - 1;
    }
    (void)munmap(shared, bytes);
    return died;
}
