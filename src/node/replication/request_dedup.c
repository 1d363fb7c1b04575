#include "node/replication/request_dedup.h"
#include "base/hash.h"
#include "base/num.h"

#include <stdatomic.h>
#include <stdlib.h>

#define SETS 16384u
#define WAYS 4u
#define MISS_SLOTS 4096u
#define MISS_SLACK (250 * USEC_PER_MSEC) /* for the time that a retry is in transit */

/* Read without a lock: the writer stores id last, and the reader checks it twice. */
struct entry {
    _Atomic uint64_t id, version, number;
};

struct set {
    struct entry     entry[WAYS];
    _Atomic uint32_t next; /* to be overwritten */
};

struct request_dedup {
    struct set      set[SETS];
    _Atomic(usec_t) missed_at[MISS_SLOTS], all_missed_at;
};

struct request_dedup *
request_dedup_new(void)
{
    return calloc(1, sizeof(struct request_dedup)); /* untouched pages take no memory */
}

void
request_dedup_free(struct request_dedup *r)
{
    free(r);
}

uint64_t
request_dedup_id(uint32_t origin, uint64_t id, unsigned index)
{
    uint64_t part[2] = { id, (uint64_t)origin << 32 | index };
    uint64_t hash = hash_bytes(part, sizeof part);

    return hash != 0 ? hash : 1;
}

void
request_dedup_prefetch(const struct request_dedup *r, uint64_t id)
{
    const struct set *s = &r->set[id % SETS];

    __builtin_prefetch(s, 1);
    __builtin_prefetch(&s->entry[WAYS / 2], 1);
    __builtin_prefetch(&s->next, 1);
}

/* Parses a counter, which any number of blanks may follow, or returns 0. Negative ones (OP_COUNT)
 * are two's complement. */
static uint64_t
value_number(struct slice value)
{
    bool negative = value.len > 1 && value.ptr[0] == '-';
    uint64_t n = 0;

    for (size_t i = negative; i < value.len && i <= NUM_PRINT_MAX; i++) {
        if (value.ptr[i] < '0' || value.ptr[i] > '9' || i == NUM_PRINT_MAX) {
            n = value.ptr[i] == ' ' ? n : 0;
            break;
        }
        n = n * 10 + (uint64_t)(value.ptr[i] - '0');
    }
    return negative ? -n : n;
}

void
request_dedup_add(struct request_dedup *r, const struct record *record)
{
    struct set *s = &r->set[record->request % SETS];
    uint64_t number = record->value.ptr ? value_number(record->value) : 0;
    struct entry *e;

    if (record->only_over) {
        return; /* it changed nothing, so a retry may execute it again */
    }
    e = &s->entry[atomic_fetch_add_explicit(&s->next, 1, memory_order_relaxed) % WAYS];
    atomic_store_explicit(&e->id, 0, memory_order_relaxed);
    atomic_thread_fence(memory_order_release);
    atomic_store_explicit(&e->version, record->version, memory_order_relaxed);
    atomic_store_explicit(&e->number, number, memory_order_relaxed);
    atomic_store_explicit(&e->id, record->request, memory_order_release);
}

bool
request_dedup_find(const struct request_dedup *r, uint64_t id, uint64_t *ret_version,
                   uint64_t *ret_number)
{
    const struct set *s = &r->set[id % SETS];

    for (unsigned i = 0; i < WAYS; i++) {
        const struct entry *e = &s->entry[i];

        if (atomic_load_explicit(&e->id, memory_order_acquire) == id) {
            *ret_version = atomic_load_explicit(&e->version, memory_order_relaxed);
            *ret_number = atomic_load_explicit(&e->number, memory_order_relaxed);
            atomic_thread_fence(memory_order_acquire);
            return atomic_load_explicit(&e->id, memory_order_relaxed) == id;
        }
    }
    return false;
}

void
request_dedup_miss(struct request_dedup *r, uint64_t hash, usec_t now)
{
    atomic_store_explicit(&r->missed_at[hash % MISS_SLOTS], now, memory_order_release);
}

void
request_dedup_miss_all(struct request_dedup *r, usec_t now)
{
    atomic_store_explicit(&r->all_missed_at, now, memory_order_release);
}

bool
request_dedup_may_miss(const struct request_dedup *r, uint64_t hash, usec_t tried_at)
{
    usec_t one = atomic_load_explicit(&r->missed_at[hash % MISS_SLOTS], memory_order_acquire);
    usec_t all = atomic_load_explicit(&r->all_missed_at, memory_order_acquire);

    return (one > all ? one : all) > tried_at - MISS_SLACK;
}
