/*
 * app_sum.h - adds up "stats apps" of all nodes, and names the cause of slow commands.
 *
 * The dashboard's apps.js does the same. Tested in t/cluster/apps.py.
 */
#pragma once
#include "base/json.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/stat_sample.h"

#define APP_SUM_TEXT_MAX 512

struct app_sum_delay {
    char name[MEMBER_POLL_NAME_MAX];
    uint64_t took_us; /* 0: there is no delay */
    bool is_gateway, was_paused, is_replica;
};

/* Counts are of about the last minute. */
struct app_sum {
    unsigned asked, answered; /* nodes */
    bool is_of_gateway;       /* no node reports, so this has only the gateway that was asked */
    uint64_t connections;     /* all but those of this program */
    uint64_t gateway_connections, older_gateways;
    uint64_t errors, unanswered, rejected;
    struct stat_sample latency;
    struct app_sum_delay delay; /* the likely cause */
    uint64_t longest_us;        /* of all delays */
};

/* Adds up a poll in which each `first` has the rows of "stats" and "stats apps". */
void app_sum_of_poll(const struct member_poll *poll, struct app_sum *ret);
/* Runs such a poll. The caller sets its link, connector and cluster. */
void app_sum_fetch(struct member_poll *poll, struct app_sum *ret);

/* These return a line without its end, or NULL if there is nothing to say. */
const char *app_sum_delay_text(const struct app_sum *s, char out[APP_SUM_TEXT_MAX]);
const char *app_sum_connections_text(const struct app_sum *s, char out[APP_SUM_TEXT_MAX]);
const char *app_sum_minute_text(const struct app_sum *s, char out[APP_SUM_TEXT_MAX]);
/* Writes the member "applications". */
void app_sum_json(const struct app_sum *s, struct json *j);
