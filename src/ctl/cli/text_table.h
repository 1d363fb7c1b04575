/*
 * text_table.h - formats a table as aligned, coloured text or as JSON.
 *
 * Cells hold the server's text ("0.3333", "yes", "-"); the column's kind selects the format. After
 * an allocation failure, additions are ignored and printing fails.
 */
#pragma once
#include "base/buf.h"
#include "base/json.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>

enum text_table_kind {
    TEXT_TABLE_TEXT,
    TEXT_TABLE_STATE,   /* coloured by severity */
    TEXT_TABLE_NUMBER,
    TEXT_TABLE_BYTES,   /* 12.3 MiB; the number in JSON */
    TEXT_TABLE_SHARE,   /* 0.3333: 33.3 % */
    TEXT_TABLE_BAR,     /* a share, drawn as a bar */
    TEXT_TABLE_SECONDS, /* 2 h 05 m */
};

struct text_table_column {
    const char          *title; /* NULL: only in JSON */
    const char          *name;  /* in JSON; NULL: only on the screen */
    enum text_table_kind kind;
    /* The text omits a column that tells nothing, or that has no room on the terminal. */
    unsigned             spare;   /* the highest is omitted first; 0: always has room */
    const char          *usual;   /* tells nothing if each cell is this or empty */
    const char          *repeats; /* tells nothing if each cell equals that of this column (name) */
};

struct text_table {
    const struct text_table_column *column; /* not owned */
    size_t     columns;
    size_t     cells;
    struct buf text; /* of the cells, each with its NUL */
    bool       failed;
};

#define TABLE(rows)                                                                                \
    ((struct text_table){ .column = (rows), .columns = sizeof(rows) / sizeof *(rows) })

/* Appends a cell, row by row. */
void text_table_add(struct text_table *t, struct slice cell);
PRINTF(2, 3) void text_table_addf(struct text_table *t, const char *fmt, ...);
/* Leaves the cell empty for NAN. */
void text_table_add_real(struct text_table *t, double value, int decimals);
/* Sorts the rows by their first cell, in natural order. */
void text_table_sort(struct text_table *t);
void text_table_free(struct text_table *t);

/* True if standard output is a terminal and NO_COLOR is unset or empty. */
bool text_table_has_colour(void);
/* Returns the width of the terminal at standard output; SIZE_MAX if there is none. */
size_t text_table_room(void);
/* Returns the width of the text if no spare column is omitted. */
size_t text_table_width(const struct text_table *t);
/* Appends the table as text, with the colours and width of standard output. */
MUST_CHECK err_t text_table_print(const struct text_table *t, struct buf *ret,
                                  struct err_detail *d);
/* An array of objects; cells that are empty or "-" are null. */
void text_table_json(struct json *j, const char *name, const struct text_table *t);
