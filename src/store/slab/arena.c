#include "store/slab/arena.h"

#include "base/vm.h"

#include <string.h>

/* Anonymous memory is committed by huge pages. A file uses small steps, because tmpfs takes 0.6
 * ms to allocate 2 MiB while writers wait. */
#define STEP      ((size_t)2 << 20)
#define FILE_STEP ((size_t)64 << 10)
#define FILE_MIN  ((size_t)2 << 20) /* taken despite kept_free: without pages, every write fails */

static size_t
whole_steps(const struct arena *a, size_t bytes)
{
    size_t step = a->file < 0 ? STEP : FILE_STEP;

    return (bytes + step - 1) & ~(step - 1);
}

err_t
arena_init(struct arena *a, size_t reserve, int file, struct err_detail *d)
{
    memset(a, 0, sizeof *a);
    a->file = file;
    a->reserved = (reserve + STEP - 1) & ~(STEP - 1);
    a->base = file < 0 ? vm_reserve(a->reserved) : vm_reserve_file(file, a->reserved);
    if (a->base == NULL) {
        return err_set(d, ERR_NOMEM, "cannot reserve %zu MiB of address space; lower memory_limit "
                       "(-m), or raise ulimit -v", a->reserved >> 20);
    }
    vm_huge(a->base, a->reserved);
    return ERR_OK;
}

void
arena_fini(struct arena *a)
{
    if (a->base != NULL) {
        vm_release(a->base, a->reserved);
    }
    a->base = NULL;
}

static bool
file_take(const struct arena *a, size_t at, size_t bytes)
{
    bool is_exempt = a->kept_free == 0 || at + bytes <= FILE_MIN;

    return (is_exempt || vm_file_room(a->file) >= (uint64_t)a->kept_free + bytes) &&
           vm_take_file(a->file, at, bytes);
}

bool
arena_regain(struct arena *a, size_t at, size_t bytes)
{
    if (a->file >= 0 && !arena_is_short(a) && !file_take(a, at, bytes)) {
        atomic_store_explicit(&a->is_short, true, memory_order_relaxed);
    }
    return !arena_is_short(a);
}

bool
arena_commit(struct arena *a, size_t bytes)
{
    bytes = whole_steps(a, bytes);
    if (bytes <= a->committed) {
        return true;
    }
    size_t more = bytes - a->committed;
    if (bytes > a->reserved || !arena_regain(a, a->committed, more) ||
        !vm_commit(a->base + a->committed, more)) {
        return false;
    }
    a->committed = bytes;
    return true;
}

bool
arena_empty(struct arena *a, size_t bytes)
{
    arena_hope(a);
    a->committed = 0;
    return vm_empty_file(a->file) && arena_commit(a, bytes);
}

bool
arena_populate(struct arena *a, size_t bytes, bool (*is_stopping)(void))
{
    const size_t step = 32u << 20; /* some 10 ms */

    bytes = whole_steps(a, bytes);
    for (size_t at = 0; at < bytes && !(is_stopping && is_stopping()); at += step) {
        size_t more = bytes - at < step ? bytes - at : step;

        /* Parts may have been given back since they were committed. */
        if (!arena_commit(a, at + more) || !arena_regain(a, at, more) ||
            !vm_populate(a->base + at, more)) {
            return false;
        }
    }
    return true;
}

void
arena_discard(struct arena *a, size_t at, size_t bytes)
{
    if (a->file < 0) {
        vm_discard(a->base + at, bytes);
    } else {
        vm_discard_file(a->file, at, bytes);
    }
}

void
arena_set_small(struct arena *a, bool small)
{
    if (atomic_exchange_explicit(&a->small_pages, small, memory_order_relaxed) != small) {
        (small ? vm_small : vm_huge)(a->base, a->reserved);
    }
}
