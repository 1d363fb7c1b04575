#include "node/stats/flash_limit.h"
#include "types/flash_state.h"

#define DECAY 0.8 /* per sample */

/* Returns the growth of a counter since *last, and updates that. */
static int64_t
growth_take(int64_t *last, int64_t now)
{
    int64_t growth = now - *last;

    *last = now;
    return growth;
}

const char *
flash_limit_sample(struct flash_limit *l, const struct metrics_sum *now, int64_t budget)
{
    static const char *const words[FLASH_LIMIT_CAUSES] = {
        [FLASH_LIMIT_FILE] = "file",
        [FLASH_LIMIT_MEMORY] = "memory",
        [FLASH_LIMIT_WRITE_RATE] = "write_rate",
        [FLASH_LIMIT_DEVICE] = "device",
    };
    int64_t from_file = growth_take(&l->from_file, now->value[M_FLASH_OBJECTS_EVICTED]);
    int64_t others = growth_take(&l->evictions, now->value[M_EVICTIONS]) - from_file;
    int64_t written = growth_take(&l->written, now->value[M_FLASH_BYTES_WRITTEN]);
    enum flash_limit_cause cause = FLASH_LIMIT_MEMORY, most = FLASH_LIMIT_FILE;

    /* A low limit lets a block through only every few samples. */
    l->mean_written = l->mean_written * DECAY + (double)written * (1 - DECAY);
    written = written > (int64_t)l->mean_written ? written : (int64_t)l->mean_written;
    if (now->value[M_FLASH_STATE] != FLASH_OK) {
        cause = FLASH_LIMIT_DEVICE;
    } else if (budget > 0 && written >= budget / 2) {
        cause = FLASH_LIMIT_WRITE_RATE;
    }
    l->weight[FLASH_LIMIT_FILE] += (double)from_file;
    l->weight[cause] += others > 0 ? (double)others : 0;
    for (enum flash_limit_cause c = 0; c < FLASH_LIMIT_CAUSES; c++) {
        l->weight[c] *= DECAY;
        most = l->weight[c] > l->weight[most] ? c : most;
    }
    if (from_file > 0 || others > 0) {
        l->lasts = FLASH_LIMIT_QUIET_SAMPLES;
    } else if (l->lasts > 0) {
        l->lasts--;
    }
    return l->lasts > 0 ? words[most] : "-";
}
