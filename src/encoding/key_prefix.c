#include "encoding/key_prefix.h"
#include "base/json.h"
#include "encoding/uri.h"

#define HASH_MIN 8u /* hexadecimal digits */

struct word {
    size_t start, end;
    size_t letters; /* at its start */
    size_t digits;  /* behind those */
};

static bool
is_digit(char c)
{
    return (unsigned char)(c - '0') < 10;
}

static bool
are_four_digits(const char *text)
{
    uint32_t x;

    memcpy(&x, text, sizeof x);
    x ^= 0x30303030u; /* a digit is now below 10, and below 16 after adding 6 */
    return ((x | (x + 0x06060606u)) & 0xf0f0f0f0u) == 0;
}

static bool
is_letter(char c)
{
    return (unsigned char)((c | ' ') - 'a') < 26 || (unsigned char)c >= 0x80;
}

static bool
is_separator(char c)
{
    return !is_digit(c) && !is_letter(c);
}

/* True for separators that also join the words of one field, as in "page_cache:". */
static bool
is_joiner(char c)
{
    return c == '_' || c == '-' || c == '+' || c == '%';
}

static bool
is_hex(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (!is_digit(text[i]) && (unsigned char)((text[i] | ' ') - 'a') >= 6) {
            return false;
        }
    }
    return true;
}

/* Reads the next word from an offset on.  It is empty at the end of the key. */
static struct word
word_next(struct slice key, size_t at)
{
    struct word w;

    while (at < key.len && is_separator(key.ptr[at])) {
        at++;
    }
    w.start = at;
    while (at < key.len && is_letter(key.ptr[at])) {
        at++;
    }
    w.letters = at - w.start;
    while (at + 4 <= key.len && are_four_digits(key.ptr + at)) {
        at += 4;
    }
    while (at < key.len && is_digit(key.ptr[at])) {
        at++;
    }
    w.digits = at - w.start - w.letters;
    while (at < key.len && !is_separator(key.ptr[at])) {
        at++;
    }
    w.end = at;
    return w;
}

/* True for "user17" and "k5", but not for a hash that happens to have this form. */
static bool
word_is_numbered(const char *key, const struct word *w)
{
    size_t len = w->end - w->start;

    return w->letters > 0 && w->digits > 0 && w->letters + w->digits == len &&
           (len < HASH_MIN || !is_hex(key + w->start, w->letters));
}

/* True for a number or a hash. */
static bool
word_is_id(const char *key, const struct word *w)
{
    size_t len = w->end - w->start;
    unsigned changes = 0;

    if (w->letters == len || w->digits == len) {
        return w->digits == len;
    }
    for (size_t i = w->start + 1; i < w->end; i++) {
        changes += is_digit(key[i - 1]) && !is_digit(key[i]);
    }
    return changes >= 2 || (len >= HASH_MIN && is_hex(key + w->start, len));
}

/* A separator follows the word. */
static enum key_prefix_kind
word_kind(const char *key, const struct word *w, bool is_first)
{
    if (!word_is_id(key, w)) {
        return KEY_PREFIX_NAME;
    }
    if (is_joiner(key[w->end])) {
        return KEY_PREFIX_ID;
    }
    if (is_first) {
        return KEY_PREFIX_NAMESPACE;
    }
    return is_joiner(key[w->start - 1]) ? KEY_PREFIX_NAME : KEY_PREFIX_ID;
}

unsigned
key_prefix_split(struct slice key, struct key_prefix_end ret[KEY_PREFIX_DEPTH])
{
    unsigned count = 0;

    key.len = key.len < KEY_PREFIX_MAX ? key.len : KEY_PREFIX_MAX;
    for (size_t at = 0; at < key.len && count < KEY_PREFIX_DEPTH;) {
        struct word w = word_next(key, at);
        bool is_first = at == 0;

        if (word_is_numbered(key.ptr, &w)) {
            ret[count++] =
                (struct key_prefix_end){ (uint8_t)(w.start + w.letters), KEY_PREFIX_NAME };
        }
        if (w.end == key.len || count == KEY_PREFIX_DEPTH) {
            break;
        }
        at = w.end + 1;
        while (at < key.len && key.ptr[at] == key.ptr[w.end]) { /* "::" is one separator */
            at++;
        }
        ret[count++] =
            (struct key_prefix_end){ (uint8_t)at, (uint8_t)word_kind(key.ptr, &w, is_first) };
    }
    return count;
}

const char *
key_prefix_print(struct slice bytes, char *out)
{
    size_t used = 0;

    if (bytes.len == 0) {
        return memcpy(out, "(other)", sizeof "(other)");
    }
    while (bytes.len > 0) {
        bool is_reserved = bytes.ptr[0] == '%' || (used == 0 && bytes.ptr[0] == '(');
        size_t len = is_reserved ? 0 : json_printable_len(bytes);

        if (len > 0) {
            memcpy(out + used, bytes.ptr, len);
            used += len;
        } else {
            len = 1;
            used += uri_encode(slice_of(bytes.ptr, len), out + used);
        }
        bytes = slice_from(bytes, len);
    }
    out[used] = '\0';
    return out;
}
