/*
 * conf_text.h - reads and edits the text of a magpie.conf as the daemon understands it.
 *
 * The last line of a setting counts. Errors and texts go to the file set. A text may be NULL, for a
 * missing file. Tested in t/system/ctl_init.py.
 */
#pragma once
#include "ctl/setup/file_set.h"
#include "settings/settings.h"

#define CONF_TEXT_NODE "node/magpie.conf" /* in a folder of init */

/* Returns all settings, valid until the next call. Fails on a line that the daemon would refuse.
 * name is for that error. */
const struct settings *conf_text_parse(struct file_set *s, const char *name, const char *text);
/* Returns a value without quotes, or NULL if it is missing or empty. Skips malformed lines. */
const char *conf_text_value(struct file_set *s, const char *text, enum setting_id id);
/* Returns the text with another value, or with a further line. value is written as it is. */
const char *conf_text_assign(struct file_set *s, const char *text, enum setting_id id,
                             const char *value);

/* The same for the file CONF_TEXT_NODE. */
const char *conf_text_node_value(struct file_set *s, enum setting_id id);
void conf_text_node_assign(struct file_set *s, enum setting_id id, const char *value);
