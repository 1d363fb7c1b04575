#include "ctl/cli/stat_sample.h"
#include "base/num.h"
#include "ctl/cli/stat_query.h"

/* A forwarded command is counted at its primary, and "other" is mostly monitoring. */
static bool
kind_is_skipped(struct slice kind)
{
    return slice_is(kind, "forwarded:") || slice_is(kind, "other:");
}

/* Adds to a histogram bucket, inserting it in order if it is new. */
static void
bound_add(struct stat_sample *s, uint64_t us, uint64_t count)
{
    unsigned i = 0;

    while (i < s->bounds && s->upto[i].us < us) {
        i++;
    }
    if (i == s->bounds || s->upto[i].us != us) {
        if (s->bounds == STAT_SAMPLE_BOUNDS) {
            return;
        }
        for (unsigned k = s->bounds++; k > i; k--) {
            s->upto[k] = s->upto[k - 1];
        }
        s->upto[i].us = us;
        s->upto[i].count = 0;
    }
    s->upto[i].count += count;
}

static void
row_add(struct stat_sample *s, struct slice what, uint64_t n)
{
    uint64_t us;

    if (slice_is(what, "count")) {
        s->timed += n;
    } else if (what.len > 3 && memcmp(what.ptr, "le_", 3) == 0 &&
               num_parse_u64(slice_from(what, 3), &us)) {
        bound_add(s, us, n);
    }
}

static void
latency_read(struct stat_sample *s, struct slice rows)
{
    struct slice name, value;
    uint64_t n;

    while (stat_rows_next(&rows, &name, &value)) {
        const char *colon = name.len > 0 ? memchr(name.ptr, ':', name.len) : NULL;
        struct slice what = colon ? slice_from(name, (size_t)(colon + 1 - name.ptr)) : SLICE("");

        if (!num_parse_u64(value, &n) || kind_is_skipped(slice_of(name.ptr, name.len - what.len))) {
            continue;
        }
        row_add(s, what, n);
    }
}

void
stat_sample_add_latency(struct stat_sample *s, struct slice rows, struct slice prefix)
{
    struct slice name, value;
    uint64_t n;

    while (stat_rows_next(&rows, &name, &value)) {
        if (name.len > prefix.len && memcmp(name.ptr, prefix.ptr, prefix.len) == 0 &&
            num_parse_u64(value, &n)) {
            row_add(s, slice_from(name, prefix.len), n);
        }
    }
}

double
stat_sample_used(struct slice stats, struct slice node)
{
    struct slice share = stat_rows_find(node, "memory_used");
    uint64_t limit = stat_query_number(stats, "limit_maxbytes"), digits;

    if (share.len == sizeof "0.0000" - 1 && num_parse_u64(slice_from(share, 2), &digits)) {
        return (share.ptr[0] == '1') + (double)digits / 10000;
    }
    return limit > 0 ? (double)stat_query_number(stats, "bytes") / (double)limit : 0;
}

void
stat_sample_read(struct stat_sample *s, usec_t now, struct slice stats, struct slice latency)
{
    static const char *const others[] = { "cmd_set",     "cmd_touch",   "delete_hits",
                                          "delete_misses", "incr_hits", "incr_misses",
                                          "decr_hits",   "decr_misses" };

    *s = (struct stat_sample){
        .when = now,
        .gets = stat_query_number(stats, "cmd_get"),
        .hits = stat_query_number(stats, "get_hits"),
        .evictions = stat_query_number(stats, "evictions"),
        .items = stat_query_number(stats, "curr_items"),
        .bytes = stat_query_number(stats, "bytes"),
        .used = stat_sample_used(stats, stats),
        .connections = stat_query_number(stats, "curr_connections"),
    };
    s->commands = s->gets;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        s->commands += stat_query_number(stats, others[i]);
    }
    latency_read(s, latency);
}

double
stat_sample_rate(const struct stat_sample *before, const struct stat_sample *now, uint64_t from,
                 uint64_t to)
{
    /* Counters decrease after a restart or "stats reset". */
    return now->when > before->when && to > from
               ? (double)(to - from) * (double)USEC_PER_SEC / (double)(now->when - before->when)
               : 0;
}

double
stat_sample_quantile(const struct stat_sample *before, const struct stat_sample *now, double share)
{
    double total = now->timed > before->timed ? (double)(now->timed - before->timed) : 0;
    double wanted = share * total, below = 0, last = 0;

    if (total == 0 || now->bounds == 0) {
        return -1;
    }
    for (unsigned i = 0; i < now->bounds; i++) {
        uint64_t was = i < before->bounds ? before->upto[i].count : 0;
        double count = now->upto[i].count > was ? (double)(now->upto[i].count - was) : 0;
        double us = (double)now->upto[i].us;

        if (count >= wanted) {
            /* Interpolate linearly within the bucket. */
            return count > below ? last + (us - last) * (wanted - below) / (count - below) : us;
        }
        below = count;
        last = us;
    }
    return last;
}
