/*
 * server_rules.h - decides the findings of one node or gateway from its statistics.
 *
 * A server applies the rules to its own statistics.  verdict.h applies them to those of an older
 * release.  Tested in t/unit/findings/verdict.c.
 */
#pragma once
#include "findings/finding_list.h"

/* The lists of "stats" that the rules read. */
enum server_list {
    SERVER_LIST_CLUSTER,
    SERVER_LIST_NODE,
    SERVER_LIST_SETTINGS, /* "stats settings all" */
    SERVER_LIST_METRICS,
    SERVER_LIST_PERSIST,
    SERVER_LIST_FLASH,
    SERVER_LIST_APPS,
    SERVER_LIST_POOLS,
    SERVER_LISTS,
};

/* Adds the findings of the list's process, however long they have lasted.  A list that its release
 * lacks is empty. */
void server_rules_apply(struct finding_list *l, const struct slice list[SERVER_LISTS]);
/* True if the row "write_level" or a pool has this level. */
bool server_rules_uses_level(struct slice settings, struct slice pools, const char *level);
/* True if the options of a pool have this level. */
bool server_rules_has_level(struct slice options, const char *level);
