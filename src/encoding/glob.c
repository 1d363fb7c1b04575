#include "encoding/glob.h"

/* Consumes a set after its "[". As in Redis, the end of the pattern closes it too. */
static bool
set_take(struct slice pattern, size_t *at, unsigned char byte)
{
    const unsigned char *p = (const unsigned char *)pattern.ptr;
    bool is_negated = *at < pattern.len && p[*at] == '^', is_member = false;
    size_t i = *at + is_negated;

    for (; i < pattern.len && p[i] != ']'; i++) {
        if (p[i] == '\\' && i + 1 < pattern.len) {
            is_member |= p[++i] == byte;
        } else if (i + 2 < pattern.len && p[i + 1] == '-') {
            is_member |= (byte >= p[i] && byte <= p[i + 2]) || (byte >= p[i + 2] && byte <= p[i]);
            i += 2;
        } else {
            is_member |= p[i] == byte;
        }
    }
    *at = i < pattern.len ? i + 1 : i;
    return is_member != is_negated;
}

/* Consumes the part of the pattern that stands for one byte. Returns true if the byte matches. */
static bool
element_take(struct slice pattern, size_t *at, char byte)
{
    char first = pattern.ptr[(*at)++];

    if (first == '[') {
        return set_take(pattern, at, (unsigned char)byte);
    }
    if (first == '\\' && *at < pattern.len) {
        return pattern.ptr[(*at)++] == byte;
    }
    return first == '?' || first == byte;
}

bool
glob_match(struct slice pattern, struct slice text, size_t *work)
{
    size_t at = 0, taken = 0;
    size_t star_at = 0, star_taken = 0; /* where to retry; star_at is 0 before the first "*" */

    while (taken < text.len) {
        size_t before = at;

        if (at < pattern.len && pattern.ptr[at] == '*') {
            star_at = ++at;
            star_taken = taken;
            ++*work;
            if (at == pattern.len) {
                return true;
            }
            continue;
        }
        bool matches = at < pattern.len && element_take(pattern, &at, text.ptr[taken]);

        *work += at - before;
        if (!matches && star_at == 0) {
            return false;
        }
        at = matches ? at : star_at;
        taken = matches ? taken + 1 : ++star_taken;
    }
    for (; at < pattern.len && pattern.ptr[at] == '*'; at++) {
        ++*work;
    }
    return at == pattern.len;
}
