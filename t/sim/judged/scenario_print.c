/*
 * scenario_print.c - describes a scenario, and how far its run has got.
 */
#include "scenario.h"

#include <stdio.h>

static void
machines_print(const char *what, unsigned machines)
{
    for (unsigned i = 0; machines >> i != 0; i++) {
        if ((machines >> i & 1) != 0) {
            fprintf(stderr, "%s %u", what, i);
            what = "";
        }
    }
}

static void
episode_print(const struct episode *e)
{
    const usec_t at[] = { e->began, e->ended, e->healed };
    static const char *const word[] = { "from", "to", "in sync at" };

    fprintf(stderr, "  %s%s%s of node %u%s%s%s",
            e->kind != e->failure ? scenario_word(e->kind) : "", e->kind != e->failure ? ": " : "",
            scenario_word(e->failure), e->victim, e->is_audited ? ", audited" : "",
            e->flushes ? ", with flush_all" : "",
            e->forgets       ? ", with forget"
            : e->is_unseeded ? ", without seeds"
                             : "");
    for (unsigned i = 0; i < e->order_count; i++) {
        fprintf(stderr, "%s %u", i == 0 ? ", order" : "", e->order[i]);
    }
    machines_print(", wrong keys", e->has_wrong_keys ? e->victims : 0);
    machines_print(", gone", e->gone);
    machines_print(", wiped", e->wiped);
    machines_print(", early", e->early);
    machines_print(e->starts_first ? ", first new" : ", new", e->newcomers);
    machines_print(", seeds", e->kind == FAILURE_FRESH_START ? e->seeds : 0);
    if (e->pace != 0) {
        fprintf(stderr, ", %s with pauses of %.3f s", e->at_once > 1 ? "in twos" : "one by one",
                (double)e->pace / 1e6);
    }
    if (e->changes != 0) {
        fprintf(stderr, ", %.3f s after a change of%s%s%s", (double)e->lead / 1e6,
                e->changes & CHANGES_REPLICAS ? " replicas" : "",
                e->changes & CHANGES_PLACEMENT ? " placement" : "",
                e->changes & CHANGES_RULES ? " rules" : "");
    }
    for (unsigned i = 0; i < 3 && at[i] != INT64_MAX; i++) {
        fprintf(stderr, ", %s %.3f", word[i], (double)at[i] / 1e6);
    }
    fputc('\n', stderr);
}

void
scenario_print(const struct scenario *s)
{
    static const char *const layout[] = { "", " in three zones", " in two sites" };
    static const char *const files[] = { "no files", "memory files", "modelled data directories",
                                         "data directories" };
    static const char *const seeds[] = { "", ", a first node without join", ", a sole seed",
                                         ", stale seeds" };
    static const char *const levels[] = { ", all keys at one", ", no quorum keys", "" };

    fprintf(stderr, "%u nodes%s, %u replicas, %u workers, %s, %s%s%s%s%s%s", s->nodes,
            layout[s->layout], s->replicas, s->workers, s->is_full ? "full" : "half full",
            files[s->files], s->rations_flash ? ", flash_write_rate" : "",
            s->has_long_values ? ", long values" : "", s->gets_levels_late ? ", late levels" : "",
            s->has_short_timers ? ", short timers" : "", s->has_safe_pages ? ", pages at all" : "");
    fprintf(stderr, "%s%s%s", s->syncs_always ? ", fsync=always" : "", seeds[s->seeds],
            levels[s->top_level]);
    if (s->resync_kb != 0) {
        fprintf(stderr, ", resync_rate=%uk", s->resync_kb);
    }
    fputc('\n', stderr);
    for (const struct episode *e = s->episode; e < s->episode + s->count; e++) {
        episode_print(e);
    }
}
