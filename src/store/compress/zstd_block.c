#include "store/compress/zstd_block.h"

#include "config.h"

#ifdef MAGPIE_ZSTD

#include <stdint.h>
#include <string.h>
#include <zdict.h>
#include <zstd.h>

#define LEVEL        1
#define MAGIC_BYTES  4u
#define BLOCK_HEADER 3u
#define EXCERPT_PARTS 4u /* at least */

bool
zstd_block_is_available(void)
{
    return true;
}

size_t
zstd_block_train(char *out, size_t room, const char *values, const size_t *sizes, unsigned count)
{
    size_t n = ZDICT_trainFromBuffer(out, room, values, sizes, count);

    return ZDICT_isError(n) ? 0 : n;
}

size_t
zstd_block_excerpt(char *out, size_t room, const char *values, const size_t *sizes, unsigned count)
{
    const ZDICT_params_t params = { .compressionLevel = LEVEL };
    size_t len = 0, at = 0;
    unsigned first = 0;

    /* The starts of the first values; the others give the statistics. */
    for (; first < count && len < room; at += sizes[first++]) {
        size_t n = sizes[first] < room / EXCERPT_PARTS ? sizes[first] : room / EXCERPT_PARTS;

        n = n < room - len ? n : room - len;
        memcpy(out + len, values + at, n);
        len += n;
    }
    len = ZDICT_finalizeDictionary(out, room, out, len, values + at, sizes + first, count - first,
                                   params);
    return ZDICT_isError(len) ? 0 : len;
}

struct zstd_encoding *
zstd_block_encoding_new(struct slice content)
{
    return (void *)ZSTD_createCDict(content.ptr, content.len, LEVEL);
}

struct zstd_decoding *
zstd_block_decoding_new(struct slice content)
{
    return (void *)ZSTD_createDDict(content.ptr, content.len);
}

void
zstd_block_encoding_free(struct zstd_encoding *e)
{
    (void)ZSTD_freeCDict((void *)e);
}

void
zstd_block_decoding_free(struct zstd_decoding *d)
{
    (void)ZSTD_freeDDict((void *)d);
}

size_t
zstd_block_memory(const struct zstd_encoding *e, const struct zstd_decoding *d)
{
    return ZSTD_sizeof_CDict((const void *)e) + ZSTD_sizeof_DDict((const void *)d);
}

void
zstd_block_state_fini(struct zstd_block_state *s)
{
    (void)ZSTD_freeCCtx(s->encoder);
    (void)ZSTD_freeDCtx(s->decoder);
    *s = (struct zstd_block_state){ NULL, NULL };
}

/* Writes the header of a frame's last block, of type "compressed". */
static void
block_header_write(uint8_t *to, size_t len)
{
    size_t header = len << 3 | 2u << 1 | 1;

    to[0] = (uint8_t)header;
    to[1] = (uint8_t)(header >> 8);
    to[2] = (uint8_t)(header >> 16);
}

static size_t
frame_header_bytes(uint8_t descriptor)
{
    static const uint8_t id_bytes[] = { 0, 1, 2, 4 }, size_bytes[] = { 0, 2, 4, 8 };
    bool single_segment = (descriptor & 0x20) != 0;
    unsigned size = size_bytes[descriptor >> 6];

    /* One byte for the window, or for the size of a single segment if it has no other field. */
    return MAGIC_BYTES + 1 + (!single_segment || size == 0) + id_bytes[descriptor & 3] + size;
}

struct slice
zstd_block_encode(struct zstd_block_state *s, const struct zstd_encoding *e, struct slice value,
                  char *out, size_t room)
{
    const struct slice none = { NULL, 0 };
    char *frame = out + ZSTD_BLOCK_HEADROOM;
    uint8_t expected[BLOCK_HEADER];
    size_t n = e ? zstd_block_encode_frame(s, e, value, frame, room - ZSTD_BLOCK_HEADROOM) : 0;

    if (n == 0) {
        return none;
    }
    size_t at = frame_header_bytes((uint8_t)frame[MAGIC_BYTES]) + BLOCK_HEADER;
    block_header_write(expected, n - at);
    return memcmp(frame + at - BLOCK_HEADER, expected, BLOCK_HEADER) == 0
               ? slice_of(frame + at, n - at)
               : none;
}

