/*
 * region.h - defines what nodes and regions tell each other about the changes that travel.
 *
 * All times are versions (store/hlc.c). A "gap" is a loss of changes on their way to another
 * region, named by the time at which it was declared. node/region/region_marks.h has the rules.
 * Arrays have the own region first, and then the others in the order of their names.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define REGIONS_MAX     8u  /* with the own one */
#define REGION_NAME_MAX 31u /* bytes; letters, digits and "_-." */
#define REGION_LOGIN    "region"

/* What a member adds to its pongs. */
struct region_report {
    uint64_t run;        /* its nonce */
    uint64_t digest;     /* of its regions and of the pools that travel; 0: it has no regions */
    uint64_t layout;     /* digest of its ring and of the live members */
    uint64_t gap;        /* the latest in any region; 0: unknown */
    uint64_t lost_until; /* no lost change is later */
    uint64_t mark;       /* its records reflect all earlier changes of all regions; 0: unknown */
    uint64_t since;      /* this region has had other regions; also in a report without digest */
    uint64_t met;        /* the mark with which it has last begun, before any comparison */
    uint64_t sent[REGIONS_MAX]; /* that region has its changes up to here, or a gap; 0: unknown */
    uint64_t checked[REGIONS_MAX]; /* it has compared with that region after all gaps up to here */
    bool is_quiet;                 /* it moves no records within its cluster */
    bool is_closed;                /* it stops, and all regions have all its changes, */
    uint8_t unsent;                /* ... except those with a bit here, which do not answer */
};

/* What a region answers another one: the lowest or latest values of its members. */
struct region_status {
    char name[REGION_NAME_MAX + 1]; /* empty: it has no regions */
    uint64_t clock;
    uint64_t names, pools; /* digests */
    uint64_t gap, lost_until, mark;
    uint64_t hold; /* the other regions are to remember their removals since then */
    uint64_t sent, checked;
    bool knows_sender;
};

/* From worst to best. */
enum region_state {
    REGION_UNKNOWN,
    REGION_UNREACHABLE,
    REGION_REFUSED,
    REGION_COMPARING,
    REGION_BEHIND,
    REGION_IN_SYNC,
    REGION_STATES,
};

static inline const char *
region_state_name(enum region_state state)
{
    static const char *const names[REGION_STATES] = { "unknown",   "unreachable", "refused",
                                                      "comparing", "behind",      "in_sync" };

    return names[state];
}
