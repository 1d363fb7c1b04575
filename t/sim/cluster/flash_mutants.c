/*
 * flash_mutants.c - breaks the two orders that the flash tier depends on.
 */
#include "host_flash.h"
#include "node/wal/record_convert.h"
#include "run_impl.h"
#include "store/flash/stub.h"

/* The bit that MUTANT_TARDY has yet to clear. */
static struct {
    struct timer timer;
    struct host *host;
    unsigned run;
    uint64_t place;
} tardy;

static void
tardy_on_timer(void *arg)
{
    (void)arg;
    if (tardy.host->running && tardy.host->runs == tardy.run) {
        live_map_set(tardy.host->flash->map, tardy.place, false);
    }
}

typeof(stub_count) __real_stub_count, __wrap_stub_count;

/* Another thread can run a few microseconds after the unlock, and so can a kill. */
void
__wrap_stub_count(struct store_ctx *c, const struct item *it, int sign)
{
    struct run *r = run_current;

    __real_stub_count(c, it, sign);
    if (sign > 0 || !r) {
        return;
    }
    flash_probe_unlinked(c);
    for (struct host *h = r->host; r->mutant == MUTANT_TARDY && h < r->host + r->host_count; h++) {
        if (h->running && h->node->store == store_of(c) && r->plan.nodes == 1 &&
            tardy.timer.place == 0) {
            tardy.host = h;
            tardy.run = h->runs;
            tardy.place = stub_place(it, item_meta(it));
            live_map_set(h->flash->map, tardy.place, true);
            timer_init(&tardy.timer, tardy_on_timer, NULL);
            timer_set(&r->world, &tardy.timer, r->world.now + 2);
        }
    }
}

typeof(flash_regions_append) __real_flash_regions_append, __wrap_flash_regions_append;

bool
__wrap_flash_regions_append(struct flash_regions *g, struct slice block, uint32_t values)
{
    const struct host *h = flash_probe_caller();
    struct flash_block_head head;
    struct record r;

    if (h && run_current->mutant == MUTANT_UNWRITTEN && flash_block_read_head(block.ptr, &head)) {
        struct flash_entries e =
            flash_block_entries(&head, flash_regions_site(g).offset, block.ptr);

        for (uint64_t place; (place = flash_entries_next(&e, g->map->shape.records, &r)) != 0;) {
            struct store_record here = record_convert_to_store(g->node->store, &r, 0);

            here.place = place;
            (void)store_stub_link(h->flash->writer->ctx, &here, false);
        }
    }
    return __real_flash_regions_append(g, block, values);
}
