#include "store/slab/hashtable.h"

#include "base/vm.h"

#include <assert.h>
#include <string.h>

#define COMMIT_STEP                                                                                \
    16384u /* buckets made writable at a time: 1 MiB of address space; touched as used */
#define FILL_PERCENT 100 /* of the slots, before a bucket is split */

static void
bytes_add(struct hashtable *t, size_t n)
{
    atomic_fetch_add_explicit(&t->bytes, n, memory_order_relaxed);
}

/* Returns the initial bucket count, at most half of max. */
static uint64_t
start_count(uint64_t max, uint64_t keys)
{
    uint64_t count = keys * 100 / (HASHTABLE_SLOTS * FILL_PERCENT) + 1;

    count = count < HASHTABLE_START ? HASHTABLE_START : count;
    return count < max / 2 ? count : max / 2;
}

/* Sets the size of an empty table. */
static void
count_begin(struct hashtable *t, uint64_t count)
{
    atomic_store_explicit(&t->count, count, memory_order_relaxed);
    atomic_store_explicit(&t->mask, (UINT64_C(2) << (63 - __builtin_clzll(count))) - 1,
                          memory_order_relaxed);
    atomic_store_explicit(&t->bytes, (size_t)count * sizeof *t->buckets, memory_order_relaxed);
}

err_t
hashtable_init(struct hashtable *t, uint64_t max, unsigned hash_power, struct err_detail *d)
{
    memset(t, 0, sizeof *t);
    t->max = (max + COMMIT_STEP - 1) / COMMIT_STEP * COMMIT_STEP;
    t->max = t->max < HASHTABLE_BUCKETS_MAX ? t->max : HASHTABLE_BUCKETS_MAX - COMMIT_STEP;
    t->overflow_max = t->max + t->max % (2 * COMMIT_STEP); /* two halves of whole steps */
    t->buckets = vm_reserve((size_t)t->max * sizeof *t->buckets);
    t->overflow = vm_reserve((size_t)t->overflow_max * sizeof *t->overflow);
    uint64_t start = start_count(t->max, UINT64_C(1) << (hash_power < 40 ? hash_power : 40));
    t->committed = (start + COMMIT_STEP - 1) / COMMIT_STEP * COMMIT_STEP;
    if (t->buckets == NULL || t->overflow == NULL ||
        !vm_commit(t->buckets, (size_t)t->committed * sizeof *t->buckets)) {
        return err_set(d, ERR_NOMEM, "cannot reserve a table of %llu buckets",
                       (unsigned long long)t->max);
    }
    vm_huge(t->buckets, (size_t)t->max * sizeof *t->buckets);
    t->overflow_fresh = 1;
    count_begin(t, start);
    return ERR_OK;
}

void
hashtable_expect(struct hashtable *t, uint64_t keys)
{
    uint64_t start = start_count(t->max, keys < UINT64_C(1) << 40 ? keys : UINT64_C(1) << 40);
    uint64_t commit = (start + COMMIT_STEP - 1) / COMMIT_STEP * COMMIT_STEP;

    assert(atomic_load_explicit(&t->keys, memory_order_relaxed) == 0);
    if (start <= atomic_load_explicit(&t->count, memory_order_relaxed) ||
        !vm_commit(t->buckets, (size_t)commit * sizeof *t->buckets)) {
        return;
    }
    t->committed = commit;
    count_begin(t, start);
}

void
hashtable_fini(struct hashtable *t)
{
    if (t->buckets != NULL) {
        vm_release(t->buckets, (size_t)t->max * sizeof *t->buckets);
    }
    if (t->overflow != NULL) {
        vm_release(t->overflow, (size_t)t->overflow_max * sizeof *t->overflow);
    }
    t->buckets = t->overflow = NULL;
}

uint32_t
bucket_read_wait(const struct bucket *b)
{
    uint32_t seq = atomic_load_explicit(&b->seq, memory_order_acquire);

    for (unsigned round = 0; seq & 1; round++) {
        spin_pause(round);
        seq = atomic_load_explicit(&b->seq, memory_order_acquire);
    }
    return seq;
}

