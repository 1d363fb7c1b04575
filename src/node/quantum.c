#include "node/quantum.h"
#include "vocab/limits.h"
#include "vocab/settings.h"

#define GRACE_NSEC       (QUANTUM_NSEC / 4) /* for the rest of a batch */
#define BYTES_PER_CREDIT 1024u

#define COST_READ    1
#define COST_WRITE   8                    /* may evict */
#define COST_UNKNOWN (QUANTUM_CREDIT + 1) /* the clock is read before and after it */

#define IS_CHEAP(op)                                                                               \
    ((op) == OP_META_GET || (op) == OP_META_NOOP || (op) == OP_NOOP || (op) == OP_VERSION ||       \
     (op) == OP_QUIT || (op) == OP_ERROR)
#define COST_RETRIEVE COST_READ
#define COST_STORE    COST_WRITE
#define COST_MODIFY   COST_WRITE
#define COST_META     COST_WRITE
#define COST_ADMIN    COST_UNKNOWN

const int32_t quantum_costs[OPS] = {
#define COMMAND(id, word, kind, help) [OP_##id] = IS_CHEAP(OP_##id) ? COST_READ : COST_##kind,
#include "vocab/commands.def"
};

void
quantum_init(struct quantum *q, const struct settings *s)
{
    uint32_t count = s->net.reqs_per_event > 0 ? (uint32_t)s->net.reqs_per_event : 1;

    /* The default counts batches: a send after every 20 commands would slow pipelines down. */
    *q = (struct quantum){ .is_exact = s->given[SETTING_reqs_per_event] != 0 };
    q->requests_max = q->is_exact ? count : count * BATCH_MAX;
}

bool
quantum_check(struct quantum *q, enum op op)
{
    nsec_t now = q->clock ? q->clock() : 0, used;

    if (q->state == QUANTUM_UNTIMED) {
        q->began = now;
    } else if (now - q->last > q->longest_nsec) {
        q->longest_nsec = now - q->last;
        q->longest_op = q->op;
    }
    q->last = now;
    q->op = op;
    used = q->ignores_clock ? 0 : now - q->began;
    if (used >= QUANTUM_NSEC + GRACE_NSEC) {
        q->state = QUANTUM_OVER;
        q->credit = 0;
        return false;
    }
    q->state = used >= QUANTUM_NSEC ? QUANTUM_ENDING : QUANTUM_TIMED;
    q->credit = QUANTUM_CREDIT - quantum_costs[op];
    return true;
}

void
quantum_copy(struct quantum *q, enum op op, size_t bytes)
{
    int32_t cost = (int32_t)(bytes / BYTES_PER_CREDIT);

    if (cost > q->credit) {
        (void)quantum_check(q, op);
    }
    q->credit -= cost;
}
