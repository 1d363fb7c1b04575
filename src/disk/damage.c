#include "disk/damage.h"
#include "base/array.h"

#include <stdlib.h>
#include <string.h>

struct damage
damage_found(const struct block_reader *w)
{
    return (struct damage){ .offset = w->offset,
                            .bytes = w->is_mended ? 1 : w->bytes,
                            .error = w->error,
                            .is_mended = w->is_mended };
}

bool
damage_add(struct damage_list *l, struct damage loss)
{
    struct damage *last = l->count > 0 ? &l->list[l->count - 1] : NULL;

    if (last && last->offset + last->bytes == loss.offset && last->error == loss.error &&
        !last->is_mended && !loss.is_mended) {
        last->bytes += loss.bytes;
        return true;
    }
    if (!array_reserve(&l->list, &l->cap, l->count, sizeof loss)) {
        return false;
    }
    l->list[l->count++] = loss;
    return true;
}

bool
damage_is_torn(const struct damage_list *l, const struct damage *loss)
{
    return loss->offset >= l->synced && loss->error == 0;
}

void
damage_describe(const struct damage *loss, const char *name, struct err_detail *ret)
{
    if (loss->is_mended) {
        (void)err_set(ret, ERR_CORRUPT,
                      "%s, offset %llu: corrected one corrupt byte; no data lost",
                      name, (unsigned long long)loss->offset);
        return;
    }
    (void)err_set(ret, ERR_CORRUPT, "%s, offset %llu: %llu bytes are damaged%s%s", name,
                  (unsigned long long)loss->offset, (unsigned long long)loss->bytes,
                  loss->error ? ": " : "", loss->error ? strerror(loss->error) : "");
}

void
damage_free(struct damage_list *l)
{
    free(l->list);
    *l = (struct damage_list){ 0 };
}
