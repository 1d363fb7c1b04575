/*
 * record_codec.h - records as bytes: what PEER_RECORDS frames are made of.
 *
 * A record, little-endian:
 *
 *     flags u16 . key_len u16 . value_len u32 . version u64                          (16 bytes)
 *     and, as the flags say: client_flags u32 . expires i64 . touches u16 . cas u64 . request u64
 *     key . value, unless it comes in PARTs, or the receiver has it (known)
 *
 * No allocation; the parser checks lengths first.
 */
#pragma once
#include "proto/peer.h"
#include "types/record.h"

#define RECORD_CODEC_HEAD 16u /* bytes that all begin with */
/* Bytes that record_codec_write() needs at most. */
#define RECORD_CODEC_HEAD_MAX (RECORD_CODEC_HEAD + 4 + 8 + 2 + 8 + 8 + KEY_MAX)

/*
 * Writes everything but the value, and returns the bytes.  The caller puts value.len bytes behind
 * them, unless value.ptr is NULL: then they come in PARTs, or not at all.  What a record cannot be
 * is a bug.
 */
size_t record_codec_write(const struct record *r, char *out);
/* The same for what has nothing but these, as most do: RECORD_CODEC_HEAD bytes, and both the key
 * and the value are still to follow. */
void record_codec_write_plain(size_t key_len, size_t value_len, uint64_t version, unsigned heat,
                              char out[RECORD_CODEC_HEAD]);
/*
 * Reads the record at the front of *body and moves *body behind it, value included.  OK or
 * MALFORMED; then *body is as it was, and *ret holds anything.  Key and value are lent as the body
 * is.
 */
enum peer_result record_codec_read(struct slice *body, struct record *ret);
