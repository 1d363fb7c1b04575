/*
 * duplicate_log.c - tests when two processes with one node ID are an error.
 */
#include "daemon/cluster/duplicate_log.h"
#include "base/log.h"
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

static char logged[LOG_LINE_MAX + 1];

static void
line_keep(const char *line, size_t n)
{
    snprintf(logged, sizeof logged, "%.*s", (int)n, line);
}

Test(duplicate_log, only_a_duplicate_that_lasts_is_an_error)
{
    static const struct {
        node_id id;
        int second;
        const char *text, *why;
    } rows[] = {
        { 1, 1, "two processes", "it may be a replacement" },
        { 1, 31, "nothing", "the earlier process may still stop" },
        { 2, 61, "two processes", "another node is replaced" },
        { 1, 61, "duplicate ID", "both have run for a minute" },
        { 1, 91, "nothing", "one error a minute" },
        { 1, 121, "duplicate ID", "it lasts" },
        { 2, 200, "two processes", "the node is replaced once more" },
    };
    struct duplicate_log d = { 0 };

    log_set_output(LOG_FORM_PLAIN, line_keep);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct member_info m = { .id = rows[i].id };

        line_keep("nothing", strlen("nothing"));
        duplicate_log_note(&d, &m, &m.addr, rows[i].second * USEC_PER_SEC);
        cr_expect(strstr(logged, rows[i].text) != NULL, "%s", rows[i].why);
    }
}
