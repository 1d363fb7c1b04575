#include "store/slab/item.h"

/* These move the bytes of a word by n places (1 to 7), toward higher or lower addresses. */
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define WORD_UP(w, n)   ((w) << 8 * (n))
#define WORD_DOWN(w, n) ((w) >> 8 * (n))
#else
#define WORD_UP(w, n)   ((w) >> 8 * (n))
#define WORD_DOWN(w, n) ((w) << 8 * (n))
#endif

/* For less than a word. */
static __attribute__((noinline)) void
bytes_put_few(struct item *it, uint32_t at, const char *p, size_t n)
{
    for (size_t part; n > 0; at += (uint32_t)part, p += part, n -= part) {
        uint64_t w = item_load_word(it, at & ~7u);

        part = n < 8 - at % 8 ? n : 8 - at % 8;
        memcpy((char *)&w + at % 8, p, part);
        item_store_word(it, at & ~7u, w);
    }
}

void
item_put_bytes(struct item *it, uint32_t at, const void *bytes, size_t n)
{
    const char *p = bytes;
    uint32_t skew = at & 7;
    _Atomic uint64_t *to = item_word(it, at - skew);

    if (n < 8) {
        bytes_put_few(it, at, p, n);
        return;
    }
    if (skew != 0) {
        uint64_t kept = atomic_load_explicit(to, memory_order_relaxed) & ~WORD_UP(UINT64_MAX, skew);
        atomic_store_explicit(to++, kept | WORD_UP(word_load(p), skew), memory_order_relaxed);
        p += 8 - skew;
        n -= 8 - skew;
    }
    for (const char *end = p + n / 32 * 32; p != end; p += 32, to += 4) {
#pragma GCC unroll 4
        for (size_t i = 0; i < 4; i++) {
            atomic_store_explicit(&to[i], word_load(p + 8 * i), memory_order_relaxed);
        }
    }
    for (n %= 32; n >= 8; n -= 8, p += 8, to++) {
        atomic_store_explicit(to, word_load(p), memory_order_relaxed);
    }
    if (n > 0) {
        uint64_t kept = atomic_load_explicit(to, memory_order_relaxed) & WORD_UP(UINT64_MAX, n);
        atomic_store_explicit(to, kept | WORD_DOWN(word_load(p + n - 8), 8 - n),
                              memory_order_relaxed);
    }
}
