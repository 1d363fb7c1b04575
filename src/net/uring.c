#define _GNU_SOURCE /* liburing.h */
#include "config.h"

#include "net/uring.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#define FLAGS (MSG_DONTWAIT | MSG_NOSIGNAL)

static void
op_run_plain(enum uring_direction direction, struct uring_op *op)
{
    const struct iovec *span = op->message.msg_iov;
    ssize_t n;

    if (direction == URING_RECEIVE) {
        n = recv(op->fd, span->iov_base, span->iov_len, MSG_DONTWAIT);
    } else if (op->message.msg_iovlen == 1) {
        n = send(op->fd, span->iov_base, span->iov_len, FLAGS);
    } else {
        n = sendmsg(op->fd, &op->message, FLAGS);
    }
    op->result = n < 0 ? -errno : n;
}

#ifdef MAGPIE_URING

#include <liburing.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

struct uring {
    struct io_uring ring;
};

struct uring *
uring_new(void)
{
    struct io_uring_restriction only[] = {
        { .opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_RECV },
        { .opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_SEND },
        { .opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_SENDMSG },
        /* A read-only call, so that the list of allowed registrations is not left open. */
        { .opcode = IORING_RESTRICTION_REGISTER_OP, .register_op = IORING_REGISTER_PROBE },
    };
    struct uring *r = calloc(1, sizeof *r);

    if (r == NULL || io_uring_queue_init(URING_OPS_MAX, &r->ring,
                                         IORING_SETUP_R_DISABLED | IORING_SETUP_SUBMIT_ALL) < 0) {
        free(r);
        return NULL;
    }
    /* liburing 2.3 does not export its functions for these two. */
    if (syscall(SYS_io_uring_register, r->ring.ring_fd, IORING_REGISTER_RESTRICTIONS, only,
                sizeof only / sizeof *only) < 0 ||
        syscall(SYS_io_uring_register, r->ring.ring_fd, IORING_REGISTER_ENABLE_RINGS, NULL, 0) <
            0) {
        uring_free(r);
        return NULL;
    }
    return r;
}

void
uring_free(struct uring *r)
{
    if (r != NULL) {
        io_uring_queue_exit(&r->ring);
        free(r);
    }
}

static void
op_prepare(struct io_uring *ring, enum uring_direction direction, struct uring_op *op)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(ring);
    const struct iovec *span = op->message.msg_iov;

    assert(entry != NULL);
    if (direction == URING_RECEIVE) {
        io_uring_prep_recv(entry, op->fd, span->iov_base, span->iov_len, MSG_DONTWAIT);
    } else if (op->message.msg_iovlen == 1) {
        io_uring_prep_send(entry, op->fd, span->iov_base, span->iov_len, FLAGS);
    } else {
        io_uring_prep_sendmsg(entry, op->fd, &op->message, FLAGS);
    }
    io_uring_sqe_set_data(entry, op);
}

/* Returns how many of the first operations the kernel has taken. */
static unsigned
ring_submit(struct uring *r, enum uring_direction direction, struct uring_op *ops, unsigned count)
{
    struct io_uring_sq *queue = &r->ring.sq;
    int taken;

    for (unsigned i = 0; i < count; i++) {
        op_prepare(&r->ring, direction, &ops[i]);
    }
    taken = io_uring_submit(&r->ring);
    if (taken != (int)count) {
        /* Withdraw the others. The kernel reads the queue only during a submission. */
        queue->sqe_head = queue->sqe_tail = *queue->ktail = *queue->khead;
    }
    return taken < 0 ? 0 : (unsigned)taken;
}

/* Returns the same, and sets their results. MSG_DONTWAIT completes them during the submission. */
static unsigned
ring_run(struct uring *r, enum uring_direction direction, struct uring_op *ops, unsigned count)
{
    unsigned taken = ring_submit(r, direction, ops, count);

    for (unsigned done = 0; done < taken;) {
        struct io_uring_cqe *entry;

        if (io_uring_wait_cqe(&r->ring, &entry) == 0) {
            ((struct uring_op *)io_uring_cqe_get_data(entry))->result = entry->res;
            io_uring_cqe_seen(&r->ring, entry);
            done++;
        }
    }
    return taken;
}

/* True if a ring can be made, and a read from an empty socket completes at once. */
static bool
ring_works(void)
{
    char byte;
    struct iovec span = { .iov_base = &byte, .iov_len = 1 };
    struct uring_op op = { .message = { .msg_iov = &span, .msg_iovlen = 1 } };
    struct uring *r = uring_new();
    struct io_uring_cqe *entry;
    bool works = false;
    int pair[2];

    if (r != NULL && socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0) {
        op.fd = pair[0];
        works = ring_submit(r, URING_RECEIVE, &op, 1) == 1 &&
                io_uring_peek_cqe(&r->ring, &entry) == 0 && entry->res == -EAGAIN;
        (void)close(pair[0]);
        (void)close(pair[1]);
    }
    uring_free(r);
    return works;
}

static bool
ring_works_in_child(void)
{
    pid_t child = fork(), ended;
    int status = -1;

    if (child == 0) {
        (void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* SIGSYS would dump core */
        _exit(ring_works() ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    if (child < 0) {
        return false;
    }
    do {
        ended = waitpid(child, &status, 0);
    } while (ended < 0 && errno == EINTR);
    return status == 0;
}

bool
uring_is_usable(void)
{
    const char *preloaded = getenv("LD_PRELOAD");

    if (preloaded != NULL && strstr(preloaded, "/vgpreload_") != NULL) {
        return false; /* valgrind does not see what a ring writes into memory */
    }
    return prctl(PR_GET_SECCOMP, 0, 0, 0, 0) > 0 ? ring_works_in_child() : ring_works();
}

#else

struct uring *
uring_new(void)
{
    return NULL;
}

void
uring_free(struct uring *r)
{
    assert(r == NULL);
}

static unsigned
ring_run(struct uring *r, enum uring_direction direction, struct uring_op *ops, unsigned count)
{
    (void)r;
    (void)direction;
    (void)ops;
    (void)count;
    return 0;
}

bool
uring_is_usable(void)
{
    return false;
}

#endif

void
uring_run(struct uring *r, enum uring_direction direction, struct uring_op *ops, unsigned count)
{
    assert(count <= URING_OPS_MAX);
    for (unsigned i = r && count > 1 ? ring_run(r, direction, ops, count) : 0; i < count; i++) {
        op_run_plain(direction, &ops[i]);
    }
}
