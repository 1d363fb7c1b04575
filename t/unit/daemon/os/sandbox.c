#define _GNU_SOURCE /* memfd_create() */
#include "config.h"

#include "daemon/os/sandbox.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef MAGPIE_SECCOMP

Test(sandbox, build_without_filters_reports_an_error)
{
    struct err_detail d = { "" };

    cr_expect(eq(int, sandbox_close(&d), ERR_UNKNOWN));
    cr_expect(eq(str, d.text, (char *)"system calls cannot be filtered in this build"));
}

#else

/* The exit code of a child tells what fails: Criterion could not live behind a filter. */
#define CHECK(condition)                                                                           \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            _exit(__LINE__ % 255 + 1);                                                             \
        }                                                                                          \
    } while (0)

/* How a child ends that goes through check() behind the filter, and through before() before. */
static int
closed_run(void (*before)(void), void (*check)(void))
{
    int   status = -1;
    pid_t child;

    child = fork();
    cr_assert(ge(int, child, 0));
    if (child == 0) {
        struct err_detail d = { "" };

        (void)alarm(60);
        if (before != NULL) {
            before();
        }
        CHECK(prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0); /* one test aborts */
        CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
        CHECK(sandbox_close(&d) == ERR_OK);
        check();
        _exit(0);
    }
    cr_assert(eq(int, waitpid(child, &status, 0), child));
    return status;
}

static bool
fails(long result)
{
    return result == -1 && (errno == EPERM || errno == ENOSYS);
}

static void
check_refused(void)
{
    char *none[] = { NULL };
    void *page = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    CHECK(fails(execve("/bin/true", none, none)));
    CHECK(fails(fork()));
    CHECK(fails(ptrace(PTRACE_TRACEME, 0, NULL, NULL)));
    CHECK(fails(kill(getppid(), 0)));
    CHECK(fails(setuid(getuid())));
    CHECK(fails(setpriority(PRIO_PROCESS, (id_t)getpid(), 19))); /* any but 0 */
    CHECK(fails(socket(AF_PACKET, SOCK_RAW, 0)));
    CHECK(fails(prctl(PR_SET_DUMPABLE, 1, 0, 0, 0)));
    CHECK(fails(syscall(SYS_io_uring_setup, 1, NULL)));
    CHECK(fails(syscall(SYS_io_uring_register, -1, 0, NULL, 0)));
    CHECK(page != MAP_FAILED);
    CHECK(fails(mprotect(page, 4096, PROT_READ | PROT_EXEC)));
    CHECK(mmap(NULL, 4096, PROT_READ | PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1,
               0) == MAP_FAILED);
}

Test(sandbox, refuses_what_a_node_never_does)
{
    cr_expect(eq(int, closed_run(NULL, check_refused), 0), "(line %% 255 + 1) * 256");
}

static void *
thread_main(void *arg)
{
    return arg;
}

/* Rare things that libraries do for a node, and that are easily forgotten in a list. */
static void
check_allowed(void)
{
    struct addrinfo *found = NULL;
    pthread_t        thread;
    void            *result = NULL;
    char             name[] = "/tmp/magpie-t-XXXXXX";
    int              fd = mkstemp(name);

    CHECK(pthread_create(&thread, NULL, thread_main, name) == 0);
    CHECK(pthread_join(thread, &result) == 0 && result == name);
    CHECK(getaddrinfo("localhost", "11211", NULL, &found) == 0);
    freeaddrinfo(found);
    CHECK(dlopen("libm.so.6", RTLD_NOW) != NULL);
    CHECK(fd >= 0 && ftruncate(fd, 4096) == 0 && fsync(fd) == 0 && unlink(name) == 0);
    CHECK(isatty(fd) == 0 && errno == ENOTTY);
}

Test(sandbox, allows_what_libraries_need)
{
    cr_expect(eq(int, closed_run(NULL, check_allowed), 0));
}

static void
check_abort(void)
{
    struct sigaction usual = { .sa_handler = SIG_DFL };

    sigaction(SIGABRT, &usual, NULL);
    abort();
}

Test(sandbox, lets_a_bug_end_the_process)
{
    int status = closed_run(NULL, check_abort);

    cr_expect(eq(int, !!WIFSIGNALED(status), 1));
    cr_expect(eq(int, WTERMSIG(status), SIGABRT));
}

static pthread_barrier_t closed;
static pthread_t         early;

static void *
early_main(void *arg)
{
    char *none[] = { NULL };

    pthread_barrier_wait(&closed);
    return fails(execve("/bin/true", none, none)) ? &closed : arg;
}

static void
early_start(void)
{
    CHECK(pthread_barrier_init(&closed, NULL, 2) == 0);
    CHECK(pthread_create(&early, NULL, early_main, NULL) == 0);
}

static void
check_early(void)
{
    void *refused = NULL;

    pthread_barrier_wait(&closed);
    CHECK(pthread_join(early, &refused) == 0 && refused != NULL);
}

/* A thread that ran before is behind it, too. */
Test(sandbox, holds_for_all_threads)
{
    cr_expect(eq(int, closed_run(early_start, check_early), 0));
}

#endif
