/*
 * freelist.h - keeps unused objects of one size for reuse.
 *
 * The link overwrites an object's first member, which must be a pointer.  Not thread-safe.
 * Tested through its users, as in t/unit/node/core/replyq.c.
 */
#pragma once
#include <stdlib.h>
#include <string.h>

/* Zeroed: empty. */
struct freelist {
    void    *first;
    unsigned count;
};

/* For `count` lists of objects that double in size from `smallest` bytes on: returns the first with
 * room for so many bytes; `count` if there is none. */
static inline unsigned
freelist_class(size_t bytes, size_t smallest, unsigned count)
{
    unsigned id = 0;

    while (id < count && smallest << id < bytes) {
        id++;
    }
    return id;
}

static inline void
freelist_push(struct freelist *l, void *object)
{
    memcpy(object, &l->first, sizeof l->first);
    l->first = object;
    l->count++;
}

/* The list must not be empty. */
static inline void *
freelist_pop(struct freelist *l)
{
    void *object = l->first;

    memcpy(&l->first, object, sizeof l->first);
    l->count--;
    return object;
}

/* Returns an uninitialized object from the list or the heap, or NULL if out of memory. */
static inline void *
freelist_alloc(struct freelist *l, size_t bytes)
{
    return l->first ? freelist_pop(l) : malloc(bytes);
}

/* Keeps the object, or frees it if the list already has max objects. */
static inline void
freelist_release(struct freelist *l, void *object, unsigned max)
{
    if (l->count == max) {
        free(object);
    } else {
        freelist_push(l, object);
    }
}

/* Frees all objects in the list. */
static inline void
freelist_fini(struct freelist *l)
{
    while (l->first) {
        free(freelist_pop(l));
    }
}
