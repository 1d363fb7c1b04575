/*
 * shadow_verdict.h - compares the target's statistics before and after a replay, and prints them.
 *
 * The target counts the errors and the latency. Tested in t/system/shadow.py.
 */
#pragma once
#include "ctl/cli/member_poll.h"
#include "ctl/cli/subcommand.h"

struct shadow_sample {
    struct buf apps, cluster; /* the target's "stats apps" and "stats cluster" */
    struct member_poll nodes; /* because a forwarded command's error is counted at its primary */
};

/* What the replay itself has counted. */
struct shadow_counts {
    unsigned long long commands, unsent_bytes, lost_bytes, failed_connections;
    unsigned long long logins, login_bytes, sent_bytes; /* unsent_bytes includes login_bytes */
    double skipped_percent;
};

/* Fills a zeroed sample through the call's link. The caller frees it in any case. */
MUST_CHECK err_t shadow_verdict_sample(struct subcommand_call *c, struct shadow_sample *ret,
                                       struct err_detail *d);
void shadow_verdict_sample_fini(struct shadow_sample *s);
/* Reconnects, samples again and prints. *ret is SUBCOMMAND_NO after errors, with a node that is
 * lost or cannot be asked, or without commands. If the target does not answer, prints its figures
 * as unknown, and fails. */
MUST_CHECK err_t shadow_verdict_print(struct subcommand_call *c, const struct shadow_sample *before,
                                      const struct shadow_counts *n, enum subcommand_exit *ret,
                                      struct err_detail *d);
