/*
 * pools_file.c - tests the parser of pools, and their normalized text.
 */
#include "settings/pools_file.h"
#include "base/buf.h"

#include <criterion/criterion.h>

static struct err_detail why;

/* Returns the normalized text, or NULL. */
static const char *
normal(const char *text, const char *rules)
{
    struct pools_file f = { .text = slice_of(text, strlen(text)), .write_levels = rules };

    why.text[0] = '\0';
    return pools_file_normalize(&f, &text, &why) ? NULL : text;
}

static struct pools *
table(const char *text, const char *rules, const struct pools *previous)
{
    struct pools_file f = { .text = slice_of(text, strlen(text)),
                            .write_levels = rules,
                            .previous = previous };
    struct pools *p = pools_file_parse(&f);

    cr_assert(p != NULL && f.errors == 0, "%s", f.first.text);
    return p;
}

#define NAME_OF(p, key) (p)->pool[pools_id_of(p, SLICE(key))].name

Test(pools_file, files_with_one_meaning_have_one_text)
{
    static const char want[] = "a prefix=%00#%25 prefix=x: level=all reserve=2.5% users=u,v\n"
                               "b prefix=y max=1g near=1500ms readers=u\n";
    static const char *const same[] = {
        "\xef\xbb\xbf# pools\r\nb\tprefix=y max=1024MB near=1500000us readers=u # why\r\n\r\n"
        "  a prefix=%78: prefix=%00#%25 users=v users=u readers=u reserve=2.50% level=all",
        "a\xc2\xa0prefix=%00%23%25 \xc2\xa0prefix=x: level=all reserve=2.5% users=u,v, \r"
        "b prefix=y max=1Gi near=1500ms readers=u\r",
    };

    cr_assert_str_eq(normal(want, NULL), want);
    for (size_t i = 0; i < sizeof same / sizeof *same; i++) {
        cr_expect(normal(same[i], "z=all") == normal(want, NULL), "%zu: %s", i, why.text);
    }
    cr_expect(normal("# none\n", NULL) == NULL && why.text[0] == '\0');
}

/* Notes in files and from other nodes carry the digest. */
Test(pools_file, digest_tells_which_keys_are_at_level_one)
{
    static const struct {
        const char *text, *rules;
        enum { NONE, SAME, OTHER } digest;
    } row[] = {
        { "a prefix=s level=all", NULL, SAME },
        { "renamed prefix=s level=quorum reserve=5%", NULL, SAME },
        { "", "s=all", SAME },
        { "a prefix=t level=all", NULL, OTHER },
        { "a prefix=s level=all\nb prefix=s1 level=one", NULL, OTHER },
        { "a prefix=s reserve=5%", NULL, NONE },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct pools *p = table(row[i].text, row[i].rules, NULL);

        cr_expect_eq(p->digest == 0         ? NONE
                     : p->digest == 7644754 ? SAME
                                            : OTHER,
                     row[i].digest, "%s: %u", row[i].text, p->digest);
        cr_expect_eq(pools_digest_at_one(p, SLICE("page")), p->digest);
        pools_free(p);
    }
}

