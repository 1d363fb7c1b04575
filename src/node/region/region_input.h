/*
 * region_input.h - holds what the parts of the agent need in each step.
 *
 * Private to node/region/.
 */
#pragma once
#include "node/region/region_link.h"
#include "store/store_replication.h"

struct region_backlog;
struct view;

struct region_input {
    struct node *node;
    const struct view *view;
    struct region_link *link; /* the own region first */
    struct region_backlog *backlog;
    unsigned count;
    uint64_t names, pools; /* digests */
    uint64_t clock;        /* all earlier changes are in the queues of the links */
    usec_t now;
    usec_t lag;             /* the longest of the pools */
    usec_t repeats_lost_at; /* when a delete last found no room for its repeat; 0: never */
};

static inline uint64_t
region_version_after(uint64_t version, usec_t time)
{
    return store_version_of_time(store_time_of(version) + time);
}
