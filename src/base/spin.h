/*
 * spin.h - provides a spinlock for short critical sections that never block.
 *
 * A zeroed struct is unlocked.  Not recursive, not fair.  A waiter eventually yields the CPU,
 * because the holder may have been preempted.  Tested in t/stress/spin.c.
 */
#pragma once
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define SPIN_ROUNDS 100 /* pauses before sched_yield() */

struct spin {
    _Atomic uint32_t held;
};

/* One pause in a loop that waits for another thread; round counts the pauses so far. */
static inline void
spin_pause(unsigned round)
{
    if (round >= SPIN_ROUNDS) {
        sched_yield();
        return;
    }
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ __volatile__("yield");
#endif
}

static inline bool
spin_try(struct spin *s)
{
    /* Test before test-and-set, to avoid cache line bouncing. */
    return atomic_load_explicit(&s->held, memory_order_relaxed) == 0 &&
           atomic_exchange_explicit(&s->held, 1, memory_order_acquire) == 0;
}

static inline void
spin_lock(struct spin *s)
{
    for (unsigned round = 0; !spin_try(s); round++) {
        spin_pause(round);
    }
}

/* Waits until the lock is free, without taking it. */
static inline void
spin_wait(struct spin *s)
{
    for (unsigned round = 0; atomic_load_explicit(&s->held, memory_order_acquire) != 0; round++) {
        spin_pause(round);
    }
}

static inline void
spin_unlock(struct spin *s)
{
    atomic_store_explicit(&s->held, 0, memory_order_release);
}
