/*
 * machine.c - gives one process a clock, a network and a disk that a test can change (LD_PRELOAD).
 *
 * machines.py compiles it, and writes the struct machine in the file named by TEST_MACHINE.
 * A connection to a blocked port fails at the end that opened it; datagrams to one are dropped.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum disk {
    DISK_RUNS,
    DISK_STALLS,
    DISK_READS_ONCE,
    DISK_WRITES_SLOWLY,
    DISK_WRITES_STALL,
    DISK_WRITES_FAIL,
};

enum { BLOCKED_ALL = 1, BLOCKED_TCP, BLOCKED_UDP };

struct machine {
    int64_t ahead_seconds;
    uint8_t blocked[UINT16_MAX + 1]; /* by port */
    uint8_t disk;                    /* enum disk; reads of the main thread always work */
    bool has_no_relays;              /* its requests for a relay fail */
};

static volatile struct machine *machine;
static __typeof__(clock_gettime) *libc_clock_gettime;
static __typeof__(connect) *libc_connect;
static __typeof__(recv) *libc_recv;
static __typeof__(sendmsg) *libc_sendmsg;
static __typeof__(sendto) *libc_sendto;

__attribute__((constructor)) static void
machine_init(void)
{
    int fd = open(getenv("TEST_MACHINE"), O_RDWR);

    machine = mmap(NULL, sizeof *machine, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (machine == MAP_FAILED) {
        abort();
    }
    close(fd);
    libc_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    libc_connect = dlsym(RTLD_NEXT, "connect");
    libc_recv = dlsym(RTLD_NEXT, "recv");
    libc_sendmsg = dlsym(RTLD_NEXT, "sendmsg");
    libc_sendto = dlsym(RTLD_NEXT, "sendto");
}

int
clock_gettime(clockid_t id, struct timespec *ret)
{
    int result;

    if (!libc_clock_gettime) { /* a sanitizer asks before constructors run */
        return (int)syscall(SYS_clock_gettime, id, ret);
    }
    result = libc_clock_gettime(id, ret);
    if (result == 0 && id == CLOCK_REALTIME) {
        ret->tv_sec += machine->ahead_seconds;
    }
    return result;
}

/* Sets errno if the address is blocked. */
static bool
address_is_blocked(const void *address)
{
    const struct sockaddr_in *in = address;

    if (!in || in->sin_family != AF_INET || !machine->blocked[ntohs(in->sin_port)] ||
        machine->blocked[ntohs(in->sin_port)] == BLOCKED_UDP) {
        return false;
    }
    errno = ENETUNREACH;
    return true;
}

static bool
peer_is_blocked(int fd)
{
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;

    return getpeername(fd, (struct sockaddr *)&peer, &size) == 0 && address_is_blocked(&peer);
}

int
connect(int fd, const struct sockaddr *to, socklen_t size)
{
    return address_is_blocked(to) ? -1 : libc_connect(fd, to, size);
}

/* A ring would bypass the functions below, so this machine has no io_uring. */
int
io_uring_queue_init(unsigned entries, void *ring, unsigned flags)
{
    (void)entries;
    (void)ring;
    (void)flags;
    return -ENOSYS;
}

ssize_t
recv(int fd, void *bytes, size_t len, int flags)
{
    return peer_is_blocked(fd) ? -1 : libc_recv(fd, bytes, len, flags);
}

ssize_t
sendmsg(int fd, const struct msghdr *message, int flags)
{
    return peer_is_blocked(fd) ? -1 : libc_sendmsg(fd, message, flags);
}

ssize_t
sendto(int fd, const void *bytes, size_t len, int flags, const struct sockaddr *to, socklen_t size)
{
    const struct sockaddr_in *in = (const void *)to;
    int blocked = in && in->sin_family == AF_INET ? machine->blocked[ntohs(in->sin_port)] : 0;

    if (blocked == BLOCKED_ALL || blocked == BLOCKED_UDP) {
        return (ssize_t)len;
    }
    return libc_sendto(fd, bytes, len, flags, to, size);
}

ssize_t
send(int fd, const void *bytes, size_t len, int flags)
{
    static const char relay_hello[9] = "MAGPIE\0\1\5"; /* proto/peer.h */

    if (machine->has_no_relays && len >= sizeof relay_hello &&
        memcmp(bytes, relay_hello, sizeof relay_hello) == 0) {
        errno = ENETUNREACH;
        return -1;
    }
    return peer_is_blocked(fd) ? -1 : libc_sendto(fd, bytes, len, flags, NULL, 0);
}

ssize_t
pread64(int fd, void *room, size_t bytes, off64_t offset)
{
    __typeof__(pread64) *libc_pread = dlsym(RTLD_NEXT, "pread64");

    while (machine && (machine->disk == DISK_STALLS || machine->disk == DISK_READS_ONCE) &&
           syscall(SYS_gettid) != getpid() &&
           !__sync_bool_compare_and_swap(&machine->disk, DISK_READS_ONCE, DISK_STALLS)) {
        usleep(1000);
    }
    return libc_pread(fd, room, bytes, offset);
}

ssize_t
pread(int fd, void *room, size_t bytes, off_t offset)
{
    return pread64(fd, room, bytes, offset);
}

ssize_t
pwritev64(int fd, const struct iovec *iov, int count, off64_t offset)
{
    __typeof__(pwritev64) *libc_pwritev = dlsym(RTLD_NEXT, "pwritev64");

    if (machine->disk == DISK_WRITES_SLOWLY) {
        usleep(250000);
    }
    while (machine->disk == DISK_WRITES_STALL) {
        usleep(10000);
    }
    if (machine->disk == DISK_WRITES_FAIL) {
        errno = EIO;
        return -1;
    }
    return libc_pwritev(fd, iov, count, offset);
}

ssize_t
pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
    return pwritev64(fd, iov, count, offset);
}

int
msync(void *address, size_t bytes, int flags)
{
    if (machine->disk == DISK_WRITES_SLOWLY) {
        sleep(6);
    }
    return (int)syscall(SYS_msync, address, bytes, flags);
}
