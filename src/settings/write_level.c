#include "settings/write_level.h"

#include <string.h>

bool
write_level_parse(struct slice word, enum write_level *ret)
{
    for (enum write_level level = WRITE_LEVEL_ONE; level <= WRITE_LEVEL_QUORUM; level++) {
        if (slice_is(word, pools_level_name(level))) {
            *ret = level;
            return true;
        }
    }
    return false;
}

bool
write_level_take_rule(const char **rules, struct slice *ret_prefix, enum write_level *ret_level)
{
    size_t len = strcspn(*rules, ",");
    struct slice rule = slice_of(*rules, len);
    const char *sign = rule.ptr + len;

    while (sign > rule.ptr && *sign != '=') { /* the last "=": a prefix may contain others */
        sign--;
    }
    *rules += len + ((*rules)[len] == ',');
    *ret_prefix = slice_of(rule.ptr, (size_t)(sign - rule.ptr));
    return sign > rule.ptr && write_level_parse(slice_from(rule, ret_prefix->len + 1), ret_level);
}

enum write_level
write_level_of(const struct pools *p, struct slice key, enum write_level otherwise)
{
    const struct pool *pool = &p->pool[pools_id_of(p, key)];

    return pool->has_level ? pool->level : otherwise;
}

err_t
write_level_check(const char *rules, struct err_detail *d)
{
    if (strpbrk(rules, "\r\n")) {
        return err_set(d, ERR_INVALID, "write_levels: a prefix must not contain a line break");
    }
    while (*rules != '\0') {
        const char *rule = rules;
        enum write_level level;
        struct slice prefix;

        if (!write_level_take_rule(&rules, &prefix, &level)) {
            return err_set(d, ERR_INVALID, "write_levels: \"%.*s\" is not PREFIX=one|all|quorum",
                           (int)strcspn(rule, ","), rule);
        }
    }
    return ERR_OK;
}
