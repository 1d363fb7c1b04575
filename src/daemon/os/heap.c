#include "daemon/os/heap.h"

#include "config.h"

#include <malloc.h>
#include <stdatomic.h>

#if !defined(HAVE_MALLOC_TRIM) || !defined(M_MMAP_THRESHOLD) /* not glibc */
#define mallopt(option, value) 0
#define malloc_trim(pad)       0
#endif

#define SLACK_BYTES (2 << 20) /* that a heap may keep at its end, and its largest buffer */
#define TIGHT_BYTES (128 << 10)

static _Atomic bool is_tight;

void
heap_tighten(void)
{
    if (!atomic_load_explicit(&is_tight, memory_order_relaxed)) {
        atomic_store_explicit(&is_tight, true, memory_order_relaxed);
        (void)mallopt(M_MMAP_THRESHOLD, TIGHT_BYTES);
    }
}

void
heap_trim(void)
{
    /* malloc_trim() leaves the end of a thread's heap, and glibc would let that grow to 64 MB. */
    (void)mallopt(M_TRIM_THRESHOLD, SLACK_BYTES);
    (void)mallopt(M_MMAP_THRESHOLD, SLACK_BYTES);
    atomic_store_explicit(&is_tight, false, memory_order_relaxed);
    (void)malloc_trim(0);
}

void
heap_share(void)
{
    (void)mallopt(M_ARENA_MAX, 1);
}
