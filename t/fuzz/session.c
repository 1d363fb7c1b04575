/*
 * session.c - fuzzes a whole node by clients of memcached's protocols: whatever they send, in
 * whatever pieces, they get the same answers.
 *
 * The first two bytes are those of split_input.h.
 */
#include "split_input.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char *const options[] = { "memory_limit=4m", "item_size_max=256k", NULL };
    static const struct split_input how = { options, SESSION_AUTO, split_input_text_tells, NULL };

    split_input_check(&how, bytes, len);
    return 0;
}
