/*
 * flash_latency.c - tests when a device counts as slow.
 */
#include "node/flash/flash_latency.h"
#include "flash_rig.h"
#include "mesh.h"
#include <criterion/criterion.h>

#define MSEC USEC_PER_MSEC
#define SEC  USEC_PER_SEC
#define MB   (1u << 20)

static struct mesh m;
static struct flash_rig rig;

static void
begin(void)
{
    flash_rig_init(&rig, &m.node[m.count++], 32 * MB,
                   (const char *const[]){ "memory_limit=8m", NULL });
    mesh_start(&m);
}

static void
end(void)
{
    flash_rig_detach(&rig);
    mesh_fini(&m);
    flash_rig_free(&rig);
}

TestSuite(flash_latency, .init = begin, .fini = end);

Test(flash_latency, only_a_device_that_stays_slow_without_load_counts)
{
    static const struct {
        const char *why;
        usec_t takes, pause, lasts;
        size_t bytes;
        int64_t reads; /* of the workers, during each I/O */
        bool has_writers, is_slow;
    } rows[] = {
        { "slow probes", 200 * MSEC, SEC, 8 * SEC, 4096, 0, false, true },
        { "slow writes leave no time for a probe", 400 * MSEC, 0, 7 * SEC, MB, 0, false, true },
        { "a short spell", 400 * MSEC, 0, 3 * SEC, MB, 0, false, false },
        { "writers wait for each block", 110 * MSEC, 0, 500 * MSEC, MB, 0, true, true },
        { "writers wait now and then", 200 * MSEC, 0, 200 * MSEC, MB, 0, true, false },
        { "one pause of the process", 60 * SEC, 0, 60 * SEC, 4096, 0, false, false },
        { "quick probes", MSEC, SEC, 60 * SEC, 4096, 0, true, false },
        { "large values take their time", 500 * MSEC, SEC, 60 * SEC, 32 * MB, 0, true, false },
        { "the device is busy with reads", 200 * MSEC, 0, 60 * SEC, MB, 1000, false, false },
    };
    struct node *n = m.node[0].node;

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct flash_latency l = { .noted_at = SEC, .counted_at = SEC };

        atomic_store(&n->flash->is_slow, false);
        atomic_store(&n->flash->waiting, rows[i].has_writers);
        for (usec_t now = SEC; now < SEC + rows[i].lasts; now += rows[i].takes + rows[i].pause) {
            metric_add(&m.node[0].worker->metrics, M_FLASH_OBJECTS_READ, rows[i].reads);
            flash_latency_note(&l, n, (struct flash_latency_io){ now, rows[i].bytes, true },
                               now + rows[i].takes);
        }
        cr_expect_eq(atomic_load(&n->flash->is_slow), rows[i].is_slow, "%s", rows[i].why);
    }
}

Test(flash_latency, writes_of_the_flash_thread_count)
{
    rig.write_takes = 400 * MSEC;
    flash_rig_put(&rig, 0, 2000, 8000);
    cr_expect(atomic_load(&m.node[0].node->flash->is_slow));
}
