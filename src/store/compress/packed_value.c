#include "store/compress/packed_value.h"
#include "base/hash.h"
#include "store/store_impl.h"

#include <stdlib.h>

#define ID_SHIFT 24 /* of the dictionary, in the word before a frame */

static_assert(PACKED_FRAME_MAX < 1u << ID_SHIFT, "the length of a frame leaves room for the id");

/* Returns the next n <= v->left bytes, in place or copied to room, and advances. */
static const char *
cursor_take(struct value_cursor *v, const struct store *s, size_t n, char *room)
{
    for (size_t done = 0, len; done < n; done += len) {
        const char *span = value_cursor_span(v, s, &len);

        len = len < n - done ? len : n - done;
        value_cursor_advance(v, s, len);
        if (len == n) {
            return span;
        }
        memcpy(room + done, span, len);
    }
    return room;
}

/* Writes the frames behind the first hash.  Returns their end, or 0 if that is beyond `most`. */
static size_t
frames_write(struct store_ctx *c, unsigned dictionary, struct value_cursor *v, char *out,
             size_t most)
{
    const struct store *s = c->store;
    char *room = malloc(v->left < PACKED_BLOCK ? v->left : PACKED_BLOCK);
    size_t at = room != NULL ? sizeof(uint64_t) : 0;
    struct hash_stream h;

    hash_stream_init(&h);
    for (; v->left > 0 && at != 0; dictionary = 0) {
        size_t len = v->left < PACKED_BLOCK ? v->left : PACKED_BLOCK;
        struct slice block = slice_of(cursor_take(v, s, len, room), len);
        uint32_t n =
            (uint32_t)zstd_block_encode_frame(&c->zstd, s->dictionaries[dictionary].encoding, block,
                                              out + at + sizeof n, PACKED_FRAME_MAX);
        uint32_t word = n | dictionary << ID_SHIFT;

        hash_stream_add(&h, block.ptr, block.len);
        memcpy(out + at, &word, sizeof word);
        at = n > 0 && at + sizeof n + n <= most ? at + sizeof n + n : 0;
    }
    uint64_t hash = hash_stream_end(&h);
    memcpy(out, &hash, sizeof hash);
    free(room);
    return at;
}

struct slice
packed_value_encode(struct store_ctx *c, unsigned dictionary, struct item *plain, size_t most)
{
    char *out = malloc(most + PACKED_OVERHEAD + PACKED_FRAME_MAX);
    struct value_cursor v;
    uint64_t sum;

    value_cursor_init(&v, c->store, plain);
    size_t len = out != NULL && most > sizeof sum
                     ? frames_write(c, dictionary, &v, out, most - sizeof sum)
                     : 0;
    if (len == 0) {
        free(out);
        return (struct slice){ NULL, 0 };
    }
    sum = hash_bytes(out, len);
    memcpy(out + len, &sum, sizeof sum);
    return slice_of(out, len + sizeof sum);
}

static uint64_t
cursor_take_u64(struct value_cursor *v, const struct store *s)
{
    char room[sizeof(uint64_t)];

    return word_load(cursor_take(v, s, sizeof room, room));
}

/* Returns the word before a frame; 0 at the end of the bytes. */
static uint32_t
cursor_take_word(struct value_cursor *v, const struct store *s)
{
    char room[sizeof(uint32_t)];
    uint32_t ret = 0;

    if (v->left >= sizeof ret) {
        memcpy(&ret, cursor_take(v, s, sizeof ret, room), sizeof ret);
    }
    return ret;
}

static unsigned
word_dictionary(uint32_t word)
{
    return (word >> ID_SHIFT) % DICTIONARY_IDS;
}

unsigned
packed_value_dictionary(const struct store *s, struct item *it)
{
    struct value_cursor v;

    packed_value_begin(&v, s, it);
    return word_dictionary(cursor_take_word(&v, s));
}

bool
packed_value_is_intact(const struct store *s, struct item *it)
{
    struct value_cursor v;
    struct hash_stream h;
    size_t len;

    value_cursor_init(&v, s, it);
    if (v.left <= PACKED_OVERHEAD) {
        return false;
    }
    unsigned id = packed_value_dictionary(s, it);
    if (id != 0 && atomic_load(&s->dictionaries[id].published) == NULL) {
        return false;
    }
    hash_stream_init(&h);
    while (v.left > sizeof(uint64_t)) {
        const char *span = value_cursor_span(&v, s, &len);

        len = len < v.left - sizeof(uint64_t) ? len : v.left - sizeof(uint64_t);
        hash_stream_add(&h, span, len);
        value_cursor_advance(&v, s, len);
    }
    return hash_stream_end(&h) == cursor_take_u64(&v, s);
}

uint64_t
packed_value_hash(const struct store *s, struct item *it)
{
    struct value_cursor v;

    value_cursor_init(&v, s, it);
    return cursor_take_u64(&v, s);
}

struct packed_decoder *
packed_decoder_new(void)
{
    struct packed_decoder *d = malloc(sizeof *d);

    if (d == NULL) {
        return NULL;
    }
    d->zstd = (struct zstd_block_state){ NULL, NULL };
    if (!zstd_block_prepare_decoder(&d->zstd)) {
        free(d);
        return NULL;
    }
    return d;
}

void
packed_decoder_free(struct packed_decoder *d)
{
    zstd_block_state_fini(&d->zstd);
    free(d);
}

void
packed_value_begin(struct value_cursor *v, const struct store *s, struct item *it)
{
    value_cursor_init(v, s, it);
    (void)cursor_take_u64(v, s);
}

void
packed_value_next(struct value_cursor *v, const struct store *s, struct packed_decoder *d,
                  char *out, size_t len)
{
    bool is_first = v->left == item_value_len(v->item) - sizeof(uint64_t);
    uint32_t word = cursor_take_word(v, s), n = word % (1u << ID_SHIFT);
    /* The item keeps its dictionary alive. */
    const struct zstd_decoding *dictionary =
        is_first ? atomic_load(&s->dictionaries[word_dictionary(word)].published) : NULL;

    if (n > v->left || n > PACKED_FRAME_MAX ||
        !zstd_block_decode_frame(&d->zstd, dictionary, slice_of(cursor_take(v, s, n, d->frame), n),
                                 out, len)) {
        memset(out, 0, len);
    }
}
