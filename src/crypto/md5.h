/*
 * md5.h - computes MD5 (libcrypto) for ketama hashing.  Not for security.
 *
 * Keeps no state.  Any thread.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

#define MD5_BYTES 16

void md5_bytes(struct slice in, uint8_t ret[MD5_BYTES]);
