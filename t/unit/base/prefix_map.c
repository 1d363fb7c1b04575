/*
 * prefix_map.c - compares the map with a linear search.
 */
#include "base/prefix_map.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define COUNT_MAX 300
#define LEN_MAX   40

static char text[COUNT_MAX][LEN_MAX];
static struct prefix_map_entry entry[COUNT_MAX];
static uint64_t state = 1;

static size_t
below(size_t end)
{
    state = state * 6364136223846793005U + 1442695040888963407U;
    return (size_t)(state >> 33) % end;
}

static int
order(const void *a, const void *b)
{
    const struct slice *x = a, *y = b;
    int sign = memcmp(x->ptr, y->ptr, x->len < y->len ? x->len : y->len);

    return sign != 0 ? sign : (int)x->len - (int)y->len;
}

/* Varies the end of an earlier text. A NUL must differ from the end of a key. */
static void
text_vary(char *out, size_t len, size_t count)
{
    size_t same = count > 0 ? below(len + 1) : 0;

    memmove(out, text[count > 0 ? below(count) : 0], same);
    for (size_t i = same; i < len; i++) {
        out[i] = "\0a:\xff"[below(4)];
    }
}

static const struct prefix_map_entry *
longest(struct slice key, size_t count)
{
    static const struct prefix_map_entry none;
    const struct prefix_map_entry *best = &none;

    for (const struct prefix_map_entry *e = entry; e < entry + count; e++) {
        if (e->bytes.len <= key.len && e->bytes.len > best->bytes.len &&
            memcmp(e->bytes.ptr, key.ptr, e->bytes.len) == 0) {
            best = e;
        }
    }
    return best;
}

Test(prefix_map, random_keys_find_their_longest_prefix)
{
    for (size_t round = 0; round < COUNT_MAX; round += 1 + round / 20) {
        size_t count = 0, shortest = 1 + below(20), wrong = 0;
        struct prefix_map map;

        while (count < round) {
            struct slice bytes = slice_of(text[count], shortest + below(LEN_MAX - shortest));

            text_vary(text[count], LEN_MAX, count);
            entry[count] = (struct prefix_map_entry){ bytes, (unsigned)count + 1 };
            count += longest(bytes, count)->bytes.len < bytes.len;
        }
        qsort(entry, count, sizeof *entry, order);
        cr_assert(prefix_map_init(&map, entry, count));
        for (int i = 0; i < 1000; i++) {
            size_t len = 1 + below(LEN_MAX);
            char *key = malloc(len); /* so that the sanitizers see a read beyond it */

            text_vary(key, len, count);
            wrong += prefix_map_find(&map, slice_of(key, len)) !=
                     longest(slice_of(key, len), count)->value;
            free(key);
        }
        cr_expect(wrong == 0 && prefix_map_find(&map, SLICE("")) == 0, "%zu prefixes", count);
        prefix_map_fini(&map);
    }
}