static bool
bucket_trylock(struct bucket *b)
{
    uint32_t seq = atomic_load_explicit(&b->seq, memory_order_relaxed);

    if (seq & 1 || !bucket_touch(b, seq)) {
        return false;
    }
    /* Readers that see anything of what follows see the odd sequence too. */
    atomic_thread_fence(memory_order_release);
    return true;
}

void
bucket_lock(struct bucket *b)
{
    for (unsigned round = 0; !bucket_trylock(b); round++) {
        spin_pause(round);
    }
}

void
bucket_unlock(struct bucket *b)
{
    uint32_t seq = atomic_load_explicit(&b->seq, memory_order_relaxed);

    assert(seq & 1);
    atomic_store_explicit(&b->seq, seq + 1, memory_order_release);
}

static inline struct bucket *
hash_trylock(struct hashtable *t, uint64_t hash)
{
    struct bucket *b = hashtable_bucket(t, hash);
    uint32_t seq = atomic_load_explicit(&b->seq, memory_order_relaxed), locked = seq + 1;

    if (seq & 1 || !bucket_touch(b, seq)) {
        return NULL;
    }
    atomic_thread_fence(memory_order_release); /* as in bucket_trylock() */
    if (b == hashtable_bucket(t, hash) &&
        atomic_load_explicit(&b->seq, memory_order_relaxed) == locked) {
        return b;
    }
    /* It was split or merged meanwhile.  A merged bucket may be zeroed or reused at any time. */
    (void)atomic_compare_exchange_strong(&b->seq, &locked, seq);
    return NULL;
}

static __attribute__((noinline)) struct bucket *
hash_lock_waiting(struct hashtable *t, uint64_t hash)
{
    struct bucket *b;

    for (unsigned round = 0; (b = hash_trylock(t, hash)) == NULL; round++) {
        spin_pause(round);
    }
    return b;
}

struct bucket *
hashtable_lock(struct hashtable *t, uint64_t hash)
{
    struct bucket *b = hash_trylock(t, hash);

    return b != NULL ? b : hash_lock_waiting(t, hash);
}

struct bucket *
hashtable_trylock(struct hashtable *t, uint64_t hash)
{
    return hash_trylock(t, hash);
}

_Atomic uint64_t *
hashtable_slot_of(const struct hashtable *t, struct bucket *b, uint64_t handle)
{
    for (; b != NULL; b = bucket_next(t, b)) {
#pragma GCC unroll 8
        for (int i = 0; i < HASHTABLE_SLOTS; i++) {
            if ((slot_load(&b->slot[i]) & SLOT_HANDLE_MASK) == handle) {
                return &b->slot[i];
            }
        }
    }
    return NULL;
}

uint32_t
hashtable_overflow_take(struct hashtable *t)
{
    uint32_t n = 0;

    spin_lock(&t->overflow_lock);
    if (t->overflow_free != 0) {
        n = t->overflow_free;
        t->overflow_free = atomic_load_explicit(&t->overflow[n].next, memory_order_relaxed);
    } else if (hashtable_overflow_is_current(t, t->overflow_fresh)) {
        if (t->overflow_fresh >= t->overflow_committed &&
            vm_commit(&t->overflow[t->overflow_committed], COMMIT_STEP * sizeof(struct bucket))) {
            t->overflow_committed += COMMIT_STEP;
        }
        if (t->overflow_fresh < t->overflow_committed) {
            n = t->overflow_fresh++;
            bytes_add(t, sizeof(struct bucket));
        }
    }
    spin_unlock(&t->overflow_lock);
    atomic_thread_fence(memory_order_release); /* as in chunk_take_free() */
    if (n != 0) {
        for (int i = 0; i < HASHTABLE_SLOTS; i++) {
            atomic_store_explicit(&t->overflow[n].slot[i], 0, memory_order_relaxed);
        }
        atomic_store_explicit(&t->overflow[n].next, 0, memory_order_relaxed);
    }
    return n;
}

static void
overflow_give(struct hashtable *t, uint32_t n)
{
    spin_lock(&t->overflow_lock);
    if (hashtable_overflow_is_current(t, n)) { /* the other half is given back as a whole */
        atomic_store_explicit(&t->overflow[n].next, t->overflow_free, memory_order_relaxed);
        t->overflow_free = n;
    }
    spin_unlock(&t->overflow_lock);
}

