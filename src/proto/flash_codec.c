#include "proto/flash_codec.h"
#include "base/hash.h"
#include "proto/record_codec.h"

#define MAGIC         UINT64_C(0x6873616c662d706d) /* "mp-flash" */
#define REGIONS       256u                         /* wanted, */
#define REGION_MIN    (4u << 20)                   /* each of so many bytes at least, */
#define REGION_MAX    (64u << 20)                  /* and at most, */
#define REGION_VALUES 4u /* unless it needs more for so many of the largest values */
#define REGIONS_FEW   8u /* a small file has that many anyway */
#define REGIONS_MIN   4u
#define RECORD_BYTES  96u /* of a region for each of its bits, at least */
#define MEMORY_BYTES  16u /* of the memory limit for each bit of the map */

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "structs are stored as they are");

/* -- files ------------------------------------------------------------------------------------- */

static uint32_t
records_bound(uint64_t records)
{
    records = records < LIVE_MAP_RECORDS_MAX ? records : LIVE_MAP_RECORDS_MAX;
    return records < 64 ? 64 : (uint32_t)(records / 64 * 64);
}

static uint64_t
region_wanted(uint64_t total, size_t value_max)
{
    uint64_t bytes = total / REGIONS, least = REGION_VALUES * (uint64_t)value_max;

    bytes = bytes < REGION_MIN ? REGION_MIN : bytes < REGION_MAX ? bytes : REGION_MAX;
    bytes = bytes > least ? bytes : least;
    return bytes < total / REGIONS_FEW ? bytes : total / REGIONS_FEW;
}

uint64_t
flash_layout_start(const struct flash_layout *l, unsigned file)
{
    return FLASH_ALIGN + (file == 0 ? l->map_bytes : 0);
}

static bool
layout_is_sound(const struct flash_layout *l)
{
    uint64_t regions = 0;

    if (l->files - 1 >= FLASH_FILES_MAX || l->regions < REGIONS_MIN ||
        l->region_bytes < 16 * FLASH_ALIGN || l->region_bytes % FLASH_ALIGN != 0 ||
        l->region_bytes > LIVE_MAP_OFFSET_MAX / l->regions || l->map_bytes % FLASH_ALIGN != 0 ||
        l->map_bytes > LIVE_MAP_OFFSET_MAX) {
        return false;
    }
    for (unsigned i = 0; i < l->files; i++) {
        if (l->file_regions[i] == 0) {
            return false;
        }
        regions += l->file_regions[i];
    }
    struct live_map_shape most = flash_layout_shape(l, SIZE_MAX);
    return regions == l->regions && live_map_bytes(&most) <= l->map_bytes;
}

bool
flash_layout_choose(const uint64_t *file_bytes, unsigned files, size_t value_max,
                    struct flash_layout *ret)
{
    uint64_t total = 0, wanted, room, count;

    for (unsigned i = 0; i < files; i++) {
        total += file_bytes[i];
    }
    wanted = region_wanted(total, value_max);
    if (wanted < FLASH_ALIGN) {
        return false;
    }
    /* The bits, and for each region its sequence number and some rounding. */
    *ret = (struct flash_layout){
        .files = files,
        .map_bytes = flash_align(sizeof(struct live_map) + total / RECORD_BYTES / 8 +
                                 (total / wanted + 1) * 32),
    };
    if (file_bytes[0] < flash_layout_start(ret, 0) + wanted) {
        return false;
    }
    room = file_bytes[0] - flash_layout_start(ret, 0);
    count = (room + wanted / 2) / wanted;
    ret->region_bytes = room / count / FLASH_ALIGN * FLASH_ALIGN;
    for (unsigned i = 0; i < files; i++) {
        room = file_bytes[i] > FLASH_ALIGN ? file_bytes[i] - flash_layout_start(ret, i) : 0;
        ret->file_regions[i] = (uint32_t)(room / ret->region_bytes);
        ret->regions += ret->file_regions[i];
    }
    return layout_is_sound(ret);
}

struct live_map_shape
flash_layout_shape(const struct flash_layout *l, size_t memory_limit)
{
    uint64_t by_file = l->region_bytes / RECORD_BYTES;
    uint64_t by_memory = memory_limit / MEMORY_BYTES / l->regions;

    return (struct live_map_shape){
        .region_bytes = l->region_bytes,
        .regions = l->regions,
        .records = records_bound(by_file < by_memory ? by_file : by_memory),
    };
}

bool
flash_layout_has_map(const struct flash_layout *l, const struct live_map *map, size_t bytes)
{
    return bytes >= sizeof *map && map->shape.region_bytes == l->region_bytes &&
           map->shape.regions == l->regions &&
           map->shape.records == records_bound(map->shape.records) &&
           map->shape.records <= flash_layout_shape(l, SIZE_MAX).records &&
           live_map_bytes(&map->shape) <= bytes;
}

