/*
 * conn_evict.h - who makes room where all places are taken: of the address that has the most of
 * them, whoever has waited longest.  So nobody keeps others out from a single address.
 */
#pragma once
#include "base/clock.h"

struct conn_evict_slot {
    uint8_t ip[16]; /* whose it is */
    usec_t  since;  /* 0: he stays, and counts among the places of his address */
};

/* His place; count: all stay. */
unsigned conn_evict_choose(const struct conn_evict_slot *s, unsigned count);
