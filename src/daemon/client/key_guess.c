#include "daemon/client/key_guess.h"

#include <stdint.h>

#define BINARY_MAGIC  0x80
#define BINARY_HEADER 24u
#define COMMAND_MAX   7u /* bytes of "prepend" */
#define KEY_MAX       250u

struct slice
key_guess(struct slice input)
{
    const uint8_t *bytes = (const uint8_t *)input.ptr;
    size_t start = 0, end;

    if (input.len >= BINARY_HEADER && bytes[0] == BINARY_MAGIC) {
        start = BINARY_HEADER + bytes[4];
        end = start + ((size_t)bytes[2] << 8 | bytes[3]);
    } else {
        while (start < input.len && start < COMMAND_MAX && bytes[start] > ' ') {
            start++;
        }
        if (start == input.len || bytes[start] != ' ') {
            return (struct slice){ 0 };
        }
        end = ++start;
        while (end < input.len && end - start <= KEY_MAX && bytes[end] > ' ') {
            end++;
        }
    }
    return end <= input.len && end - start <= KEY_MAX ? slice_of(input.ptr + start, end - start)
                                                      : (struct slice){ 0 };
}
