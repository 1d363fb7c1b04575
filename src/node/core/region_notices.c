#include "node/core/region_notices.h"
#include "store/store_replication.h"

#define SHOWN_FOR (3600 * USEC_PER_SEC)

static_assert(STORE_REGION_FACTS - STORE_REGION_NOTICE == REGION_NOTICES, "each has a fact");

usec_t
region_notices_left(uint64_t version, uint64_t clock)
{
    usec_t left = SHOWN_FOR - (store_time_of(clock) - store_time_of(version));

    return version != 0 && left > 0 ? left : 0;
}

static bool
notice_is_shown(uint64_t version, uint64_t clock)
{
    return region_notices_left(version, clock) > 0;
}

uint64_t
region_notices_last(const struct node *n, enum region_notice notice)
{
    return store_region_fact(n->store, STORE_REGION_NOTICE + (unsigned)notice);
}

bool
region_notices_raise(const struct node *n, enum region_notice notice, uint64_t version)
{
    bool is_new = version != 0 && !notice_is_shown(region_notices_last(n, notice), version);

    (void)store_raise_region_fact(n->store, STORE_REGION_NOTICE + (unsigned)notice, version);
    return is_new;
}

unsigned
region_notices_shown(const struct node *n, uint64_t clock)
{
    unsigned shown = 0;

    for (enum region_notice notice = 0; notice < REGION_NOTICES; notice++) {
        shown |= (unsigned)notice_is_shown(region_notices_last(n, notice), clock) << notice;
    }
    return shown;
}
