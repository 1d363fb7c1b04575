#include "disk/block_compress.h"

#include "config.h"

#ifdef MAGPIE_ZSTD

#include "base/hash.h"
#include "proto/block.h"

#include <stdatomic.h>
#include <string.h>
#include <zstd.h>

#define LEVEL       1
#define ENTRIES_MIN 1024u       /* bytes; fewer gain little without a dictionary */
#define FRAME_MIN   (64u << 10) /* bytes of entries that are worth waking a thread */

/* Equal parts of the entries, each with its own room in the payload. */
struct frames {
    struct block_compress *z;
    struct slice plain;
    size_t part, room; /* bytes */
    _Atomic unsigned next;
    size_t len[BLOCK_COMPRESS_FRAMES]; /* 0: it has failed */
};

struct lengths {
    uint32_t entries, notes;
};

bool
block_compress_is_available(void)
{
    return true;
}

/* Returns the entries in one piece; empty if they are too short or too long, or out of memory. */
static struct slice
entries_join(struct buf *to, const struct iovec *entries, int count)
{
    size_t len = 0;

    for (int i = 0; i < count; i++) {
        len += entries[i].iov_len;
    }
    to->len = 0;
    if (len < ENTRIES_MIN || len > BLOCK_COMPRESS_MAX) {
        return SLICE("");
    }
    if (count == 1) {
        return slice_of(entries->iov_base, len);
    }
    for (int i = 0; i < count; i++) {
        if (!buf_add(to, entries[i].iov_base, entries[i].iov_len)) {
            return SLICE("");
        }
    }
    return slice_of(to->ptr, len);
}

/* Appends a note for each entry, on the versions that it replaces. Returns false if the entries are
 * malformed, or if out of memory. */
static bool
notes_add(struct buf *to, struct slice entries)
{
    char note[BLOCK_NOTE];
    struct entry e;

    while (entries.len > 0) {
        const struct record *r = &e.record;

        if (entry_read(&entries, &e) != BLOCK_OK) {
            return false;
        }
        if (e.is_note && removal_note_is_rule(&e.removal)) {
            entry_write_removal(&e.removal, note);
        } else if (e.is_note) {
            entry_write_note(e.hash, e.version, note);
        } else {
            entry_write_note(hash_bytes(r->key.ptr, r->key.len),
                             r->version - (!r->tombstone && r->touches == 0), note);
        }
        if (!buf_add(to, note, sizeof note)) {
            return false;
        }
    }
    return true;
}

static void
frame_encode(void *arg, unsigned thread)
{
    struct frames *all = arg;
    struct block_compress *z = all->z;
    unsigned i = atomic_fetch_add(&all->next, 1);
    struct slice rest = slice_from(all->plain, i * all->part);

    (void)thread;
    if (z->encoder[i] != NULL || (z->encoder[i] = ZSTD_createCCtx()) != NULL) {
        size_t n = ZSTD_compressCCtx(z->encoder[i], z->payload.ptr + z->payload.len + i * all->room,
                                     all->room, rest.ptr,
                                     rest.len < all->part ? rest.len : all->part, LEVEL);

        all->len[i] = ZSTD_isError(n) ? 0 : n;
    }
}

/* Appends the frames to the payload. Returns false if out of memory. */
static bool
frames_add(struct block_compress *z, struct slice plain)
{
    size_t shared = plain.len / FRAME_MIN < z->team.count ? plain.len / FRAME_MIN : z->team.count;
    size_t count = shared == 0                      ? 1
                   : shared < BLOCK_COMPRESS_FRAMES ? shared
                                                    : BLOCK_COMPRESS_FRAMES;
    struct frames all = { .z = z, .plain = plain, .part = (plain.len + count - 1) / count };
    size_t start = z->payload.len;

    all.room = ZSTD_compressBound(all.part);
    if (!buf_reserve(&z->payload, count * all.room)) {
        return false;
    }
    if (shared > 0) {
        z->team.run(z->team.self, (unsigned)count, frame_encode, &all);
    } else {
        frame_encode(&all, 0);
    }
    for (size_t i = 0; i < count; i++) {
        if (all.len[i] == 0) {
            return false;
        }
        memmove(z->payload.ptr + z->payload.len, z->payload.ptr + start + i * all.room, all.len[i]);
        z->payload.len += all.len[i];
    }
    return true;
}

struct slice
block_compress_encode(struct block_compress *z, const struct iovec *entries, int count,
                      bool with_notes)
{
    struct slice plain = entries_join(&z->entries, entries, count);
    struct lengths lengths = { .entries = (uint32_t)plain.len };
    size_t most = plain.len - plain.len / 8;
    struct buf *out = &z->payload;

    out->len = 0;
    if (plain.len == 0 || !buf_reserve(out, most)) {
        return SLICE("");
    }
    out->len = sizeof lengths;
    if ((with_notes && !notes_add(out, plain)) || out->len >= most) {
        return SLICE("");
    }
    lengths.notes = (uint32_t)(out->len - sizeof lengths);
    memcpy(out->ptr, &lengths, sizeof lengths);
    return frames_add(z, plain) && out->len <= most ? slice_of(out->ptr, out->len) : SLICE("");
}

struct slice
block_compress_decode(struct block_compress *z, struct slice payload)
{
    struct lengths lengths;

    if (payload.len < sizeof lengths) {
        return SLICE("");
    }
    memcpy(&lengths, payload.ptr, sizeof lengths);
    payload = slice_from(payload, sizeof lengths);
    z->entries.len = 0;
    if (lengths.entries == 0 || lengths.entries > BLOCK_COMPRESS_MAX ||
        lengths.notes > payload.len || !buf_reserve(&z->entries, lengths.entries) ||
        (z->decoder == NULL && (z->decoder = ZSTD_createDCtx()) == NULL)) {
        return SLICE("");
    }
    payload = slice_from(payload, lengths.notes);
    size_t n =
        ZSTD_decompressDCtx(z->decoder, z->entries.ptr, lengths.entries, payload.ptr, payload.len);
    return n == lengths.entries ? slice_of(z->entries.ptr, n) : SLICE("");
}

void
block_compress_fini(struct block_compress *z)
{
    for (unsigned i = 0; i < BLOCK_COMPRESS_FRAMES; i++) {
        (void)ZSTD_freeCCtx(z->encoder[i]);
    }
    (void)ZSTD_freeDCtx(z->decoder);
    buf_free(&z->entries);
    buf_free(&z->payload);
    *z = (struct block_compress){ 0 };
}

#else

#pragma GCC diagnostic ignored "-Wunused-parameter"

bool
block_compress_is_available(void)
{
    return false;
}

struct slice
block_compress_encode(struct block_compress *z, const struct iovec *entries, int count,
                      bool with_notes)
{
    return SLICE("");
}

struct slice
block_compress_decode(struct block_compress *z, struct slice payload)
{
    return SLICE("");
}

void
block_compress_fini(struct block_compress *z)
{
}

#endif
