#include "lockstep.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/time.h>
#include <time.h>
#include <ucontext.h>

#define TASKS_MAX   16
#define STACK_BYTES (8u << 20)
#define STACK_ALIGN (64u << 10)
#define EPOCH       1750000000 /* seconds: the time of day at the start */

struct task {
    ucontext_t context;
    void *(*run)(void *arg);
    void *arg;
};

static struct task tasks[TASKS_MAX], *current;
static unsigned task_count;
static ucontext_t scheduler;
static usec_t now = USEC_PER_SEC;
static bool has_moved;

void
lockstep_need(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "train: %s\n", what);
        exit(EXIT_FAILURE);
    }
}

/* The stack starts at a page, because GCC also counts the alignment of addresses. */
static void
context_make(ucontext_t *context, void (*body)(void))
{
    void *stack = aligned_alloc(STACK_ALIGN, STACK_BYTES);

    lockstep_need(stack != NULL && getcontext(context) == 0, "no stack for a thread");
    context->uc_stack = (stack_t){ .ss_sp = stack, .ss_size = STACK_BYTES };
    makecontext(context, body, 0);
}

static void
task_main(void)
{
    (void)current->run(current->arg);
    lockstep_need(false, "a thread has ended");
}

int
pthread_create(pthread_t *id, const pthread_attr_t *attr, void *(*run)(void *arg), void *arg)
{
    (void)attr;
    lockstep_need(task_count < TASKS_MAX, "too many threads");
    struct task *t = &tasks[task_count++];

    *t = (struct task){ .run = run, .arg = arg };
    context_make(&t->context, task_main);
    *id = pthread_self();
    return 0;
}

int
epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    usec_t until = timeout_ms < 0 ? INT64_MAX : now + timeout_ms * USEC_PER_MSEC;

    for (;;) {
        lockstep_need(swapcontext(&current->context, &scheduler) == 0, "swapcontext() failed");
        int count = epoll_pwait(fd, events, max, 0, NULL);

        if (count != 0 || now >= until) {
            has_moved = true;
            return count;
        }
    }
}

/* Each reading by a thread takes a microsecond, so that its turns have a duration. */
int
clock_gettime(clockid_t id, struct timespec *ret)
{
    now += current != NULL;
    ret->tv_sec = (time_t)(now / USEC_PER_SEC + (id == CLOCK_REALTIME ? EPOCH : 0));
    ret->tv_nsec = (long)(now % USEC_PER_SEC * NSEC_PER_USEC);
    return 0;
}

int
gettimeofday(struct timeval *ret, void *zone)
{
    (void)zone;
    ret->tv_sec = (time_t)(now / USEC_PER_SEC + EPOCH);
    ret->tv_usec = (suseconds_t)(now % USEC_PER_SEC);
    return 0;
}

void
lockstep_main(void (*body)(void))
{
    static ucontext_t context;

    context_make(&context, body);
    (void)setcontext(&context);
    lockstep_need(false, "setcontext() failed");
}

void
lockstep_run(usec_t elapsed)
{
    now += elapsed;
    do {
        has_moved = false;
        for (current = tasks; current < tasks + task_count; current++) {
            lockstep_need(swapcontext(&scheduler, &current->context) == 0, "swapcontext() failed");
        }
        current = NULL;
    } while (has_moved);
}
