#include "daemon/client/key_guess.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#define TEXT(s)                 s, sizeof(s) - 1
#define HEADER(key_len, extras) "\x80\x00" key_len extras "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"

static const struct {
    const char *why, *key, *input;
    size_t len;
} rows[] = {
    { "a get", "k1", TEXT("get k1\r\n") },
    { "the first of several keys", "k1", TEXT("get k1 k2\r\n") },
    { "the longest command", "key", TEXT("prepend key 0 0 1\r\nx\r\n") },
    { "a command without a key", "", TEXT("mn\r\nget k\r\n") },
    { "a long first word", "", TEXT("verbosity 1\r\n") },
    { "a binary key follows the extras", "key", TEXT(HEADER("\0\3", "\2") "xxkeyvalue") },
    { "a binary key beyond the input", "", TEXT(HEADER("\0\4", "\0") "key") },
    { "the largest binary lengths", "", TEXT(HEADER("\xff\xff", "\xff") "key") },
};

Test(key_guess, finds_the_first_key)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct slice key = key_guess(slice_of(rows[i].input, rows[i].len));

        cr_expect(key.len == strlen(rows[i].key) &&
                      (key.len == 0 || memcmp(key.ptr, rows[i].key, key.len) == 0),
                  "%s", rows[i].why);
    }
}

Test(key_guess, stays_within_truncated_input)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (size_t len = 1; len <= rows[i].len; len++) {
            char *copy = memcpy(malloc(len), rows[i].input, len); /* for the address sanitizer */
            struct slice key = key_guess(slice_of(copy, len));

            cr_expect(key.len == 0 || (key.ptr >= copy && key.ptr + key.len <= copy + len), "%s",
                      rows[i].why);
            free(copy);
        }
    }
}

Test(key_guess, ignores_a_word_that_is_too_long_for_a_key)
{
    char input[4 + 251] = "get ";

    memset(input + 4, 'k', 251);
    cr_expect_eq(key_guess(slice_of(input, sizeof input - 1)).len, 250);
    cr_expect_eq(key_guess(slice_of(input, sizeof input)).len, 0);
}
