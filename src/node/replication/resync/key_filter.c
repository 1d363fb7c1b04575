#include "node/replication/resync/key_filter.h"

#include <stdatomic.h>
#include <stdlib.h>

#define WORD_MEMORY 2048u /* bytes of the store for one word */
#define WORDS_MIN   16384u
#define KEY_BITS    3u
#define TIME_SHIFT  32 /* the bits of keys are below it */

struct key_filter {
    uint64_t count;
    _Atomic uint64_t word[];
};

struct key_filter *
key_filter_new(uint64_t store_bytes)
{
    uint64_t count = store_bytes / WORD_MEMORY;
    struct key_filter *f;

    count = count < WORDS_MIN ? WORDS_MIN : count > UINT32_MAX ? UINT32_MAX : count;
    f = calloc(1, sizeof *f + count * sizeof f->word[0]);
    if (f) {
        f->count = count;
    }
    return f;
}

/* The low half of the hash: a node of a large cluster has few values in the top bits. */
static size_t
key_word(const struct key_filter *f, uint64_t hash)
{
    return (size_t)((hash & UINT32_MAX) * f->count >> 32);
}

static uint64_t
key_bits(uint64_t hash)
{
    uint64_t bits = 0;

    for (unsigned i = 0; i < KEY_BITS; i++) {
        bits |= UINT64_C(1) << (hash >> (32 + 5 * i) & 31);
    }
    return bits;
}

/* Returns the word of that time without keys. */
static uint64_t
time_word(usec_t time)
{
    return time > 0 ? (uint64_t)(time / USEC_PER_SEC) << TIME_SHIFT : 0;
}

void
key_filter_add(struct key_filter *f, uint64_t hash, usec_t since, usec_t now)
{
    _Atomic uint64_t *word = &f->word[key_word(f, hash)];
    uint64_t was = atomic_load_explicit(word, memory_order_relaxed), is;

    do {
        uint64_t time = was > time_word(now) ? was >> TIME_SHIFT << TIME_SHIFT : time_word(now);

        is = time | (was >= time_word(since) ? was & UINT32_MAX : 0) | key_bits(hash);
    } while (is != was && !atomic_compare_exchange_weak(word, &was, is));
}

bool
key_filter_has(const struct key_filter *f, uint64_t hash, usec_t since)
{
    uint64_t word = atomic_load_explicit(&f->word[key_word(f, hash)], memory_order_relaxed);

    return word >= time_word(since) && (key_bits(hash) & ~word) == 0;
}
