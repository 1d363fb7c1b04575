#include "ctl/cli/copy_progress.h"
#include "ctl/cli/output.h"
#include <stdio.h>
#include <unistd.h>

#define MIB         (1024.0 * 1024.0)
#define LINE_PERIOD (NSEC_PER_SEC / 5)
#define LOG_PERIOD  (5 * NSEC_PER_SEC)

void
copy_progress_add(struct copy_progress *t, const struct copy_progress *more)
{
    t->copied += more->copied;
    t->present += more->present;
    t->gone += more->gone;
    t->failed += more->failed;
    t->bytes += more->bytes;
    t->expired += more->expired;
    t->too_large += more->too_large;
    t->refused += more->refused;
    t->evicted += more->evicted;
}

void
copy_progress_line_begin(struct copy_progress_line *l, bool logs)
{
    *l = (struct copy_progress_line){ .begin = clock_nsec(), .is_on = isatty(STDERR_FILENO) };
    l->is_logged = logs && !l->is_on;
    l->shown = l->is_logged ? l->begin : 0;
}

void
copy_progress_line_show(struct copy_progress_line *l, const struct copy_progress *t, uint64_t count)
{
    nsec_t now = l->is_on || l->is_logged ? clock_nsec() : 0;
    const char *begin = l->is_on ? "\r" : "", *end = l->is_on ? "\033[K" : "\n";
    char total[64] = " keys";
    uint64_t done;

    if (now - l->shown < (l->is_on ? LINE_PERIOD : LOG_PERIOD)) {
        return;
    }
    l->shown = now;
    if (!t) {
        fprintf(stderr, "%s%llu keys found%s", begin, (unsigned long long)count, end);
        return;
    }
    done = t->copied + t->present + t->gone + t->failed;
    if (count > 0) {
        snprintf(total, sizeof total, " of %llu keys (%u %%)", (unsigned long long)count,
                 (unsigned)(100 * done / count));
    }
    fprintf(stderr, "%s%llu%s, %.1f MiB in %.0f s, %llu failed%s", begin, (unsigned long long)done,
            total, (double)t->bytes / MIB, (double)(now - l->begin) / (double)NSEC_PER_SEC,
            (unsigned long long)t->failed, end);
}

void
copy_progress_line_clear(struct copy_progress_line *l)
{
    if (l->is_on && l->shown != 0) {
        fputs("\r\033[K", stderr);
        l->shown = 0;
    }
}

static void
reasons_print(const struct copy_progress *t)
{
    const struct {
        const char *text;
        uint64_t count;
    } reason[] = { { "expired", t->expired }, { "too large (-I)", t->too_large },
                   { "refused", t->refused }, { "evicted or deleted at the target", t->evicted } };
    bool has_begun = false;

    for (size_t i = 0; i < sizeof reason / sizeof *reason; i++) {
        if (reason[i].count > 0) {
            printf("%s%llu %s", has_begun ? ", " : "not kept     ",
                   (unsigned long long)reason[i].count, reason[i].text);
            has_begun = true;
        }
    }
    fputs(has_begun ? "\n" : "", stdout);
}

void
copy_progress_print(const struct copy_progress *t, nsec_t duration, bool only_counted)
{
    printf("%s %llu\n", only_counted ? "to copy     " : "copied      ",
           (unsigned long long)t->copied);
    if (!only_counted) {
        printf("present      %llu, left as they are\n", (unsigned long long)t->present);
    }
    printf("gone         %llu, expired or evicted\n", (unsigned long long)t->gone);
    printf("failed       %llu\n", (unsigned long long)t->failed);
    reasons_print(t);
    printf("values       %llu bytes in %.1f s\n", (unsigned long long)t->bytes,
           (double)duration / (double)NSEC_PER_SEC);
}

err_t
copy_progress_say(const struct copy_progress *t, bool only_counted, struct err_detail *d)
{
    struct output s;

    output_begin(&s);
    json_put_bool(&s.json, "dry_run", only_counted);
    json_put_int(&s.json, "copied", (int64_t)t->copied);
    json_put_int(&s.json, "present", (int64_t)t->present);
    json_put_int(&s.json, "gone", (int64_t)t->gone);
    json_put_int(&s.json, "failed", (int64_t)t->failed);
    json_put_int(&s.json, "bytes", (int64_t)t->bytes);
    json_put_int(&s.json, "expired", (int64_t)t->expired);
    json_put_int(&s.json, "too_large", (int64_t)t->too_large);
    json_put_int(&s.json, "refused", (int64_t)t->refused);
    json_put_int(&s.json, "evicted", (int64_t)t->evicted);
    return output_end(&s, d);
}
