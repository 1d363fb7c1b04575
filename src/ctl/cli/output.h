/*
 * output.h - what a verb has found, on standard output: text for people, or one line of JSON.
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

/* Begins an object; *s must stay where it is until output_end(). */
void output_begin(struct output *s);
/* Ends it, prints the line and frees the memory. */
MUST_CHECK err_t output_end(struct output *s, struct err_detail *d);

/* Members of the object that was begun. */
void output_text(struct output *s, const char *name, struct slice text);
/* Any bytes: as "name", or as "name_base64" if they are not UTF-8. */
void output_bytes(struct output *s, const char *name, struct slice bytes);
void output_number(struct output *s, const char *name, int64_t value);
void output_flag(struct output *s, const char *name, bool value);
/* A value as "stats" has it, see stat_query_json(). */
void output_stat(struct output *s, const char *name, struct slice value);
void output_table(struct output *s, const char *name, const struct text_table *t);

/* Prints it as it is. */
void output_plain(struct slice text);
/* Prints a table for people. */
MUST_CHECK err_t output_list(const struct text_table *t, struct err_detail *d);
