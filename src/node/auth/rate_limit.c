#include "node/auth/rate_limit.h"
#include "base/hash.h"

#include <string.h>

/* Returns 32 hash bits for each row. */
static uint64_t
places_of(const struct rate_limit *d, const struct conn_addr *from, uint64_t account)
{
    struct addr network = addr_network(&from->addr, 4, 8);
    struct {
        uint64_t salt, kind;
        uint8_t  ip[sizeof network.ip];
    } key = { .salt = d->salt ^ account, .kind = from->kind };

    memcpy(key.ip, network.ip, sizeof key.ip);
    return hash_bytes(&key, sizeof key);
}

usec_t
rate_limit_wait(const struct rate_limit *d, const struct conn_addr *from, uint64_t account,
                usec_t now)
{
    uint64_t places = places_of(d, from, account);
    int64_t least = INT64_MAX;

    for (unsigned row = 0; row < RATE_LIMIT_ROWS; row++, places >>= 32) {
        int64_t clear = atomic_load_explicit(&d->clear[row][places % RATE_LIMIT_SLOTS],
                                             memory_order_relaxed);

        least = clear < least ? clear : least;
    }
    return least > now ? least - now : 0;
}

void
rate_limit_charge(struct rate_limit *d, const struct conn_addr *from, uint64_t account, usec_t cost,
                  usec_t now)
{
    uint64_t places = places_of(d, from, account);

    for (unsigned row = 0; row < RATE_LIMIT_ROWS; row++, places >>= 32) {
        _Atomic int64_t *clear = &d->clear[row][places % RATE_LIMIT_SLOTS];
        int64_t was = atomic_load_explicit(clear, memory_order_relaxed), is;

        do {
            is = (was > now ? was : now) + cost;
        } while (!atomic_compare_exchange_weak_explicit(clear, &was, is, memory_order_relaxed,
                                                        memory_order_relaxed));
    }
}

void
rate_limit_clear(struct rate_limit *d)
{
    for (unsigned row = 0; row < RATE_LIMIT_ROWS; row++) {
        for (unsigned slot = 0; slot < RATE_LIMIT_SLOTS; slot++) {
            atomic_store_explicit(&d->clear[row][slot], 0, memory_order_relaxed);
        }
    }
}
