#include "ctl/cli/flash_text.h"
#include "ctl/cli/stat_query.h"

#define MIB (1024.0 * 1024.0)

static const struct {
    const char *cause; /* "limited_by" in "stats flash" */
    const char *text;
} limits[] = {
    { "file", "flash is full; to keep more values, enlarge flash_path" },
    { "memory", "memory, not flash, limits the values; raise memory_limit" },
    { "write_rate", "flash_write_rate keeps values off flash; raise it if the device allows" },
};

static double
number(struct slice rows, const char *name)
{
    return (double)stat_query_number(rows, name);
}

static double
percent(double part, double whole)
{
    return whole > 0 && part < whole ? 100 * part / whole : whole > 0 ? 100 : 0;
}

static void
advice_print(FILE *out, struct slice flash)
{
    struct slice state = stat_rows_find(flash, "state");
    struct slice cause = stat_rows_find(flash, "limited_by");

    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++) {
        if (slice_is(cause, limits[i].cause)) {
            fprintf(out, "evictions    %s\n", limits[i].text);
        }
    }
    if (slice_is(state, "slow")) {
        fputs("warning      the flash device is slow, which costs misses; check its load\n", out);
    } else if (slice_is(state, "failing")) {
        fputs("warning      the flash device is failing, which costs misses; see the log\n", out);
    }
}

void
flash_text_print(FILE *out, struct slice general, struct slice flash, struct slice latency)
{
    double bytes = number(flash, "bytes"), limit = number(flash, "limit_bytes");

    fprintf(out, "flash        %.0f of the items, %.1f of %.0f MiB (%.1f %%), %.1f MiB written\n",
            number(flash, "items"), bytes / MIB, limit / MIB, percent(bytes, limit),
            number(general, "extstore_bytes_written") / MIB);
    fprintf(out, "flash reads  %.2f %% of the hits",
            percent(number(general, "get_extstore"), number(general, "get_hits")));
    if (number(latency, "flash_count") > 0) {
        fprintf(out, ", p50 %.2f ms, p99 %.2f ms", number(latency, "flash_p50_us") / 1000,
                number(latency, "flash_p99_us") / 1000);
    }
    fputc('\n', out);
    advice_print(out, flash);
}
