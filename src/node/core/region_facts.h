/*
 * region_facts.h - keeps in a node's files whether other regions wait for its deletes.
 *
 * The queues are only in memory. After a restart, these facts tell whether deletes were lost with
 * them. A worker adds to the waiting regions before its delete is acknowledged, and only the agent
 * takes regions away. Each fact is a version. Its low bits hold a value that may change.
 *
 * Any thread. Tested in t/sim/regions.c and t/scenarios/regions_faults.py.
 */
#pragma once
#include "base/spin.h"
#include "store/store_replication.h"
#include "types/region.h"

struct worker;

/* Starts zeroed. */
struct region_facts {
    struct spin lock;       /* a leaf */
    _Atomic uint32_t fresh; /* the bits that workers have added since region_facts_set() */
    _Atomic usec_t log_at;  /* when the facts and the marks are to be logged */
};

/* Notes a delete of a worker that is already in its inbox. Returns true if the fact
 * STORE_REGION_WAITING has changed, and is to be logged. */
bool region_facts_add(struct region_facts *f, struct worker *w, struct region_waiting waiting);
/* Replaces the waiting regions by those of the node's report, and by those that workers have added
 * since the last call. The agent has emptied the inboxes meanwhile. */
void region_facts_set(struct region_facts *f, struct store *s, const struct region_report_tail *own,
                      usec_t now);

/* Returns the waiting regions, and in *ret_since the version at which they last changed. */
struct region_waiting region_facts_waiting(const struct store *s, uint64_t *ret_since);
/* Returns the bit of another region among those, or REGIONS_MAX if the node has not listed it. */
unsigned region_facts_index(const struct store *s, uint16_t tag);
/* False if the node has listed no other region, or has made a deletion since it last did. */
bool region_facts_list_any(const struct store *s);
/* True if the last report had that `born`. */
bool region_facts_were_born(const struct store *s, uint64_t born);
