#include "config.h"

#include "base/panic.h"

#ifdef HAVE_BACKTRACE
#include <execinfo.h>
#endif
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define PANIC_FRAMES_MAX 64
#define PANIC_STACK_SIZE (64u << 10) /* bytes; enough for unwinding */

static const char         *panic_build = "unknown build";
static _Thread_local void *panic_stack;
static _Atomic pid_t       panic_thread; /* the first thread that crashed; 0: none */
static _Atomic int         panic_log = -1;
static const char         *panic_file;
static const char         *panic_functions = "";
static uintptr_t           panic_load_address;

/* Never opens an existing file or a link, because other users may write in its folder. */
static void
file_create(void)
{
    if (panic_file != NULL && atomic_load(&panic_log) < 0) {
        int fd = open(panic_file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

        if (fd >= 0) {
            atomic_store(&panic_log, fd);
        }
    }
}

static void
bytes_write(const char *text, size_t len)
{
    const int fds[] = { STDERR_FILENO, atomic_load(&panic_log) };

    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++) {
        /* A failure here cannot be reported. */
        ssize_t n = fds[i] >= 0 ? write(fds[i], text, len) : 0;

        (void)n;
    }
}

static void
text_write(const char *text)
{
    bytes_write(text, strlen(text));
}

static void
number_write(uint64_t value, unsigned base)
{
    char   room[24];
    size_t at = sizeof room;

    room[--at] = '\0';
    do {
        room[--at] = "0123456789abcdef"[value % base];
        value /= base;
    } while (value != 0);
    text_write(room + at);
}

#ifdef __GLIBC__
typedef unsigned assert_line_t;
#else
typedef int assert_line_t; /* musl */
#endif

/* Overrides libc's assert() handler, which writes only to standard error. */
void
__assert_fail(const char *assertion, const char *file, assert_line_t line, const char *function)
{
    file_create();
    text_write(file);
    text_write(":");
    number_write((uint64_t)line, 10);
    text_write(": ");
    text_write(function);
    text_write(": assertion failed: ");
    text_write(assertion);
    text_write("\n");
    abort();
}

static const char *
signal_word(int number)
{
    switch (number) {
    case SIGABRT:
        return "SIGABRT";
    case SIGSEGV:
        return "SIGSEGV";
    case SIGBUS:
        return "SIGBUS";
    case SIGFPE:
        return "SIGFPE";
    case SIGILL:
        return "SIGILL";
    default:
        return "signal";
    }
}

#ifdef HAVE_BACKTRACE

/* The first backtrace loads a library, which a signal handler must not do. */
static void
backtrace_prepare(void)
{
    void *frame[1];

    backtrace(frame, 1);
}

/* Writes "NAME [+0xOFFSET]", with the offset that addr2line takes.  Returns false if the address
 * is in no known function. */
static bool
function_write(uintptr_t address)
{
    uintptr_t offset = address - panic_load_address;

    for (const char *line = panic_functions, *end; (end = strchr(line, '\n')); line = end + 1) {
        char     *rest;
        uintptr_t start = strtoul(line, &rest, 16);
        uintptr_t size = strtoul(rest, &rest, 16);

        if (offset >= start && offset - start < size) {
            bytes_write(rest + 1, (size_t)(end - rest - 1));
            text_write(" [+0x");
            number_write(offset, 16);
            text_write("]\n");
            return true;
        }
    }
    return false;
}

/* The frame after the signal's trampoline has the interrupted instruction.  The others have return
 * addresses, which may lie just past the calling function. */
static void
backtrace_write(const void *trampoline)
{
    void *frames[PANIC_FRAMES_MAX];
    int   count = backtrace(frames, PANIC_FRAMES_MAX);

    for (int i = 0; i < count; i++) {
        if (function_write((uintptr_t)frames[i] - (i == 0 || frames[i - 1] != trampoline))) {
            continue;
        }
        backtrace_symbols_fd(&frames[i], 1, STDERR_FILENO);
        if (atomic_load(&panic_log) >= 0) {
            backtrace_symbols_fd(&frames[i], 1, atomic_load(&panic_log));
        }
    }
}

