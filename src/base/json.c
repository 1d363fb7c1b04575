#include "base/json.h"
#include "base/num.h"

static void
add(struct json *j, const char *bytes, size_t n)
{
    j->failed = j->failed || !buf_add(j->out, bytes, n);
}

static void
put_comma(struct json *j)
{
    if (j->comma) {
        add(j, ",", 1);
    }
    j->comma = true;
}

void
json_open(struct json *j, char bracket)
{
    put_comma(j);
    add(j, &bracket, 1);
    j->comma = false;
}

void
json_close(struct json *j, char bracket)
{
    add(j, &bracket, 1);
    j->comma = true;
}

/* Writes the escape sequence of a byte; returns its length. */
static size_t
escape(unsigned char byte, char out[6])
{
    static const char hex[] = "0123456789abcdef";
    static const char brief[] = "\"\"\\\\\nn\rr\tt";

    out[0] = '\\';
    for (size_t i = 0; i < sizeof brief - 1; i += 2) {
        if ((unsigned char)brief[i] == byte) {
            out[1] = brief[i + 1];
            return 2;
        }
    }
    memcpy(out + 1, "u00", 3);
    out[4] = hex[byte >> 4];
    out[5] = hex[byte & 15];
    return 6;
}

static void
put_string(struct json *j, struct slice text)
{
    size_t from = 0;

    add(j, "\"", 1);
    for (size_t i = 0; i < text.len; i++) {
        unsigned char byte = (unsigned char)text.ptr[i];
        char form[6];

        if (byte < ' ' || byte == '"' || byte == '\\' || byte == 0x7f) {
            add(j, text.ptr + from, i - from);
            add(j, form, escape(byte, form));
            from = i + 1;
        }
    }
    if (from < text.len) {
        add(j, text.ptr + from, text.len - from);
    }
    add(j, "\"", 1);
}

void
json_name(struct json *j, struct slice name)
{
    put_comma(j);
    put_string(j, name);
    add(j, ":", 1);
    j->comma = false;
}

void
json_put_string(struct json *j, struct slice text)
{
    put_comma(j);
    put_string(j, text);
}

void
json_put_raw(struct json *j, struct slice value)
{
    put_comma(j);
    add(j, value.ptr, value.len);
}

void
json_put_int(struct json *j, int64_t value)
{
    char text[NUM_PRINT_MAX];

    json_put_raw(j, slice_of(text, num_print_i64(text, value)));
}

void
json_put_bool(struct json *j, bool value)
{
    json_put_raw(j, value ? SLICE("true") : SLICE("false"));
}

void
json_put_null(struct json *j)
{
    json_put_raw(j, SLICE("null"));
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
