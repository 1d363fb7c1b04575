#include "base/lines.h"

err_t
lines_begin(struct slice *text, struct err_detail *d)
{
    const struct slice mark = SLICE("\xef\xbb\xbf");
    bool is_wide = text->len >= 4 && ((text->ptr[0] == '\0' && text->ptr[2] == '\0') ||
                                      (text->ptr[1] == '\0' && text->ptr[3] == '\0'));

    if (is_wide || slice_starts(*text, SLICE("\xff\xfe")) ||
        slice_starts(*text, SLICE("\xfe\xff"))) {
        return err_set(d, ERR_INVALID, "the file is in UTF-16; save it as UTF-8");
    }
    if (slice_starts(*text, mark)) {
        *text = slice_from(*text, mark.len);
    }
    return ERR_OK;
}

struct slice
lines_take(struct slice *text)
{
    struct slice line = slice_of(text->ptr, 0);

    while (line.len < text->len && text->ptr[line.len] != '\n' && text->ptr[line.len] != '\r') {
        line.len++;
    }
    if (line.len == text->len) {
        text->len = 0;
        return line;
    }
    *text = slice_from(*text, line.len);
    *text = slice_from(*text, slice_starts(*text, SLICE("\r\n")) ? 2 : 1);
    return line;
}

struct slice
lines_chomp(struct slice text)
{
    size_t len = text.len - (text.len > 0 && text.ptr[text.len - 1] == '\n');

    return len > 0 && text.ptr[len - 1] == '\r' ? slice_of(text.ptr, len - 1) : text;
}

size_t
lines_blank_len(struct slice text)
{
    if (text.len > 0 &&
        (text.ptr[0] == ' ' || text.ptr[0] == '\t' || text.ptr[0] == '\r' || text.ptr[0] == '\n')) {
        return 1;
    }
    return slice_starts(text, SLICE("\xc2\xa0")) ? 2 : 0;
}

struct slice
lines_trim(struct slice text)
{
    size_t end = 0;

    while (lines_blank_len(text) > 0) {
        text = slice_from(text, lines_blank_len(text));
    }
    for (size_t at = 0, blank; at < text.len; at += blank > 0 ? blank : 1) {
        blank = lines_blank_len(slice_from(text, at));
        end = blank > 0 ? end : at + 1;
    }
    return slice_of(text.ptr, end);
}
