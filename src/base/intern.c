#include "base/intern.h"

#include <stdatomic.h>
#include <stdlib.h>

struct interned {
    const struct interned *next;
    size_t len;
    size_t total; /* bytes of this and all further entries */
    char text[];
};

static _Atomic(const struct interned *) newest;

const char *
intern_text(struct slice text)
{
    const struct interned *first = atomic_load(&newest);

    for (;;) {
        size_t size = sizeof *first + text.len + 1, total = size + (first ? first->total : 0);

        for (const struct interned *t = first; t != NULL; t = t->next) {
            if (slice_eq(text, slice_of(t->text, t->len))) {
                return t->text;
            }
        }
        struct interned *added = total <= INTERN_BYTES_MAX ? calloc(1, size) : NULL;

        if (added == NULL) {
            return NULL;
        }
        *added = (struct interned){ .next = first, .len = text.len, .total = total };
        memcpy(added->text, text.ptr, text.len);
        if (atomic_compare_exchange_strong(&newest, &first, added)) {
            return added->text;
        }
        free(added);
    }
}
