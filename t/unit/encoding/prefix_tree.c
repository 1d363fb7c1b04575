/*
 * prefix_tree.c - tests which prefixes are found in the keys of real frameworks, and in noise.
 */
#include "encoding/prefix_tree.h"
#include "base/rng.h"
#include "encoding/prefix_report.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define FORMS 4

static struct rng rng;

static size_t
random_text(char *out, const char *alphabet, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        out[i] = alphabet[rng_below(&rng, strlen(alphabet))];
    }
    return len;
}

/* In a form, # is the key's number, ? a digit, * an MD5, ^ a UUID's group, & base64, $ a name. */
static struct slice
key_of(const char *form, unsigned number)
{
    static const char hex[] = "0123456789abcdef";
    static const char base64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    static char key[256];
    size_t len = 0;

    for (; *form != '\0'; form++) {
        if (*form == '#') {
            len += (size_t)snprintf(key + len, 16, "%u", number);
        } else if (*form == '*' || *form == '^') {
            len += random_text(key + len, hex, *form == '*' ? 32 : 4);
        } else if (*form == '&') {
            len += random_text(key + len, base64, 22);
        } else if (*form == '?') {
            len += random_text(key + len, "0123456789", 1);
        } else if (*form == '$') {
            len += random_text(key + len, "abcdefghijklmnopqrstuvwxyz", 6);
        } else {
            key[len++] = *form;
        }
    }
    return slice_of(key, len);
}

static void
count(struct prefix_tree *t, struct slice key)
{
    double *own = prefix_tree_of_key(t, key)->own;

    own[PREFIX_KEYS]++;
    own[PREFIX_ITEMS]++;
    own[PREFIX_MEMORY] += 100;
}

static int
text_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Returns the rows in the order of the alphabet, with blanks between them. */
static char *
rows_of(struct prefix_tree *t)
{
    static char row[PREFIX_TREE_SHOWN][KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];
    static char all[sizeof row];
    size_t rows = 0;
    size_t len = 0;

    cr_assert(prefix_tree_choose(t, PREFIX_TREE_TO_SHOW));
    for (unsigned i = 0; i < t->count; i++) {
        if (prefix_tree_is_row(&t->node[i])) {
            cr_assert(lt(sz, rows, PREFIX_TREE_SHOWN));
            key_prefix_print(slice_of(t->node[i].text, t->node[i].len), row[rows++]);
        }
    }
    qsort(row, rows, sizeof row[0], text_compare);
    all[0] = '\0';
    for (size_t i = 0; i < rows; i++) {
        len += (size_t)snprintf(all + len, sizeof all - len, "%s%s", i > 0 ? " " : "", row[i]);
    }
    return all;
}

static const struct {
    const char *reason, *form[FORMS], *rows;
} cases[] = {
    { "Django",
      { ":1:views.decorators.cache.cache_page..GET.*.*.en-us", ":1:template.cache.menu.*",
        ":1:django.contrib.sessions.cache*" },
      ":1:django.contrib.sessions. :1:template.cache.menu. "
      ":1:views.decorators.cache.cache_page..GET." },
    { "a namespace",
      { "app:cache:user:#", "app:cache:page:#" },
      "app:cache:page: app:cache:user:" },
    { "MediaWiki",
      { "wiki:pcache:idhash:#-0!canonical", "wiki:revision:#" },
      "wiki:pcache:idhash: wiki:revision:" },
    { "Rails", { "views/posts/#-2026#/*", "rack::attack:#:ip" }, "rack::attack: views/posts/" },
    { "PHP sessions", { "memc.sess.key.*", "img_#", "img_#_small.jpg" }, "img_ memc.sess.key." },
    { "no separator", { "user#", "k#", "a#" }, "a k user" },
    { "an id in the middle", { "user:#:profile:name", "frag:?:#" }, "frag: user:" },
    { "a name in the middle", { "user:$:profile" }, "user:" },
    { "two versions", { ":1:page:#", ":2:page:#" }, ":1:page: :2:page:" },
    { "a hash as namespace",
      { "3f2a9c0d1e4b/files/#", "3f2a9c0d1e4b/apps/#" },
      "3f2a9c0d1e4b/apps/ 3f2a9c0d1e4b/files/" },
    { "numbered fields", { "shop_1:#", "shop_2:#", "p3:#" }, "p3: shop_1: shop_2:" },
    { "hashes", { "*", "^^", "*:meta" }, "(other)" },
    { "UUIDs", { "^^-^-^-^-^^^", "token:^^-^-^-^-^^^" }, "(other) token:" },
    { "base64", { "&", "session:&" }, "(other) session:" },
    { "numbers", { "#", "#:name" }, "(other)" },
};

