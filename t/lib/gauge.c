/*
 * gauge.c - measures the CPU time of a node's turns, and diverts connections (LD_PRELOAD).
 *
 * A worker's turn lasts from one epoll_wait() to the next. GAUGE_TURNS names a file with a struct
 * turns. GAUGE_DIVERT is "PORT OTHER". t/bench/scale_node.py compiles it.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static struct turns {
    _Atomic uint64_t count, over_a_msec, longest_nsec;
} *turns;

__attribute__((constructor)) static void
turns_map(void)
{
    const char *path = getenv("GAUGE_TURNS");
    int fd = path != NULL ? open(path, O_RDWR) : -1;

    if (fd >= 0) {
        void *at = mmap(NULL, sizeof *turns, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

        turns = at != MAP_FAILED ? at : NULL;
        (void)close(fd);
    }
}

static uint64_t
cpu_nsec(void)
{
    struct timespec t = { 0 };

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

int
epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    static thread_local uint64_t began;
    static thread_local char name[16];

    if (name[0] == '\0') {
        (void)prctl(PR_GET_NAME, name);
    }
    if (began != 0) {
        uint64_t took = cpu_nsec() - began, longest = turns->longest_nsec;

        turns->count++;
        turns->over_a_msec += took > 1000000;
        while (took > longest &&
               !atomic_compare_exchange_weak(&turns->longest_nsec, &longest, took)) {
        }
    }
    int ready = epoll_pwait(epfd, events, maxevents, timeout, NULL);

    began = turns != NULL && strstr(name, "worker") != NULL ? cpu_nsec() : 0;
    return ready;
}

int
connect(int fd, const struct sockaddr *addr, socklen_t len)
{
    const char *ports = getenv("GAUGE_DIVERT");
    struct sockaddr_in to;
    char *other;

    if (ports != NULL && addr->sa_family == AF_INET) {
        memcpy(&to, addr, sizeof to);
        if (ntohs(to.sin_port) == strtoul(ports, &other, 10)) {
            to.sin_port = htons((uint16_t)strtoul(other, NULL, 10));
            addr = (const struct sockaddr *)&to;
        }
    }
    return (int)syscall(SYS_connect, fd, addr, len);
}
