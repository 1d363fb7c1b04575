/*
 * trace_table.h - parses the CSV rows of a request trace, with columns in any order.
 *
 * A header may name the columns.  Letter case, blanks, "_", "-" and a unit like "(s)" or "bytes" do
 * not count, and columns with other names are ignored:
 *
 *   key       1 to 250 bytes without blanks and control characters; also "anonymized key"
 *   op        get, set, delete or incr, or a command that is counted as one of them; "operation"
 *   size      bytes of the value that is stored, or that is stored if a get misses; "value size"
 *   time      seconds since any epoch, with or without decimals; "timestamp", "op_time"
 *   ttl       seconds the value is kept; 0 or empty: no expiry
 *   key_size  bytes: shorter keys, such as anonymized ones, are padded to this size
 *   op_count  how often the request is made
 *
 * The first three are required.  A trace without a header has one of these layouts:
 *
 *   time,key,size,op,ttl
 *   timestamp,anonymized key,key size,value size,client id,operation,TTL     Twitter's
 *   key,op,size,op_count,key_size                                            CacheLib's
 *
 * Columns are separated by commas, semicolons, tabs or "|", with or without blanks and quotes.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "bench/workload/client_proto.h"
#include "bench/workload/keyspace.h"
#include <stdbool.h>
#include <stdint.h>

#define TRACE_VALUE_MAX (16u << 20)         /* bytes */
#define TRACE_TTL_MAX   UINT32_C(315360000) /* seconds: ten years */
#define TRACE_TIME_MAX  UINT32_MAX          /* seconds; allows Unix timestamps */

enum trace_column {
    TRACE_KEY,
    TRACE_OP,
    TRACE_SIZE,
    TRACE_TIME,
    TRACE_TTL,
    TRACE_KEY_SIZE,
    TRACE_OP_COUNT,
    TRACE_COLUMNS,
};

/* key points into the table and is valid until the next row is read. */
struct trace_record {
    nsec_t          time;  /* 0 if there is no such column */
    struct slice    key;
    uint32_t        size;  /* bytes */
    enum load_op verb;
    uint32_t        ttl;   /* seconds */
    uint32_t        count; /* requests */
    bool            late;  /* true after the warm-up part of the file */
};

struct trace_table {
    char     separator;
    bool     joins;             /* true if keys may contain separators */
    unsigned fields;            /* of a row */
    uint8_t  at[TRACE_COLUMNS]; /* field number from 1; 0 if the column is absent */
    char     key[KEYSPACE_NAME_MAX];
};

/* True if the line has only blanks, quotes and separators, as in empty spreadsheet rows. */
bool trace_table_is_blank(struct slice line);
/* Detects the columns from the first non-blank line. *ret_names: true if the line is a header.
 * Returns false with the reason in *why. */
bool trace_table_begin(struct trace_table *t, struct slice line, bool *ret_names,
                       struct err_detail *why);
/* Parses a request. On failure *why names the column and the expected content. */
bool trace_table_read(struct trace_table *t, struct slice line, struct trace_record *ret,
                      struct err_detail *why);
