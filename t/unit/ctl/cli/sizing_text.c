/*
 * sizing_text.c - the lines of "magpiectl status" about other memory limits.
 */
#include "ctl/cli/sizing_text.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define ROWS(scope, a, b, c, d, e)                                                                 \
    "STAT " scope "hit_ratio_quarter " a "\r\nSTAT " scope "hit_ratio_half " b "\r\nSTAT " scope   \
    "hit_ratio " c "\r\nSTAT " scope "hit_ratio_double " d "\r\nSTAT " scope                       \
    "hit_ratio_quadruple " e "\r\n"
#define HEAD "hit ratio    the next lines estimate it for other amounts of memory\n"
#define ALL  ROWS("cluster_", "0.7", "0.76", "0.8412", "0.9088", "0.9931")

Test(sizing_text, lines_tell_what_is_known)
{
    static const struct {
        const char *rows;
        bool is_cluster;
        const char *want;
    } rows[] = {
        { "", false, "" },
        { "STAT state off\r\n" ROWS("cluster_", "-", "-", "0.5", "-", "-"), false, "" },
        { ROWS("cluster_", "-", "-", "0.5", "-", "-"), false,
          "more memory  its effect on the hit ratio is not known yet: too few reads\n" },
        { ROWS("cluster_", "-", "-", "0.997", "0.997", "0.997"), false,
          HEAD "more memory  "
               "twice the memory: still 99.7 %; four times gains nothing either\n" },
        { ROWS("cluster_", "-", "-", "0.976", "0.978", "0.99"), false,
          HEAD "more memory  twice the memory: still 98 %; four times: 99.0 %\n" },
        { ALL, false,
          HEAD "more memory  twice the memory: 91 % instead of 84 %; four times: 99.3 %\n"
               "less memory  half the memory: 76 %; a quarter: 70 %\n" },
        { ROWS("", "-", "-", "0.5", "1.0000", "1.0000") ALL, true,
          HEAD
          "more memory  all nodes, twice the memory: 91 % instead of 84 %; four times: 99.3 %\n"
          "less memory  all nodes, half the memory: 76 %; a quarter: 70 %\n"
          "this node    "
          "twice the memory: 100 % instead of 50 %; half: not known yet\n" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text;
        size_t len;
        FILE *out = open_memstream(&text, &len);

        sizing_text_print(out, slice_of(rows[i].rows, strlen(rows[i].rows)), rows[i].is_cluster);
        fclose(out);
        cr_expect_str_eq(text, rows[i].want);
        free(text);
    }
}
