/*
 * zstd_block.h - compresses small values and the blocks of large ones, using libzstd.
 *
 * A small value needs a dictionary.  The result is the content of a single compressed block (RFC
 * 8878, 3.1.1.3).  The headers of frame and block are left out; they would add a fifth to a typical
 * result.  In a build without libzstd every function fails.  Private to store/.  Tested in
 * t/unit/store/compress/compressed_item.c.
 */
#pragma once
#include "base/slice.h"

#include <stdbool.h>
#include <stddef.h>

/* Bytes in front of a block that both directions overwrite. */
#define ZSTD_BLOCK_HEADROOM 24u

bool zstd_block_is_available(void);

/* Builds a dictionary from values that lie one after the other.  Returns its size, at most `room`;
 * 0 on failure.  Takes about 0.1 s per megabyte of values. */
size_t zstd_block_train(char *out, size_t room, const char *values, const size_t *sizes,
                        unsigned count);

/* The same with a part of these values as the content, unchanged.  That suits long values, and
 * takes far less time and memory. */
size_t zstd_block_excerpt(char *out, size_t room, const char *values, const size_t *sizes,
                          unsigned count);

/* A dictionary prepared for one direction; immutable, for any thread.  The constructors copy the
 * content.  They return NULL if it is malformed or memory is short. */
struct zstd_encoding;
struct zstd_decoding;
struct zstd_encoding *zstd_block_encoding_new(struct slice content);
struct zstd_decoding *zstd_block_decoding_new(struct slice content);
void zstd_block_encoding_free(struct zstd_encoding *e);
void zstd_block_decoding_free(struct zstd_decoding *d);
/* Returns the memory of both; either may be NULL. */
size_t zstd_block_memory(const struct zstd_encoding *e, const struct zstd_decoding *d);

/* Working memory of one thread.  Zero it; each direction allocates at its first use. */
struct zstd_block_state {
    void *encoder, *decoder;
};
void zstd_block_state_fini(struct zstd_block_state *s);

/* Returns the block, which lies in out[room] behind the headroom.  It is empty if the value does
 * not compress. */
struct slice zstd_block_encode(struct zstd_block_state *s, const struct zstd_encoding *e,
                               struct slice value, char *out, size_t room);
/* Returns false unless the block yields exactly out_len bytes.  The block may be any bytes. */
bool zstd_block_decode(struct zstd_block_state *s, const struct zstd_decoding *d, char *block,
                       size_t block_len, char *out, size_t out_len);

/* Writes a whole frame; e may be NULL.  Returns its bytes; 0 on failure. */
size_t zstd_block_encode_frame(struct zstd_block_state *s, const struct zstd_encoding *e,
                               struct slice bytes, char *out, size_t room);
/* Returns false if out of memory. */
bool zstd_block_prepare_decoder(struct zstd_block_state *s);
/* After that: returns false unless the frame yields exactly out_len bytes.  It may be any bytes. */
bool zstd_block_decode_frame(struct zstd_block_state *s, const struct zstd_decoding *d,
                             struct slice frame, char *out, size_t out_len);