struct stored_header {
    uint64_t magic, format;
    struct flash_header header;
    uint64_t sum;
};
static_assert(sizeof(struct stored_header) == 176, "format 1 has no padding");

void
flash_header_write(const struct flash_header *h, char out[FLASH_ALIGN])
{
    struct stored_header stored = { .magic = MAGIC, .format = FLASH_FORMAT, .header = *h };

    stored.sum = hash_bytes(&stored, offsetof(struct stored_header, sum));
    memset(out, 0, FLASH_ALIGN);
    memcpy(out, &stored, sizeof stored);
}

enum flash_header_result
flash_header_read(const char in[FLASH_ALIGN], struct flash_header *ret)
{
    struct stored_header stored;

    memcpy(&stored, in, sizeof stored);
    if (stored.magic != MAGIC) {
        return FLASH_HEADER_FOREIGN;
    }
    if (stored.format > FLASH_FORMAT) {
        return FLASH_HEADER_FORMAT;
    }
    *ret = stored.header;
    return stored.sum == hash_bytes(&stored, offsetof(struct stored_header, sum)) &&
                   layout_is_sound(&ret->layout) && ret->index < ret->layout.files &&
                   ret->owner <= FLASH_CLUSTER_WITH_DISK
               ? FLASH_HEADER_OK
               : FLASH_HEADER_DAMAGED;
}

bool
flash_header_is_foreign(const struct flash_header *last, const struct flash_header *next,
                        bool has_last_ring)
{
    return next->owner != FLASH_STANDALONE &&
           (last->owner != next->owner || last->node != next->node || !has_last_ring);
}

/* -- blocks ------------------------------------------------------------------------------------ */

struct stored_head {
    uint64_t sum; /* of the rest of the directory */
    uint32_t kind, directory_bytes, value_bytes, first;
    uint64_t zero;
};
static_assert(sizeof(struct stored_head) == FLASH_BLOCK_HEAD, "a head has no padding");

static uint64_t
directory_sum(const struct flash_block_head *h, struct flash_block_site site, const char *directory)
{
    return XXH3_64bits_withSeed(directory + sizeof(uint64_t), h->directory_bytes - sizeof(uint64_t),
                                hash_bytes(&site, sizeof site));
}

void
flash_block_seal(const struct flash_block_head *h, struct flash_block_site site, char *directory)
{
    struct stored_head stored = { .kind = h->kind,
                                  .directory_bytes = h->directory_bytes,
                                  .value_bytes = h->value_bytes,
                                  .first = h->first };

    memcpy(directory, &stored, sizeof stored);
    stored.sum = directory_sum(h, site, directory);
    memcpy(directory, &stored.sum, sizeof stored.sum);
}

bool
flash_block_read_head(const char in[FLASH_BLOCK_HEAD], struct flash_block_head *ret)
{
    struct stored_head stored;

    memcpy(&stored, in, sizeof stored);
    if (stored.kind < FLASH_VALUES || stored.kind > FLASH_REMOVALS || stored.zero != 0 ||
        stored.directory_bytes < FLASH_BLOCK_HEAD || stored.directory_bytes > FLASH_DIRECTORY_MAX) {
        return false;
    }
    *ret = (struct flash_block_head){ .kind = (enum flash_block_kind)stored.kind,
                                      .directory_bytes = stored.directory_bytes,
                                      .value_bytes = stored.value_bytes,
                                      .first = stored.first };
    return true;
}

bool
flash_block_is_intact(const struct flash_block_head *h, struct flash_block_site site,
                      const char *directory)
{
    uint64_t sum;

    memcpy(&sum, directory, sizeof sum);
    return sum == directory_sum(h, site, directory);
}

struct flash_entries
flash_block_entries(const struct flash_block_head *h, uint64_t offset, const char *directory)
{
    uint64_t values = offset + flash_align(h->directory_bytes);

    return (struct flash_entries){
        .rest = slice_of(directory + FLASH_BLOCK_HEAD, h->directory_bytes - FLASH_BLOCK_HEAD),
        .offset = values,
        .end = values + h->value_bytes,
        .number = h->first,
    };
}

uint64_t
flash_entries_next(struct flash_entries *e, uint32_t records, struct record *ret)
{
    uint64_t offset = e->offset;

    if (e->number >= records || record_codec_read(&e->rest, ret) != PEER_OK || !ret->known ||
        ret->stale || ret->win_sent || flash_value_bytes(ret->value.len) > e->end - offset) {
        e->rest.len = 0;
        return 0;
    }
    e->offset += flash_value_bytes(ret->value.len);
    return live_map_place(offset, e->number++);
}

/* -- values ------------------------------------------------------------------------------------ */

uint64_t
flash_value_sum(uint64_t hash, uint64_t version, struct slice value)
{
    uint64_t parts[3] = { hash, version, hash_bytes(value.ptr, value.len) };

    return hash_bytes(parts, sizeof parts);
}
