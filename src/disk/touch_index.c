#include "disk/touch_index.h"
#include <stdlib.h>

#define SIZE_MIN 1024u

struct touch_index_entry {
    uint64_t hash;
    uint64_t version; /* 0: the slot is free */
    int64_t expires;
    uint16_t touches;
};

void
touch_index_fini(struct touch_index *x)
{
    free(x->slot);
    *x = (struct touch_index){ .slot = NULL };
}

/* Returns the key's slot, or the free one that it would take. */
static struct touch_index_entry *
slot_find(const struct touch_index *x, uint64_t hash)
{
    size_t at = hash & (x->size - 1);

    while (x->slot[at].version != 0 && x->slot[at].hash != hash) {
        at = (at + 1) & (x->size - 1);
    }
    return &x->slot[at];
}

static bool
index_grow(struct touch_index *x)
{
    struct touch_index next = { .size = x->size > 0 ? 2 * x->size : SIZE_MIN, .count = x->count };

    if ((next.slot = calloc(next.size, sizeof *next.slot)) == NULL) {
        return false;
    }
    for (size_t i = 0; i < x->size; i++) {
        if (x->slot[i].version != 0) {
            *slot_find(&next, x->slot[i].hash) = x->slot[i];
        }
    }
    free(x->slot);
    *x = next;
    return true;
}

bool
touch_index_add(struct touch_index *x, uint64_t hash, const struct record *touch)
{
    if (x->count >= x->size / 4 * 3 && !index_grow(x)) {
        return false;
    }
    struct touch_index_entry *e = slot_find(x, hash);

    x->count += e->version == 0;
    if (touch->version > e->version ||
        (touch->version == e->version && touch->touches >= e->touches)) {
        *e = (struct touch_index_entry){ hash, touch->version, touch->expires, touch->touches };
    }
    return true;
}

void
touch_index_apply(const struct touch_index *x, uint64_t hash, struct record *r)
{
    const struct touch_index_entry *e = x->count > 0 ? slot_find(x, hash) : NULL;

    if (e != NULL && e->version == r->version && e->touches >= r->touches &&
        (!r->tombstone || record_is_touch(r))) {
        r->touches = e->touches;
        r->expires = e->expires;
    }
}
