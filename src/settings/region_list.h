/*
 * region_list.h - parses the settings region and regions.
 *
 * Any thread. Tested in t/unit/settings/region_list.c and t/fuzz/regions.c.
 */
#pragma once
#include "settings/settings.h"
#include "types/region.h"

#define REGION_LIST_ADDRESS_MAX 271u /* bytes */
#define REGION_LIST_NEEDS_CLUSTER                                                                  \
    "needs a cluster, because a standalone node remembers no deletes; set join, or cluster=yes"

struct region_list_entry {
    char name[REGION_NAME_MAX + 1];
    char address[REGION_LIST_ADDRESS_MAX + 1]; /* empty for the own region */
};

struct region_list {
    unsigned count;  /* with the own region; 0: there is no other */
    uint64_t digest; /* of the names; equal in all regions that list each other */
    struct region_list_entry entry[REGIONS_MAX]; /* the own region, then the others by name */
};

bool region_list_is_name(struct slice name);
/* own: the setting region. others: "NAME=ADDRESS,...". */
MUST_CHECK err_t region_list_parse(const char *own, const char *others, struct region_list *ret,
                                   struct err_detail *d);
/* Part of settings_check(): both settings are valid, and the node is not standalone. */
MUST_CHECK err_t region_list_check(const struct settings *s, struct err_detail *d);

/* True if the process sends changes to other regions. */
static inline bool
region_list_is_set(const struct settings *s)
{
    return SETTINGS_LIVE(s->cluster.regions[0]) != '\0' && settings_holds_keys(s);
}

/* Returns a short form of a region's name, which is not 0. Other regions get it, so the formula
 * must not change. */
uint16_t region_list_tag(const char *name);
