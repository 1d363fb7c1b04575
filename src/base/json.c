#include "base/json.h"
#include "base/num.h"

#include <math.h>

static void
add(struct json *j, const char *bytes, size_t n)
{
    j->failed = j->failed || !buf_add(j->out, bytes, n);
}

static void
put_line_break(struct json *j, unsigned depth)
{
    add(j, "\n", 1);
    while (depth-- > 0) {
        add(j, "  ", 2);
    }
}

/* Writes what separates the next name or value from the previous one. */
static void
put_separator(struct json *j)
{
    if (j->position == JSON_AFTER_VALUE) {
        add(j, ",", 1);
    }
    if (j->position != JSON_AFTER_NAME && j->depth > 0 && j->depth <= j->line_depth) {
        put_line_break(j, j->depth);
    } else if (j->position != JSON_AT_START && j->line_depth > 0) {
        add(j, " ", 1);
    }
}

static void
begin_value(struct json *j, const char *name)
{
    if (name) {
        json_name(j, slice_of(name, strlen(name)));
    }
    put_separator(j);
    j->position = JSON_AFTER_VALUE;
}

void
json_open(struct json *j, const char *name, char bracket)
{
    begin_value(j, name);
    add(j, &bracket, 1);
    j->depth++;
    j->position = JSON_AT_START;
}

void
json_close(struct json *j, char bracket)
{
    if (j->position == JSON_AFTER_VALUE && j->depth <= j->line_depth) {
        put_line_break(j, j->depth - 1);
    }
    add(j, &bracket, 1);
    j->depth--;
    j->position = JSON_AFTER_VALUE;
}

/* Writes the first character as an escape sequence; returns how many bytes it has read. */
static size_t
put_escaped(struct json *j, struct slice text)
{
    static const char brief[] = "\"\"\\\\\nn\rr\tt";
    char form[JSON_ESCAPE_LEN] = "\\";
    size_t len;

    for (size_t i = 0; i < sizeof brief - 1; i += 2) {
        if (brief[i] == text.ptr[0]) {
            form[1] = brief[i + 1];
            add(j, form, 2);
            return 1;
        }
    }
    len = json_escape_character(text, form);
    add(j, form, sizeof form);
    return len;
}

static void
put_string(struct json *j, struct slice text)
{
    size_t from = 0;

    text = json_valid_text(text) ? text : SLICE("(not text)");
    add(j, "\"", 1);
    for (size_t i = 0; i < text.len;) {
        bool is_special = text.ptr[i] == '"' || text.ptr[i] == '\\';
        size_t len = is_special ? 0 : json_printable_len(slice_from(text, i));

        if (len == 0) {
            add(j, text.ptr + from, i - from);
            len = put_escaped(j, slice_from(text, i));
            from = i + len;
        }
        i += len;
    }
    if (from < text.len) {
        add(j, text.ptr + from, text.len - from);
    }
    add(j, "\"", 1);
}

void
json_name(struct json *j, struct slice name)
{
    put_separator(j);
    put_string(j, name);
    add(j, ":", 1);
    j->position = JSON_AFTER_NAME;
}

void
json_put_string(struct json *j, const char *name, struct slice text)
{
    begin_value(j, name);
    put_string(j, text);
}

void
json_put_text(struct json *j, const char *name, const char *text)
{
    json_put_string(j, name, slice_of(text, strlen(text)));
}

void
json_put_raw(struct json *j, const char *name, struct slice value)
{
    begin_value(j, name);
    add(j, value.ptr, value.len);
}

void
json_put_int(struct json *j, const char *name, int64_t value)
{
    char text[NUM_PRINT_MAX];

    json_put_raw(j, name, slice_of(text, num_print_i64(text, value)));
}

void
json_put_real(struct json *j, const char *name, double value, int decimals)
{
    if (!isfinite(value)) {
        json_put_null(j, name);
        return;
    }
    begin_value(j, name);
    j->failed = j->failed || !(decimals == JSON_SIX_DIGITS
                                   ? buf_printf(j->out, "%.6g", value)
                                   : buf_printf(j->out, "%.*f", decimals, value));
}

void
json_put_bool(struct json *j, const char *name, bool value)
{
    json_put_raw(j, name, value ? SLICE("true") : SLICE("false"));
}

void
json_put_null(struct json *j, const char *name)
{
    json_put_raw(j, name, SLICE("null"));
}

size_t
json_character_len(struct slice bytes)
{
    const unsigned char *p = (const unsigned char *)bytes.ptr;
    static const uint32_t least[] = { 0, 0, 0x80, 0x800, 0x10000 };
    size_t len = p[0] < 0x80 ? 1 : p[0] < 0xc0 ? 0 : p[0] < 0xe0 ? 2 : p[0] < 0xf0 ? 3 : 4;
    uint32_t code = p[0] & (0x7fu >> len);

    if (len <= 1) {
        return len;
    }
    if (p[0] >= 0xf8 || len > bytes.len) {
        return 0;
    }
    for (size_t i = 1; i < len; i++) {
        if ((p[i] & 0xc0) != 0x80) {
            return 0;
        }
        code = code << 6 | (p[i] & 0x3fu);
    }
    return code < least[len] || code > 0x10ffff || (code >= 0xd800 && code < 0xe000) ? 0 : len;
}

/* len: that of the character; 0 for an invalid byte, which stands for itself. */
static uint32_t
code_of(const char *bytes, size_t len)
{
    const unsigned char *p = (const unsigned char *)bytes;
    uint32_t code = len > 1 ? p[0] & (0x7fu >> len) : p[0];

    for (size_t i = 1; i < len; i++) {
        code = code << 6 | (p[i] & 0x3fu);
    }
    return code;
}

size_t
json_printable_len(struct slice bytes)
{
    if (bytes.ptr[0] >= ' ' && bytes.ptr[0] <= '~') {
        return 1;
    }
    size_t len = json_character_len(bytes);
    uint32_t code = code_of(bytes.ptr, len);
    bool is_format = (code >= 0x200b && code <= 0x200f) || (code >= 0x2028 && code <= 0x202e) ||
                     (code >= 0x2066 && code <= 0x2069);

    return code < 0xa0 || is_format ? 0 : len;
}

size_t
json_escape_character(struct slice bytes, char out[JSON_ESCAPE_LEN])
{
    static const char hex[] = "0123456789abcdef";
    size_t len = json_character_len(bytes);
    uint32_t code = code_of(bytes.ptr, len);

    out[0] = '\\';
    out[1] = 'u';
    for (unsigned i = 0; i < 4; i++) {
        out[2 + i] = hex[code >> (12 - 4 * i) & 15];
    }
    return len > 0 ? len : 1;
}

bool
json_valid_text(struct slice bytes)
{
    for (size_t i = 0; i < bytes.len;) {
        size_t len = json_character_len(slice_from(bytes, i));

        if (len == 0) {
            return false;
        }
        i += len;
    }
    return true;
}

static size_t
digits_at(struct slice text, size_t from)
{
    size_t i = from;

    while (i < text.len && text.ptr[i] >= '0' && text.ptr[i] <= '9') {
        i++;
    }
    return i - from;
}

bool
json_valid_number(struct slice text)
{
    size_t at = text.len > 0 && text.ptr[0] == '-';
    size_t whole = digits_at(text, at), fraction;

    if (whole == 0 || (whole > 1 && text.ptr[at] == '0')) {
        return false;
    }
    at += whole;
    if (at == text.len) {
        return true;
    }
    fraction = text.ptr[at] == '.' ? digits_at(text, at + 1) : 0;
    return fraction > 0 && at + 1 + fraction == text.len;
}
