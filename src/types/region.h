/*
 * region.h - defines what nodes and regions tell each other about the changes that travel.
 *
 * All times are versions (store/hlc.c). A "gap" is a loss of changes on their way to another
 * region, named by the time at which it was declared. node/region/region_marks.h has the rules.
 * Arrays have the own region first, and then the others in the order of their names.
 */
#pragma once
#include <stdint.h>

#define REGIONS_MAX     8u  /* with the own one */
#define REGION_NAME_MAX 31u /* bytes; letters, digits and "_-." */
#define REGION_LOGIN    "region"

/* Options of a command between regions. Release 0.5.0 neither sends nor reads them. */
enum region_option {
    REGION_OPTION_FLUSH = 1,      /* PREFIX: it stands for a flush_all */
    REGION_OPTION_NO_FLUSHES = 2, /* JUDGE: a flush_all does not outdate the sender's record */
    REGION_OPTION_SKEWED = 4,     /* ERASE, PREFIX: the clocks differ, so any version goes */
    REGION_OPTION_IDENTITY = 8,   /* STATUS: the version is the identity of the sender's cluster */
    REGION_OPTION_HANDED = 16,    /* DELETE, PREFIX: a member leaves it to the receiver to send */
    REGION_OPTION_RELAYED = 32,   /* with HANDED: a third region has made it */
};

/* The regions that wait for deletes of one node, with a bit for each index. The own region waits
 * for repeats. Only the pools with regions=deletes count. */
#define REGION_WAITING_OTHERS 0xfeu
struct region_waiting {
    uint8_t any;
    uint8_t sole; /* for a delete that no other node may have queued */
};

/* Events in a region that have cost keys: node/core/region_notices.h. */
enum region_notice {
    REGION_NOTICE_FLUSHED, /* a flush that stayed here has kept another region's value out */
    REGION_NOTICE_EMPTY,   /* it has started without its data, */
    REGION_NOTICE_CUT,     /* ... and could not reach another region then */
    REGION_NOTICE_CROWDED, /* it has had too many removals to tell them from another's new keys */
    REGION_NOTICES,
};

/* When a region has last seen another one return without its data; 0: never. */
struct region_returns {
    uint64_t any;
    uint64_t after_cut; /* that one was silent, refused or behind before it ended */
};

/* What members tell each other since release 0.6.0. node/region/region_backlog.h has the rules. */
struct region_report_tail {
    uint64_t deleted_until; /* no client of this region has deleted later; also without digest */
    uint64_t born;          /* since then, some member has always known this region's state */
    uint64_t notice[REGION_NOTICES]; /* when each has last happened */
    struct region_returns returns[REGIONS_MAX];
    uint64_t dropped[REGIONS_MAX]; /* that region may never get some deletes up to here */
    uint32_t cluster[REGIONS_MAX]; /* the identity of the cluster that its link reaches, or 0 */
    uint16_t tag[REGIONS_MAX];     /* of the names, so that members with other lists agree */
    struct region_waiting waiting;
};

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
    struct region_report_tail tail;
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
    /* The rest is 0 if a node of that region has release 0.5.0. */
    uint64_t wall;    /* its time of day, as a version. The clock may be ahead of that */
    uint64_t dropped; /* as in a report, for the sender */
    uint32_t cluster; /* its identity; 0: unknown */
    bool is_rival;    /* it sends its changes to another cluster with the sender's name */
    uint8_t notices;  /* a bit for each enum region_notice that it shows */
    uint64_t since;   /* as in a report, so it rises if all data are lost; 0: it is starting */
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
