/*
 * store_raise.h - keeps the maximum of a value that several threads report.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

/* Raises *v, if it is lower. */
static inline void
store_raise(_Atomic uint64_t *v, uint64_t to)
{
    uint64_t have = atomic_load_explicit(v, memory_order_relaxed);

    while (have < to && !atomic_compare_exchange_weak_explicit(v, &have, to, memory_order_relaxed,
                                                               memory_order_relaxed)) {
    }
}
