/*
 * compare_options.h - parses the servers, loads and rounds of `magpie-bench compare`.
 *
 * compare [OPTION]... [--load NAME [OPTION]...]... -- 'SERVER A' -- 'SERVER B'...
 *
 * Options before the first --load apply to all loads, later ones to the preceding --load. Without
 * --load there is one load. compare's own options may appear anywhere among them.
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
    char               *options; /* as given, including the common ones */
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

/* argv starts after "compare" and must outlive *ret. On failure there is nothing to free. */
MUST_CHECK err_t compare_options_parse(int argc, char **argv, struct compare_options *ret,
                                       struct err_detail *d);
void compare_options_free(struct compare_options *s);
/* compare's own options, for --help. */
void compare_options_print_help(void);
