#include "node/stats/stats_prefix.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

static char *
printed(struct stats_prefix *p, struct buf *b)
{
    b->len = 0;
    cr_assert(stats_prefix_print(p, NULL, b));
    cr_assert(buf_add(b, "", 1));
    return b->ptr;
}

Test(stats_prefix, prefix_ends_at_the_delimiter)
{
    struct stats_prefix *p = stats_prefix_new();
    struct buf b = { 0 };

    stats_prefix_count(p, SLICE("user:1"), ':', STATS_PREFIX_GET);
    stats_prefix_count(p, SLICE("user:2:x"), ':', STATS_PREFIX_HIT);
    stats_prefix_count(p, SLICE("user"), ':', STATS_PREFIX_HIT);
    stats_prefix_count(p, SLICE("page/1"), '/', STATS_PREFIX_SET);
    stats_prefix_count(p, SLICE(":1"), ':', STATS_PREFIX_DELETE);
    stats_prefix_count(p, (struct slice){ 0 }, ':', STATS_PREFIX_DELETE);
    cr_expect(eq(str, printed(p, &b), "PREFIX user get 2 hit 1 set 0 del 0\r\n"
                                      "PREFIX page get 0 hit 0 set 1 del 0\r\n"
                                      "PREFIX  get 0 hit 0 set 0 del 1\r\n"));
    stats_prefix_clear(p);
    cr_expect(eq(str, printed(p, &b), ""));
    stats_prefix_count(p, SLICE("user:1"), ':', STATS_PREFIX_GET);
    cr_expect(eq(str, printed(p, &b), "PREFIX user get 1 hit 0 set 0 del 0\r\n"));
    buf_free(&b);
    stats_prefix_free(p);
}

/* Clients choose the keys: they must not be able to fill the memory. */
Test(stats_prefix, at_most_65536_prefixes_are_tracked)
{
    struct stats_prefix *p = stats_prefix_new();
    struct buf b = { 0 };
    unsigned lines = 0;
    char key[32];

    for (unsigned i = 0; i < STATS_PREFIX_MAX + 100; i++) {
        int n = snprintf(key, sizeof key, "p%u:x", i);

        stats_prefix_count(p, slice_of(key, (size_t)n), ':', STATS_PREFIX_SET);
    }
    stats_prefix_count(p, SLICE("p5:y"), ':', STATS_PREFIX_SET);
    for (const char *at = printed(p, &b); *at; at++) {
        lines += *at == '\n';
    }
    cr_expect(eq(uint, lines, STATS_PREFIX_MAX));
    cr_expect(strstr(b.ptr, "PREFIX p5 get 0 hit 0 set 2 del 0\r\n") != NULL, "old ones go on");
    cr_expect(strstr(b.ptr, "PREFIX p65536 ") == NULL);
    buf_free(&b);
    stats_prefix_free(p);
}
