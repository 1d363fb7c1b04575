/*
 * app_report.h - describes what the applications of a node or gateway experience.
 *
 * A gateway sends this to the nodes; node/core/app_stats.h explains how it adds up.
 */
#pragma once
#include "base/addr.h"
#include "base/clock.h"
#include "types/cluster.h"
#include "types/limits.h"
#include "types/pools.h"
#include <stdint.h>

#define APP_BUCKETS        15 /* one for each of latency_bounds, and one for the rest */
#define APP_REPORT_CLIENTS 8u
#define APP_REPORT_DELAYS  4u
#define APP_REPORT_SLOW    4u

enum app_counter {
    APP_ERRORS = APP_BUCKETS, /* lower ones count the commands of each latency bucket */
    APP_UNANSWERED,
    APP_REJECTED,
    APP_WAITED_USEC,
    APP_COUNTERS,
};

struct app_counts {
    uint64_t value[APP_COUNTERS];
};

/* The numbers are on the wire. */
enum app_cause {
    APP_CAUSE_NODE,    /* commands waited for the node */
    APP_CAUSE_REPLICA, /* writes waited for its acknowledgement */
    APP_CAUSE_PAUSE,   /* its process did not run */
    APP_CAUSE_GATEWAY, /* a gateway did not run, or was busy */
    APP_CAUSES,
};

/* A long wait, and the node or gateway that caused it. */
struct app_delay {
    usec_t ended, took; /* steady time; took is 0 if the entry is unused */
    enum app_cause cause;
    char name[CLUSTER_NAME_MAX]; /* empty: a standalone node without a name */
};

struct app_slow {
    usec_t ended, took; /* as above */
    uint32_t commands;  /* that were timed together */
    bool is_reported;   /* by this gateway to a node */
    uint8_t key_len;
    char key[KEY_MAX];
    char command[24];               /* empty: not known */
    char primary[CLUSTER_NAME_MAX]; /* the node that it waited for, or empty */
    char gateway[CLUSTER_NAME_MAX]; /* empty: a client of this process */
};

struct app_client {
    uint64_t rate, byte_rate; /* a second */
    char address[ADDR_TEXT_MAX];
};

struct app_clients {
    unsigned count;
    struct app_client row[APP_REPORT_CLIENTS];
};

#define APP_POOL_COUNTS 3u /* near hits, near misses and refusals */

struct app_pool {
    uint64_t name; /* its hash */
    uint64_t count[APP_POOL_COUNTS];
};

/* The rows of a gateway's own findings, as in "stats findings". */
struct app_findings {
    uint16_t len;
    char rows[3070];
};

struct app_report {
    struct app_counts counts; /* since the last report to any node, as the slow commands */
    struct app_clients clients;
    unsigned delay_count, slow_count, pool_count;
    struct app_delay delay[APP_REPORT_DELAYS];
    struct app_slow slow[APP_REPORT_SLOW];
    struct app_pool pool[POOLS_IDS]; /* like counts */
    struct app_findings findings;
};
