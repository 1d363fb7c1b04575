#include "node/core/refill_held.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Precedes the key. A list is the position of its newest note, plus 1. */
struct note {
    uint64_t word, earlier;
    usec_t until;
    node_id primary;
    uint8_t key_len;
};

#define NOTE_MAX (sizeof(struct note) + UINT8_MAX)

struct refill_held {
    uint64_t end;                             /* counts all bytes that were ever added */
    char bytes[REFILL_HELD_BYTES + NOTE_MAX]; /* no note wraps around */
};

struct refill_held *
refill_held_new(void)
{
    return calloc(1, sizeof(struct refill_held));
}

void
refill_held_add(struct refill_held *h, uint64_t *list, const struct refill_held_claim *claim)
{
    struct note n = { claim->word, *list, claim->until, claim->primary, (uint8_t)claim->key.len };
    char *at = h->bytes + h->end % REFILL_HELD_BYTES;

    assert(claim->key.len <= UINT8_MAX);
    memcpy(at, &n, sizeof n);
    memcpy(at + sizeof n, claim->key.ptr, n.key_len);
    *list = h->end + 1;
    h->end += sizeof n + n.key_len;
}

bool
refill_held_take(const struct refill_held *h, uint64_t *list, struct refill_held_claim *ret)
{
    struct note n;

    if (*list == 0 || h->end - (*list - 1) > REFILL_HELD_BYTES) {
        return false;
    }
    const char *at = h->bytes + (*list - 1) % REFILL_HELD_BYTES;

    memcpy(&n, at, sizeof n);
    *ret = (struct refill_held_claim){ n.word, n.until, n.primary,
                                       slice_of(at + sizeof n, n.key_len) };
    *list = n.earlier;
    return true;
}
