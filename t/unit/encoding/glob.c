#include "encoding/glob.h"

#include <criterion/criterion.h>

static bool
matches(const char *pattern, const char *text)
{
    size_t work = 0;

    return glob_match(slice_of(pattern, strlen(pattern)), slice_of(text, strlen(text)), &work);
}

Test(glob, patterns_match_as_in_redis)
{
    static const struct {
        const char *pattern, *text;
        bool matches;
        const char *why;
    } rows[] = {
        { "*", "any", true, "a star" },
        { "", "a", false, "an empty pattern" },
        { "a*", "a", true, "a star may be empty" },
        { "a", "ab", false, "the whole text counts" },
        { "*ab", "aab", true, "the star is retried" },
        { "a*b*c", "abxbc", true, "two stars" },
        { "a*b*c", "abxcb", false, "the end must match" },
        { "h?llo", "hllo", false, "a question mark takes a byte" },
        { "h[ae]llo", "hallo", true, "a set" },
        { "h[^e]llo", "hello", false, "a negated set" },
        { "[c-a]", "b", true, "a reversed range" },
        { "[a-\xff]", "\xfe", true, "bytes are unsigned" },
        { "[\\]]", "]", true, "an escape in a set" },
        { "[ab", "b", true, "an open set" },
        { "[]", "]", false, "an empty set" },
        { "\\*", "a", false, "an escaped star" },
        { "a\\", "a\\", true, "a backslash at the end" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect_eq(matches(rows[i].pattern, rows[i].text), rows[i].matches, "%s", rows[i].why);
    }
}

Test(glob, many_stars_take_no_more_than_the_product_of_the_lengths)
{
    char pattern[200], text[250];
    size_t work = 0;

    memset(text, 'a', sizeof text);
    for (size_t i = 0; i < sizeof pattern; i++) {
        pattern[i] = i % 2 == 0 ? '*' : 'a';
    }
    pattern[sizeof pattern - 1] = 'b';
    cr_expect(!glob_match(slice_of(pattern, sizeof pattern), slice_of(text, sizeof text), &work));
    cr_expect(work > 0 && work <= sizeof pattern * sizeof text);
}
