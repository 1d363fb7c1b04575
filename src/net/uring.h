/*
 * uring.h - receives from and sends on many sockets with one system call, using io_uring.
 *
 * No operation waits for its socket, and none is in the kernel after uring_run(). The kernel
 * refuses all other operations on the ring, so the ring offers no way around a seccomp filter.
 * Only uring_new() needs system calls besides io_uring_enter(). Needs liburing and Linux 5.18.
 *
 * A ring is used by one thread at a time. Tested in t/unit/net/uring.c.
 */
#pragma once
#include <sys/socket.h>
#include <sys/types.h>

#define URING_OPS_MAX 64

struct uring;

enum uring_direction { URING_RECEIVE, URING_SEND };

struct uring_op {
    int fd;
    struct msghdr message; /* only its spans are set; exactly one for URING_RECEIVE */
    ssize_t result;        /* bytes, or -errno */
};

/* True if this process can use rings. Forks under a seccomp filter, which might kill the caller, so
 * call it before threads start. */
bool uring_is_usable(void);
/* Requires uring_is_usable(). Returns NULL if out of memory or descriptors. The caller frees the
 * result with uring_free(). */
struct uring *uring_new(void);
void uring_free(struct uring *r);

/* Runs up to URING_OPS_MAX operations in order, and sets their results. Raises no SIGPIPE. Uses
 * plain system calls if r is NULL, for a single operation, and if the kernel lacks memory. */
void uring_run(struct uring *r, enum uring_direction direction, struct uring_op *ops,
               unsigned count);
