#include "breach.h"

#include <inttypes.h>
#include <stdio.h>

enum { ONE = 1 << LEVEL_ONE, ALL = 1 << LEVEL_ALL, QUORUM = 1 << LEVEL_QUORUM };

const struct breach_row breach_rows[] = {
#define BROKEN(kind, symptom, levels, seed, promise)                                               \
    { FAILURE_##kind, SYMPTOM_##symptom, levels, seed, promise },
#include "../broken_promises.def"
};
const unsigned breach_row_count = sizeof breach_rows / sizeof *breach_rows;
uint64_t breach_rows_shown;
bool breach_is_strict;

_Static_assert(sizeof breach_rows / sizeof *breach_rows <= BREACH_ROWS_MAX, "a bit for each");

static bool
row_matches(const struct breach_row *row, const struct episode *e, enum symptom symptom,
            enum level level)
{
    return row->kind == e->kind && row->symptom == symptom &&
           (row->levels == 0 || (row->levels >> level & 1) != 0);
}

bool
breach_is_listed(const struct scenario *s, enum symptom symptom, enum level level, usec_t from,
                 usec_t until)
{
    for (const struct episode *e = s->episode; e < s->episode + s->count; e++) {
        if (breach_is_strict || e->began > until || e->healed < from) {
            continue;
        }
        for (unsigned i = 0; i < breach_row_count; i++) {
            if (row_matches(&breach_rows[i], e, symptom, level)) {
                breach_rows_shown |= UINT64_C(1) << i;
                return true;
            }
        }
    }
    return false;
}

void
breach_row_print(const struct breach_row *row, uint64_t seeds)
{
    printf("promises: known to be broken, seen in %3" PRIu64 " seeds: \"%s\", in %s\n", seeds,
           row->promise, scenario_word(row->kind));
}
