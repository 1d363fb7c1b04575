/*
 * output.h - prints results to standard output as text or JSON. Tested in t/system/ctl.py.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/json.h"
#include "base/slice.h"
#include "encoding/stat_json.h"
#include <stdio.h>

struct text_table;

struct output {
    struct buf  text;
    struct json json; /* adds members to the object; writes into text */
};

/* Opens a JSON object. *s must not move until output_end(). */
void output_begin(struct output *s);
/* Closes the object, prints it as one line and frees the memory. */
MUST_CHECK err_t output_end(struct output *s, struct err_detail *d);
/* The same for another stream. */
MUST_CHECK err_t output_end_to(struct output *s, FILE *out, struct err_detail *d);

/* Prints the text unchanged. */
void output_plain(struct slice text);
/* Prints lines.  On a terminal, breaks long ones between words, and indents their rest.
 * indent: 1 or more. */
void output_wrapped(struct slice text, size_t indent);
/* Prints a table as text. */
MUST_CHECK err_t output_list(const struct text_table *t, struct err_detail *d);
