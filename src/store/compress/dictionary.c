#include "store/compress/dictionary.h"
#include "store/store_impl.h"

#include <stdlib.h>

#define MEMORY_SHARE 16u /* of the limit, beyond which no dictionary is added */

/* Precedes each dictionary in the memory file.  One of zeros ends the list. */
struct saved_header {
    uint64_t sum; /* hash of the content, plus the id */
    uint32_t id, len;
};

/* Updates what the dictionary counts against the memory limit. */
static void
memory_recount(struct store_ctx *c, struct dictionary *d)
{
    size_t now = d->content_len + zstd_block_memory(d->encoding, d->decoding);

    atomic_fetch_add_explicit(&c->store->slab.other_bytes, now - d->memory, memory_order_relaxed);
    metric_add(c->metrics, M_DICTIONARY_BYTES, (int64_t)now - (int64_t)d->memory);
    d->memory = now;
}

static void
dictionary_clear(struct dictionary *d)
{
    zstd_block_encoding_free(d->encoding);
    zstd_block_decoding_free(d->decoding);
    free(d->content);
    d->encoding = NULL;
    d->decoding = NULL;
    d->content = NULL;
    d->content_len = 0;
}

/* Fills a free entry.  Returns false if the content is malformed or memory is short. */
static bool
dictionary_publish(struct store_ctx *c, struct dictionary *d, struct slice content)
{
    d->decoding = zstd_block_decoding_new(content);
    d->content = malloc(content.len);
    if (d->decoding == NULL || d->content == NULL) {
        dictionary_clear(d);
        return false;
    }
    memcpy(d->content, content.ptr, content.len);
    d->content_len = (uint32_t)content.len;
    memory_recount(c, d);
    metric_add(c->metrics, M_DICTIONARIES, 1);
    atomic_store(&d->items, 0);
    atomic_store(&d->published, d->decoding);
    return true;
}

unsigned
dictionary_add(struct store_ctx *c, struct slice content, struct zstd_encoding *encoding)
{
    struct store *s = c->store;
    bool has_room = atomic_load(&s->slab.other_bytes) < atomic_load(&s->slab.limit) / MEMORY_SHARE;

    for (unsigned id = 1; id < DICTIONARY_IDS && has_room; id++) {
        struct dictionary *d = &s->dictionaries[id];

        if (d->decoding == NULL) {
            d->encoding = encoding;
            return dictionary_publish(c, d, content) ? id : 0;
        }
    }
    zstd_block_encoding_free(encoding);
    return 0;
}

void
dictionary_retire(struct store_ctx *c, unsigned id)
{
    struct dictionary *d = &c->store->dictionaries[id];

    zstd_block_encoding_free(d->encoding);
    d->encoding = NULL;
    memory_recount(c, d);
}

static bool
dictionary_is_entered(struct store *s, unsigned id)
{
    bool entered = false;

    spin_lock(&s->ctx_lock);
    for (unsigned i = 0; i < STORE_CTX_MAX && !entered; i++) {
        entered = s->ctxs[i] != NULL && atomic_load(&s->ctxs[i]->dictionary) == id;
    }
    spin_unlock(&s->ctx_lock);
    return entered;
}

void
dictionary_collect(struct store_ctx *c)
{
    for (unsigned id = 1; id < DICTIONARY_IDS; id++) {
        struct dictionary *d = &c->store->dictionaries[id];

        if (d->decoding == NULL || d->encoding != NULL || atomic_load(&d->items) > 0) {
            continue;
        }
        atomic_store(&d->published, NULL);
        if (!dictionary_is_entered(c->store, id)) {
            dictionary_clear(d);
            memory_recount(c, d);
            metric_add(c->metrics, M_DICTIONARIES, -1);
        }
    }
}

void
dictionary_free_all(struct store *s)
{
    for (unsigned id = 1; id < DICTIONARY_IDS; id++) {
        dictionary_clear(&s->dictionaries[id]);
    }
}

const struct zstd_decoding *
dictionary_enter(struct store_ctx *c, unsigned id)
{
    /* Sequentially consistent, like the store and the load in dictionary_collect(). */
    atomic_store(&c->dictionary, id);
    return atomic_load(&c->store->dictionaries[id].published);
}

void
dictionary_leave(struct store_ctx *c)
{
    atomic_store_explicit(&c->dictionary, 0, memory_order_release);
}

/* -- the memory file --------------------------------------------------------------------------- */

static bool
dictionary_is_needed(const struct dictionary *d)
{
    return d->content != NULL && atomic_load(&d->items) > 0;
}

size_t
dictionary_saved_bytes(const struct store *s)
{
    size_t bytes = 0;

    for (unsigned id = 1; id < DICTIONARY_IDS; id++) {
        const struct dictionary *d = &s->dictionaries[id];

        bytes += dictionary_is_needed(d) ? sizeof(struct saved_header) + d->content_len : 0;
    }
    return bytes + sizeof(struct saved_header);
}

void
dictionary_save(const struct store *s, char *to)
{
    for (unsigned id = 1; id < DICTIONARY_IDS; id++) {
        const struct dictionary *d = &s->dictionaries[id];

        if (dictionary_is_needed(d)) {
            struct saved_header h = { hash_bytes(d->content, d->content_len) + id, id,
                                      d->content_len };
            memcpy(to, &h, sizeof h);
            memcpy(to + sizeof h, d->content, h.len);
            to += sizeof h + h.len;
        }
    }
    memset(to, 0, sizeof(struct saved_header));
}

void
dictionary_load(struct store_ctx *c, struct slice saved)
{
    struct saved_header h;

    for (size_t at = 0; saved.len - at >= sizeof h; at += h.len) {
        memcpy(&h, saved.ptr + at, sizeof h);
        at += sizeof h;
        if (h.len == 0 || h.len > DICTIONARY_BYTES_MAX || h.len > saved.len - at) {
            return;
        }
        if (h.id > 0 && h.id < DICTIONARY_IDS && c->store->dictionaries[h.id].decoding == NULL &&
            h.sum == hash_bytes(saved.ptr + at, h.len) + h.id) {
            (void)dictionary_publish(c, &c->store->dictionaries[h.id],
                                     slice_of(saved.ptr + at, h.len));
        }
    }
}
