#include "node/core/upload.h"
#include <assert.h>
#include <stdlib.h>

#define SPARE_MAX 64u /* per worker, about 1.2 KiB each */

/* Makes *s point to a copy of its bytes in room. */
static void
slice_keep(struct slice *s, char *room, size_t size)
{
    assert(s->len <= size);
    if (s->len > 0) {
        memcpy(room, s->ptr, s->len);
    }
    s->ptr = room;
}

struct upload *
upload_new(struct worker *w, const struct command *c, struct item *item)
{
    struct upload *p = freelist_alloc(&w->upload_spare, sizeof *p);

    if (!p) {
        return NULL;
    }
    p->command = *c;
    p->command.value = (struct slice){ 0 };
    p->command.args = (struct slice){ 0 };
    slice_keep(&p->command.key, p->key, sizeof p->key);
    if (c->protocol == PROTO_META) {
        slice_keep(&p->command.meta.key_sent, p->key_sent, sizeof p->key_sent);
        slice_keep(&p->command.meta.opaque, p->opaque, sizeof p->opaque);
    }
    p->item = item;
    p->since = store_seconds(w->ctx);
    p->cursor.left = 0;
    if (item) {
        value_cursor_init(&p->cursor, w->node->store, item);
    }
    return p;
}

void
upload_free(struct worker *w, struct upload *p)
{
    if (!p) {
        return;
    }
    store_drop(w->ctx, p->item);
    freelist_release(&w->upload_spare, p, SPARE_MAX);
}

bool
upload_write(struct worker *w, struct value_cursor *v, struct slice *in)
{
    while (in->len > 0 && v->left > 0) {
        if (!store_extend(w->ctx, v)) {
            return false;
        }
        *in = slice_from(*in, value_cursor_write(v, w->node->store, *in));
    }
    return true;
}
