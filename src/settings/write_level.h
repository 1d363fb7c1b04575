/*
 * write_level.h - selects the write consistency level of a key: how many nodes must have a write
 * before the reply.  It is that of the key's pool, or else write_level.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "settings/settings.h"
#include "types/pools.h"
#include <string.h>

/* Returns the level of the key's pool, or otherwise if that has none. */
enum write_level write_level_of(const struct pools *p, struct slice key,
                                enum write_level otherwise);
/* The same by the settings of a node. Any thread. */
static inline enum write_level
write_level_of_key(const struct settings *s, struct slice key)
{
    enum write_level otherwise = (enum write_level)SETTINGS_LIVE(s->cluster.write_level);
    const struct pools *p = settings_pools(s);

    return p == NULL || p->levels == 0 ? otherwise : write_level_of(p, key, otherwise);
}

/* Returns bit 1 << level for each level that a key may have on a node. Any thread. */
static inline unsigned
write_level_set(const struct settings *s)
{
    const struct pools *p = settings_pools(s);

    return 1u << SETTINGS_LIVE(s->cluster.write_level) | (p != NULL ? p->levels : 0);
}

/* True if any key has the level quorum by these texts; pools is normalized, or NULL. */
static inline bool
write_level_any_is_quorum(const char *rules, const char *pools, enum write_level otherwise)
{
    return otherwise == WRITE_LEVEL_QUORUM || (rules[0] != '\0' && strstr(rules, "=quorum")) ||
           (pools != NULL && strstr(pools, " level=quorum"));
}

/* The same by any settings. Any thread. */
static inline bool
write_level_uses_quorum(const struct settings *s)
{
    if (SETTINGS_LIVE(s->new_levels) == NULL) {
        return write_level_any_is_quorum(s->cluster.write_levels, s->pools_text,
                                         (enum write_level)s->cluster.write_level);
    }
    return write_level_set(s) >> WRITE_LEVEL_QUORUM & 1;
}

static inline bool
write_level_uses_one(const struct settings *s)
{
    return write_level_set(s) >> WRITE_LEVEL_ONE & 1;
}

static inline bool
write_level_may_exceed_one(const struct settings *s)
{
    return write_level_set(s) != 1u << WRITE_LEVEL_ONE;
}

bool write_level_parse(struct slice word, enum write_level *ret);
/* Consumes the next rule of "PREFIX=LEVEL,...". Returns false if it is invalid. */
bool write_level_take_rule(const char **rules, struct slice *ret_prefix,
                           enum write_level *ret_level);
MUST_CHECK err_t write_level_check(const char *rules, struct err_detail *d);
