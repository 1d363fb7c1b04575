#include "node/stats/flash_limit.h"
#include "types/flash_state.h"

#include <criterion/criterion.h>

static struct flash_limit limit;
static struct metrics_sum now;

static const char *
sample(int64_t from_memory, int64_t from_file, int64_t written, int64_t budget)
{
    now.value[M_EVICTIONS] += from_memory + from_file;
    now.value[M_FLASH_OBJECTS_EVICTED] += from_file;
    now.value[M_FLASH_BYTES_WRITTEN] += written;
    return flash_limit_sample(&limit, &now, budget);
}

Test(flash_limit, each_cause_is_named)
{
    static const struct {
        int64_t from_memory, from_file, written, budget;
        enum flash_state state;
        const char *word;
    } row[] = {
        { 0, 0, 900, 1000, FLASH_SLOW, "-" },         { 10, 90, 900, 0, FLASH_OK, "file" },
        { 90, 10, 900, 0, FLASH_OK, "memory" },       { 90, 0, 100, 1000, FLASH_OK, "memory" },
        { 90, 0, 900, 1000, FLASH_OK, "write_rate" }, { 0, 90, 900, 1000, FLASH_OK, "file" },
        { 90, 0, 0, 0, FLASH_FAILING, "device" },     { 90, 0, 900, 1000, FLASH_SLOW, "device" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        limit = (struct flash_limit){ 0 };
        now = (struct metrics_sum){ .value[M_FLASH_STATE] = row[i].state };
        cr_expect_str_eq(
            sample(row[i].from_memory, row[i].from_file, row[i].written, row[i].budget),
            row[i].word, "row %zu", i);
    }
}

Test(flash_limit, eviction_of_a_region_outweighs_a_trickle_and_is_forgotten)
{
    cr_expect_str_eq(sample(0, 1000, 0, 0), "file");
    cr_expect_str_eq(sample(5, 0, 0, 0), "file");
    for (int i = 1; i < FLASH_LIMIT_QUIET_SAMPLES; i++) {
        cr_expect_str_eq(sample(0, 0, 0, 0), "file");
    }
    cr_expect_str_eq(sample(0, 0, 0, 0), "-");
    cr_expect_str_eq(sample(100, 0, 0, 0), "memory");
}

Test(flash_limit, rare_blocks_still_reach_the_write_rate)
{
    (void)sample(0, 0, 2000, 1000); /* the burst that the limit allows */
    for (int i = 0; i < 20; i++) {
        cr_expect_str_eq(sample(100, 0, i % 3 == 0 ? 3000 : 0, 1000), "write_rate", "sample %d", i);
    }
}