void
hashtable_overflow_give(struct hashtable *t, uint32_t n)
{
    while (n != 0) {
        uint32_t next = atomic_load_explicit(&t->overflow[n].next, memory_order_relaxed);
        overflow_give(t, n);
        n = next;
    }
}

static void
slot_store(_Atomic uint64_t *slot, uint64_t hash, uint64_t handle)
{
    atomic_store_explicit(slot, hash >> SLOT_TAG_SHIFT << SLOT_TAG_SHIFT | handle,
                          memory_order_relaxed);
}

_Atomic uint64_t *
hashtable_insert(struct hashtable *t, struct bucket *b, uint64_t hash, uint64_t handle)
{
    struct bucket *last = b;

    assert(handle != 0 && handle <= SLOT_HANDLE_MASK);
    for (; b != NULL; last = b, b = bucket_next(t, b)) {
#pragma GCC unroll 8
        for (int i = 0; i < HASHTABLE_SLOTS; i++) {
            if (slot_load(&b->slot[i]) == 0) {
                slot_store(&b->slot[i], hash, handle);
                return &b->slot[i];
            }
        }
    }
    uint32_t n = hashtable_overflow_take(t);
    if (n == 0) {
        return NULL;
    }
    atomic_store_explicit(&last->next, n, memory_order_relaxed);
    slot_store(&t->overflow[n].slot[0], hash, handle);
    return &t->overflow[n].slot[0];
}

/* A slot of one bucket that holds an item, or NULL. */
static _Atomic uint64_t *
bucket_some_item(struct bucket *b)
{
    for (int i = 0; i < HASHTABLE_SLOTS; i++) {
        if ((slot_load(&b->slot[i]) & SLOT_HANDLE_MASK) != 0) {
            return &b->slot[i];
        }
    }
    return NULL;
}

/* Fills the emptied slot from the chain's last bucket, and frees that bucket once it is empty.
 * Otherwise every chain would stay at its peak length. */
static void
chain_shorten(struct hashtable *t, struct bucket *b, _Atomic uint64_t *hole)
{
    struct bucket *last = b, *before = NULL;

    for (struct bucket *next; (next = bucket_next(t, last)) != NULL; last = next) {
        before = last;
    }
    assert(before != NULL); /* or there is nothing to shorten */
    _Atomic uint64_t *from = bucket_some_item(last);
    bool is_in_last = (uintptr_t)hole - (uintptr_t)last < sizeof *last;
    if (from != NULL && !is_in_last) {
        atomic_store_explicit(hole, slot_load(from), memory_order_relaxed);
        atomic_store_explicit(from, 0, memory_order_relaxed);
        from = bucket_some_item(last);
    }
    if (from == NULL) {
        overflow_give(t, atomic_exchange_explicit(&before->next, 0, memory_order_relaxed));
    }
}

void
hashtable_remove(struct hashtable *t, struct bucket *b, _Atomic uint64_t *slot)
{
    assert((slot_load(slot) & SLOT_HANDLE_MASK) != 0);
    atomic_store_explicit(slot, 0, memory_order_relaxed);
    if (atomic_load_explicit(&b->next, memory_order_relaxed) != 0) {
        chain_shorten(t, b, slot);
    }
}

bool
hashtable_is_small(const struct hashtable *t, uint64_t keys)
{
    uint64_t count = atomic_load_explicit(&t->count, memory_order_relaxed);

    return keys * 100 > count * HASHTABLE_SLOTS * FILL_PERCENT;
}

bool
hashtable_wants_growth(const struct hashtable *t)
{
    int64_t keys = atomic_load_explicit(&t->keys, memory_order_relaxed);

    return keys > 0 && hashtable_is_small(t, (uint64_t)keys);
}

/* The plan of a split, made before anything changes. */
struct split {
    uint64_t stay_count, go_count;
    uint32_t spare; /* reserved overflow buckets, linked by next */
};

static void
split_count(const struct hashtable *t, struct bucket *src, uint64_t count,
            uint64_t (*hash_of)(const void *arg, uint64_t handle), const void *arg,
            struct split *sp)
{
    *sp = (struct split){ 0 };
    for (struct bucket *b = src; b != NULL; b = bucket_next(t, b)) {
        for (int i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t handle = slot_load(&b->slot[i]) & SLOT_HANDLE_MASK;
            if (handle == 0) {
                continue;
            }
            bool goes = &t->buckets[hashtable_index(hash_of(arg, handle), count + 1)] != src;
            *(goes ? &sp->go_count : &sp->stay_count) += 1;
        }
    }
}

