#define _GNU_SOURCE /* strverscmp() */
#include "ctl/cli/text_table.h"
#include "encoding/duration.h"
#include "encoding/stat_json.h"
#include <libsmartcols/libsmartcols.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define BAR_WIDTH 20 /* characters at 100 % */
#define SHOWN_MAX 32 /* bytes of a formatted number */

void
text_table_add(struct text_table *t, struct slice cell)
{
    cell = slice_before(cell, '\0');
    t->failed = t->failed || !buf_reserve(&t->text, cell.len + 1) ||
                !buf_add(&t->text, cell.ptr, cell.len) || !buf_add(&t->text, "", 1);
    t->cells++;
}

void
text_table_addf(struct text_table *t, const char *fmt, ...)
{
    char cell[256];
    va_list args;

    va_start(args, fmt);
    vsnprintf(cell, sizeof cell, fmt, args);
    va_end(args);
    text_table_add(t, slice_of(cell, strlen(cell)));
}

void
text_table_add_real(struct text_table *t, double value, int decimals)
{
    if (isnan(value)) {
        text_table_add(t, SLICE(""));
    } else {
        text_table_addf(t, "%.*f", decimals, value);
    }
}

static int
row_compare(const void *a, const void *b)
{
    return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

void
text_table_sort(struct text_table *t)
{
    size_t count = t->cells / t->columns;
    const char **row = count > 0 ? calloc(count, sizeof *row) : NULL, *cell = t->text.ptr;
    struct buf sorted = { 0 };

    for (size_t i = 0; row && i < t->cells; i++, cell += strlen(cell) + 1) {
        if (i % t->columns == 0) {
            row[i / t->columns] = cell;
        }
    }
    if (row && buf_reserve(&sorted, t->text.len)) {
        qsort(row, count, sizeof *row, row_compare);
        for (size_t i = 0; i < count; i++) {
            cell = row[i];
            for (size_t k = 0; k < t->columns; k++) {
                size_t len = strlen(cell) + 1;

                memcpy(sorted.ptr + sorted.len, cell, len);
                sorted.len += len;
                cell += len;
            }
        }
        buf_free(&t->text);
        t->text = sorted;
    }
    free(row);
}

void
text_table_free(struct text_table *t)
{
    buf_free(&t->text);
    t->cells = 0;
}

/* -- text -------------------------------------------------------------------------------------- */

bool
text_table_has_colour(void)
{
    const char *no = getenv("NO_COLOR");

    return isatty(STDOUT_FILENO) && !(no && *no);
}

static void
bytes_show(double n, char out[SHOWN_MAX])
{
    static const char *const unit[] = { "B", "KiB", "MiB", "GiB", "TiB" };
    size_t i = 0;

    for (; n >= 1024 && i + 1 < sizeof unit / sizeof *unit; i++) {
        n /= 1024;
    }
    snprintf(out, SHOWN_MAX, i > 0 ? "%.1f %s" : "%.0f %s", n, unit[i]);
}

/* Formats a cell. The result may point to cell or out. */
static const char *
cell_show(enum text_table_kind kind, const char *cell, char out[SHOWN_MAX])
{
    char *end;
    double n = strtod(cell, &end);
    int width;

    if (*cell == '\0') {
        return kind == TEXT_TABLE_BAR ? "" : "-";
    }
    if (end == cell || *end != '\0' || kind < TEXT_TABLE_BYTES) {
        return cell;
    }
    switch (kind) {
    case TEXT_TABLE_BYTES:
        bytes_show(n, out);
        break;
    case TEXT_TABLE_SHARE:
        snprintf(out, SHOWN_MAX, "%.1f %%", 100 * n);
        break;
    case TEXT_TABLE_BAR:
        width = n > 0 ? (int)((n < 1 ? n : 1) * BAR_WIDTH + 0.5) : 0;
        snprintf(out, SHOWN_MAX, "%.*s", width, "####################");
        break;
    case TEXT_TABLE_SECONDS:
        (void)duration_of_seconds(n, out);
        break;
    case TEXT_TABLE_TEXT:
    case TEXT_TABLE_STATE:
    case TEXT_TABLE_NUMBER:
        break;
    }
    return out;
}

/* Returns the colour of a state, or NULL if it is neutral. */
static const char *
word_colour(const char *word)
{
    static const struct {
        const char *word, *colour;
    } known[] = {
        { "alive", "green" },    { "up", "green" },       { "suspect", "yellow" },
        { "joining", "yellow" }, { "syncing", "yellow" }, { "leaving", "yellow" },
        { "draining", "yellow" }, { "doubted", "yellow" }, { "missed", "yellow" },
        { "dead", "red" },       { "left", "red" },       { "lost", "red" },
        { "silent", "red" },     { "stopped", "red" },    { "unreachable", "red" },
        { "serving", "green" },  { "voting", "green" },   { "stopping", "yellow" },
        { "slow", "yellow" },    { "catching up", "yellow" }, { "not answering", "yellow" },
        { "demoted", "yellow" }, { "in sync", "green" },  { "behind", "yellow" },
        { "isolated", "red" },   { "recovering", "yellow" },
    };

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (strcmp(word, known[i].word) == 0) {
            return known[i].colour;
        }
    }
    return NULL;
}

size_t
text_table_room(void)
{
    struct winsize size = { .ws_col = 0 };

    return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : SIZE_MAX;
}

