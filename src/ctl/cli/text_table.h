/*
 * text_table.h - a list for people, with columns and colours, or for programs, in JSON.
 *
 * Cells are text as the server says it ("0.3333", "yes", "-"); the kind of their column tells how
 * they are shown.  Without memory nothing is added any more, and printing says so.
 */
#pragma once
#include "base/buf.h"
#include "base/json.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>

enum text_table_kind {
    TEXT_TABLE_TEXT,
    TEXT_TABLE_STATE,   /* a word that is good or bad news: coloured */
    TEXT_TABLE_NUMBER,
    TEXT_TABLE_BYTES,   /* 12.3 MiB; the number in JSON */
    TEXT_TABLE_SHARE,   /* 0.3333: 33.3 % */
    TEXT_TABLE_BAR,     /* the same, as long as it is large */
    TEXT_TABLE_SECONDS, /* 2 h 05 m */
};

struct text_table_column {
    const char          *title; /* NULL: only in JSON */
    const char          *name;  /* in JSON; NULL: only on the screen */
    enum text_table_kind kind;
};

struct text_table {
    const struct text_table_column *column; /* kept */
    size_t     columns;
    size_t     cells;
    struct buf text; /* of the cells, each with its NUL */
    bool       failed;
};

#define TABLE(rows)                                                                                \
    ((struct text_table){ .column = (rows), .columns = sizeof(rows) / sizeof *(rows) })

/* The next cell, from left to right and down. */
void text_table_add(struct text_table *t, struct slice cell);
PRINTF(2, 3) void text_table_addf(struct text_table *t, const char *fmt, ...);
/* Puts the rows into the order of their first cells: numbers in them count as such. */
void text_table_sort(struct text_table *t);
void text_table_free(struct text_table *t);

/* True if standard output is a terminal, and nobody set NO_COLOR. */
bool text_table_has_colour(void);
/* Adds the list as people read it; colours and width are those of standard output. */
MUST_CHECK err_t text_table_print(const struct text_table *t, struct buf *ret,
                                  struct err_detail *d);
/* An array of objects; cells that are empty or "-" are null. */
void text_table_json(const struct text_table *t, struct json *j);
/* Writes a duration as a column of TEXT_TABLE_SECONDS shows it: "3 h 05 m". */
void text_table_seconds(double n, char *out, size_t size);
