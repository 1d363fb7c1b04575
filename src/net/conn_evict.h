/*
 * conn_evict.h - picks the connection to close when all slots are in use: the longest-idle one of
 * the address with the most connections.  One address therefore cannot lock others out.
 */
#pragma once
#include "base/clock.h"

struct conn_evict_slot {
    uint8_t ip[16]; /* peer address */
    usec_t  since;  /* 0: never evicted, but counts for its address */
};

/* Returns the victim's index, or count if there is none. */
unsigned conn_evict_choose(const struct conn_evict_slot *s, unsigned count);
