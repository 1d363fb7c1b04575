/*
 * holdings.c - reads from the stores and disks of all nodes which version of each key they have:
 * before and after a process ends, and for the report of a failure.
 */
#include "kept.h"
#include "proto/record.h"
#include "run_impl.h"
#include "store/store.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The newest version of each key. */
struct holdings {
    uint64_t *version;
    unsigned keys;
};

static void
holdings_add(const struct holdings *all, struct slice key, uint64_t version)
{
    char room[16] = "";
    unsigned long number;

    if (key.len < 2 || key.len >= sizeof room || key.ptr[0] != 'k') {
        return;
    }
    memcpy(room, key.ptr, key.len);
    number = strtoul(room + 1, NULL, 10);
    if (number < all->keys && version > all->version[number]) {
        all->version[number] = version;
    }
}

static void
add_record(void *arg, const struct store_record *record, uint8_t class_id)
{
    (void)class_id;
    holdings_add(arg, record->key, record->version);
}

static void
add_memory(const struct holdings *all, struct host *h)
{
    struct holdings to = *all;
    uint64_t cursor = 0;

    while (!store_scan_kinds(h->upkeep_ctx, &cursor, 1000, STORE_ANY, add_record, &to)) {
    }
}

static void
add_disk(const struct holdings *all, const struct host *h)
{
    struct slice rest = slice_of(h->disk.records.ptr, h->disk.records.len);
    struct record r;

    while (h->has_disk && rest.len > 0) {
        enum peer_result read = record_read(&rest, &r);

        assert(read == PEER_OK);
        holdings_add(all, r.key, r.version);
    }
}

void
run_on_end(void *arg, struct host *h, bool in_peace)
{
    struct run *r = arg;
    unsigned keys = r->plan.keys;
    struct holdings left = { .keys = keys }, had = { .keys = keys };

    if (!r->plan.keeps || run_current != r) {
        return;
    }
    left.version = world_alloc(keys * sizeof *left.version);
    had.version = world_alloc(keys * sizeof *had.version);

    for (unsigned i = 0; i < r->host_count; i++) {
        if (&r->host[i] != h && r->host[i].running) {
            add_memory(&left, &r->host[i]);
        } else {
            add_disk(&left, &r->host[i]);
        }
    }
    add_memory(&had, h);
    /* A node that leaves has handed its records over, unless it was alone. */
    for (unsigned key = 0; key < keys; key++) {
        if (had.version[key] > left.version[key] &&
            (!in_peace || sides_are_apart(&r->history.sides))) {
            kept_gone(&r->history, &(struct gone){ .key = key,
                                                   .at = r->world.now,
                                                   .left = left.version[key],
                                                   .had = had.version[key] });
        }
    }
    free(left.version);
    free(had.version);
}

void
run_take_inventory(struct run *r, const char *when)
{
    unsigned keys = r->plan.keys;
    uint64_t *version = world_alloc(r->host_count * keys * sizeof *version);

    for (unsigned i = 0; i < r->host_count; i++) {
        struct holdings one = { version + i * keys, keys };

        if (r->host[i].running) {
            add_memory(&one, &r->host[i]);
        } else {
            add_disk(&one, &r->host[i]);
        }
    }
    kept_inventory(&r->history, when, version);
}
