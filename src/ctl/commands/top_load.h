/*
 * top_load.h - collects what causes the load of a cluster, for the lower part of `magpiectl top`:
 * the busiest clients, the hot keys and the slow commands.  Tested in t/cluster/usage.py.
 */
#pragma once
#include "base/json.h"
#include "ctl/cli/stat_query.h"

#define TOP_LOAD_COMMANDS "stats clients,stats hotkeys,stats slow,stats apps"

/* Starts zeroed. */
struct top_load {
    struct buf clients, keys, slow; /* arrays of private structs */
    unsigned servers;               /* that were added */
    unsigned older;                 /* those of them that report no clients */
    unsigned gateways;              /* with clients that are not included; set by the caller */
    bool lacks_slow_keys;           /* because a server has no slow_log */
    bool failed;                    /* out of memory */
};

/* Appends a server's replies to these commands to *ret.  Fails only if the connection does. */
MUST_CHECK err_t top_load_ask(struct text_client *l, struct buf *ret, struct err_detail *d);
/* True if those lists include "stats apps". */
bool top_load_has_apps(struct slice rows);
/* Adds those replies of the server with this name. */
void top_load_add(struct top_load *t, const char *name, struct slice rows);

/* Appends the three tables, with fewer rows if *ret would have more than so many lines. */
MUST_CHECK err_t top_load_print(struct top_load *t, size_t lines, struct buf *ret,
                                struct err_detail *d);
/* Writes the members clients, hot_keys and slow_commands. */
void top_load_json(struct top_load *t, struct json *j);
/* Frees the memory and leaves an empty struct. */
void top_load_fini(struct top_load *t);
