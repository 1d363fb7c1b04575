/*
 * uri.h - percent-encodes keys for lists and logs, as memcached does.
 *
 * A-Z a-z 0-9 - . _ ~ stay unchanged; every other byte becomes %XX in upper case.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>

/* Maximum encoded length of n bytes. */
#define URI_TEXT_MAX(n) ((n) * 3)

/* Writes without a NUL and returns the length; out has room for URI_TEXT_MAX(in.len) bytes. */
size_t uri_encode(struct slice in, char *out);
/* False if a "%" lacks two hex digits, or the result exceeds size. */
bool uri_decode(struct slice in, char *out, size_t size, size_t *ret_len);
/* The same for a query value, where "+" is a space. */
bool uri_decode_query(struct slice in, char *out, size_t size, size_t *ret_len);
/* True if key has no space or control character, so that a line of text can hold it unencoded. */
bool uri_is_word(struct slice key);
/* Returns the value of a hexadecimal digit in either case, or -1. */
int uri_hex_value(char c);