Test(prefix_tree, keys_of_frameworks_give_their_prefixes)
{
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (unsigned keys = 300; keys <= 30000; keys *= 10) {
            struct prefix_tree *t = prefix_tree_new(512);

            rng_init(&rng, keys);
            for (unsigned n = 0; n < keys; n++) {
                for (size_t f = 0; f < FORMS && cases[i].form[f]; f++) {
                    count(t, key_of(cases[i].form[f], n));
                }
            }
            const char *rows = rows_of(t);
            cr_expect(strcmp(rows, cases[i].rows) == 0, "%s, %u keys: %s", cases[i].reason, keys,
                      rows);
            free(t);
        }
    }
}

Test(prefix_tree, a_twentieth_among_noise_keeps_its_count_and_the_total_is_exact)
{
    struct prefix_tree *t = prefix_tree_new(512);
    double total = 0;

    rng_init(&rng, 1);
    for (unsigned n = 0; n < 40000; n++) {
        count(t, key_of(n % 20 == 19 ? "rare:#" : "$.$.$.$.#", n));
    }
    cr_expect(eq(str, rows_of(t), "(other) rare:"));
    for (unsigned i = 0; i < t->count; i++) {
        total += t->node[i].own[PREFIX_KEYS];
    }
    cr_expect(eq(dbl, total, 40000));
    cr_expect(ge(dbl, prefix_tree_of_key(t, SLICE("rare:1"))->own[PREFIX_KEYS], 1990));
    free(t);
}

Test(prefix_tree, many_prefixes_leave_the_heaviest_rows)
{
    struct prefix_tree *t = prefix_tree_new(512);
    char form[16];

    for (unsigned p = 0; p < 200; p++) {
        snprintf(form, sizeof form, "%c%c:#", 'g' + p / 20, 'g' + p % 20);
        for (unsigned n = 0; n < 10 + p; n++) {
            count(t, key_of(form, n));
        }
    }
    const char *rows = rows_of(t);
    cr_expect(strstr(rows, "pz:") && !strstr(rows, "gg:"), "%s", rows);
    free(t);
}

Test(prefix_tree, printed_prefixes_are_text_and_distinct)
{
    char text[KEY_PREFIX_TEXT_MAX(32)];

    key_prefix_print(SLICE("(\033[2J\n%\xff\xc2\x9b\xc3\xa4\0 \"(:"), text);
    cr_expect(eq(str, text, "%28%1B[2J%0A%25%FF%C2%9B\xc3\xa4%00 \"(:"));
    key_prefix_print(SLICE("\xe2\x80\xae\xe2\x82\xac"), text);
    cr_expect(eq(str, text, "%E2%80%AE\xe2\x82\xac"), "a change of direction, and a euro sign");
}

Test(prefix_tree, replies_of_two_nodes_add_up)
{
    static const char *const reply[] = {
        "STAT keys 10\r\nSTAT items 20\r\nSTAT 0:prefix img\r\nSTAT 0:keys 10\r\n"
        "STAT 0:items 20\r\nSTAT 0:memory_bytes 900\r\nSTAT 0:reads_per_second 30.0\r\n"
        "STAT 0:hits_per_second 3.0\r\nSTAT 0:read_samples 6\r\nSTAT 0:largest 70 img1 50 img2\r\n",
        "STAT keys 15\r\nSTAT items 25\r\nSTAT 0:prefix -\r\nSTAT 0:keys 5\r\nSTAT 0:items 5\r\n"
        "STAT 0:reads_per_second 9\r\nSTAT 0:read_samples 9\r\nSTAT 1:prefix img\r\n"
        "STAT 1:keys 10\r\nSTAT 1:keys_without_ttl 5\r\nSTAT 1:reads_per_second 10\r\n"
        "STAT 1:hits_per_second 7\r\nSTAT 1:read_samples 6\r\nSTAT 1:largest 60 img3\r\n",
    };
    struct prefix_report r = { .tree = NULL };

    cr_assert(prefix_report_add(&r, SLICE("STAT pid 1\r\n")) == ERR_CORRUPT);
    for (size_t i = 0; i < 2; i++) {
        cr_assert(prefix_report_add(&r, slice_of(reply[i], strlen(reply[i]))) == ERR_OK);
    }
    cr_assert(prefix_report_finish(&r));
    cr_assert(eq(uint, r.rows, 2));
    cr_expect(eq(uint, r.nodes, 2));
    cr_expect(eq(dbl, r.keys, 25));
    cr_expect(eq(dbl, r.row[0]->own[PREFIX_KEYS], 20));
    cr_expect(eq(dbl, prefix_report_hit_ratio(r.row[0]), 0.25));
    cr_expect(eq(dbl, prefix_report_no_ttl(r.row[0]), 0.25));
    cr_expect(slice_is(prefix_report_largest(&r, r.row[0], 1), "img3"));
    cr_expect(isnan(prefix_report_hit_ratio(r.row[1])), "nine samples are too few");
    prefix_report_fini(&r);
}
