#include "node/flash/flash.h"
#include "node/wal/record_convert.h"
#include "store/store_flash.h"

#include <stdlib.h>

#define HANGS_AFTER USEC_PER_SEC

/* Returns false if out of memory. */
static bool
flush_resume(struct node *n, struct live_map *map, usec_t now)
{
    struct store_ctx *ctx = store_ctx_new(n->store, &n->flash_metrics);
    uint64_t floor = atomic_load(&map->floor);
    int64_t at = atomic_load(&map->flush_at);

    if (ctx == NULL) {
        return false;
    }
    store_turn(ctx, now);
    if (floor != 0) {
        store_resume(ctx, floor);
        store_flush_below(ctx, 0, floor);
    }
    if (at > 0 && at <= RECORD_EXPIRES_MAX) {
        store_flush_below(ctx, record_convert_expiry(n->store, at, 0),
                          atomic_load(&map->flush_version));
    }
    store_ctx_free(ctx);
    return true;
}

bool
flash_attach(struct node *n, struct live_map *map, uint32_t read_align, enum flash_trust trust,
             usec_t now)
{
    uint64_t least = n->settings->flash.flash_item_size;
    struct flash *f = calloc(1, sizeof *f);

    least = least < STORE_FLASH_VALUE_MIN ? STORE_FLASH_VALUE_MIN : least;
    if (f == NULL || (trust == FLASH_TRUST_ALL && !flush_resume(n, map, now)) ||
        !store_flash_attach(n->store, map, (uint32_t)(least < VALUE_MAX ? least : VALUE_MAX))) {
        free(f);
        return false;
    }
    if (n->settings->disk.data_dir[0] != '\0') {
        store_flash_logs_touches(n->store);
    }
    if (trust == FLASH_TRUST_CONFIRMED) {
        atomic_store(&map->has_leftovers, 1);
    }
    f->map = map;
    f->read_align = read_align;
    atomic_store(&f->makes_room, true);
    store_flash_rely_on(n->store, &f->makes_room);
    metric_set(&n->flash_metrics, M_FLASH_LIMIT,
               (int64_t)(map->shape.regions * map->shape.region_bytes));
    n->flash = f;
    return true;
}

usec_t
flash_patience(const struct flash *f)
{
    const uint64_t least = 2u << 20, most = 8 * least;
    uint64_t bytes = atomic_load(&f->block_bytes);

    bytes = bytes < least ? least : bytes < most ? bytes : most;
    return (usec_t)(FLASH_WRITER_WAIT * bytes / least);
}

void
flash_note_trouble(struct flash *f, enum flash_trouble what, int error, usec_t now)
{
    atomic_store(&f->error[what], error);
    atomic_store(&f->trouble_at[what], now);
}

unsigned
flash_troubles(const struct flash *f, usec_t now)
{
    usec_t busy = atomic_load(&f->busy_since);
    unsigned ret = busy != 0 && now - busy > HANGS_AFTER ? 1u << FLASH_WRITE_IS_SLOW : 0;

    for (unsigned i = 0; i < FLASH_TROUBLES; i++) {
        usec_t at = atomic_load(&f->trouble_at[i]);

        ret |= at != 0 && at > now - FLASH_TROUBLE_LASTS ? 1u << i : 0;
    }
    return ret;
}

enum flash_state
flash_state_of(unsigned troubles)
{
    const unsigned slow = 1u << FLASH_READ_IS_SLOW | 1u << FLASH_WRITE_IS_SLOW;

    return (troubles & ~slow) != 0 ? FLASH_FAILING : troubles != 0 ? FLASH_SLOW : FLASH_OK;
}

unsigned
flash_region_count(const struct node *n)
{
    return n->flash != NULL ? n->flash->map->shape.regions : 0;
}

struct flash_region_stats
flash_region_stats(const struct node *n, unsigned i)
{
    return (struct flash_region_stats){
        .sequence = atomic_load(live_map_sequence(n->flash->map, i)),
        .live_bytes = store_region_use(n->store, i).bytes,
    };
}
