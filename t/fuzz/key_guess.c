/*
 * key_guess.c - fuzzes the guess of a request's key: it must lie within the input.
 *
 * parser: src/daemon/client/key_guess.c
 */
#include "daemon/client/key_guess.h"
#include "types/limits.h"

#include <stdint.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice in = slice_of(bytes, len), key = key_guess(in);

    if (key.len > KEY_MAX ||
        (key.len > 0 && (key.ptr < in.ptr || key.ptr + key.len > in.ptr + in.len))) {
        abort();
    }
    return 0;
}
