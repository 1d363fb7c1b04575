/*
 * write_level.h - selects the write consistency level of a key: how many nodes must have a write
 * before the reply.  Implements the settings write_level and write_levels.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "settings/settings.h"
#include <string.h>

/* In the order of the setting's choices. */
enum write_level { WRITE_LEVEL_ONE, WRITE_LEVEL_ALL, WRITE_LEVEL_QUORUM };

/* rules: "PREFIX=LEVEL,...".  Returns the level of the longest matching prefix, or otherwise. */
enum write_level write_level_of(const char *rules, struct slice key, enum write_level otherwise);
/* Returns the length of that prefix; 0 if none matches. */
size_t write_level_prefix_len(const char *rules, struct slice key);
/* The same by the settings. Any thread. */
static inline enum write_level
write_level_of_key(const struct settings *s, struct slice key)
{
    enum write_level otherwise = (enum write_level)SETTINGS_LIVE(s->cluster.write_level);
    const char *rules = settings_write_levels(s);

    return rules[0] == '\0' ? otherwise : write_level_of(rules, key, otherwise);
}

/* True if any key has the level quorum. */
static inline bool
write_level_any_is_quorum(const char *rules, enum write_level otherwise)
{
    return otherwise == WRITE_LEVEL_QUORUM || (rules[0] != '\0' && strstr(rules, "=quorum"));
}

/* The same by the settings. Any thread. */
static inline bool
write_level_uses_quorum(const struct settings *s)
{
    return write_level_any_is_quorum(settings_write_levels(s),
                                     (enum write_level)SETTINGS_LIVE(s->cluster.write_level));
}

/* The same for the level one. */
static inline bool
write_level_uses_one(const struct settings *s)
{
    return SETTINGS_LIVE(s->cluster.write_level) == WRITE_LEVEL_ONE ||
           strstr(settings_write_levels(s), "=one");
}

/* False only if all keys have the level one. Any thread. */
static inline bool
write_level_may_exceed_one(const struct settings *s)
{
    return settings_write_levels(s)[0] != '\0' ||
           SETTINGS_LIVE(s->cluster.write_level) != WRITE_LEVEL_ONE;
}

MUST_CHECK err_t write_level_check(const char *rules, struct err_detail *d);
