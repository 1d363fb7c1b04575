/*
 * output.h - prints results to standard output as text or JSON. Tested in t/system/ctl.py.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "base/json.h"
#include "base/slice.h"

struct text_table;

struct output {
    struct buf  text;
    struct json json; /* writes into text */
};

/* Opens a JSON object. *s must not move until output_end(). */
void output_begin(struct output *s);
/* Closes the object, prints it as one line and frees the memory. */
MUST_CHECK err_t output_end(struct output *s, struct err_detail *d);

/* These add members to the open object. */
void output_text(struct output *s, const char *name, struct slice text);
/* Any bytes: as "name", or as "name_base64" if they are not UTF-8. */
void output_bytes(struct output *s, const char *name, struct slice bytes);
void output_number(struct output *s, const char *name, int64_t value);
void output_flag(struct output *s, const char *name, bool value);
/* Adds a value of "stats"; see stat_query_json(). */
void output_stat(struct output *s, const char *name, struct slice value);
void output_table(struct output *s, const char *name, const struct text_table *t);

/* Prints the text unchanged. */
void output_plain(struct slice text);
/* Prints a table as text. */
MUST_CHECK err_t output_list(const struct text_table *t, struct err_detail *d);
