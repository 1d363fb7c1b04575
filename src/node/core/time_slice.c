#include "node/core/time_slice.h"
#include "settings/settings.h"
#include "types/limits.h"

#define GRACE_NSEC       (TIME_SLICE_NSEC / 4) /* for the rest of a batch */
#define BYTES_PER_CREDIT 1024u

#define COST_READ    1
#define COST_WRITE   8                       /* may evict */
#define COST_UNKNOWN (TIME_SLICE_CREDIT + 1) /* the clock is read before and after it */

const int32_t time_slice_costs[OPS] = {
#define COMMAND(id, word, kind, handler, wire, latency, flags, help) \
    [OP_##id] = (CMD_CHEAP & (flags)) ? COST_READ : (CMD_KEY & (flags)) ? COST_WRITE : COST_UNKNOWN,
#include "types/commands.def"
};

void
time_slice_init(struct time_slice *q, const struct settings *s)
{
    uint32_t count = s->net.reqs_per_event > 0 ? (uint32_t)s->net.reqs_per_event : 1;

    /* The default counts batches: a send after every 20 commands would slow pipelines down. */
    *q = (struct time_slice){ .is_exact = s->chosen[SETTING_reqs_per_event] };
    q->requests_max = q->is_exact ? count : count * BATCH_MAX;
}

bool
time_slice_check(struct time_slice *q, enum op op)
{
    nsec_t now = q->clock ? q->clock() : 0, used;

    if (q->state == TIME_SLICE_UNTIMED) {
        q->began = now;
    } else if (now - q->last > q->longest_nsec) {
        q->longest_nsec = now - q->last;
        q->longest_op = q->op;
    }
    q->last = now;
    q->op = op;
    used = q->ignores_clock ? 0 : now - q->began;
    if (used >= TIME_SLICE_NSEC + GRACE_NSEC) {
        q->state = TIME_SLICE_OVER;
        q->credit = 0;
        return false;
    }
    q->state = used >= TIME_SLICE_NSEC ? TIME_SLICE_ENDING : TIME_SLICE_TIMED;
    q->credit = TIME_SLICE_CREDIT - time_slice_costs[op];
    return true;
}

void
time_slice_copy(struct time_slice *q, enum op op, size_t bytes)
{
    int32_t cost = (int32_t)(bytes / BYTES_PER_CREDIT);

    if (cost > q->credit) {
        (void)time_slice_check(q, op);
    }
    q->credit -= cost;
}
