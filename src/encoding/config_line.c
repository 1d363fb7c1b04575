#include "encoding/config_line.h"
#include "base/lines.h"

static struct slice
comment_cut(struct slice line, enum config_line_comment comment)
{
    bool is_quoted = false;
    size_t word_at = 0; /* the end of the last blank */

    for (size_t i = 0; i < line.len; i++) {
        size_t blank_len = lines_blank_len(slice_from(line, i));
        bool may_start = comment == CONFIG_LINE_ANYWHERE || i == word_at;

        if (line.ptr[i] == '#' && may_start && !is_quoted) {
            return slice_of(line.ptr, i);
        }
        is_quoted ^= line.ptr[i] == '"';
        word_at = blank_len > 0 ? i + blank_len : word_at;
    }
    return line;
}

/* Returns false if a quote is missing, or is not at the end. */
static bool
quotes_cut(struct slice *value)
{
    if (value->len == 0 || value->ptr[0] != '"') {
        return true;
    }
    if (value->len < 2 ||
        memchr(value->ptr + 1, '"', value->len - 1) != value->ptr + value->len - 1) {
        return false;
    }
    *value = slice_of(value->ptr + 1, value->len - 2);
    return true;
}

/* Returns the start of a malformed line, as far as it could be a name. The rest may be a secret,
 * which must not reach the log. */
static struct slice
name_of(struct slice text)
{
    static const char ends[] = { ' ', '\t', '\r', ':' };
    size_t len = 0;

    while (len < text.len && len < CONFIG_LINE_NAME_MAX &&
           !memchr(ends, text.ptr[len], sizeof ends)) {
        len++;
    }
    return slice_of(text.ptr, len);
}

err_t
config_line_parse(struct slice line, enum config_line_comment comment, struct config_line *ret,
                  struct err_detail *d)
{
    struct slice entry = lines_trim(comment_cut(line, comment));

    *ret = (struct config_line){ entry, SLICE(""), SLICE(""), SLICE("") };
    if (entry.len == 0) {
        return ERR_OK;
    }
    struct slice left = slice_before(entry, '='), name = lines_trim(left), shown = name_of(name);

    if (left.len == entry.len || (shown.len < name.len && shown.len < CONFIG_LINE_NAME_MAX)) {
        return err_set(d, ERR_INVALID, "'%.*s%s' is not of the form name = value", (int)shown.len,
                       shown.ptr, shown.len < entry.len ? "..." : "");
    }
    if (name.len >= CONFIG_LINE_NAME_MAX || memchr(name.ptr, '\0', name.len)) {
        return err_set(d, ERR_UNKNOWN, "no setting is called '%.*s...'", (int)shown.len, shown.ptr);
    }
    ret->name = name;
    ret->verbatim = lines_trim(slice_from(line, (size_t)(left.ptr - line.ptr) + left.len + 1));
    ret->value = lines_trim(slice_from(entry, left.len + 1));
    if (!quotes_cut(&ret->value)) {
        return err_set(d, ERR_INVALID, "%.*s: quotes must enclose the whole value", (int)name.len,
                       name.ptr);
    }
    return ERR_OK;
}

bool
config_line_is_name(struct slice name, struct slice other)
{
    bool is_equal = name.len == other.len;

    for (size_t i = 0; is_equal && i < name.len; i++) {
        is_equal =
            (name.ptr[i] == '-' ? '_' : name.ptr[i]) == (other.ptr[i] == '-' ? '_' : other.ptr[i]);
    }
    return is_equal;
}

bool
config_line_parse_bool(struct slice value, bool *ret)
{
    int at = slice_position(value, "no yes off on false true 0 1", ' ');

    *ret = at >= 0 && at % 2 == 1;
    return at >= 0;
}

struct slice
config_line_take_word(struct slice *line)
{
    size_t len = 0;

    while (lines_blank_len(*line) > 0) {
        *line = slice_from(*line, lines_blank_len(*line));
    }
    while (len < line->len && line->ptr[0] != '#' && lines_blank_len(slice_from(*line, len)) == 0) {
        len++;
    }
    *line = slice_from(*line, len);
    return slice_of(line->ptr - len, len);
}
