#include "settings/write_level.h"
#include "settings/pools_file.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static enum write_level
level_of(const char *rules, struct slice key, enum write_level otherwise)
{
    struct pools *p = pools_file_parse(&(struct pools_file){ .write_levels = rules });
    enum write_level level = write_level_of(p, key, otherwise);

    pools_free(p);
    return level;
}

/* Sessions may have to be on all nodes while thumbnails need not: the key says which. */
Test(write_level, the_longest_prefix_of_the_key_counts)
{
    static const struct {
        const char      *rules, *key;
        enum write_level want;
        const char      *why;
    } row[] = {
        { "", "session:1", WRITE_LEVEL_ONE, "no rule: the setting" },
        { "session:=all", "session:1", WRITE_LEVEL_ALL, "its prefix" },
        { "session:=all", "session:", WRITE_LEVEL_ALL, "the key may be the prefix" },
        { "session:=all", "session", WRITE_LEVEL_ONE, "but not shorter" },
        { "session:=all", "Session:1", WRITE_LEVEL_ONE, "letters differ" },
        { "s=all,session:=quorum", "session:1", WRITE_LEVEL_QUORUM, "the longer one is behind" },
        { "session:=quorum,s=all", "session:1", WRITE_LEVEL_QUORUM, "or in front" },
        { "s=all,session:=quorum", "sun", WRITE_LEVEL_ALL, "where only the shorter one fits" },
        { "a=all,a=quorum", "a", WRITE_LEVEL_ALL, "of two equal ones the first" },
        { "a=b=all", "a=b1", WRITE_LEVEL_ALL, "a prefix may have a sign of equality" },
        { "a=b=all", "a1", WRITE_LEVEL_ONE, "and is not what stands before it" },
        { "x=all,session:=one", "session:1", WRITE_LEVEL_ONE, "the weakest may be said, too" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct slice key = slice_of(row[i].key, strlen(row[i].key));

        cr_expect(eq(int, level_of(row[i].rules, key, WRITE_LEVEL_ONE), row[i].want), "%s",
                  row[i].why);
        cr_expect(eq(int, write_level_check(row[i].rules, NULL), ERR_OK), "%s", row[i].rules);
    }
    cr_expect(eq(int, level_of("a=one", SLICE("b"), WRITE_LEVEL_QUORUM), WRITE_LEVEL_QUORUM));
}

/* A rule with a slip in it would leave writes less safe than was asked for: it is named. */
Test(write_level, invalid_rule_is_refused)
{
    static const struct {
        const char *rules, *names, *why;
    } row[] = {
        { "session:", "\"session:\"", "no level" },
        { "session:=", "\"session:=\"", "an empty one" },
        { "session:=two", "\"session:=two\"", "an unknown one" },
        { "session:=ALL", "\"session:=ALL\"", "in capitals" },
        { "session:=all ", "\"session:=all \"", "with a blank behind it" },
        { "=all", "\"=all\"", "no prefix: that is write_level" },
        { "a=all,b", "\"b\"", "the second one" },
        { "a=all,,b=all", "\"\"", "one that is empty" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct err_detail d = { "" };

        cr_expect(eq(int, write_level_check(row[i].rules, &d), ERR_INVALID), "%s", row[i].why);
        cr_expect(ne(ptr, (void *)strstr(d.text, row[i].names), NULL), "%s: %s", row[i].why,
                  d.text);
        cr_expect(eq(int, level_of(row[i].rules, SLICE("session:"), WRITE_LEVEL_ONE),
                     WRITE_LEVEL_ONE));
    }
}
