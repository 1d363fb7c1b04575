#include "base/json.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <math.h>

static bool
is_written(struct buf *out, const char *want)
{
    bool same = slice_is(slice_of(out->ptr, out->len), want);

    if (!same) {
        cr_log_error("got %.*s", (int)out->len, out->ptr);
    }
    buf_free(out);
    return same;
}

Test(json, commas_stand_between_values_only)
{
    struct buf out = { 0 };
    struct json j = json_to(&out);

    json_open(&j, NULL, '{');
    json_open(&j, "a", '[');
    json_put_int(&j, NULL, -1);
    json_put_bool(&j, NULL, true);
    json_put_null(&j, NULL);
    json_open(&j, NULL, '{');
    json_close(&j, '}');
    json_close(&j, ']');
    json_name(&j, SLICE("b"));
    json_put_raw(&j, NULL, SLICE("1.50"));
    json_close(&j, '}');
    cr_expect(not(j.failed));
    cr_expect(is_written(&out, "{\"a\":[-1,true,null,{}],\"b\":1.50}"));
}

Test(json, values_get_lines_down_to_the_line_depth)
{
    struct buf out = { 0 };
    struct json j = { .out = &out, .line_depth = 1 };

    json_open(&j, NULL, '{');
    json_open(&j, "a", '[');
    json_put_real(&j, NULL, 1.5, 2);
    json_put_real(&j, NULL, 1234567.0, JSON_SIX_DIGITS);
    json_put_real(&j, NULL, (double)INFINITY, 2);
    json_close(&j, ']');
    json_put_text(&j, "b", "\xff");
    json_close(&j, '}');
    cr_expect(is_written(&out, "{\n  \"a\": [1.50, 1.23457e+06, null],\n"
                               "  \"b\": \"(not text)\"\n}"));
}

Test(json, special_characters_are_escaped)
{
    struct buf out = { 0 };
    struct json j = json_to(&out);

    json_put_string(&j, NULL, slice_of("\"\\\n\r\t\0\x1f\x7f/\xc3\xa9", 11));
    cr_expect(is_written(&out, "\"\\\"\\\\\\n\\r\\t\\u0000\\u001f\\u007f/\xc3\xa9\""));
}

Test(json, only_valid_utf8_is_text)
{
    static const char *const good[] = { "",
                                        "a",
                                        "\xc2\x80",
                                        "\xe0\xa0\x80",
                                        "\xed\x9f\xbf",
                                        "\xee\x80\x80",
                                        "\xf0\x90\x80\x80",
                                        "\xf4\x8f\xbf\xbf" };
    static const char *const bad[] = {
        "\x80",
        "\xc2",
        "\xc1\xbf",
        "\xe0\x9f\xbf",
        "\xed\xa0\x80",
        "\xe1\x80",
        "\xff",
        "a\xc2",
        "\xf0\x8f\xbf\xbf",
        "\xc2\x41",
        "\xf4\x90\x80\x80",
        "\xf8\x88\x80\x80\x80",
    };

    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        cr_expect(json_valid_text(slice_of(good[i], strlen(good[i]))), "good %zu", i);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_expect(not(json_valid_text(slice_of(bad[i], strlen(bad[i])))), "bad %zu", i);
    }
}

Test(json, only_plain_decimal_numbers_are_valid)
{
    static const char *const good[] = {
        "0", "-0", "7", "-12", "0.5", "10.250", "123456789012345678901"
    };
    static const char *const bad[] = { "",    "-",  "01",  "1.", ".5", "1.6.45",
                                       "1e5", "+1", "0x1", "1 ", "yes" };

    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        cr_expect(json_valid_number(slice_of(good[i], strlen(good[i]))), "%s", good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_expect(not(json_valid_number(slice_of(bad[i], strlen(bad[i])))), "%s", bad[i]);
    }
}
