/* Tests the lists of the claims that connections hold. */
#include "node/core/refill_held.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

static char text[250];

static struct slice
key_of(uint64_t word)
{
    memset(text, 'a' + (int)(word % 26), sizeof text);
    return slice_of(text, 1 + word % sizeof text);
}

Test(refill_held, lists_stay_apart_and_lose_only_their_oldest_claims)
{
    struct refill_held *h = refill_held_new();
    struct refill_held_claim claim;
    uint64_t list[2] = { 0 }, idle = 0, word = 0;

    refill_held_add(h, &idle, &(struct refill_held_claim){ .key = SLICE("idle") });
    for (; word < 20000; word++) {
        refill_held_add(h, &list[word % 2],
                        &(struct refill_held_claim){ .word = word, .key = key_of(word) });
    }
    cr_expect(not(refill_held_take(h, &idle, &claim)), "it is overwritten");
    while (refill_held_take(h, &list[0], &claim)) {
        word -= 2;
        cr_assert(claim.word == word && slice_eq(claim.key, key_of(word)));
    }
    cr_expect(lt(u64, word, 20000 - REFILL_HELD_BYTES / 200));
    free(h);
}
