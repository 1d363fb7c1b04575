#include "proto/resp_inline.h"
#include "encoding/uri.h"

static bool
is_space(char ch)
{
    return ch == ' ' || (ch >= '\t' && ch <= '\r');
}

/* Returns NUL past the end.  An embedded NUL also ends the line. */
static char
char_at(struct slice line, size_t i)
{
    return i < line.len ? line.ptr[i] : '\0';
}

/* Consumes the escape sequence after a backslash in double quotes. */
static char
escape_take(struct slice line, size_t *i)
{
    static const char letter[] = "nrtba", meant[] = "\n\r\t\b\a";
    char ch = char_at(line, *i);
    const char *found = strchr(letter, ch);
    int high = uri_hex_value(char_at(line, *i + 1)), low = uri_hex_value(char_at(line, *i + 2));

    if (ch == 'x' && high >= 0 && low >= 0) {
        *i += 3;
        return (char)(high << 4 | low);
    }
    *i += 1;
    return found ? meant[found - letter] : ch;
}

/* Unquotes the string at *i into *out.  False if it is not terminated correctly. */
static bool
quotes_take(struct slice line, size_t *i, char **out)
{
    char quote = line.ptr[(*i)++], ch;

    while ((ch = char_at(line, *i)) != quote) {
        char next = char_at(line, *i + 1);

        if (ch == '\0') {
            return false;
        }
        *i += 1;
        if (ch == '\\' && quote == '"' && next != '\0') {
            *(*out)++ = escape_take(line, i);
        } else if (ch == '\\' && quote == '\'' && next == '\'') {
            *(*out)++ = '\'';
            *i += 1;
        } else {
            *(*out)++ = ch;
        }
    }
    *i += 1;
    ch = char_at(line, *i);
    return ch == '\0' || is_space(ch);
}

enum word_end
resp_inline_take(struct slice *line, char **room, struct slice *ret)
{
    size_t i = 0, start;
    char *out = *room, ch;
    bool quoted = false;

    while (i < line->len && is_space(line->ptr[i])) {
        i++;
    }
    if (char_at(*line, i) == '\0') {
        return WORD_NONE;
    }
    start = i;
    while (!quoted && (ch = char_at(*line, i)) != '\0' && ch != ' ' && ch != '\n' && ch != '\r' &&
           ch != '\t') {
        if (ch == '"' || ch == '\'') {
            quoted = true; /* the closing quote ends the word */
            if (!*room || !quotes_take(*line, &i, &out)) {
                return *room ? WORD_BAD : WORD_ROOM;
            }
        } else {
            if (*room) {
                *out++ = ch;
            }
            i++;
        }
    }
    *ret = quoted ? slice_of(*room, (size_t)(out - *room)) : slice_of(line->ptr + start, i - start);
    *room = quoted ? out : *room;
    *line = slice_from(*line, i);
    return WORD_OK;
}
