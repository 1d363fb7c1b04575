#include "node/wal/wal_hang.h"
#include "base/num.h"

bool
wal_hang_look(struct wal_hang *h, bool is_busy, uint64_t progress, usec_t now)
{
    /* A pause of the process stops the writer too, and is not the fault of the disk. */
    usec_t elapsed = num_min_i64(now - h->looked_at, 2 * WAL_HANG_LOOK_EVERY);

    h->waited = is_busy && progress == h->progress ? h->waited + elapsed : 0;
    h->calm = h->waited < WAL_HANG_AFTER / 2 ? h->calm + elapsed : 0;
    h->hangs = h->hangs ? h->calm < WAL_HANG_CALM : h->waited >= WAL_HANG_AFTER;
    h->looked_at = now;
    h->progress = progress;
    return h->hangs;
}
