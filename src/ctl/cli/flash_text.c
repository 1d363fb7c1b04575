#include "ctl/cli/flash_text.h"
#include "ctl/cli/stat_query.h"

#define MIB (1024.0 * 1024.0)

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
}