/* Returns the cell of the column with this name. row: the first cell of a row. */
static const char *
row_find(const struct text_table *t, const char *row, const char *name)
{
    for (size_t i = 0; i < t->columns; i++, row += strlen(row) + 1) {
        if (t->column[i].name && strcmp(t->column[i].name, name) == 0) {
            return row;
        }
    }
    return "";
}

/* Returns the width of a column with the blank after it, or 0 if it tells nothing. */
static size_t
column_width(const struct text_table *t, size_t column)
{
    const struct text_table_column *c = &t->column[column];
    const char *cell = t->text.ptr, *row = cell;
    size_t width = c->title ? strlen(c->title) : 0;
    bool tells = !c->usual && !c->repeats;

    for (size_t i = 0; i < t->cells; i++, cell += strlen(cell) + 1) {
        char shown[SHOWN_MAX];

        row = i % t->columns == 0 ? cell : row;
        if (i % t->columns == column) {
            size_t len = strlen(cell_show(c->kind, cell, shown));
            const char *dull = c->repeats ? row_find(t, row, c->repeats) : c->usual;

            width = len > width ? len : width;
            tells = tells || (dull && *cell != '\0' && strcmp(cell, dull) != 0);
        }
    }
    return c->title && tells ? width + 1 : 0;
}

size_t
text_table_width(const struct text_table *t)
{
    size_t total = 0;

    for (size_t i = 0; i < t->columns; i++) {
        total += column_width(t, i);
    }
    return total - (total > 0);
}

/* Fills width[] for each column; 0: omitted. */
static void
columns_choose(const struct text_table *t, size_t *width)
{
    size_t room = text_table_room(), total = text_table_width(t);

    for (size_t i = 0; i < t->columns; i++) {
        width[i] = column_width(t, i);
    }
    while (total > room) {
        size_t first = 0;

        for (size_t i = 1; i < t->columns; i++) {
            first = width[i] > 0 && t->column[i].spare > t->column[first].spare ? i : first;
        }
        if (first == 0) {
            return;
        }
        total -= width[first];
        width[first] = 0;
    }
}

static struct libscols_table *
scols_begin(const struct text_table *t, const size_t *width)
{
    struct libscols_table *s = scols_new_table();

    if (!s) {
        return NULL;
    }
    scols_table_enable_colors(s, text_table_has_colour());
    scols_table_set_termforce(s, SCOLS_TERMFORCE_NEVER); /* the columns are chosen already */
    for (size_t i = 0; i < t->columns; i++) {
        const struct text_table_column *c = &t->column[i];
        bool is_right = c->kind >= TEXT_TABLE_NUMBER && c->kind != TEXT_TABLE_BAR;

        if (width[i] > 0 &&
            !scols_table_new_column(s, c->title, 0, is_right ? SCOLS_FL_RIGHT : 0)) {
            scols_unref_table(s);
            return NULL;
        }
    }
    return s;
}

static bool
scols_fill(const struct text_table *t, const size_t *width, struct libscols_table *s)
{
    const char *cell = t->text.ptr;
    struct libscols_line *line = NULL;
    size_t column = 0;

    for (size_t i = 0; i < t->cells; i++, cell += strlen(cell) + 1) {
        const struct text_table_column *c = &t->column[i % t->columns];
        char shown[SHOWN_MAX];

        if (i % t->columns == 0) {
            line = scols_table_new_line(s, NULL);
            column = 0;
        }
        if (!line) {
            return false;
        }
        if (width[i % t->columns] == 0) {
            continue;
        }
        if (scols_line_set_data(line, column, cell_show(c->kind, cell, shown)) ||
            (c->kind == TEXT_TABLE_STATE && word_colour(cell) &&
             scols_cell_set_color(scols_line_get_cell(line, column), word_colour(cell)))) {
            return false;
        }
        column++;
    }
    return true;
}

err_t
text_table_print(const struct text_table *t, struct buf *ret, struct err_detail *d)
{
    size_t *width = t->failed ? NULL : calloc(t->columns, sizeof *width);
    struct libscols_table *s = NULL;
    char *text = NULL;
    bool ok;

    if (width) {
        columns_choose(t, width);
        s = scols_begin(t, width);
    }
    ok = s && scols_fill(t, width, s) &&
         (t->cells == 0 || scols_print_table_to_string(s, &text) == 0);
    ok = ok && (!text || (buf_add(ret, text, strlen(text)) && buf_add(ret, "\n", 1)));
    free(text);
    free(width);
    scols_unref_table(s);
    return ok ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the table");
}

/* -- JSON -------------------------------------------------------------------------------------- */

void
text_table_json(struct json *j, const char *name, const struct text_table *t)
{
    const char *cell = t->text.ptr;

    j->failed = j->failed || t->failed;
    json_open(j, name, '[');
    for (size_t i = 0; !j->failed && i < t->cells; i++, cell += strlen(cell) + 1) {
        const struct text_table_column *c = &t->column[i % t->columns];

        if (i % t->columns == 0) {
            json_open(j, NULL, '{');
        }
        if (c->name) {
            struct slice value = slice_of(cell, strlen(cell));

            if (c->kind == TEXT_TABLE_TEXT && json_valid_number(value)) {
                json_put_string(j, c->name, value);
            } else {
                stat_json_put(j, c->name, value);
            }
        }
        if ((i + 1) % t->columns == 0) {
            json_close(j, '}');
        }
    }
    json_close(j, ']');
}
