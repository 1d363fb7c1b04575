#include "encoding/sanitize.h"
#include "base/json.h"

/* Tab and line feed lay out text.  Some scripts and emoji need the joiners U+200C and U+200D. */
static bool
is_harmless(struct slice character)
{
    return slice_is(character, "\t") || slice_is(character, "\n") ||
           slice_is(character, "\xe2\x80\x8c") || slice_is(character, "\xe2\x80\x8d");
}

void
sanitize_text(char *text, size_t len)
{
    for (size_t i = 0, n; i < len; i += n) {
        struct slice rest = slice_of(text + i, len - i);

        n = json_printable_len(rest);
        if (n > 0) {
            continue;
        }
        n = json_character_len(rest);
        n += n == 0;
        if (!is_harmless(slice_of(rest.ptr, n))) {
            memset(text + i, '?', n);
        }
    }
}

const char *
sanitize_ascii(struct slice text, char *out, size_t size)
{
    size_t len = text.len < size ? text.len : size - 1;

    for (size_t i = 0; i < len; i++) {
        out[i] = (char)(text.ptr[i] < ' ' || text.ptr[i] > '~' ? '?' : text.ptr[i]);
    }
    out[len] = '\0';
    return out;
}
