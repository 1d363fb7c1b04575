#include "ctl/cli/copy_progress.h"
#include "ctl/cli/output.h"
#include <stdio.h>
#include <unistd.h>

#define MIB         (1024.0 * 1024.0)
#define LINE_PERIOD (NSEC_PER_SEC / 5)

void
copy_progress_add(struct copy_progress *t, const struct copy_progress *more)
{
    t->copied += more->copied;
    t->present += more->present;
    t->gone += more->gone;
    t->failed += more->failed;
    t->bytes += more->bytes;
}

void
copy_progress_line_begin(struct copy_progress_line *l)
{
    *l = (struct copy_progress_line){ .begin = clock_nsec(), .is_on = isatty(STDERR_FILENO) };
}

void
copy_progress_line_show(struct copy_progress_line *l, const struct copy_progress *t, uint64_t count)
{
    nsec_t now = l->is_on ? clock_nsec() : 0;
    uint64_t done;

    if (now - l->shown < LINE_PERIOD) {
        return;
    }
    l->shown = now;
    if (!t) {
        fprintf(stderr, "\r%llu keys found\033[K", (unsigned long long)count);
        return;
    }
    done = t->copied + t->present + t->gone + t->failed;
    fprintf(stderr, "\r%llu of %llu keys (%.0f %%), %.1f MiB in %.0f s, %llu failed\033[K",
            (unsigned long long)done, (unsigned long long)count,
            count > 0 ? 100 * (double)done / (double)count : 0, (double)t->bytes / MIB,
            (double)(now - l->begin) / (double)NSEC_PER_SEC, (unsigned long long)t->failed);
}

void
copy_progress_line_clear(struct copy_progress_line *l)
{
    if (l->shown != 0) {
        fputs("\r\033[K", stderr);
        l->shown = 0;
    }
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
    return output_end(&s, d);
}
