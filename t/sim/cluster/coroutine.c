#include "coroutine.h"
#include "../engine/sim_clock.h"

#include <assert.h>
#include <stdlib.h>
#include <ucontext.h>

#ifdef MAGPIE_SANITIZERS
#include <sanitizer/common_interface_defs.h>
#define SWITCH_BEGIN(save, stack) __sanitizer_start_switch_fiber(save, (stack).low, (stack).bytes)
#define SWITCH_END(saved, before)                                                                  \
    __sanitizer_finish_switch_fiber(saved, &(before).low, &(before).bytes)
#else
#define SWITCH_BEGIN(save, stack) (void)(save)
#define SWITCH_END(saved, before) (void)(saved)
#endif

#define STACK_BYTES (512u << 10)

struct side {
    ucontext_t context;
    const void *low; /* of its stack */
    size_t bytes;
};

struct coroutine {
    struct side inner, outer;
    char *stack;
    void (*body)(void *arg);
    void *arg;
    enum { COROUTINE_NEW, COROUTINE_RUNS, COROUTINE_WAITS, COROUTINE_ENDED } state;
};

static struct coroutine *starting; /* makecontext() passes no pointer */

/* AddressSanitizer warns of swapcontext(), and clears the whole stack's shadow at each call. */
static void
side_switch(struct side *from, struct side *to)
{
    volatile bool is_back = false;
    void *saved = NULL;

    sim_need(getcontext(&from->context) == 0);
    if (!is_back) {
        is_back = true;
        SWITCH_BEGIN(&saved, *to);
        sim_need(setcontext(&to->context) == 0);
    }
    SWITCH_END(saved, *to);
}

static void
coroutine_main(void)
{
    struct coroutine *c = starting;

    SWITCH_END(NULL, c->outer);
    c->body(c->arg);
    c->state = COROUTINE_ENDED;
    SWITCH_BEGIN(NULL, c->outer);
    sim_need(setcontext(&c->outer.context) == 0);
}

struct coroutine *
coroutine_new(void (*body)(void *arg), void *arg)
{
    struct coroutine *c = sim_alloc(sizeof *c);

    c->stack = malloc(STACK_BYTES);
    sim_need(c->stack != NULL);
    c->body = body;
    c->arg = arg;
    return c;
}

void
coroutine_free(struct coroutine *c)
{
    assert(c->state == COROUTINE_NEW || c->state == COROUTINE_ENDED);
    free(c->stack);
    free(c);
}

static void
coroutine_prepare(struct coroutine *c)
{
    sim_need(getcontext(&c->inner.context) == 0);
    c->inner.low = c->inner.context.uc_stack.ss_sp = c->stack;
    c->inner.bytes = c->inner.context.uc_stack.ss_size = STACK_BYTES;
    makecontext(&c->inner.context, coroutine_main, 0);
    starting = c;
}

bool
coroutine_resume(struct coroutine *c)
{
    assert(c->state == COROUTINE_NEW || c->state == COROUTINE_WAITS);
    if (c->state == COROUTINE_NEW) {
        coroutine_prepare(c);
    }
    c->state = COROUTINE_RUNS;
    side_switch(&c->outer, &c->inner);
    return c->state != COROUTINE_ENDED;
}

void
coroutine_yield(struct coroutine *c)
{
    assert(c->state == COROUTINE_RUNS);
    c->state = COROUTINE_WAITS;
    side_switch(&c->inner, &c->outer);
}

bool
coroutine_is_running(const struct coroutine *c)
{
    return c->state == COROUTINE_RUNS;
}
