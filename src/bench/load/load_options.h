/*
 * load_options.h - parses the command line options that define a benchmark load.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "bench/workload/client_proto.h"
#include "bench/workload/keyspace.h"
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum load_options_output {
    LOAD_OPTIONS_OUTPUT_TEXT,
    LOAD_OPTIONS_OUTPUT_JSON,
    LOAD_OPTIONS_OUTPUT_CSV
};

struct load_options {
    const char       *place;       /* HOST:PORT or a path; NULL: not given */
    struct connector_options way;  /* TLS and login */
    enum client_proto dialect;
    unsigned          threads;     /* 1..connections */
    unsigned          connections;
    unsigned          idle;        /* additional idle connections */
    unsigned          depth;       /* requests in flight per connection */
    unsigned          multi;       /* keys of one get */
    double            share[VERBS]; /* of the requests; they add up to 1 */
    bool              set_on_miss;
    double            rate;        /* requests per second; 0: closed loop */
    bool              poisson;     /* true for Poisson arrivals */
    struct keyspace_config keys;
    const char       *key_size, *value_size, *ttl; /* as given, see distribution.h */
    uint64_t          seed;
    uint64_t          requests;    /* 0: not limited */
    usec_t            warmup, duration; /* duration 0: not limited */
    bool              prefill;     /* store every key first */
    bool              verify;      /* compare every value with the stored one */
    pid_t             pid;         /* server process, for CPU time; 0: unknown */
    const char       *trace;       /* path of a trace to replay, or NULL */
    double            trace_speed; /* 0: as fast as possible */
    double            trace_warmup; /* share of the trace that does not count for the hit ratio */
    enum load_options_output output;
    bool              progress;    /* a line on stderr each second */
};

/* Parses argv, which must outlive *ret. Sets *ret_rest to the index of the first non-option. */
MUST_CHECK err_t load_options_parse(int argc, char **argv, struct load_options *ret, int *ret_rest,
                                    struct err_detail *d);
/* Gets the IDs to prefill, *from..*end - 1: keys below keys.count, then counters. A load that
 * only increments needs only the counters. */
void load_options_fill_range(const struct load_options *p, uint64_t *from, uint64_t *end);
/* The options and their defaults, for --help. */
void load_options_print_help(void);
/* One line: "text, 50 connections, ..." */
void load_options_print(const struct load_options *p);
