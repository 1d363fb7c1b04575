#include "node/flash/flash_share.h"
#include "base/spin.h"
#include "node/wal/record_convert.h"
#include "store/store_admin.h"

#define RUN          32u   /* entries that a thread takes at once */
#define THREAD_BYTES 8192u /* of the directory that are worth waking one */

struct share {
    struct spin lock; /* a leaf */
    struct flash_entries next;
    unsigned index;
    uint32_t records;
    flash_share_fn *each;
    void *arg;
    _Atomic uint64_t values, bytes;
};

struct run {
    unsigned first, count;
    struct record entry[RUN];
    uint64_t place[RUN];
};

/* Returns false if no entry is left. */
static bool
run_take(struct share *s, struct run *ret)
{
    unsigned n = 0;

    spin_lock(&s->lock);
    while (n < RUN && (ret->place[n] = flash_entries_next(&s->next, s->records, &ret->entry[n]))) {
        n++;
    }
    s->next.rest.len = n < RUN ? 0 : s->next.rest.len;
    ret->first = s->index;
    ret->count = n;
    s->index += n;
    spin_unlock(&s->lock);
    return n > 0;
}

static void
share_job(struct store_ctx *ctx, void *arg)
{
    struct flash_share_sum sum = { 0 };
    struct share *s = arg;
    struct run run;

    while (run_take(s, &run)) {
        for (unsigned i = 0; i < run.count; i++) {
            store_prefetch_bucket(store_of(ctx), store_hash(run.entry[i].key));
        }
        for (unsigned i = 0; i < run.count; i++) {
            struct store_record r = record_convert_to_store(store_of(ctx), &run.entry[i], 0);

            r.place = run.place[i];
            if (s->each(ctx, s->arg, run.first + i, &r)) {
                sum.values++;
                sum.bytes += r.value.len;
            }
        }
    }
    atomic_fetch_add(&s->values, sum.values);
    atomic_fetch_add(&s->bytes, sum.bytes);
}

struct flash_share_sum
flash_share_run(struct store_ctx *ctx, struct flash_entries entries, uint32_t records,
                flash_share_fn *each, void *arg)
{
    struct share s = { .next = entries, .records = records, .each = each, .arg = arg };

    if (entries.rest.len < THREAD_BYTES) {
        share_job(ctx, &s);
    } else {
        store_run_job(ctx, (unsigned)(entries.rest.len / THREAD_BYTES) + 1, share_job, &s);
    }
    return (struct flash_share_sum){ s.values, s.bytes };
}
