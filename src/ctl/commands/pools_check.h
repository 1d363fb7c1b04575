/*
 * pools_check.h - checks a file of pools for `magpiectl config check`.
 *
 * Tested in t/system/pools.py.
 */
#pragma once
#include "ctl/cli/text_table.h"
#include "settings/settings.h"

struct pools_check {
    const char *path;
    struct slice text;
    struct slice users;       /* content of auth_file; empty: any user may exist */
    struct text_table *wrong; /* gets a line, an error and the path for each error */
    struct text_table *warnings;
    bool has_settings; /* false: the file is checked alone, beside the defaults */
};

/* True if the text looks like pools, and not like settings. */
bool pools_check_recognizes(struct slice text);
/* Checks the pools beside these settings. Returns the number of their tenants. */
unsigned pools_check_run(struct pools_check *c, const struct settings *s);
