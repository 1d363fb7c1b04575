/*
 * record_codec.h - encodes and decodes records for replication and persistence.
 *
 * A record, little-endian:
 *
 *     flags u16 . key_len u16 . value_len u32 . version u64                          (16 bytes)
 *     optional, by flags: client_flags u32 . expires i64 . touches u16 . cas u64 . request u64
 *     key . value, unless it comes in PARTs, or the receiver has it (known)
 *
 * No allocation; the parser checks lengths first.
 */
#pragma once
#include "proto/peer.h"
#include "types/record.h"

#define RECORD_CODEC_HEAD 16u /* bytes of the fixed header */
/* Bytes that record_codec_write() needs at most. */
#define RECORD_CODEC_HEAD_MAX (RECORD_CODEC_HEAD + 4 + 8 + 2 + 8 + 8 + KEY_MAX)

/* Writes all but the value and returns the length.  The caller appends the value, unless
 * value.ptr is NULL: then it is sent in PARTs or omitted.  The record must be valid. */
size_t record_codec_write(const struct record *r, char *out);
/* Fast path for a record without optional fields.  The caller appends key and value. */
void record_codec_write_plain(size_t key_len, size_t value_len, uint64_t version, unsigned heat,
                              char out[RECORD_CODEC_HEAD]);
/* Reads one record and advances *body; key and value point into it.  After PEER_MALFORMED, *body
 * is unchanged and *ret is undefined. */
enum peer_result record_codec_read(struct slice *body, struct record *ret);
