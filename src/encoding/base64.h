/*
 * base64.h - encodes and decodes base64 (RFC 4648, standard alphabet, padded).
 *
 * The decoder accepts only the canonical form: a multiple of four characters, "=" only at the end,
 * unused bits zero.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>

/* Encoded length of n bytes. */
#define BASE64_TEXT_LEN(n) (((n) + 2) / 3 * 4)
/* Maximum decoded length of n characters. */
#define BASE64_BYTES_MAX(n) ((n) / 4 * 3)

/* Writes no NUL.  False if the result exceeds size; nothing is written. */
bool base64_encode(struct slice in, char *out, size_t size, size_t *ret_len);
/* False if invalid or longer than size; *ret_len is unchanged and out is undefined. */
bool base64_decode(struct slice in, void *out, size_t size, size_t *ret_len);
