#include "membership/knowledge/saved_run.h"

#include <stdlib.h>

/* Digests. A value that is no time is inverted, so that it does not pass for an early one. */
#define CLEAN_STOP  UINT64_MAX
#define FORMER_WORD (CLEAN_STOP - VIEW_QUORUM_WORDS) /* plus the index of the word */
#define OWES_REPAIR (FORMER_WORD - 1)
#define HAD_ALL     (OWES_REPAIR - 1)
#define DELIVERED   (OWES_REPAIR - 2)
#define HANDED_OVER (OWES_REPAIR - 3)
#define FIRST_RUN   (OWES_REPAIR - 4)
#define SEEDS       (OWES_REPAIR - 5)
#define HIDDEN      (OWES_REPAIR - 6)
#define STALE_FROM  (OWES_REPAIR - 7)
#define STALE_UNTIL (OWES_REPAIR - 8)

/* Keeps the earliest of the saved times. */
static void
time_lower(usec_t *time, uint64_t saved)
{
    usec_t value = saved < INT64_MAX ? (usec_t)saved : INT64_MAX;

    *time = value > 0 && (*time == 0 || value < *time) ? value : *time;
}

static void
digest_read(struct saved_run *r, uint64_t digest, uint64_t value)
{
    if (digest == CLEAN_STOP) {
        r->is_clean = true;
        r->complete_ring = (uint32_t)value;
    } else if (digest >= FORMER_WORD) {
        r->former[digest - FORMER_WORD] |= value;
    } else if (digest == OWES_REPAIR) {
        r->owes_repair = true;
    } else if (digest == HAD_ALL) {
        r->had_all_until = (usec_t)value;
    } else if (digest == DELIVERED) {
        time_lower(&r->delivered_until, value);
    } else if (digest == HANDED_OVER) {
        r->has_handed_over = true;
    } else if (digest == FIRST_RUN) {
        r->has_disk = true;
        r->first_run = ~value;
    } else if (digest == SEEDS) {
        r->seeds = (uint32_t)~value;
    } else if (digest == HIDDEN) {
        r->hidden_until = ~value;
    } else if (digest == STALE_FROM) {
        time_lower(&r->stale_from, ~value);
    } else if (digest == STALE_UNTIL) {
        time_lower(&r->stale_until, ~value);
    } else if (digest != 0) {
        time_lower(&r->whole_at, digest);
        time_lower(&r->covered_at, value != 0 ? value : digest);
    } else {
        time_lower(&r->complete_until, value);
        r->is_foreign |= value == 0;
    }
}

bool
saved_run_read(struct saved_run *r, const struct gossip_message *m)
{
    if (m->kind == GOSSIP_DIGEST) {
        digest_read(r, m->digest, m->ring_digest);
    } else if (m->kind == GOSSIP_LINK && r->awaited.count < CLUSTER_MEMBERS_MAX) {
        struct saved_run_node *n = array_get(&r->awaited, m->id, sizeof *n);

        if (n == NULL) {
            return false;
        }
        n->run = m->digest;
    }
    return true;
}

static bool
mark_add(bool holds, uint64_t digest, uint64_t value, struct buf *out)
{
    struct gossip_message m = { .kind = GOSSIP_DIGEST, .digest = digest, .ring_digest = value };

    return !holds || gossip_codec_append(&m, out);
}

bool
saved_run_write(const struct saved_run *r, struct buf *out)
{
    const struct saved_run_node *node = r->awaited.items;
    bool ok =
        mark_add(r->owes_repair, OWES_REPAIR, 0, out) &&
        mark_add(r->has_handed_over, HANDED_OVER, 0, out) &&
        mark_add(r->has_disk, FIRST_RUN, ~r->first_run, out) &&
        mark_add(r->has_disk, SEEDS, ~(uint64_t)r->seeds, out) &&
        mark_add(r->covered_at != 0, (uint64_t)r->whole_at, (uint64_t)r->covered_at, out) &&
        mark_add(r->complete_until != 0 || r->is_foreign, 0, (uint64_t)r->complete_until, out) &&
        mark_add(r->stale_until != 0, STALE_FROM, ~(uint64_t)r->stale_from, out) &&
        mark_add(r->stale_until != 0, STALE_UNTIL, ~(uint64_t)r->stale_until, out) &&
        mark_add(r->awaited.count > 0, HIDDEN, ~r->hidden_until, out);

    for (unsigned word = 0; ok && word < VIEW_QUORUM_WORDS; word++) {
        ok = mark_add(r->former[word] != 0, FORMER_WORD + word, r->former[word], out);
    }
    for (size_t i = 0; ok && i < r->awaited.count; i++) {
        struct gossip_message m = { .kind = GOSSIP_LINK, .id = node[i].id, .digest = node[i].run };

        ok = gossip_codec_append(&m, out);
    }
    return ok;
}

bool
saved_run_write_clean_stop(const struct saved_run *r, struct buf *out)
{
    return mark_add(true, CLEAN_STOP, UINT64_C(1) << 63 | r->complete_ring, out) &&
           mark_add(r->had_all_until != 0, HAD_ALL, (uint64_t)r->had_all_until, out) &&
           mark_add(r->delivered_until != 0, DELIVERED, (uint64_t)r->delivered_until, out);
}

void
saved_run_fini(struct saved_run *r)
{
    free(r->awaited.items);
    *r = (struct saved_run){ .is_clean = false };
}
