/*
 * stat_lists.h - joins the replies to several "stats" commands into one list of rows.
 *
 * The commands are separated by commas: "stats,stats pools".  The rows of each follow a heading
 * such as "STAT stats_list stats pools", because names repeat.  Tested in t/fuzz/stat_lists.c.
 */
#pragma once
#include "base/buf.h"

#define STAT_LISTS_HEADING "stats_list"

enum stat_lists_hide {
    STAT_LISTS_HIDE_NOTHING,
    STAT_LISTS_HIDE_KEYS, /* but not their prefixes */
    STAT_LISTS_HIDE_ALL,  /* as -X does */
};

/* Takes the next command off *commands. */
struct slice stat_lists_next(struct slice *commands);
/* These two append the commands as lines, or a heading.  They return false if out of memory. */
MUST_CHECK bool stat_lists_write(struct slice commands, struct buf *out);
MUST_CHECK bool stat_lists_write_heading(struct slice command, struct buf *out);
/* Appends the rows of the replies, without END.  Returns ERR_DENIED and leaves *replies at the
 * error if the first command has failed.  A later one that has failed is left out.  With a
 * key_prefix, only keys and prefixes that begin with it stay, and without it. */
MUST_CHECK err_t stat_lists_join(struct slice commands, struct slice *replies,
                                 enum stat_lists_hide hide, struct slice key_prefix,
                                 struct buf *out);
/* Returns the rows of one command, or an empty slice. */
struct slice stat_lists_find(const struct buf *joined, const char *command);
