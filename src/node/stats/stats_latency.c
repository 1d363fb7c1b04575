/*
 * stats_latency.c - answers "stats latency".
 *
 * Tested in t/system/inside.py.
 */
#include "base/num.h"
#include "node/core/latency.h"
#include "node/stats/stats.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const enum latency_kind order[LATENCY_COMMAND_KINDS] = {
    LATENCY_GET,   LATENCY_STORE, LATENCY_DELETE,    LATENCY_ARITH,
    LATENCY_TOUCH, LATENCY_OTHER, LATENCY_FORWARDED,
};

static const struct {
    const char *name;
    double percent;
} percentiles[] = { { "p50_us", 50 }, { "p90_us", 90 }, { "p99_us", 99 }, { "p999_us", 99.9 } };

static void
emit_row(struct stats_sink *s, const char *prefix, const char *name, uint64_t value)
{
    char key[48];

    assert(strlen(prefix) + strlen(name) < sizeof key);
    memcpy(stpcpy(key, prefix), name, strlen(name) + 1);
    stats_emit_number(s, key, (int64_t)value);
}

static void
emit_histogram(struct stats_sink *s, const char *prefix, const struct hist *h)
{
    char name[4 + NUM_PRINT_MAX] = "le_";

    emit_row(s, prefix, "count", hist_count(h));
    emit_row(s, prefix, "sum_us", hist_sum(h));
    for (size_t i = 0; i < sizeof percentiles / sizeof percentiles[0]; i++) {
        emit_row(s, prefix, percentiles[i].name, hist_percentile(h, percentiles[i].percent));
    }
    emit_row(s, prefix, "max_us", hist_max(h));
    for (size_t i = 0; i < LATENCY_BOUNDS; i++) {
        name[3 + num_print_u64(name + 3, latency_bounds[i])] = '\0';
        emit_row(s, prefix, name, hist_count_to(h, latency_bounds[i]));
    }
}

/* Emits the longest loop iteration of each command that has had a long one. */
static void
emit_longest(struct stats_sink *s, const struct latency *sum)
{
    uint64_t other = 0;

    for (unsigned op = 0; op <= OPS; op++) {
        const char *word = op < OPS ? op_word((enum op)op) : "none";
        uint64_t took = sum->longest[op];

        if (!word) {
            other = took > other ? took : other;
        } else if (took > 0) {
            emit_row(s, "turn_longest_us:", word, took);
        }
    }
    emit_row(s, "turn_longest_us:", "other", other);
}

void
stats_latency_emit(struct stats_sink *s)
{
    struct latency *sum = latency_sum(s->worker->node);

    s->failed = s->failed || !sum;
    for (unsigned i = 0; sum && i < LATENCY_COMMAND_KINDS; i++) {
        char prefix[16];

        snprintf(prefix, sizeof prefix, "%s:", latency_name(order[i]));
        emit_histogram(s, prefix, &sum->kind[order[i]]);
    }
    if (sum) {
        /* No colon: readers add up all rows "KIND:count" as commands. */
        emit_histogram(s, "turn_", &sum->turns);
        if (settings_has_flash(s->worker->node->settings)) {
            emit_histogram(s, "flash_", &sum->kind[LATENCY_FLASH]);
        }
        emit_longest(s, sum);
    }
    free(sum);
}
