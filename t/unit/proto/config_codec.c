/*
 * config_codec.c - tests the encoding of a cluster's settings.
 */
#include "proto/config_codec.h"

#include <criterion/criterion.h>

static struct cluster_config config = { { { 3, 1, 2, 0, 1u << 21 } }, "lock:=quorum", NULL }, got;
static char bytes[2 * sizeof config];
static struct slice after;

static size_t
encode(void)
{
    config.values.of[CLUSTER_SET_WRITE_LEVELS] = cluster_config_text_digest(config.write_levels);
    return (size_t)(config_codec_write(bytes, &config) - bytes);
}

static bool
decodes(size_t len)
{
    struct input in = { .rest = slice_of(bytes, len) };

    config_codec_read(&in, after, &got);
    return !in.bad;
}

Test(config_codec, longest_text_returns_whole_and_no_part_of_it_does)
{
    memset(config.write_levels, 'x', CLUSTER_CONFIG_TEXT_MAX);
    size_t len = encode();

    cr_expect(decodes(len) && cluster_config_diff(&got.values, &config.values) == 0 &&
              strcmp(got.write_levels, config.write_levels) == 0);
    while (len-- > 0) {
        cr_assert(!decodes(len));
    }
}

Test(config_codec, bad_values_are_refused)
{
    static const struct {
        size_t at;
        char byte;
        const char *why;
    } row[] = {
        { 0, 0, "no replica" },
        { 0, 9, "too many" },
        { 1, 3, "unknown placement" },
        { 2, 3, "unknown level" },
        { 9, 0, "items of no size" },
        { 10, 0x40, "above 1g" },
        { 12, 4, "the text is too long" },
        { 13, 'b', "another digest" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_assert(decodes(encode()));
        bytes[row[i].at] = row[i].byte;
        cr_expect(!decodes(sizeof bytes), "%s", row[i].why);
    }
    config.write_levels[1] = '\n';
    cr_expect(!decodes(encode()), "it would break a line of stats");
}

Test(config_codec, pools_return_whole_or_not_at_all)
{
    static char text[CLUSTER_CONFIG_PART + 100], parts[sizeof text + 6];

    config.pools = memset(text, 'x', sizeof text - 1);
    config.values.of[CLUSTER_SET_POOLS] =
        cluster_config_pools_digest(cluster_config_pools(&config));
    after = slice_of(
        parts, (size_t)(config_codec_write_text(parts, cluster_config_pools(&config)) - parts));
    cr_assert(decodes(encode()) && strcmp(got.pools, text) == 0);
    parts[9] = 'y';
    cr_expect(!decodes(encode()), "another digest");
    parts[9] = 'x';
    for (int i = 0; i < 110; i++) {
        after.len--;
        cr_assert(!decodes(encode()));
    }
}

Test(config_codec, rights_return_whole_and_no_part_of_them_does)
{
    static char names[2 * CLUSTER_CONFIG_PART + 2], body[32], parts[3 * CLUSTER_CONFIG_PART];
    struct rights_news sent = { memset(names, 'n', sizeof names - 1),
                                2,
                                { { 0, "a" }, { 0, "bc" } } };
    struct rights_news read;
    size_t len = (size_t)(config_codec_write_rights(body, &sent) - body);
    char *end = parts;

    for (unsigned i = 0; i <= sent.count; i++) {
        end = config_codec_write_text(end, rights_news_text(&sent, i));
    }
    for (size_t cut = 0; cut < 12; cut++) {
        struct input in = { .rest = slice_of(body, len) };

        config_codec_read_rights(&in, slice_of(parts, (size_t)(end - parts) - cut), &read);
        cr_assert_eq(in.bad, cut > 0, "without %zu bytes", cut);
        cr_assert(cut > 0 || (read.count == 2 && strcmp(read.names, names) == 0 &&
                              strcmp(read.asked[1].text, "bc") == 0 &&
                              read.asked[0].digest == cluster_config_pools_digest(SLICE("a"))));
    }
}
