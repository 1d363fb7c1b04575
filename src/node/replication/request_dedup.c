#include "node/replication/request_dedup.h"
#include "base/hash.h"
#include "base/num.h"

#include <stdatomic.h>
#include <stdlib.h>

#define SETS_MIN     (1u << 14)
#define SETS_MAX     (1u << 19)
#define MEMORY_SHARE 128u /* of the memory limit, between those */
#define WAYS 4u
#define RECENT_MS  3600000u /* exceeds the age of any retry */
/* A Bloom filter of times. A false match fails a retry, and a resync notes all its keys. */
#define MISS_SLOTS  32768u
#define MISS_PROBES 3u
#define MISS_SLACK (250 * USEC_PER_MSEC) /* for the time that a retry is in transit */

/* Read without a lock: the writer stores id last, and the reader checks it twice. */
struct entry {
    _Atomic uint64_t id, version, number;
};

struct set {
    struct entry     entry[WAYS];
    _Atomic uint32_t added_ms[WAYS]; /* wraps around */
    _Atomic uint32_t next;           /* to be overwritten */
};

struct request_dedup {
    uint64_t        mask; /* of an id, for its set */
    _Atomic(usec_t) missed_at[MISS_SLOTS], all_missed_at;
    struct set      set[];
};

struct request_dedup *
request_dedup_new(uint64_t memory_bytes)
{
    uint64_t sets = SETS_MIN;

    while (sets < SETS_MAX && 2 * sets * sizeof(struct set) <= memory_bytes / MEMORY_SHARE) {
        sets *= 2;
    }
    /* Untouched pages take no memory. */
    struct request_dedup *r = calloc(1, sizeof *r + sets * sizeof r->set[0]);

    if (r) {
        r->mask = sets - 1;
    }
    return r;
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
    const struct set *s = &r->set[id & r->mask];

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
request_dedup_add(struct request_dedup *r, const struct record *record, usec_t now)
{
    struct set *s = &r->set[record->request & r->mask];
    uint64_t number = record->value.ptr ? value_number(record->value) : 0;
    struct entry *e;
    uint32_t way;

    if (record->only_over) {
        return; /* it changed nothing, so a retry may execute it again */
    }
    way = atomic_fetch_add_explicit(&s->next, 1, memory_order_relaxed) % WAYS;
    e = &s->entry[way];
    atomic_store_explicit(&s->added_ms[way], (uint32_t)(now / USEC_PER_MSEC), memory_order_relaxed);
    atomic_store_explicit(&e->id, 0, memory_order_release);
    atomic_thread_fence(memory_order_release);
    atomic_store_explicit(&e->version, record->version, memory_order_relaxed);
    atomic_store_explicit(&e->number, number, memory_order_relaxed);
    atomic_store_explicit(&e->id, record->request, memory_order_release);
}

bool
request_dedup_find(const struct request_dedup *r, uint64_t id, uint64_t *ret_version,
                   uint64_t *ret_number)
{
    const struct set *s = &r->set[id & r->mask];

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

bool
request_dedup_may_forget(const struct request_dedup *r, uint64_t id, usec_t tried_at)
{
    const struct set *s = &r->set[id & r->mask];
    uint32_t since = (uint32_t)((tried_at - MISS_SLACK) / USEC_PER_MSEC);

    /* Only later entries can have replaced it. */
    for (unsigned i = 0; i < WAYS; i++) {
        if (atomic_load_explicit(&s->added_ms[i], memory_order_acquire) - since > RECENT_MS) {
            return false;
        }
    }
    return atomic_load_explicit(&s->next, memory_order_relaxed) > WAYS;
}

static size_t
miss_slot(uint64_t hash, unsigned probe)
{
    return (size_t)(hash >> 16 * probe) % MISS_SLOTS;
}

void
request_dedup_miss(struct request_dedup *r, uint64_t hash, usec_t now)
{
    for (unsigned i = 0; i < MISS_PROBES; i++) {
        atomic_store_explicit(&r->missed_at[miss_slot(hash, i)], now, memory_order_release);
    }
}

void
request_dedup_miss_all(struct request_dedup *r, usec_t now)
{
    atomic_store_explicit(&r->all_missed_at, now, memory_order_release);
}

bool
request_dedup_may_miss(const struct request_dedup *r, uint64_t hash, usec_t tried_at)
{
    usec_t since = tried_at - MISS_SLACK;
    bool matches = true;

    for (unsigned i = 0; matches && i < MISS_PROBES; i++) {
        matches =
            atomic_load_explicit(&r->missed_at[miss_slot(hash, i)], memory_order_acquire) > since;
    }
    return matches || atomic_load_explicit(&r->all_missed_at, memory_order_acquire) > since;
}