Test(pools_file, each_error_names_its_line_and_cause)
{
    static const char *const row[][2] = {
        { "a prefix=a resreve=1%", "line 1: unknown option \"resreve\"; did you mean reserve?" },
        { "a prefix=a \x1b[1m=1", "unknown option \"?[1m\"; expected" },
        { "a prefix = a", "without blanks" },
        { "a prefix=", "OPTION=VALUE" },
        { "a level=all", "has no prefix" },
        { "prefix=a", "name first" },
        { "a prefix=a\n\nb prefix=%61", "line 3: prefix \"%61\" is already in pool a (line 1)" },
        { "a prefix=a\na prefix=b", "line 2: pool a is already defined on line 1" },
        { "a prefix=a reserve=50%\nb prefix=b reserve=40.1%", "line 2: the reserves add up" },
        { "a prefix=a reserve=20", "expected a share" },
        { "a prefix=a max=101%", "expected a share" },
        { "a prefix=a max=1,5%", "expected a share" },
        { "a prefix=a max=1% max=2%", "given twice" },
        { "a prefix=a reserve=2g max=1g", "greater than max" },
        { "a prefix=a near=1s level=quorum", "cannot have near" },
        { "a prefix=a near=2h", "1ms to 1h" },
        { "a prefix=a refill=300ms level=quorum", "cannot have refill" },
        { "a prefix=a refill=1s", "a client's timeout" },
        { "a prefix=a refill=0ms", "1ms to 800ms" },
        { "a prefix=a level=two", "one, all or quorum" },
        { "a prefix=a*", "no wildcards" },
        { "a prefix=\"a\"", "no quotes" },
        { "a prefix=a,b", "repeat the option" },
        { "a prefix=100%", "%25" },
        { "a prefix=caf\xe9", "as %E9" },
        { "a prefix=a users=u,,v", "1 to 250 bytes" },
        { "default prefix=a", "takes no prefix" },
        { "write_levels.all prefix=a", "reserved" },
        { "\na prefix=lock:", "line 2: prefix \"lock:\" is in write_levels too" },
        { "a prefix=lo users=u", "would take \"lock:\" out of pool a" },
        { "\xff\xfe#", "UTF-16" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(normal(row[i][0], "lock:=all") == NULL && strstr(why.text, row[i][1]), "%s: %s",
                  row[i][0], why.text);
    }
    cr_expect(normal("bob:secret", NULL) == NULL && strstr(why.text, "secret") == NULL);
}

Test(pools_file, longest_prefix_of_file_and_write_levels_wins)
{
    struct pools *p = table("a prefix=a: level=all\nb prefix=a:b:", "a:=all,a:b:c=quorum", NULL);

    cr_expect_str_eq(NAME_OF(p, "a:b"), "a");
    cr_expect_str_eq(NAME_OF(p, "a:b:"), "b");
    cr_expect_str_eq(NAME_OF(p, "a:b:cd"), "write_levels.quorum");
    cr_expect_str_eq(NAME_OF(p, "a"), "default");
    pools_free(p);
}

static const char *
most(struct buf *text, unsigned first, const char *more)
{
    text->len = 0;
    for (unsigned i = first; i < first + POOLS_MAX; i++) {
        cr_assert(buf_printf(text, "p%u prefix=a%u: prefix=b%u: prefix=c%u: prefix=d%u: users=%u\n",
                             i, i, i, i, i, i));
    }
    text->len--;
    cr_assert(buf_add(text, more, strlen(more) + 1));
    return text->ptr;
}

Test(pools_file, limits_are_reached_and_not_exceeded)
{
    struct buf text = { 0 };

    cr_expect(normal(most(&text, 0, "\ndefault max=1%"), NULL), "%s", why.text);
    cr_expect(!normal(most(&text, 0, "\nq prefix=q"), NULL) && strstr(why.text, "256 pools"));
    cr_expect(!normal(most(&text, 0, " prefix=q"), NULL) && strstr(why.text, "1024 prefixes"));
    cr_expect(!normal(most(&text, 0, " users=q"), NULL) && strstr(why.text, "256 users"));
    buf_free(&text);
}

Test(pools_file, names_keep_their_ids_even_if_all_ids_are_in_use)
{
    struct buf text = { 0 };
    struct pools *p = table(most(&text, 100, ""), "x=one,y=all,z=quorum", NULL);
    struct pools *q = table(most(&text, 0, ""), "z=quorum,y=all,x=one", p);

    cr_expect(pools_id_of(p, SLICE("a100:")) == pools_id_of(q, SLICE("a100:")));
    cr_expect(pools_id_of(p, SLICE("z")) == pools_id_of(q, SLICE("z")));
    cr_expect_str_eq(NAME_OF(q, "a0:"), "p0");
    pools_free(p);
    pools_free(q);
    buf_free(&text);
}
