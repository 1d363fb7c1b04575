#include "settings/region_list.h"
#include "settings/pools_file.h"

#include <criterion/criterion.h>
#include <string.h>

Test(region_list, regions_that_list_each_other_have_one_digest)
{
    struct region_list eu, us, other;

    cr_assert(!region_list_parse("eu", "us=b:1, ap=notls:[::1]:2", &eu, NULL));
    cr_assert(!region_list_parse("us", "ap=c,eu=a", &us, NULL));
    cr_assert(!region_list_parse("us", "eu=a", &other, NULL));
    cr_expect(eu.count == 3 && eu.digest == us.digest && eu.digest != other.digest);
    cr_expect_str_eq(eu.entry[1].address, "notls:[::1]:2");
}

Test(region_list, bad_list_names_its_cause)
{
    static const char *const rows[][3] = {
        { "", "us=a", "needs the setting region" },
        { "e u", "", "region: expected" },
        { "eu", "us", "expected NAME=HOST:PORT" },
        { "eu", "us=a ap=b", "expected NAME=HOST:PORT" },
        { "eu", "us=/run/socket", "expected NAME=HOST:PORT" },
        { "eu", "-=a", "expected NAME=HOST:PORT" }, /* a status has that for no name */
        { "eu", "eu=a", "list only the other" },
        { "eu", "us=a,us=b", "two regions have the name us" },
        { "eu", "1=a,2=a,3=a,4=a,5=a,6=a,7=a,8=a", "more than 8" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct err_detail d = { "" };
        struct region_list list;

        cr_expect(region_list_parse(rows[i][0], rows[i][1], &list, &d) && list.count == 0);
        cr_expect(strstr(d.text, rows[i][2]), "%s: %s", rows[i][1], d.text);
    }
}

Test(region_list, pool_that_cannot_travel_names_its_cause)
{
    static const char *const rows[][3] = {
        { "l prefix=l level=quorum regions=writes", "", "the same lock" },
        { "s prefix=s regions=all", "", "writes or deletes" },
        { "s prefix=s regions=writes lag=1s", "", "lag goes with" },
        { "default regions=deletes lag=6m", "", "1ms to 5m" },
        { "s prefix=s regions=writes users=region", "", "login of the other regions" },
        { "default regions=deletes", "a=all", "would take" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct pools_file f = { .text = slice_of(rows[i][0], strlen(rows[i][0])),
                                .write_levels = rows[i][1] };

        pools_free(pools_file_parse(&f));
        cr_expect(f.errors == 1 && strstr(f.first.text, rows[i][2]), "%s", f.first.text);
    }
}

static uint64_t
digest_of(const char *text)
{
    struct pools *p =
        pools_file_parse(&(struct pools_file){ .text = slice_of(text, strlen(text)) });
    uint64_t digest = p->regions_digest;

    pools_free(p);
    return digest;
}

Test(region_list, only_pools_that_decide_what_travels_have_to_be_equal)
{
    uint64_t digest = digest_of("s prefix=s regions=deletes");

    cr_expect_eq(digest, digest_of("t prefix=s regions=deletes lag=10s max=5%\nl prefix=l"));
    cr_expect_neq(digest, digest_of("s prefix=s regions=deletes lag=9s"));
    cr_expect_neq(digest, digest_of("s prefix=s regions=writes"));
    cr_expect_neq(digest, digest_of("s prefix=s regions=deletes\nl prefix=s:l"));
    cr_expect_eq(digest_of("l prefix=l"), 0);
}
