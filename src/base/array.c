#include "base/array.h"

#include <stdlib.h>
#include <string.h>

bool
array_reserve(void *items, size_t *cap, size_t count, size_t size)
{
    size_t more = *cap != 0 ? 2 * *cap : 8;
    void *all;

    if (count < *cap) {
        return true;
    }
    memcpy(&all, items, sizeof all); /* the pointer may have any type */
    all = realloc(all, more * size);
    if (all == NULL) {
        return false;
    }
    memcpy(items, &all, sizeof all);
    *cap = more;
    return true;
}

/* Opens a gap at that index. Returns it, or NULL if out of memory. */
static char *
gap_open(struct array *a, size_t at, size_t size)
{
    if (!array_reserve(&a->items, &a->cap, a->count, size)) {
        return NULL;
    }
    char *gap = (char *)a->items + at * size;

    memmove(gap + size, gap, (a->count++ - at) * size);
    return gap;
}

void *
array_append(struct array *a, const void *item, size_t size)
{
    char *gap = gap_open(a, a->count, size);

    return gap != NULL ? memcpy(gap, item, size) : NULL;
}

void
array_remove(struct array *a, void *item, size_t size)
{
    const char *end = (char *)a->items + --a->count * size;

    memmove(item, (char *)item + size, (size_t)(end - (char *)item));
}

static uint64_t
id_at(const struct array *a, size_t at, size_t size)
{
    uint64_t id;

    memcpy(&id, (char *)a->items + at * size, sizeof id);
    return id;
}

/* Returns the index of the first item with that id or a higher one. */
static size_t
id_place(const struct array *a, uint64_t id, size_t size)
{
    size_t low = 0, high = a->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (id_at(a, middle, size) < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void *
array_find(const struct array *a, uint64_t id, size_t size)
{
    size_t at = id_place(a, id, size);

    return at < a->count && id_at(a, at, size) == id ? (char *)a->items + at * size : NULL;
}

void *
array_get(struct array *a, uint64_t id, size_t size)
{
    void *item = array_find(a, id, size);

    if (item == NULL && (item = gap_open(a, id_place(a, id, size), size)) != NULL) {
        memcpy(memset(item, 0, size), &id, sizeof id);
    }
    return item;
}
