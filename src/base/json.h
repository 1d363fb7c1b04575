/*
 * json.h - writes JSON into a buffer, value by value.
 *
 * The writer inserts commas, and the caller matches brackets.  Each value takes the name of its
 * member; the name is NULL in an array, at the top and after json_name().  Names and strings that
 * are not UTF-8 become "(not text)".  If out of memory, the writer stops and sets failed.  Function
 * names avoid those of jansson.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

#define JSON_ESCAPE_LEN 6 /* bytes */

#define JSON_SIX_DIGITS (-1) /* in place of a number of decimals */

struct json {
    struct buf *out;        /* not owned; the caller may empty it between two calls */
    unsigned    line_depth; /* values nested at most this deep get an indented line; 0: none */
    bool        quotes_long_numbers; /* see encoding/stat_json.h */
    unsigned    depth;
    enum { JSON_AT_START, JSON_AFTER_NAME, JSON_AFTER_VALUE } position;
    bool        failed;
};

static inline struct json
json_to(struct buf *out)
{
    return (struct json){ .out = out };
}

/* bracket: '{' or '[' to open, '}' or ']' to close. */
void json_open(struct json *j, const char *name, char bracket);
void json_close(struct json *j, char bracket);
/* Writes the name of the next value, for a name that has no NUL at its end. */
void json_name(struct json *j, struct slice name);

void json_put_string(struct json *j, const char *name, struct slice text);
void json_put_text(struct json *j, const char *name, const char *text);
void json_put_int(struct json *j, const char *name, int64_t value);
/* Writes null if the value is not finite. */
void json_put_real(struct json *j, const char *name, double value, int decimals);
void json_put_bool(struct json *j, const char *name, bool value);
void json_put_null(struct json *j, const char *name);
/* Writes bytes that are already JSON. */
void json_put_raw(struct json *j, const char *name, struct slice value);

/* Returns the length of the first UTF-8 character, or 0 if invalid.  bytes must not be empty. */
size_t json_character_len(struct slice bytes);
/* The same, but also 0 for a character that a terminal does not show as text: a control character,
 * or one that is invisible or changes the direction of text. */
size_t json_printable_len(struct slice bytes);
/* Writes the first character as "\uXXXX", and an invalid byte as the character of that number.
 * Returns how many bytes it has read.  Only for bytes of which json_printable_len() is 0. */
size_t json_escape_character(struct slice bytes, char out[JSON_ESCAPE_LEN]);
/* True if the bytes are valid UTF-8, without surrogates and overlong forms. */
bool json_valid_text(struct slice bytes);
/* True if the text is a JSON number without an exponent. */
bool json_valid_number(struct slice text);
