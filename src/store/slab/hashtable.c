#include "store/slab/hashtable.h"

#include "base/vm.h"

#include <assert.h>
#include <string.h>

#define COMMIT_STEP                                                                                \
    16384u /* buckets made writable at a time: 1 MiB of address space; touched as used */

static void
bytes_add(struct hashtable *t, size_t n)
{
    atomic_fetch_add_explicit(&t->bytes, n, memory_order_relaxed);
}

/* Returns the initial bucket count, at most half of max. */
static uint64_t
start_count(uint64_t max, uint64_t keys)
{
    uint64_t count = keys / HASHTABLE_LOAD + 1;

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
        return err_set(d, ERR_NOMEM, "cannot reserve a table of %llu buckets; lower memory_limit "
                       "(-m), or raise ulimit -v", (unsigned long long)t->max);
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

_Atomic uint32_t *
hashtable_slot_of(const struct hashtable *t, struct bucket *b, uint64_t handle)
{
    for (; b != NULL; b = bucket_next(t, b)) {
#pragma GCC unroll 9
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            if (atomic_load_explicit(&b->slot[i], memory_order_relaxed) == (uint32_t)handle &&
                bucket_handle(b, i) == handle) {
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
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            bucket_store(&t->overflow[n], i, 0);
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

_Atomic uint32_t *
hashtable_insert(struct hashtable *t, struct bucket *b, uint64_t hash, uint64_t handle)
{
    assert(handle != 0 && handle <= SLOT_HANDLE_MASK);
    for (; b != NULL; b = bucket_next(t, b)) {
#pragma GCC unroll 9
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            if (bucket_tag(b, i) == 0) {
                bucket_store(b, i, (uint64_t)slot_tag_of(hash) << SLOT_TAG_SHIFT | handle);
                return &b->slot[i];
            }
        }
        if (bucket_next(t, b) == NULL) {
            atomic_store_explicit(&b->next, hashtable_overflow_take(t), memory_order_relaxed);
        }
    }
    return NULL;
}

/* Returns the first slot from i on that holds an item, or HASHTABLE_SLOTS. */
static unsigned
bucket_used_from(const struct bucket *b, unsigned i)
{
    while (i < HASHTABLE_SLOTS && bucket_tag(b, i) == 0) {
        i++;
    }
    return i;
}

/* Fills the emptied slot from the chain's last bucket, and frees that bucket once it is empty.
 * Otherwise every chain would stay at its peak length. */
static __attribute__((noinline)) void
chain_shorten(struct hashtable *t, struct bucket *b, _Atomic uint32_t *hole)
{
    struct bucket *last = b, *before = NULL;

    for (struct bucket *next; (next = bucket_next(t, last)) != NULL; last = next) {
        before = last;
    }
    assert(before != NULL); /* or there is nothing to shorten */
    unsigned from = bucket_used_from(last, 0);
    if (from < HASHTABLE_SLOTS && slot_bucket(hole) != last) {
        bucket_store(slot_bucket(hole), slot_index(hole), bucket_load(last, from));
        bucket_store(last, from, 0);
        from = bucket_used_from(last, from + 1);
    }
    if (from == HASHTABLE_SLOTS) {
        overflow_give(t, atomic_exchange_explicit(&before->next, 0, memory_order_relaxed));
    }
}

void
hashtable_remove(struct hashtable *t, struct bucket *b, _Atomic uint32_t *slot)
{
    assert(bucket_tag(slot_bucket(slot), slot_index(slot)) != 0);
    bucket_store(slot_bucket(slot), slot_index(slot), 0);
    if (atomic_load_explicit(&b->next, memory_order_relaxed) != 0) {
        chain_shorten(t, b, slot);
    }
}

bool
hashtable_is_small(const struct hashtable *t, uint64_t keys)
{
    uint64_t count = atomic_load_explicit(&t->count, memory_order_relaxed);

    return keys > count * HASHTABLE_LOAD;
}

bool
hashtable_wants_growth(const struct hashtable *t)
{
    int64_t keys = atomic_load_explicit(&t->keys, memory_order_relaxed);

    return keys > 0 && hashtable_is_small(t, (uint64_t)keys);
}

static void
chain_append(struct hashtable *t, struct bucket **at, unsigned *slot, uint64_t v, uint32_t *spare)
{
    if (*slot == HASHTABLE_SLOTS) {
        uint32_t n = *spare;
        assert(n != 0);
        *spare = atomic_exchange_explicit(&t->overflow[n].next, 0, memory_order_relaxed);
        atomic_store_explicit(&(*at)->next, n, memory_order_relaxed);
        *at = &t->overflow[n];
        *slot = 0;
    }
    bucket_store(*at, (*slot)++, v);
}

/* Moves slots to dst and packs the others at the front of the chain. */
static void
split_move(struct hashtable *t, struct bucket *src, struct bucket *dst, uint64_t count,
           uint64_t (*hash_of)(const void *arg, uint64_t handle), const void *arg, uint32_t *spare)
{
    struct bucket *to = dst, *keep = src;
    unsigned to_slot = 0, keep_slot = 0;

    for (struct bucket *b = src; b != NULL; b = bucket_next(t, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t v = bucket_load(b, i);
            uint64_t handle = v & SLOT_HANDLE_MASK;
            bucket_store(b, i, 0);
            if (handle == 0) {
                continue;
            }
            if (&t->buckets[hashtable_index(hash_of(arg, handle), count + 1)] != src) {
                chain_append(t, &to, &to_slot, v, spare);
                continue;
            }
            if (keep_slot == HASHTABLE_SLOTS) {
                keep = bucket_next(t, keep);
                keep_slot = 0;
            }
            bucket_store(keep, keep_slot++, v);
        }
    }
    hashtable_overflow_give(t, atomic_exchange_explicit(&keep->next, 0, memory_order_relaxed));
}

/* Chains as many overflow buckets to *spare as src has, so that the split cannot fail. */
static bool
split_reserve(struct hashtable *t, const struct bucket *src, uint32_t *spare)
{
    while ((src = bucket_next(t, src)) != NULL) {
        uint32_t n = hashtable_overflow_take(t);
        if (n == 0) {
            return false;
        }
        atomic_store_explicit(&t->overflow[n].next, *spare, memory_order_relaxed);
        *spare = n;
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
        uint32_t spare = 0;
        bucket_lock(src);
        if (split_reserve(t, src, &spare)) {
            /* If it was in the table before, a slow reader must not see an old number again. */
            atomic_store_explicit(&t->buckets[count].seq, atomic_load(&src->seq) + 1,
                                  memory_order_relaxed);
            split_move(t, src, &t->buckets[count], count, hash_of, arg, &spare);
            if ((count & (count - 1)) == 0) {
                atomic_store_explicit(&t->mask, 2 * count - 1, memory_order_release);
            }
            atomic_store_explicit(&t->count, count + 1, memory_order_release);
            bytes_add(t, sizeof(struct bucket));
            done = true;
        }
        bucket_unlock(src);
        hashtable_overflow_give(t, spare);
    }
    spin_unlock(&t->grow_lock);
    return done;
}
