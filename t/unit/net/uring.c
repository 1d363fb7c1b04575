#define _GNU_SOURCE /* liburing.h */
#include "config.h"

#include "net/uring.h"

#include <criterion/criterion.h>

#ifdef MAGPIE_URING

#include <errno.h>
#include <liburing.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static struct uring *ring;
static int pair[2];
static int (*submit_instead)(struct io_uring *r);
static int submissions;

int __real_io_uring_submit(struct io_uring *r);
int __wrap_io_uring_submit(struct io_uring *r);

int
__wrap_io_uring_submit(struct io_uring *r)
{
    submissions++;
    return submit_instead != NULL ? submit_instead(r) : __real_io_uring_submit(r);
}

static void
start(void)
{
    if (!uring_is_usable()) {
        cr_skip_test("io_uring is missing or forbidden here");
    }
    ring = uring_new();
    cr_assert_not_null(ring);
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0); /* blocking, on purpose */
    submissions = 0;
}

static void
end(void)
{
    uring_free(ring);
}

TestSuite(uring, .fini = end, .timeout = 120);

/* Sends "ab", "c" and "de" as two operations, of which the second has two spans. */
static void
send_letters(ssize_t first, ssize_t second)
{
    char text[] = "abcde";
    struct iovec spans[] = { { text, 2 }, { text + 2, 1 }, { text + 3, 2 } };
    struct uring_op ops[] = {
        { .fd = pair[0], .message = { .msg_iov = spans, .msg_iovlen = 1 } },
        { .fd = pair[0], .message = { .msg_iov = spans + 1, .msg_iovlen = 2 } },
    };

    uring_run(ring, URING_SEND, ops, 2);
    cr_expect_eq(ops[0].result, first);
    cr_expect_eq(ops[1].result, second);
}

static void
expect_received(const char *text)
{
    char got[32] = "", none;
    struct iovec spans[] = { { got, sizeof got - 1 }, { &none, 1 } };
    struct uring_op ops[] = {
        { .fd = pair[1], .message = { .msg_iov = spans, .msg_iovlen = 1 } },
        { .fd = pair[1], .message = { .msg_iov = spans + 1, .msg_iovlen = 1 } },
    };

    uring_run(ring, URING_RECEIVE, ops, 2);
    cr_expect_str_eq(got, text);
    cr_expect_eq(ops[0].result, (ssize_t)strlen(text));
    cr_expect_eq(ops[1].result, -EAGAIN, "an empty socket does not block");
}

Test(uring, operations_run_in_order_with_one_system_call)
{
    start();
    send_letters(2, 3);
    expect_received("abcde");
    cr_expect_eq(submissions, 2);
}

Test(uring, full_socket_does_not_block_and_closed_one_raises_no_signal)
{
    start();
    while (send(pair[0], "x", 1, MSG_DONTWAIT) == 1) {
    }
    send_letters(-EAGAIN, -EAGAIN);
    cr_assert_eq(shutdown(pair[0], SHUT_WR), 0);
    send_letters(-EPIPE, -EPIPE);
}

/* Publishes all entries, as the library does, but has the kernel take only the first. */
static int
submit_one(struct io_uring *r)
{
    *r->sq.ktail = r->sq.sqe_head = r->sq.sqe_tail;
    return (int)syscall(SYS_io_uring_enter, r->ring_fd, 1, 0, 0, NULL, 0);
}

static int
submit_none(struct io_uring *r)
{
    *r->sq.ktail = r->sq.sqe_head = r->sq.sqe_tail;
    return -EAGAIN;
}

Test(uring, operations_that_the_kernel_does_not_take_run_once)
{
    start();
    submit_instead = submit_one;
    send_letters(2, 3);
    submit_instead = submit_none;
    send_letters(2, 3);
    submit_instead = NULL;
    send_letters(2, 3);
    expect_received("abcdeabcdeabcde");
}

static int
submit_others(struct io_uring *r)
{
    r->sq.sqes[0].opcode = IORING_OP_NOP;
    r->sq.sqes[1].flags = IOSQE_ASYNC;
    cr_expect_eq(io_uring_register_files(r, pair, 2), -EACCES);
    return __real_io_uring_submit(r);
}

Test(uring, kernel_refuses_other_operations_flags_and_registrations)
{
    start();
    submit_instead = submit_others;
    send_letters(-EACCES, -EACCES);
}

/* Returns uring_is_usable() behind a filter that answers a call so; -1 if the process dies. */
static int
usable_behind(unsigned call, unsigned action)
{
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, action),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = { .len = sizeof rules / sizeof *rules, .filter = rules };
    pid_t child = fork();
    int status;

    if (child == 0) {
        bool is_set = prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
                      prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program, 0, 0) == 0;

        _exit(is_set ? uring_is_usable() : 2);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

Test(uring, is_not_usable_behind_a_filter_that_refuses_or_kills)
{
    const unsigned calls[] = { SYS_io_uring_setup, SYS_io_uring_register, SYS_io_uring_enter };

    start();
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        cr_expect_eq(usable_behind(calls[i], SECCOMP_RET_ERRNO | EPERM), 0);
        cr_expect_eq(usable_behind(calls[i], SECCOMP_RET_ERRNO | ENOSYS), 0);
        cr_expect_eq(usable_behind(calls[i], SECCOMP_RET_KILL_PROCESS), 0);
        cr_expect_eq(usable_behind(calls[i], SECCOMP_RET_ALLOW), 1);
    }
}

#else

Test(uring, is_not_usable_without_liburing)
{
    cr_expect(!uring_is_usable());
}

#endif
