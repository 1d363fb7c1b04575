#include "node/core/region_facts.h"
#include "base/hash.h"
#include "base/num.h"
#include "node/core/worker.h"
#include "settings/region_list.h"

#define VALUE_MASK UINT64_C(0xfffff) /* the bits of a version below its millisecond */

static uint32_t
bits_of(struct region_waiting w)
{
    return w.any | (uint32_t)w.sole << 8;
}

static struct region_waiting
waiting_of(uint64_t bits)
{
    return (struct region_waiting){ (uint8_t)bits, (uint8_t)(bits >> 8) };
}

static uint64_t
digest_of(uint64_t value)
{
    return hash_bytes(&value, sizeof value) | 1;
}

/* Returns false if the fact has that value already. */
static bool
fact_set_locked(struct region_facts *f, struct store *s, enum store_region_fact fact,
                uint64_t value, usec_t now)
{
    uint64_t have = store_region_fact(s, fact);
    uint64_t version = num_max_u64(store_version_at(s, now), have + VALUE_MASK + 1);

    if (((have ^ value) & VALUE_MASK) == 0) {
        return false;
    }
    (void)store_raise_region_fact(s, fact, (version & ~VALUE_MASK) | (value & VALUE_MASK));
    f->log_at = 0;
    return true;
}

static void
tags_set_locked(struct region_facts *f, struct store *s, const uint16_t tag[REGIONS_MAX],
                usec_t now)
{
    for (unsigned i = 1; i < REGIONS_MAX; i++) {
        (void)fact_set_locked(f, s, STORE_REGION_TAG + i, tag[i], now);
    }
}

bool
region_facts_add(struct region_facts *f, struct worker *w, struct region_waiting waiting)
{
    struct store *s = w->node->store;
    bool has_regions = region_list_is_set(w->node->settings);
    uint32_t bits = bits_of(waiting);

    if (store_region_marks(s).since == 0) {
        return false; /* it has never had other regions */
    }
    if (waiting.any & REGION_WAITING_OTHERS) {
        (void)store_raise_region_fact(s, STORE_REGION_DELETED, store_version_at(s, w->now));
    }
    if ((f->fresh & bits) == bits && has_regions) {
        return false;
    }
    spin_lock(&f->lock);
    uint64_t saved = store_region_fact(s, STORE_REGION_WAITING);
    bool has_changed = false;

    if (has_regions) {
        f->fresh |= bits;
        has_changed = fact_set_locked(f, s, STORE_REGION_WAITING, saved | bits, w->now);
    } else {
        tags_set_locked(f, s, (const uint16_t[REGIONS_MAX]){ 0 }, w->now);
    }
    spin_unlock(&f->lock);
    return has_changed;
}

void
region_facts_set(struct region_facts *f, struct store *s, const struct region_report_tail *own,
                 usec_t now)
{
    spin_lock(&f->lock);
    (void)fact_set_locked(f, s, STORE_REGION_WAITING, bits_of(own->waiting) | f->fresh, now);
    (void)fact_set_locked(f, s, STORE_REGION_BORN, digest_of(own->born), now);
    tags_set_locked(f, s, own->tag, now);
    f->fresh = 0;
    spin_unlock(&f->lock);
}

struct region_waiting
region_facts_waiting(const struct store *s, uint64_t *ret_since)
{
    *ret_since = store_region_fact(s, STORE_REGION_WAITING);
    return waiting_of(*ret_since);
}

unsigned
region_facts_index(const struct store *s, uint16_t tag)
{
    unsigned at = 1;

    while (at < REGIONS_MAX && (store_region_fact(s, STORE_REGION_TAG + at) & VALUE_MASK) != tag) {
        at++;
    }
    return at;
}

bool
region_facts_list_any(const struct store *s)
{
    return (store_region_fact(s, STORE_REGION_TAG + 1) & VALUE_MASK) != 0;
}

bool
region_facts_were_born(const struct store *s, uint64_t born)
{
    return ((store_region_fact(s, STORE_REGION_BORN) ^ digest_of(born)) & VALUE_MASK) == 0;
}
