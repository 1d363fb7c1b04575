/*
 * pools_text.h - reads and edits the file node/pools in a folder of `magpiectl init`.
 *
 * An edit keeps the comments and the layout of the rest. Errors and texts go to the file set.
 * Tested in t/system/ctl_init.py.
 */
#pragma once
#include "ctl/setup/file_set.h"
#include "types/pools.h"

#define POOLS_TEXT_FILE "node/pools"

/* What init makes a pool for. Its name is TEAM, TEAM.sessions or TEAM.locks; the last two may end
 * with a number. */
enum pools_text_use { POOLS_TEXT_TEAM, POOLS_TEXT_SESSIONS, POOLS_TEXT_LOCKS };

/* Returns the new line of a pool, or NULL to remove it. */
typedef const char *pools_text_editor(struct file_set *s, const struct pools *pools, unsigned id,
                                      const char *line, const void *arg);

/* text may be NULL. Returns NULL after an error. The caller frees the result with pools_free(). */
struct pools *pools_text_parse(struct file_set *s, const char *text);
/* The same for the file. */
struct pools *pools_text_read(struct file_set *s);
/* Returns NULL unless the file has a line for this pool. pools may be NULL. */
const struct pool *pools_text_find(const struct pools *pools, const char *name);
/* True if the login may write the pool. */
bool pools_text_has_user(const struct pools *pools, unsigned id, const char *team);
/* True if a login other than the team may read or write the pool. */
bool pools_text_has_other_tenant(const struct pools *pools, unsigned id, const char *team);
/* Returns "sessions" or "locks"; "" for a team's own pool. */
const char *pools_text_use_name(enum pools_text_use use);
/* Tells use and team from the name of a pool. Any other name counts as that of a team. */
enum pools_text_use pools_text_use_of(const struct pool *pool, struct slice *ret_team);

/* Passes the line of each pool to an editor. */
void pools_text_edit(struct file_set *s, pools_text_editor *editor, const void *arg);
/* Inserts an option, such as "regions=writes", after the name of a listed pool. */
void pools_text_insert(struct file_set *s, const struct pool *pool, const char *option);
/* Adds a login to the users of a listed pool. */
void pools_text_add_user(struct file_set *s, const struct pool *pool, const char *team);

/* These return a changed line. */
/* Gives an existing option another value. NULL removes the option. */
const char *pools_text_replace_option(struct file_set *s, const char *line, const char *name,
                                      const char *value);
/* Replaces a login among the users and readers. NULL removes it. */
const char *pools_text_replace_user(struct file_set *s, const char *line, const char *team,
                                    const char *other);
