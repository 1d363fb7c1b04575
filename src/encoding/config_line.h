/*
 * config_line.h - parses one line of a configuration file, for the daemon and all tools.
 *
 * magpie.conf and the profile of magpiectl have lines like `name = value  # comment`. Double quotes
 * may enclose the value. The pools and the list of machines have lines of words.
 *
 * A line comes without its end (base/lines.h). Slices point into it. Any thread.
 * Tested in t/unit/settings/settings.c, t/system/ctl_init.py and t/fuzz/settings.c.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"

#define CONFIG_LINE_NAME_MAX 64 /* bytes of a name, with a NUL */

/* Where a "#" outside quotes starts a comment. */
enum config_line_comment {
    CONFIG_LINE_ANYWHERE,
    CONFIG_LINE_BEFORE_WORD, /* a profile of 0.5.0 may have that sign within a path or a name */
};

struct config_line {
    struct slice entry; /* from the name to the end of the value; empty: the line has no setting */
    struct slice name;
    struct slice value;    /* without quotes */
    struct slice verbatim; /* all after the "=", with quotes and comment, but no outer blanks */
};

/* ERR_INVALID: the line is malformed. ERR_UNKNOWN: no name is that long. *d never has the value,
 * which may be a secret. Sets name and verbatim also if only the quotes are wrong. */
MUST_CHECK err_t config_line_parse(struct slice line, enum config_line_comment comment,
                                   struct config_line *ret, struct err_detail *d);
/* True if the names are equal. "-" stands for "_". */
bool config_line_is_name(struct slice name, struct slice other);
/* Parses yes, on, true, 1 or their opposites. Returns false for any other value. */
bool config_line_parse_bool(struct slice value, bool *ret);
/* Consumes the next word. It is empty at the end of the line, and if it would start with "#". */
struct slice config_line_take_word(struct slice *line);