bool
zstd_block_decode(struct zstd_block_state *s, const struct zstd_decoding *d, char *block,
                  size_t block_len, char *out, size_t out_len)
{
    /* The magic number; no optional fields; a window of 128 KiB. */
    static const uint8_t header[] = { 0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x38 };
    char *frame = block - BLOCK_HEADER - sizeof header;

    memcpy(frame, header, sizeof header);
    block_header_write((uint8_t *)frame + sizeof header, block_len);
    struct slice whole = slice_of(frame, sizeof header + BLOCK_HEADER + block_len);
    return zstd_block_prepare_decoder(s) && zstd_block_decode_frame(s, d, whole, out, out_len);
}

size_t
zstd_block_encode_frame(struct zstd_block_state *s, const struct zstd_encoding *e,
                        struct slice bytes, char *out, size_t room)
{
    if (s->encoder == NULL && (s->encoder = ZSTD_createCCtx()) == NULL) {
        return 0;
    }
    size_t n = e == NULL ? ZSTD_compressCCtx(s->encoder, out, room, bytes.ptr, bytes.len, LEVEL)
                         : ZSTD_compress_usingCDict(s->encoder, out, room, bytes.ptr, bytes.len,
                                                    (const void *)e);
    return ZSTD_isError(n) ? 0 : n;
}

bool
zstd_block_prepare_decoder(struct zstd_block_state *s)
{
    return s->decoder != NULL || (s->decoder = ZSTD_createDCtx()) != NULL;
}

bool
zstd_block_decode_frame(struct zstd_block_state *s, const struct zstd_decoding *d,
                        struct slice frame, char *out, size_t out_len)
{
    return ZSTD_decompress_usingDDict(s->decoder, out, out_len, frame.ptr, frame.len,
                                      (const void *)d) == out_len;
}

#else

#pragma GCC diagnostic ignored "-Wunused-parameter"

bool
zstd_block_is_available(void)
{
    return false;
}

size_t
zstd_block_train(char *out, size_t room, const char *values, const size_t *sizes, unsigned count)
{
    return 0;
}

size_t
zstd_block_excerpt(char *out, size_t room, const char *values, const size_t *sizes, unsigned count)
{
    return 0;
}

struct zstd_encoding *
zstd_block_encoding_new(struct slice content)
{
    return NULL;
}

struct zstd_decoding *
zstd_block_decoding_new(struct slice content)
{
    return NULL;
}

void
zstd_block_encoding_free(struct zstd_encoding *e)
{
}

void
zstd_block_decoding_free(struct zstd_decoding *d)
{
}

size_t
zstd_block_memory(const struct zstd_encoding *e, const struct zstd_decoding *d)
{
    return 0;
}

void
zstd_block_state_fini(struct zstd_block_state *s)
{
}

struct slice
zstd_block_encode(struct zstd_block_state *s, const struct zstd_encoding *e, struct slice value,
                  char *out, size_t room)
{
    return (struct slice){ NULL, 0 };
}

bool
zstd_block_decode(struct zstd_block_state *s, const struct zstd_decoding *d, char *block,
                  size_t block_len, char *out, size_t out_len)
{
    return false;
}

size_t
zstd_block_encode_frame(struct zstd_block_state *s, const struct zstd_encoding *e,
                        struct slice bytes, char *out, size_t room)
{
    return 0;
}

bool
zstd_block_prepare_decoder(struct zstd_block_state *s)
{
    return false;
}

bool
zstd_block_decode_frame(struct zstd_block_state *s, const struct zstd_decoding *d,
                        struct slice frame, char *out, size_t out_len)
{
    return false;
}

#endif
