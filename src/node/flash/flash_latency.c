#include "node/flash/flash_latency.h"
#include "node/core/worker.h"

#define SLOW_LATENCY (100 * USEC_PER_MSEC)
#define SLOW_TIME    (6 * USEC_PER_SEC) /* score at which the device counts as slow */
#define STEP_MAX     (3 * USEC_PER_SEC) /* most that one I/O adds: the process may have paused */
#define WAIT_WEIGHT  12 /* of a wait of writers: half a second in all makes the device slow */
/* A quick I/O lowers the score by its time divided by this, or times this on a slow device. */
#define SCORE_FALL   2
/* A device is busy from so many reads a second, or so many bytes a second. */
#define BUSY_READS   1000
#define BUSY_BYTES   (32 << 20)

bool
flash_latency_is_busy(struct flash_latency *l, const struct node *n, usec_t now)
{
    double seconds = (double)(now - l->counted_at) / USEC_PER_SEC;
    int64_t reads = 0, bytes = metric_get(&n->flash_metrics, M_FLASH_BYTES_WRITTEN);

    if (seconds < 1) {
        return l->is_busy;
    }
    for (unsigned i = 0; i < n->worker_count; i++) {
        reads += metric_get(&n->workers[i]->metrics, M_FLASH_OBJECTS_READ);
        bytes += metric_get(&n->workers[i]->metrics, M_FLASH_BYTES_READ);
    }
    l->is_busy = (double)(reads - l->reads) >= BUSY_READS * seconds ||
                 (double)(bytes - l->bytes) >= BUSY_BYTES * seconds;
    l->reads = reads;
    l->bytes = bytes;
    l->counted_at = now;
    return l->is_busy;
}

void
flash_latency_note(struct flash_latency *l, struct node *n, struct flash_latency_io io, usec_t now)
{
    struct flash *f = n->flash;
    usec_t took = now - io.began;
    usec_t step = now - l->noted_at < STEP_MAX ? now - l->noted_at : STEP_MAX;

    if (took >= FLASH_WRITER_WAIT) {
        atomic_store(&f->late_at, now);
    }
    if (atomic_load(&n->view) == NULL) {
        return;
    }
    bool is_slow = !flash_latency_is_busy(l, n, now) && took >= SLOW_LATENCY &&
                   took >= (usec_t)(io.bytes * USEC_PER_SEC / BUSY_BYTES);

    if (is_slow && atomic_load(&f->waiting) != 0 && atomic_load(&f->makes_room)) {
        step += (took < FLASH_WRITER_GRACE ? took : FLASH_WRITER_GRACE) * WAIT_WEIGHT;
    }
    l->noted_at = now;
    l->score += is_slow ? step : atomic_load(&f->is_slow) ? -step * SCORE_FALL : -step / SCORE_FALL;
    l->score = l->score < 0 ? 0 : l->score < SLOW_TIME ? l->score : SLOW_TIME;
    if (l->score == 0 || l->score == SLOW_TIME) {
        atomic_store(&f->is_slow, l->score != 0);
    }
    if (is_slow && l->score == SLOW_TIME) {
        flash_note_trouble(f, io.is_write ? FLASH_WRITE_IS_SLOW : FLASH_READ_IS_SLOW, 0, now);
    }
}
