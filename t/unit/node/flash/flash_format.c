/*
 * flash_format.c - tests that a node starts from a flash file of format 1.
 */
#include "flash_format1.h"
#include "flash_rig.h"
#include "store/store_flash.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static const char *const options[] = { "memory_limit=8m", "cluster=yes", NULL };
static char file[FORMAT1_BYTES];
static struct drive_node n;
static struct flash_rig r;
static struct drive d;

static void
begin(void)
{
    struct flash_header h;

    format1_file(file);
    cr_assert_eq(flash_header_read(file, &h), FLASH_HEADER_OK);
    flash_rig_adopt(&r, &n, &h.layout, file);
    cr_assert(flash_rig_start(&r, options, flash_load_plan(&h, FLASH_CLUSTER, r.map)));
    drive_init(&d, &n, SESSION_AUTO);
}

static void
end(void)
{
    drive_fini(&d);
    flash_rig_audit(&r);
    flash_rig_fini(&r);
}

TestSuite(flash_format, .init = begin, .fini = end);

static bool
replies(const char *request, const char *line, const char *key)
{
    struct buf want = { 0 };

    cr_assert(buf_printf(&want, "%s\r\n", line));
    for (uint32_t i = 0; key != NULL && i < format1_len(key); i++) {
        cr_assert(buf_add(&want, key, 1));
    }
    cr_assert(key == NULL || buf_add(&want, "\r\n", 2));
    d.got.len = 0;
    (void)flash_rig_say(&r, &d, slice_of(request, strlen(request)));
    bool ok = slice_eq(slice_of(d.got.ptr, d.got.len), slice_of(want.ptr, want.len));
    buf_free(&want);
    return ok;
}

Test(flash_format, values_with_a_bit_are_served_with_their_fields)
{
    cr_expect(flash_load_is_whole(&r.load) && r.load.values == 4);
    cr_expect(replies("mg plain v t f\r\n", "VA 205 t-1 f0", "plain"));
    cr_expect(replies("mg second v\r\n", "VA 206", "second"));
    cr_expect(replies("mg fields v t f c k\r\n", "VA 206 t1000 f77 c12345 kZmllbGRz b", "fields"));
    cr_expect(replies("mg deleted\r\n", "EN", NULL));
}

Test(flash_format, both_flushes_apply)
{
    cr_expect(replies("mg flushed\r\n", "EN", NULL));
    flash_rig_pass(&r, 1999 * USEC_PER_SEC);
    cr_expect(replies("mg plain\r\n", "HD", NULL));
    flash_rig_pass(&r, USEC_PER_SEC);
    cr_expect(replies("mg plain\r\n", "EN", NULL));
}

Test(flash_format, ring_records_and_removals_return)
{
    struct store_record old = { .value = SLICE("old"), .version = FORMAT1_VERSION };

    cr_expect(slice_is(slice_of(r.load.ring.ptr, r.load.ring.len), "the ring"));
    cr_expect(replies("mg small v\r\n", "VA 5\r\nvalue", NULL));
    old.as_of = UINT64_MAX;
    old.key = SLICE("gone");
    cr_expect_eq(store_merge(n.worker->ctx, &old), STORE_OLDER);
    old.key = SLICE("lost");
    cr_expect(store_knows_newer(n.node->store, store_hash(old.key), &old));
    old.key = SLICE("other");
    cr_expect(!store_knows_newer(n.node->store, store_hash(old.key), &old));
}
