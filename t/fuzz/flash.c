/*
 * flash.c - fuzzes a start from a changed flash file: the node loads it, serves it, rewrites it,
 * saves it and loads it again, and its live map always agrees with its stubs.
 *
 * The input has one byte of enum how, and then changes to the file of flash_format1.h, four bytes
 * each: see file_change().  The checksums are repaired afterwards.
 *
 * parser: src/proto/flash_codec.c src/node/flash/flash_walk.c src/node/flash/flash_load.c
 */
#include "flash_format1.h"
#include "flash_rig.h"
#include "frames.h"
#include "store/store_flash.h"

#include <errno.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

enum how {
    HOW_STANDALONE = 1,
    HOW_UNSEALED = 2, /* the checksums stay wrong */
    HOW_REWRITES = 4,
    HOW_NO_EVICTIONS = 8,
    HOW_READS_FAIL = 16, /* after the load */
    HOW_STOPPED = 32,    /* the first load ends early */
};

static char file[FORMAT1_BYTES];
static char *const regions = file + 2 * FORMAT1_PAGE;

static void
file_change(struct frames_in *in)
{
    unsigned part = frames_u8(in) % (FORMAT1_BLOCKS + 2), at = frames_u16(in);
    size_t in_block = at % 256 + at / 0x8000 * FORMAT1_PAGE; /* its directory, or its values */
    char *byte = part < FORMAT1_BLOCKS    ? regions + format1_sites[part].offset + in_block
                 : part == FORMAT1_BLOCKS ? file + at % FORMAT1_HEADER
                                          : file + FORMAT1_PAGE + at % FORMAT1_MAP;

    *byte = (char)frames_u8(in);
}

static void
file_seal(void)
{
    struct live_map head;

    format1_seal_header(file);
    for (unsigned i = 0; i < FORMAT1_BLOCKS; i++) {
        struct format1_site site = format1_sites[i];
        uint32_t bytes;

        memcpy(&site.sequence, file + FORMAT1_PAGE + sizeof head + site.offset / FORMAT1_REGION * 8,
               sizeof site.sequence);
        memcpy(&bytes, regions + site.offset + 12, sizeof bytes);
        if (bytes >= 8 && bytes <= FORMAT1_REGION - site.offset % FORMAT1_REGION) {
            format1_seal(regions + site.offset, bytes, site);
        }
    }
}

/* Returns true if a node would load the file, and it has the regions that were built. */
static bool
header_try(struct flash_header *h)
{
    char again[FLASH_ALIGN];
    struct flash_layout fresh;
    struct live_map head;

    if (flash_header_read(file, h) != FLASH_HEADER_OK) {
        return false;
    }
    flash_header_write(h, again);
    assert(memcmp(again + 16, file + 16, FORMAT1_HEADER - 24) == 0);
    if (flash_layout_choose((uint64_t[]){ h->wanted_bytes % LIVE_MAP_OFFSET_MAX << 8,
                                          h->node % LIVE_MAP_OFFSET_MAX },
                            1 + h->run % 2, 1 << 20, &fresh)) {
        assert(fresh.regions * fresh.region_bytes <= LIVE_MAP_OFFSET_MAX);
    }
    memcpy(&head, file + FORMAT1_PAGE, sizeof head);
    return flash_layout_has_map(&h->layout, &head, FORMAT1_PAGE) && h->layout.regions == 4 &&
           h->layout.region_bytes == FORMAT1_REGION && h->layout.map_bytes == FORMAT1_PAGE &&
           head.next_sequence - 1 < UINT64_MAX / 2; /* no run uses up the numbers */
}

static bool
always(void *arg)
{
    (void)arg;
    return true;
}

static void
node_use(struct flash_rig *r, unsigned how)
{
    struct drive d;

    drive_init(&d, r->n, SESSION_AUTO);
    (void)flash_rig_say(r, &d,
                        SLICE("get plain deleted fields second flushed small gone\r\n"
                              "append second 0 0 1\r\nx\r\n"));
    drive_fini(&d);
    r->read_error = how & HOW_READS_FAIL ? EIO : 0;
    for (unsigned i = 0; i < 50; i++) {
        (void)flash_reclaim_step(&r->writer->reclaim, 4,
                                 how & HOW_REWRITES ? FLASH_REWRITES_ALL : FLASH_REWRITES_NONE);
    }
    r->read_error = 0;
    flash_rig_audit(r);
}

static void
node_run(struct flash_header *h, unsigned how)
{
    const char *const options[] = { "memory_limit=2m", "item_size_max=256k",
                                    how & HOW_STANDALONE ? "cluster=no" : "cluster=yes",
                                    how & HOW_NO_EVICTIONS ? "evict=no" : NULL, NULL };
    const struct flash_header next = { .owner =
                                           how & HOW_STANDALONE ? FLASH_STANDALONE : FLASH_CLUSTER,
                                       .node = FORMAT1_NODE };
    static struct drive_node n;
    struct flash_rig r;

    flash_rig_adopt(&r, &n, &h->layout, file);
    r.map->has_leftovers |= flash_header_is_foreign(h, &next, true);
    for (unsigned run = 0; run < 2; run++) {
        struct flash_load load = flash_load_plan(h, (enum flash_owner)next.owner, r.map);

        load.is_stopping = run == 0 && (how & HOW_STOPPED) ? always : NULL;
        if (!flash_rig_start(&r, options, load)) {
            assert(load.is_stopping != NULL);
            flash_rig_kill(&r);
            continue;
        }
        assert(!flash_load_is_whole(&r.load) || store_leftover_version(n.node->store) == 0);
        flash_rig_audit(&r);
        node_use(&r, how);
        h->saved =
            flash_rig_stop(&r, USEC_PER_SEC, slice_of("ring", how & HOW_STANDALONE ? 0 : 4)).saved;
    }
    flash_rig_free(&r);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct frames_in in = { bytes, len };
    unsigned how = frames_u8(&in);
    struct flash_header h;

    format1_file(file);
    while (in.left > 0) {
        file_change(&in);
    }
    if (!(how & HOW_UNSEALED)) {
        file_seal();
    }
    if (header_try(&h)) {
        node_run(&h, how);
    }
    return 0;
}
