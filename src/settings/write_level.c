#include "settings/write_level.h"

#include <string.h>

/* Consumes the next rule.  False if it is invalid. */
static bool
rule_take(const char **rules, struct slice *ret_prefix, enum write_level *ret_level)
{
    static const char *const word[] = { "one", "all", "quorum" };
    size_t len = strcspn(*rules, ",");
    struct slice rule = slice_of(*rules, len);
    const char *sign = rule.ptr + len;

    while (sign > rule.ptr && *sign != '=') { /* the last "=": a prefix may contain others */
        sign--;
    }
    *rules += len + ((*rules)[len] == ',');
    for (int i = WRITE_LEVEL_ONE; sign > rule.ptr && i <= WRITE_LEVEL_QUORUM; i++) {
        if (slice_is(slice_from(rule, (size_t)(sign + 1 - rule.ptr)), word[i])) {
            *ret_prefix = slice_of(rule.ptr, (size_t)(sign - rule.ptr));
            *ret_level = (enum write_level)i;
            return true;
        }
    }
    return false;
}

/* Returns the length of the longest matching prefix.  Sets *best only if there is one. */
static inline size_t
rule_find(const char *rules, struct slice key, enum write_level *best)
{
    enum write_level level;
    struct slice prefix;
    size_t longest = 0;

    while (__builtin_expect(*rules != '\0', 0)) {
        if (rule_take(&rules, &prefix, &level) && prefix.len > longest && prefix.len <= key.len &&
            memcmp(prefix.ptr, key.ptr, prefix.len) == 0) {
            longest = prefix.len;
            *best = level;
        }
    }
    return longest;
}

enum write_level
write_level_of(const char *rules, struct slice key, enum write_level otherwise)
{
    (void)rule_find(rules, key, &otherwise);
    return otherwise;
}

size_t
write_level_prefix_len(const char *rules, struct slice key)
{
    enum write_level level;

    return rule_find(rules, key, &level);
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

        if (!rule_take(&rules, &prefix, &level)) {
            return err_set(d, ERR_INVALID, "write_levels: \"%.*s\" is not PREFIX=one|all|quorum",
                           (int)strcspn(rule, ","), rule);
        }
    }
    return ERR_OK;
}