#else

static void
backtrace_prepare(void)
{
}

static void
backtrace_write(const void *trampoline)
{
    (void)trampoline;
    text_write("not available with this C library\n");
}

#endif

static void
panic_report(int number, const siginfo_t *info, const void *trampoline)
{
    file_create();
    text_write("\npanic: ");
    text_write(panic_build);
    text_write(": ");
    text_write(signal_word(number));
    if (info->si_code <= 0 && info->si_pid != getpid()) {
        /* Not a crash: sent by a service manager's watchdog or by kill(1). */
        text_write(" sent by process ");
        number_write((uint64_t)info->si_pid, 10);
    } else if (number == SIGSEGV || number == SIGBUS) {
        text_write(" at address 0x");
        number_write((uint64_t)(uintptr_t)info->si_addr, 16);
    }
    text_write(", second ");
    number_write((uint64_t)time(NULL), 10);
    text_write(" since 1970, process ");
    number_write((uint64_t)getpid(), 10);
    text_write(", thread ");
    number_write((uint64_t)syscall(SYS_gettid), 10);
    text_write("\nbacktrace:\n");
    backtrace_write(trampoline);
}

static void
panic_handle(int number, siginfo_t *info, void *context)
{
    struct sigaction usual = { .sa_handler = SIG_DFL };
    pid_t            self = (pid_t)syscall(SYS_gettid);
    pid_t            first = 0;

    (void)context;
    if (atomic_compare_exchange_strong(&panic_thread, &first, self)) {
        panic_report(number, info, __builtin_return_address(0));
    } else if (first != self) {
        /* Let the first thread finish its report; it then ends the process. */
        sleep(10);
    }
    /* A second fault in the same thread comes from the report itself, and is not reported. */
    /* Restore the default action: raise() or the repeated fault ends the process. */
    sigaction(number, &usual, NULL);
    raise(number);
}

void
panic_install(const char *build)
{
    static const int numbers[] = { SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL };

    panic_build = build;
    backtrace_prepare();
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        struct sigaction now = { .sa_flags = 0 };
        struct sigaction ours = { .sa_sigaction = panic_handle,
                                  .sa_flags = SA_SIGINFO | SA_ONSTACK };

        sigemptyset(&ours.sa_mask);
        if (sigaction(numbers[i], NULL, &now) == 0 && (now.sa_flags & SA_SIGINFO) == 0 &&
            now.sa_handler == SIG_DFL) {
            sigaction(numbers[i], &ours, NULL);
        }
    }
    panic_thread_start();
}

void
panic_set_functions(const char *table, uintptr_t load_address)
{
    panic_functions = table;
    panic_load_address = load_address;
}

void
panic_set_file(const char *path)
{
    panic_file = path;
}

void
panic_set_log(int fd)
{
    atomic_store(&panic_log, fd);
}

void
panic_thread_start(void)
{
    stack_t stack = { .ss_size = PANIC_STACK_SIZE };
    stack_t now;

    /* A sanitizer may have given the thread such a stack already. */
    if (panic_stack != NULL || sigaltstack(NULL, &now) != 0 || (now.ss_flags & SS_DISABLE) == 0) {
        return;
    }
    stack.ss_sp = mmap(NULL, PANIC_STACK_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS,
                       -1, 0);
    if (stack.ss_sp == MAP_FAILED) {
        return;
    }
    if (sigaltstack(&stack, NULL) != 0) {
        munmap(stack.ss_sp, PANIC_STACK_SIZE);
        return;
    }
    panic_stack = stack.ss_sp;
}

void
panic_thread_stop(void)
{
    stack_t off = { .ss_flags = SS_DISABLE };

    if (panic_stack != NULL && sigaltstack(&off, NULL) == 0) {
        munmap(panic_stack, PANIC_STACK_SIZE);
        panic_stack = NULL;
    }
}
