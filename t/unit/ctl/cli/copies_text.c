/*
 * copies_text.c - tests the phrases on copies and surviving hits.
 */
#include "ctl/cli/copies_text.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct slice
slice_of_text(const char *text)
{
    return slice_of(text, strlen(text));
}

Test(copies_text, each_key_is_claimed_only_if_no_node_has_been_full)
{
    static const struct {
        const char *why, *partial_copies;
        uint64_t replicas, nodes;
        const char *want;
    } rows[] = {
        { "the data fits", "no", 2, 3, "each key on 2" },
        { "a node has been full", "yes", 2, 3, "hot keys on 2" },
        { "few keys have a third copy", "yes", 3, 3, "hot keys on 2 to 3" },
        { "a member is older", "-", 2, 3, "keys on up to 2" },
        { "the server is older", "", 2, 3, "keys on up to 2" },
        { "fewer nodes than replicas", "no", 3, 2, "each key on 2" },
        { "a single copy cannot be partial", "yes", 1, 3, "each key on 1" },
        { "nor can a single node's", "-", 2, 1, "each key on 1" },
    };
    char out[COPIES_TEXT_MAX];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        copies_text_keys(copies_text_parse(slice_of_text(rows[i].partial_copies)), rows[i].replicas,
                         rows[i].nodes, out);
        cr_expect(strcmp(out, rows[i].want) == 0, "%s: %s", rows[i].why, out);
    }
}

Test(copies_text, only_a_share_of_one_is_100_percent)
{
    static const struct {
        const char *why, *share, *want;
    } rows[] = {
        { "all", "1.0000", "100 % " },       { "nearly all", "0.9999", "99 % " },
        { "rounded up", "0.9260", "93 % " }, { "rounded down", "0.9340", "93 % " },
        { "none", "0.0000", "0 % " },
    };
    char out[COPIES_TEXT_MAX];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_assert(copies_text_survival(slice_of_text(rows[i].share), out), "%s", rows[i].why);
        cr_expect(strncmp(out, rows[i].want, strlen(rows[i].want)) == 0, "%s: %s", rows[i].why,
                  out);
    }
}

Test(copies_text, value_that_is_no_share_is_unknown)
{
    static const char *const rows[] = { "-",   "",    "1.5",  "-0.1",
                                        "nan", "inf", "0.5x", "0.50000000000000000000" };
    char out[COPIES_TEXT_MAX];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect(not(copies_text_survival(slice_of_text(rows[i]), out)), "%s", rows[i]);
    }
}
