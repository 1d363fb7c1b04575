#include "store/slab/prefault.h"
#include "base/vm.h"

#define HUGE_PAGE   ((size_t)2 << 20)
#define PAGES_MIN   (64 * HUGE_PAGE) /* a smaller store takes only what it uses */
#define AHEAD_SHARE 16u              /* of the bytes in use, */
#define AHEAD_MAX   (16 * HUGE_PAGE)
#define LOOK_EVERY  (10 * USEC_PER_MSEC) /* while the store grows */

/* Sets *done to the start of the next huge page. Returns true if that is needed soon. */
static bool
page_is_due(size_t *done, size_t used, size_t limit)
{
    size_t ahead = used / AHEAD_SHARE < AHEAD_MAX ? used / AHEAD_SHARE : AHEAD_MAX;
    size_t first = (used + HUGE_PAGE - 1) / HUGE_PAGE * HUGE_PAGE;

    *done = *done < first || *done > first + AHEAD_MAX ? first : *done; /* a table can shrink */
    return *done < used + ahead && *done + HUGE_PAGE <= limit;
}

static bool
pages_commit(struct prefault *p, struct slab *s)
{
    spin_lock(&s->lock);
    size_t used = (size_t)s->fresh << s->page_shift;
    size_t limit = atomic_load(&s->limit), taken = used + slab_overhead_bytes(s);
    size_t left = limit > taken ? limit - taken : 0;
    /* The table may take a part of what is left. */
    bool is_due = s->gone == SLAB_NO_PAGE && s->arena.file < 0 &&
                  page_is_due(&p->pages, used, used + left / 2) &&
                  arena_commit(&s->arena, p->pages + HUGE_PAGE);

    spin_unlock(&s->lock);
    return is_due;
}

/* The table commits smaller steps by itself, which get no huge pages. */
static bool
buckets_commit(struct prefault *p, struct hashtable *t)
{
    const size_t size = sizeof *t->buckets;

    if (!page_is_due(&p->buckets, (size_t)atomic_load(&t->count) * size, (size_t)t->max * size)) {
        return false;
    }
    return vm_commit((char *)t->buckets + p->buckets, HUGE_PAGE);
}

usec_t
prefault_step(struct prefault *p, struct slab *s, struct hashtable *t, usec_t now)
{
    if (((size_t)slab_page_end(s) << s->page_shift) < PAGES_MIN) {
        return INT64_MAX;
    }
    if (!pages_commit(p, s)) {
        return now - p->grown_at < USEC_PER_SEC ? LOOK_EVERY : INT64_MAX;
    }
    vm_prepare(s->arena.base + p->pages, HUGE_PAGE);
    p->pages += HUGE_PAGE;
    if (buckets_commit(p, t)) {
        vm_prepare((char *)t->buckets + p->buckets, HUGE_PAGE);
        p->buckets += HUGE_PAGE;
    }
    p->grown_at = now;
    return 0;
}
