/*
 * stats.h - answers the "stats" commands, with memcached's names and order.
 *
 * All rows go through one sink, which writes text lines or binary packets.  All calls: the worker's
 * thread.
 */
#pragma once
#include "node/core/exec_ctx.h"
#include "node/core/tenant.h"
#include "node/core/worker.h"
#include "types/command.h"
#include "types/reply.h"

struct survival_member;
struct sync_member;

/* Answers "stats" with any arguments. */
void stats_run(struct exec_ctx *x, const struct command *c, struct reply *r);

/* Collects the rows of one reply in w->blob.  Internal to this module. */
struct stats_sink {
    struct worker        *worker;
    const struct command *command;
    const struct tenant  *tenant; /* rows name only its keys; NULL: any */
    bool                  failed; /* no memory: nothing is added any more */
    struct sync_member   *members; /* during "stats cluster", by view index */
    struct survival_member *hits;  /* likewise */
    char                  prefix[64]; /* see stats_set_prefix() */
    char                  text[320];  /* holds the value of the current row */
    const struct agreement *agreement; /* during "stats cluster" */
};

/* One row; arg is a struct stats_sink. */
void stats_emit(void *arg, const char *key, const char *value);
void stats_emit_number(struct stats_sink *s, const char *key, int64_t value);

/* Writes a row of statistics.def, unless value is NULL. */
void stats_emit_row(struct stats_sink *s, const char *key, const char *value);
/* Sets the text that replaces the keys of the next rows up to their last colon. */
PRINTF(2, 3) void stats_set_prefix(struct stats_sink *s, const char *fmt, ...);

/* These print a value into s->text and return that. */
const char *stats_number(struct stats_sink *s, int64_t value);
const char *stats_decimal(struct stats_sink *s, int digits, double value);
const char *stats_hex(struct stats_sink *s, uint64_t value);
const char *stats_seconds_since(struct stats_sink *s, usec_t then);

/* True if the client may see the key or the arguments of a slow command.  word may be NULL. */
bool stats_shows_slow(const struct stats_sink *s, const char *word, struct slice key);
/* Returns the key of a slow command without a gateway's key_prefix. */
struct slice stats_slow_key(const struct stats_sink *s, struct slice key);

/* Gets the node's metrics; counters count from the last "stats reset". */
void stats_counts(struct node *n, struct metrics_sum *ret);
/* Applies totals_show() to such counts. */
void stats_counts_show(const struct worker *w, struct metrics_sum *counts, size_t *limit);

/* The rows of "stats latency", "stats hotkeys", "stats clients" and "stats slow". */
void stats_latency_emit(struct stats_sink *s);
void stats_hotkeys_emit(struct stats_sink *s);
void stats_clients_emit(struct stats_sink *s);
void stats_slow_emit(struct stats_sink *s);

/* The node's state for "stats prefixes".  Returns NULL if out of memory. */
struct stats_survey *stats_survey_new(void);
/* NULL is allowed. */
void stats_survey_free(struct stats_survey *p);
/* A metadump_step_fn: its last step appends the whole reply. */
MUST_CHECK bool stats_survey_step(struct worker *w, const struct tenant *tenant, uint64_t *ticket,
                                  bool *ret_done);

/* The rows of "stats settings" and "stats metrics". */
void stats_settings_emit(struct stats_sink *s);
void stats_metrics_emit(struct stats_sink *s);

/* The rows of "stats findings".  Text protocol only. */
void own_findings_emit(struct stats_sink *s);

/* The rows of "stats sizing". */
void stats_sizing_emit(struct stats_sink *s);

/* The rows of "stats compression". */
void stats_compression_emit(struct stats_sink *s);
/* Returns why the node compresses no items, or NULL if it does.  Any thread. */
const char *stats_compression_obstacle(const struct node *n);

/* The rows of "stats persist"; without persistence, at most those about recovery. */
void stats_persist_emit(struct stats_sink *s);

/* The rows of "stats flash"; only one without flash. */
void stats_flash_emit(struct stats_sink *s);
/* The rows of "stats extstore". */
void stats_flash_emit_regions(struct stats_sink *s);
/* Returns the bytes in used regions that hold no live value. */
int64_t stats_flash_fragmented(const struct metrics_sum *counts);

/* The rows of "stats cluster", "stats ring", "stats peers"; a node that is alone has only one. */
void stats_cluster_emit(struct stats_sink *s);
void stats_node_emit(struct stats_sink *s);
void stats_ring_emit(struct stats_sink *s);
void stats_peers_emit(struct stats_sink *s);

/* The rows of "stats apps". */
void stats_apps_emit(struct stats_sink *s);

void stats_pools_emit(struct stats_sink *s);
/* The rows of "stats regions". */
void stats_regions_emit(struct stats_sink *s);
/* As regions_rows(), but follows the setting regions: a region without a row is unknown. */
struct regions_row;
unsigned stats_regions_rows(struct node *n, struct regions_row *ret);
/* The rows of "stats gateways". */
void stats_gateways_emit(struct stats_sink *s);

/* The rows of plain "stats". */
void stats_general_emit(struct stats_sink *s);
/* "stats local" has the same rows, but a gateway shows only what its /metrics has. */
void stats_general_emit_local(struct stats_sink *s);
void stats_general_emit_totals(struct stats_sink *s);

/* Starts "stats member".  Returns RPL_NOTHING if the reply is deferred. */
enum reply_code stats_member_run(struct client *d, struct slice args);
/* Sends those of its replies that have arrived, and frees their state. */
void stats_member_poll(struct worker *w);