static void
chain_append(struct hashtable *t, struct bucket **at, int *slot, uint64_t v, struct split *sp)
{
    if (*slot == HASHTABLE_SLOTS) {
        uint32_t n = sp->spare;
        assert(n != 0);
        sp->spare = atomic_exchange_explicit(&t->overflow[n].next, 0, memory_order_relaxed);
        atomic_store_explicit(&(*at)->next, n, memory_order_relaxed);
        *at = &t->overflow[n];
        *slot = 0;
    }
    atomic_store_explicit(&(*at)->slot[(*slot)++], v, memory_order_relaxed);
}

/* Moves slots to dst and packs the others at the front of the chain. */
static void
split_move(struct hashtable *t, struct bucket *src, struct bucket *dst, uint64_t count,
           uint64_t (*hash_of)(const void *arg, uint64_t handle), const void *arg, struct split *sp)
{
    struct bucket *to = dst, *keep = src;
    int to_slot = 0, keep_slot = 0;

    for (struct bucket *b = src; b != NULL; b = bucket_next(t, b)) {
        for (int i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t v = slot_load(&b->slot[i]);
            uint64_t handle = v & SLOT_HANDLE_MASK;
            atomic_store_explicit(&b->slot[i], 0, memory_order_relaxed);
            if (handle == 0) {
                continue;
            }
            if (&t->buckets[hashtable_index(hash_of(arg, handle), count + 1)] != src) {
                chain_append(t, &to, &to_slot, v, sp);
                continue;
            }
            if (keep_slot == HASHTABLE_SLOTS) {
                keep = bucket_next(t, keep);
                keep_slot = 0;
            }
            atomic_store_explicit(&keep->slot[keep_slot++], v, memory_order_relaxed);
        }
    }
    hashtable_overflow_give(t, atomic_exchange_explicit(&keep->next, 0, memory_order_relaxed));
}

static bool
split_reserve(struct hashtable *t, struct split *sp)
{
    uint64_t need = sp->go_count > HASHTABLE_SLOTS ? (sp->go_count - 1) / HASHTABLE_SLOTS : 0;

    for (; need > 0; need--) {
        uint32_t n = hashtable_overflow_take(t);
        if (n == 0) {
            return false;
        }
        atomic_store_explicit(&t->overflow[n].next, sp->spare, memory_order_relaxed);
        sp->spare = n;
    }
    return true;
}

bool
hashtable_split(struct hashtable *t, uint64_t (*hash_of)(const void *arg, uint64_t handle),
                const void *arg)
{
    bool done = false;

    if (!spin_try(&t->grow_lock)) {
        return false;
    }
    uint64_t count = atomic_load_explicit(&t->count, memory_order_relaxed);
    if (count < t->max && count >= t->committed &&
        vm_commit(&t->buckets[t->committed], COMMIT_STEP * sizeof(struct bucket))) {
        t->committed += COMMIT_STEP;
    }
    if (count < t->committed) {
        struct bucket *src = &t->buckets[hashtable_index(count, count)];
        struct split sp;
        bucket_lock(src);
        split_count(t, src, count, hash_of, arg, &sp);
        if (split_reserve(t, &sp)) {
            /* If it was in the table before, a slow reader must not see an old number again. */
            atomic_store_explicit(&t->buckets[count].seq, atomic_load(&src->seq) + 1,
                                  memory_order_relaxed);
            split_move(t, src, &t->buckets[count], count, hash_of, arg, &sp);
            if ((count & (count - 1)) == 0) {
                atomic_store_explicit(&t->mask, 2 * count - 1, memory_order_release);
            }
            atomic_store_explicit(&t->count, count + 1, memory_order_release);
            bytes_add(t, sizeof(struct bucket));
            done = true;
        }
        bucket_unlock(src);
        hashtable_overflow_give(t, sp.spare);
    }
    spin_unlock(&t->grow_lock);
    return done;
}
