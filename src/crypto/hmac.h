/*
 * hmac.h - computes HMAC-SHA256 (libcrypto), for authentication and key derivation.
 *
 * Keeps no state and cannot fail.  Any thread.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

#define HMAC_BYTES 32

void hmac_bytes(struct slice key, struct slice in, uint8_t ret[HMAC_BYTES]);

/* True if equal.  Runs in constant time. */
bool hmac_same(const uint8_t a[HMAC_BYTES], const uint8_t b[HMAC_BYTES]);
