/*
 * scale_options.h - turns `magpie-bench scale` into a comparison of servers with ever more threads.
 *
 * scale [OPTION]... [--load NAME [OPTION]...]... [-- 'SERVER -t {threads}']...
 *
 * Each command runs with 1, 2, 4 ... threads, up to the half of the cores that the load leaves.
 * The options are those of compare_options.h. Tested in t/system/compare.py.
 */
#pragma once
#include "base/err.h"

/* The arguments for compare_options_parse(). */
struct scale_options {
    int argc;
    char **argv;
};

/* argv starts after "scale". The caller frees *ret with scale_options_free(), also on failure. */
MUST_CHECK err_t scale_options_expand(int argc, char **argv, unsigned cores,
                                      struct scale_options *ret, struct err_detail *d);
void scale_options_free(struct scale_options *s);
