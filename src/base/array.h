/*
 * array.h - grows an array of any one type, which may be kept sorted by a 64-bit id.
 *
 * size is that of an item. A pointer to an item is valid until the array changes. One thread.
 * Tested in t/unit/base/array.c.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Zeroed: empty. The owner frees items with free(), and may lower count. */
struct array {
    void *items;
    size_t count, cap;
};

/* Makes room for one more item in a plain array of count items. items is the address of its
 * pointer. Returns false if out of memory; the array is unchanged then. */
bool array_reserve(void *items, size_t *cap, size_t count, size_t size);

/* Appends a copy of the item. Returns it, or NULL if out of memory. */
void *array_append(struct array *a, const void *item, size_t size);
/* Removes an item, and keeps the order of the others. */
void array_remove(struct array *a, void *item, size_t size);

/* These two are for items that begin with a uint64_t id, and that only array_get() has added. */
/* Returns NULL if no item has that id. */
void *array_find(const struct array *a, uint64_t id, size_t size);
/* The same, but inserts a missing item, zeroed except for its id. Returns NULL if out of memory. */
void *array_get(struct array *a, uint64_t id, size_t size);
