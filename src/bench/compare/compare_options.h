/*
 * compare_options.h - what compare is to do: which servers, under which loads, how often.
 *
 *   compare [OPTION]... [--load NAME [OPTION]...]... -- 'SERVER A' -- 'SERVER B'...
 *
 * Options in front of the first --load hold for all loads, those behind one for that load alone;
 * without any --load there is one.  compare's own options may stand anywhere.
 */
#pragma once
#include "bench/load/load_options.h"
#include "bench/load/server_process.h"

enum compare_options_output {
    COMPARE_OPTIONS_TEXT,
    COMPARE_OPTIONS_MARKDOWN,
    COMPARE_OPTIONS_JSON,
    COMPARE_OPTIONS_CSV
};

struct compare_options_load {
    const char         *name;
    char               *options; /* as they were given, those for all loads too */
    struct load_options plan;
};

struct compare_options {
    char                        *commands[SERVER_PROCESS_MAX];
    unsigned                     servers; /* at least 2 */
    struct compare_options_load *loads;
    unsigned                     load_count; /* at least 1 */
    unsigned                     rounds;
    bool                         pin;
    enum compare_options_output  output;
};

/* argv begins behind "compare" and must outlive the suite.  On failure nothing is to be freed. */
MUST_CHECK err_t compare_options_parse(int argc, char **argv, struct compare_options *ret,
                                       struct err_detail *d);
void compare_options_free(struct compare_options *s);
/* compare's own options, for --help. */
void compare_options_print_help(void);
