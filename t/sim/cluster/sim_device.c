#include "sim_device.h"
#include "../engine/sim_clock.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define SECTOR         512u
#define DELAY_MAX      (800 * USEC_PER_MSEC)
#define BYTES_PER_USEC 500u

void
sim_device_init(struct sim_device *d, size_t size, uint64_t seed)
{
    *d = (struct sim_device){ .bytes = sim_alloc(size), .size = size };
    rng_init(&d->rng, seed);
}

void
sim_device_fini(struct sim_device *d)
{
    free(d->bytes);
}

bool
sim_device_is_hit(struct sim_device *d, enum device_fault fault)
{
    bool is_hit = (d->faults & fault) != 0 && rng_unit(&d->rng) < d->share;

    d->has_failed |= is_hit;
    return is_hit;
}

usec_t
sim_device_latency(struct sim_device *d, size_t bytes)
{
    uint64_t most = sim_device_is_hit(d, DEVICE_DELAYS) ? DELAY_MAX
                    : rng_below(&d->rng, 8) == 0        ? 5 * USEC_PER_MSEC
                                                        : 300;

    return (usec_t)(20 + bytes / BYTES_PER_USEC + rng_below(&d->rng, most));
}

bool
sim_device_hangs(struct sim_device *d)
{
    d->has_failed |= (d->faults & DEVICE_HANGS) != 0;
    return (d->faults & DEVICE_HANGS) != 0;
}

static void
range_check(const struct sim_device *d, const char *memory, size_t bytes, uint64_t offset)
{
    assert(bytes > 0 && offset + bytes <= d->size);
    assert(((uintptr_t)memory | bytes | offset) % SECTOR == 0); /* as direct I/O requires */
}

int
sim_device_read(struct sim_device *d, char *room, size_t bytes, uint64_t offset)
{
    range_check(d, room, bytes, offset);
    if (sim_device_is_hit(d, DEVICE_FAILS_READS)) {
        memset(room, 0xee, bytes);
        return EIO;
    }
    if (sim_device_is_hit(d, DEVICE_CORRUPTS)) {
        size_t span = rng_below(&d->rng, 2) ? SECTOR : bytes; /* a directory is at the front */
        uint64_t bit = rng_below(&d->rng, 8 * span);

        ((unsigned char *)d->bytes)[offset + bit / 8] ^= (unsigned char)(1u << bit % 8);
    }
    memcpy(room, d->bytes + offset, bytes);
    return 0;
}

void
sim_device_tear(struct sim_device *d, const char *bytes, size_t len, uint64_t offset)
{
    range_check(d, bytes, len, offset);
    for (size_t at = 0; at < len; at += SECTOR) {
        if (rng_below(&d->rng, 2)) {
            memcpy(d->bytes + offset + at, bytes + at, SECTOR);
        }
    }
}

int
sim_device_write(struct sim_device *d, const char *bytes, size_t len, uint64_t offset)
{
    bool fails = sim_device_is_hit(d, DEVICE_FAILS_WRITES);

    range_check(d, bytes, len, offset);
    if (fails || sim_device_is_hit(d, DEVICE_TEARS)) {
        sim_device_tear(d, bytes, len, offset);
    } else {
        memcpy(d->bytes + offset, bytes, len);
    }
    return fails ? EIO : 0;
}
