#include "node/flash/flash_block.h"
#include "node/flash/flash_share.h"
#include "node/wal/record_convert.h"
#include "proto/record_codec.h"
#include "store/store_flash.h"

#include <stdlib.h>

void
flash_block_fini(struct flash_block *b)
{
    free(b->room);
    b->room = NULL;
    b->cap = 0;
}

void
flash_block_shrink(struct flash_block *b)
{
    if (b->cap > flash_align(b->target)) {
        flash_block_fini(b);
    }
}

char *
flash_block_reserve(struct flash_block *b, size_t bytes)
{
    if (b->room == NULL || bytes > b->cap) {
        size_t cap = (size_t)flash_align(bytes > b->target ? bytes : b->target);
        char *room = aligned_alloc(FLASH_ALIGN, FLASH_DIRECTORY_MAX + cap);

        if (room == NULL) {
            return NULL;
        }
        if (b->room != NULL) {
            memcpy(room, b->room, b->head.directory_bytes);
            memcpy(room + FLASH_DIRECTORY_MAX, b->room + FLASH_DIRECTORY_MAX, b->head.value_bytes);
        }
        free(b->room);
        b->room = room;
        b->cap = cap;
    }
    return b->room + FLASH_DIRECTORY_MAX;
}

bool
flash_block_begin(struct flash_block *b, enum flash_block_kind kind, uint32_t spare)
{
    b->head = (struct flash_block_head){ .kind = kind, .directory_bytes = FLASH_BLOCK_HEAD };
    b->count = 0;
    b->is_cut = false;
    if (!flash_regions_open(b->regions, spare) || flash_block_reserve(b, b->target) == NULL) {
        return false;
    }
    b->head.first = b->regions->number;
    return true;
}

bool
flash_block_is_empty(const struct flash_block *b)
{
    return b->head.directory_bytes == FLASH_BLOCK_HEAD;
}

uint32_t
flash_block_value_max(const struct flash_block *b)
{
    uint64_t most = b->regions->map->shape.region_bytes - FLASH_ALIGN - FLASH_VALUE_HEAD;

    return (uint32_t)(most < VALUE_MAX ? most : VALUE_MAX);
}

/* True if the block can grow by so many bytes of directory and of values. */
static bool
block_fits(struct flash_block *b, size_t directory, uint64_t values)
{
    uint64_t all = b->head.value_bytes + values;

    directory += b->head.directory_bytes;
    if (directory > FLASH_DIRECTORY_MAX || (b->count > 0 && all > b->target)) {
        return false;
    }
    b->is_cut = flash_align(directory) + flash_align(all) > flash_regions_room(b->regions) ||
                b->head.first + b->count == b->regions->map->shape.records;
    return !b->is_cut;
}

/* Writes checksum, value and padding. */
static void
value_copy(const struct flash_block *b, const struct store_record *r, char *to)
{
    char *value = to + FLASH_VALUE_HEAD;
    size_t len = r->value.len;

    if (r->pinned != NULL) {
        store_read_value(store_of(b->ctx), r->pinned, value);
    } else {
        memcpy(value, r->value.ptr, len);
    }
    memset(value + len, 0, (size_t)flash_value_bytes(len) - FLASH_VALUE_HEAD - len);
    uint64_t sum = flash_value_sum(store_hash(r->key), r->version, slice_of(value, len));
    memcpy(to, &sum, sizeof sum);
}

bool
flash_block_add(struct flash_block *b, const struct store_record *r)
{
    struct record entry = record_convert_to_wire(store_of(b->ctx), r);
    uint32_t bytes = (uint32_t)flash_value_bytes(r->value.len);
    char head[RECORD_CODEC_HEAD_MAX], *values = NULL;

    entry.value.ptr = NULL;
    entry.known = true;
    entry.heat = entry.heat > 0;
    size_t len = record_codec_write(&entry, head);

    /* Only the first value can exceed the target, so the memory never moves under a copy. */
    spin_lock(&b->lock);
    if (b->count < FLASH_BLOCK_VALUES && block_fits(b, len, bytes) &&
        (values = flash_block_reserve(b, b->head.value_bytes + bytes)) != NULL) {
        values += b->head.value_bytes;
        memcpy(b->room + b->head.directory_bytes, head, len);
        b->head.directory_bytes += (uint32_t)len;
        b->head.value_bytes += bytes;
        b->count++;
    }
    spin_unlock(&b->lock);
    if (values != NULL && r->place == 0) {
        value_copy(b, r, values);
    }
    return values != NULL;
}

bool
flash_block_add_bytes(struct flash_block *b, struct slice head, struct slice rest)
{
    if (!block_fits(b, head.len + rest.len, 0)) {
        return false;
    }
    memcpy(b->room + b->head.directory_bytes, head.ptr, head.len);
    if (rest.len > 0) {
        memcpy(b->room + b->head.directory_bytes + head.len, rest.ptr, rest.len);
    }
    b->head.directory_bytes += (uint32_t)(head.len + rest.len);
    return true;
}

struct flash_entries
flash_block_preview(const struct flash_block *b)
{
    struct flash_entries e = flash_block_entries(&b->head, 0, b->room);

    e.offset = FLASH_ALIGN;
    e.end = FLASH_ALIGN + b->head.value_bytes;
    return e;
}

static bool
stub_link(struct store_ctx *ctx, void *is_rewrite, unsigned index, struct store_record *r)
{
    (void)index;
    return store_stub_link(ctx, r, *(const bool *)is_rewrite);
}

static void
stubs_link(struct flash_block *b, struct flash_entries e, bool is_rewrite)
{
    uint32_t records = b->regions->map->shape.records;
    int64_t linked = (int64_t)flash_share_run(b->ctx, e, records, stub_link, &is_rewrite).values;

    metric_add(&b->regions->node->flash_metrics, M_FLASH_OBJECTS_WRITTEN, b->count);
    metric_add(&b->regions->node->flash_metrics, M_FLASH_REWRITES, is_rewrite ? linked : 0);
}

void
flash_block_write_empty(struct flash_block *b)
{
    if (flash_block_begin(b, FLASH_VALUES, 1) && flash_regions_room(b->regions) >= FLASH_ALIGN) {
        memset(b->room, 0, FLASH_ALIGN);
        flash_block_seal(&b->head, flash_regions_site(b->regions), b->room);
        (void)!flash_regions_append(b->regions, slice_of(b->room, FLASH_ALIGN), 0);
    } else {
        flash_regions_close(b->regions);
    }
}

bool
flash_block_write(struct flash_block *b, bool is_rewrite)
{
    const struct flash_block_head *h = &b->head;

    if (!flash_block_is_empty(b)) {
        struct flash_block_site site = flash_regions_site(b->regions);
        char *values = b->room + FLASH_DIRECTORY_MAX;
        char *start = values - flash_align(h->directory_bytes);

        memmove(start, b->room, h->directory_bytes);
        memset(start + h->directory_bytes, 0, (size_t)(values - start) - h->directory_bytes);
        memset(values + h->value_bytes, 0, (size_t)flash_align(h->value_bytes) - h->value_bytes);
        flash_block_seal(h, site, start);
        if (!flash_regions_append(b->regions, slice_of(start, (size_t)flash_block_bytes(h)),
                                  b->count)) {
            return false;
        }
        if (h->kind == FLASH_VALUES) {
            stubs_link(b, flash_block_entries(h, site.offset, start), is_rewrite);
        }
    }
    if (b->is_cut) {
        flash_regions_close(b->regions);
    }
    return true;
}
