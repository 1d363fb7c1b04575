/*
 * json.h - writes JSON into a buffer, value by value.
 *
 * The writer inserts commas.  The caller matches brackets and uses names only in objects.  If out
 * of memory, the writer stops and sets failed.  Function names avoid those of jansson.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

struct json {
    struct buf *out;   /* not owned */
    bool        comma; /* true if the next value needs a comma */
    bool        failed;
};

static inline struct json
json_to(struct buf *out)
{
    return (struct json){ .out = out };
}

/* bracket: '{' or '[' to open, '}' or ']' to close. */
void json_open(struct json *j, char bracket);
void json_close(struct json *j, char bracket);
/* Writes the name of the next value; it must be valid UTF-8. */
void json_name(struct json *j, struct slice name);

/* text must satisfy json_valid_text(). */
void json_put_string(struct json *j, struct slice text);
void json_put_int(struct json *j, int64_t value);
void json_put_bool(struct json *j, bool value);
void json_put_null(struct json *j);
/* Writes bytes that are already a JSON value. */
void json_put_raw(struct json *j, struct slice value);

/* Returns the length of the first UTF-8 character, or 0 if invalid.  bytes must not be empty. */
size_t json_character_len(struct slice bytes);
/* True if the bytes are valid UTF-8, without surrogates and overlong forms. */
bool json_valid_text(struct slice bytes);
/* True if the text is a JSON number without an exponent. */
bool json_valid_number(struct slice text);
