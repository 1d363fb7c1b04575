/*
 * app_stats.h - collects what applications experience: latency, errors, slow commands and delays.
 *
 * A command counts at the node or gateway that its client is connected to. A gateway passes each
 * count and slow command on to one node, with whichever ping is next. So the counters of all nodes
 * add up, and none falls when a gateway vanishes. The rest goes to all nodes.
 *
 * The lists keep the longest entries of the last minute.
 *
 * Any thread. Tested in t/unit/node/core/app_stats.c and t/cluster/apps.py.
 */
#pragma once
#include "types/app_report.h"

#define APP_STATS_WINDOW    (60 * USEC_PER_SEC)
#define APP_STATS_DELAY_MIN (100 * USEC_PER_MSEC)
#define APP_STATS_DELAYS    32u
#define APP_STATS_SLOW      16u

struct node;

/* Returns NULL if out of memory. The caller frees the result with free(). */
struct app_stats *app_stats_new(void);

/* A delay without a name is one of this process. */
void app_stats_add_delay(struct app_stats *a, const struct app_delay *delay);
/* For a second after the full list has refused a command, drops shorter ones without a lock. */
void app_stats_add_slow(struct app_stats *a, const struct app_slow *slow);
/* Set the clients and the findings that a gateway reports. */
void app_stats_set_clients(struct app_stats *a, const struct app_clients *clients);
void app_stats_set_findings(struct app_stats *a, const struct app_findings *findings);

/* Returns the error replies since the start, without those that gateways have reported. */
uint64_t app_stats_own_errors(const struct node *n);
/* Gets the counts since the start, with those that gateways have reported. */
void app_stats_total(const struct node *n, struct app_counts *ret);
/* Call every five seconds with the total. Gets its growth since the last call. */
void app_stats_step(struct app_stats *a, const struct app_counts *total, struct app_counts *ret);
/* Gets the growth of the total in about the last minute. */
void app_stats_minute(const struct node *n, struct app_counts *ret);

/* Copies the longest delay of each name and cause, the longest first. self: the name of this
 * process. Returns their number. */
unsigned app_stats_delays(struct app_stats *a, const char *self, usec_t now,
                          struct app_delay ret[APP_STATS_DELAYS]);
/* Copies the slow commands, in no order. Returns their number. */
unsigned app_stats_slow(struct app_stats *a, struct app_slow ret[APP_STATS_SLOW]);

/* Makes a gateway's report with its clients, delays and findings. */
void app_stats_make_report(struct app_stats *a, const char *self, usec_t now,
                           struct app_report *ret);
/* Sets its counts, pools and slow commands to those that no report has had. One thread only. */
void app_stats_take_news(const struct node *n, usec_t now, struct app_report *ret);
/* Adds a gateway's report, except for its clients and pools. */
void app_stats_add_report(struct app_stats *a, const char *gateway, const struct app_report *r);
