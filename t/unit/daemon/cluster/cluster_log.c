/*
 * cluster_log.c - tests the rate limit on the reasons to compare replicas.
 */
#include "daemon/cluster/cluster_log.h"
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

Test(cluster_log, each_reason_to_compare_is_logged_once_a_minute)
{
    static const struct {
        enum membership_reason reason;
        int second;
        bool is_logged;
        const char *why;
        bool is_empty;
    } rows[] = {
        { REASON_MISSED_WRITES, 1, true, "the first time", false },
        { REASON_MISSED_WRITES, 60, false, "a repetition within a minute", false },
        { REASON_MERGE, 60, true, "another reason has its own limit", false },
        { REASON_MISSED_WRITES, 61, true, "a minute after the last line", false },
        { REASON_RESYNC, 61, false, "a regular resync needs -v", false },
        { REASON_OTHER_LACKS, 62, false, "so does any reason of an empty node", true },
        { REASON_OTHER_LACKS, 63, true, "which does not hide the next line", false },
    };
    struct cluster_log_reasons last = { 0 };

    log_set_output(LOG_FORM_PLAIN, line_keep);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct membership_event n = { .kind = MEMBERSHIP_COMPARES, .change = (int)rows[i].reason };
        const char *text = membership_anti_entropy_reason_text(rows[i].reason);

        logged[0] = '\0';
        cluster_log_comparison(&last, &n, rows[i].is_empty, rows[i].second * USEC_PER_SEC);
        cr_expect((strstr(logged, text) != NULL) == rows[i].is_logged, "%s", rows[i].why);
    }
}
