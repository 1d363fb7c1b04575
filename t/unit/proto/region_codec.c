#include "proto/region_codec.h"
#include "proto/text.h"

#include <criterion/criterion.h>
#include <string.h>

static struct command
command_of(const struct buf *out)
{
    static struct command c;
    struct text_parser parser = { 0 };
    size_t used;

    cr_assert_eq(text_parse(&parser, slice_of(out->ptr, out->len), &c, &used), TEXT_CMD);
    return c;
}

Test(region_codec, server_reads_every_field_of_a_record)
{
    struct record r = { .key = SLICE("a key"),
                        .value = SLICE("v"),
                        .expires = INT64_C(1) << 33,
                        .client_flags = UINT32_MAX,
                        .touches = UINT16_MAX,
                        .version = 5,
                        .cas = UINT64_MAX,
                        .stale = true };
    struct buf out = { 0 };

    cr_assert(region_codec_write_command(&out, REGION_VERB_STORE, &r, 4));
    struct command c = command_of(&out);

    cr_expect(c.op == OP_REGION_STORE && slice_eq(c.key, r.key) && c.value_len == 1);
    cr_expect(c.exptime == r.expires && c.client_flags == UINT32_MAX && c.cas == UINT64_MAX);
    cr_expect(c.meta.new_cas == 5 && c.meta.vivify_ttl == UINT16_MAX && c.initial == 4);
    cr_expect(c.meta.recache_ttl == REGION_MARK_STALE && !c.key_binary);
    buf_free(&out);
}

Test(region_codec, prefix_of_any_length_is_a_key)
{
    static const size_t lengths[] = { 0, 1, KEY_MAX - 1, KEY_MAX };
    char prefix[KEY_MAX];

    memset(prefix, ' ', sizeof prefix);
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        struct record r = { .key = slice_of(prefix, lengths[i]) };
        struct buf out = { 0 };

        cr_assert(region_codec_write_command(&out, REGION_VERB_PREFIX, &r, 0));
        struct command c = command_of(&out);

        cr_assert_eq(c.op, OP_REGION);
        cr_expect(slice_eq(slice_from(c.key, !command_has_flag(&c, 'I')), r.key), "%zu", r.key.len);
        buf_free(&out);
    }
}

Test(region_codec, replies_are_told_apart_and_bounded)
{
    static const struct {
        const char *text;
        enum region_reply_kind kind;
    } rows[] = {
        { "HD\r\n", REGION_REPLY_DONE },
        { "HD\r", REGION_REPLY_MORE },
        { "EN\r\n", REGION_REPLY_ERROR }, /* a failed read is no absent key */
        { "NF\r\n", REGION_REPLY_ABSENT },
        { "EX\r\n", REGION_REPLY_OUTDATED },
        { "VA 1 5 0 0 0 0 0 later\r\n", REGION_REPLY_RECORD },
        { "VA 1 0 0 0 0 0 0\r\n", REGION_REPLY_MALFORMED },          /* no version */
        { "VA 4294967296 5 0 0 0 0 0\r\n", REGION_REPLY_MALFORMED }, /* too long */
        { "VA 1 5\r\n", REGION_REPLY_MALFORMED },
        { "RG us 1 2 3 4 5 6 7 8 9 1\r\n", REGION_REPLY_STATUS },
        { "RG us 1 2 3 9223372036854775808 5 6 7 8 9 1\r\n", REGION_REPLY_MALFORMED },
        { "HTTP/1.1 400\n", REGION_REPLY_MALFORMED },
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct slice in = slice_of(rows[i].text, strlen(rows[i].text));
        struct region_reply reply;

        cr_expect_eq(region_codec_read_reply(&in, &reply), rows[i].kind, "%s", rows[i].text);
    }
}

Test(region_codec, report_is_read_as_written_unless_it_is_cut)
{
    struct region_report r = { .gap = 1,
                               .checked[REGIONS_MAX - 1] = 2,
                               .is_closed = true,
                               .unsent = 128 },
                         read;
    char out[REGION_CODEC_REPORT];

    region_codec_write_report(&r, out);
    cr_expect(!region_codec_read_report(slice_of(out, sizeof out - 1), &read));
    cr_assert(region_codec_read_report(slice_of(out, sizeof out), &read));
    cr_expect(read.gap == 1 && read.checked[REGIONS_MAX - 1] == 2 && read.is_closed &&
              !read.is_quiet && read.unsent == 128);
}

Test(region_codec, report_of_the_last_release_has_an_empty_tail)
{
    struct region_report r = { .tail = { .dropped[1] = 5, .tag[1] = 6, .waiting.sole = 2 } };
    struct region_report read;
    char out[REGION_CODEC_REPORT + REGION_CODEC_TAIL];

    region_codec_write_report(&r, out);
    region_codec_write_tail(&r.tail, out + REGION_CODEC_REPORT);
    cr_assert(region_codec_read_report(slice_of(out, sizeof out), &read));
    cr_expect(read.tail.dropped[1] == 5 && read.tail.tag[1] == 6 && read.tail.waiting.sole == 2);
    cr_assert(region_codec_read_report(slice_of(out, REGION_CODEC_REPORT), &read));
    cr_expect(read.tail.dropped[1] == 0 && read.tail.tag[1] == 0 && read.tail.waiting.sole == 0);
    r.tail.dropped[REGIONS_MAX - 1] = UINT64_MAX;
    region_codec_write_tail(&r.tail, out + REGION_CODEC_REPORT);
    cr_expect(!region_codec_read_report(slice_of(out, sizeof out), &read));
}
