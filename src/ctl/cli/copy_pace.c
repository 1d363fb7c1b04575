#include "ctl/cli/copy_pace.h"
#include "base/num.h"
#include <string.h>
#include <time.h>

#define RATE_MIN 1024        /* bytes per second */
#define CHUNK    (64u << 10) /* bytes */

err_t
copy_pace_parse(const char *text, struct copy_pace *ret, struct err_detail *d)
{
    static const char units[] = "kmg";
    size_t len = text ? strlen(text) : 0;
    const char *unit = len > 0 ? strchr(units, text[len - 1]) : NULL;
    unsigned shift = unit ? 10 * (unsigned)(unit - units + 1) : 0;
    uint64_t n = 0;

    if (text && (!num_parse_u64(slice_of(text, len - (unit != NULL)), &n) || n > UINT64_MAX >> 34 ||
                 (n > 0 && n << shift < RATE_MIN))) {
        return err_set(d, ERR_INVALID,
                       "--rate %s: expected bytes per second, such as 500k or 64m, or 0", text);
    }
    *ret = (struct copy_pace){ .rate = n << shift };
    return ERR_OK;
}

size_t
copy_pace_chunk(const struct copy_pace *p)
{
    return p->rate > 0 && p->rate / 10 < CHUNK ? (size_t)(p->rate / 10) : CHUNK;
}

void
copy_pace_wait(struct copy_pace *p, size_t bytes)
{
    if (p->rate == 0) {
        return;
    }
    nsec_t now = clock_nsec();

    p->due = p->due > now - NSEC_PER_SEC / 10 ? p->due : now - NSEC_PER_SEC / 10;
    p->due += (nsec_t)((double)bytes * (double)NSEC_PER_SEC / (double)p->rate);
    if (p->due > now + NSEC_PER_SEC / 1000) { /* a sleep for each small value costs too much */
        copy_pace_sleep(p->due - now);
    }
}

void
copy_pace_sleep(nsec_t time)
{
    struct timespec t = { .tv_sec = (time_t)(time / NSEC_PER_SEC),
                          .tv_nsec = (long)(time % NSEC_PER_SEC) };

    nanosleep(&t, NULL);
}
