/*
 * trace_table.h - reads the rows of a trace of requests, in whatever order its columns are.
 *
 * A header may name the columns.  Letter case, blanks, "_", "-" and a unit like "(s)" or "bytes" do
 * not count, and columns with other names are ignored:
 *
 *   key       1 to 250 bytes without blanks and control characters; also "anonymized key"
 *   op        get, set, delete or incr, or a command that is counted as one of them; "operation"
 *   size      bytes of the value that is stored, or that is stored if a get misses; "value size"
 *   time      seconds since any beginning, with or without decimals; "timestamp", "op_time"
 *   ttl       seconds the value is kept; 0 or nothing: for ever
 *   key_size  bytes: a shorter key, as anonymized ones are, is filled up to it
 *   op_count  how often the request is made
 *
 * The first three are needed.  A trace without names has the columns of one of these:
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
#define TRACE_TIME_MAX  UINT32_MAX          /* seconds: the Unix epoch may be the beginning */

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

/* The key is in the table, until its next row is read. */
struct trace_record {
    nsec_t          time;  /* 0 if there is no such column */
    struct slice    key;
    uint32_t        size;  /* bytes */
    enum subcommand verb;
    uint32_t        ttl;   /* seconds */
    uint32_t        count; /* requests */
    bool            late;  /* begins behind the given share of the file */
};

struct trace_table {
    char     separator;
    bool     joins;             /* keys may have separators in them */
    unsigned fields;            /* of a row */
    uint8_t  at[TRACE_COLUMNS]; /* which field, from 1; 0: there is no such column */
    char     key[KEYSPACE_NAME_MAX];
};

/* True if the line has no text: rows of nothing but separators are left by spreadsheets. */
bool trace_table_is_blank(struct slice line);
/*
 * Learns the columns from the first line that is not blank.  *ret_names: it only names them, and is
 * no request.  False: *why says what is wrong with it.
 */
bool trace_table_begin(struct trace_table *t, struct slice line, bool *ret_names,
                       struct err_detail *why);
/* Reads a request.  False: *why names the column, and what was expected there. */
bool trace_table_read(struct trace_table *t, struct slice line, struct trace_record *ret,
                      struct err_detail *why);
