/*
 * hmac.h - HMAC-SHA256 by libcrypto: proof that somebody knows a secret, and keys made of keys.
 *
 * Keeps no state and cannot fail; any thread.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

#define HMAC_BYTES 32

void hmac_bytes(struct slice key, struct slice in, uint8_t ret[HMAC_BYTES]);

/* True if they are the same; takes as long whatever they hold. */
bool hmac_same(const uint8_t a[HMAC_BYTES], const uint8_t b[HMAC_BYTES]);
