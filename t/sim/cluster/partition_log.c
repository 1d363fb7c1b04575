#include "partition_log.h"
#include "../engine/sim_clock.h"
#include <stdlib.h>
#include <string.h>

void
partition_log_fini(struct partition_log *s)
{
    free(s->phase);
    s->phase = NULL;
    s->count = s->size = 0;
}

static bool
masks_are_zero(const uint32_t mask[static SIDES_HOSTS])
{
    for (unsigned i = 0; i < SIDES_HOSTS; i++) {
        if (mask[i] != 0) {
            return false;
        }
    }
    return true;
}

static void
phase_add(struct partition_log *s, const struct phase *p)
{
    struct phase *last = s->count > 0 ? &s->phase[s->count - 1] : NULL;

    if (last ? memcmp(last->cut, p->cut, sizeof p->cut) == 0 &&
                   memcmp(last->apart, p->apart, sizeof p->apart) == 0
             : masks_are_zero(p->apart)) {
        return;
    }
    if (last && last->at == p->at) {
        *last = *p;
        return;
    }
    if (s->count == s->size) {
        s->size = s->size ? 2 * s->size : 16;
        s->phase = realloc(s->phase, s->size * sizeof *s->phase);
        sim_need(s->phase);
    }
    s->phase[s->count++] = *p;
}

void
partition_log_cut(struct partition_log *s, usec_t now, const uint32_t cut[static SIDES_HOSTS])
{
    struct phase p = { .at = 0 };

    if (s->count > 0) {
        p = s->phase[s->count - 1];
    }
    p.at = now;
    for (unsigned i = 0; i < SIDES_HOSTS; i++) {
        p.cut[i] = cut[i];
        p.apart[i] |= cut[i];
    }
    phase_add(s, &p);
}

void
partition_log_part(struct partition_log *s, usec_t now, unsigned a, unsigned b)
{
    struct phase p = s->count > 0 ? s->phase[s->count - 1] : (struct phase){ .at = 0 };

    p.at = now;
    p.apart[a] |= 1u << b;
    p.apart[b] |= 1u << a;
    phase_add(s, &p);
}

void
partition_log_unsettle(struct partition_log *s, usec_t now)
{
    partition_log_part(s, now, SIDES_HOSTS - 1, SIDES_HOSTS - 1); /* no run has that host */
}

void
partition_log_settle(struct partition_log *s, usec_t now)
{
    struct phase p;

    if (s->count > 0) {
        p = s->phase[s->count - 1];
        p.at = now;
        memcpy(p.apart, p.cut, sizeof p.apart);
        phase_add(s, &p);
    }
}

bool
partition_log_are_cut(const struct partition_log *s)
{
    return s->count > 0 && !masks_are_zero(s->phase[s->count - 1].cut);
}

bool
partition_log_are_apart(const struct partition_log *s)
{
    return s->count > 0 && !masks_are_zero(s->phase[s->count - 1].apart);
}

/* True if the phase overlaps that span. */
static bool
phase_touches(const struct partition_log *s, size_t i, usec_t from, usec_t until)
{
    return s->phase[i].at <= until && (i + 1 == s->count || s->phase[i + 1].at > from);
}

bool
partition_log_were_apart(const struct partition_log *s, usec_t from, usec_t until)
{
    for (size_t i = 0; i < s->count; i++) {
        if (phase_touches(s, i, from, until) && !masks_are_zero(s->phase[i].apart)) {
            return true;
        }
    }
    return false;
}

bool
partition_log_kept_apart(const struct partition_log *s, unsigned a, unsigned b, usec_t from,
                         usec_t until)
{
    if (s->count == 0 || s->phase[0].at > from) {
        return false;
    }
    for (size_t i = 0; i < s->count; i++) {
        if (phase_touches(s, i, from, until) && (s->phase[i].apart[a] >> b & 1) == 0) {
            return false;
        }
    }
    return true;
}

bool
partition_log_were_split(const struct partition_log *s, uint32_t hosts, usec_t from, usec_t until)
{
    for (size_t i = 0; i < s->count; i++) {
        for (unsigned a = 0; phase_touches(s, i, from, until) && a < s->hosts; a++) {
            if ((hosts >> a & 1) != 0 && (s->phase[i].apart[a] & hosts) != 0) {
                return true;
            }
        }
    }
    return false;
}

usec_t
partition_log_apart_since(const struct partition_log *s, usec_t at)
{
    usec_t since = at;

    for (size_t i = s->count; i-- > 0;) {
        if (s->phase[i].at <= at && masks_are_zero(s->phase[i].apart)) {
            break;
        }
        since = s->phase[i].at <= at ? s->phase[i].at : since;
    }
    return since;
}

/* Returns the nodes that node a reaches, directly or through those of the mask. */
static uint32_t
phase_side(const struct phase *p, uint32_t through, unsigned a)
{
    uint32_t side = 1u << a, before = 0;

    while (side != before) {
        before = side;
        for (unsigned i = 0; i < SIDES_HOSTS; i++) {
            side |= ((before & through) >> i & 1) != 0 ? ~p->cut[i] : 0;
        }
    }
    return side;
}

bool
partition_log_kept_joined(const struct partition_log *s, uint32_t hosts, usec_t from, usec_t until)
{
    for (size_t i = 0; i < s->count; i++) {
        if (phase_touches(s, i, from, until) &&
            (hosts & ~phase_side(&s->phase[i], hosts, (unsigned)__builtin_ctz(hosts))) != 0) {
            return false;
        }
    }
    return true;
}

bool
partition_log_kept_cut(const struct partition_log *s, unsigned a, unsigned b, usec_t from,
                       usec_t until)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->phase[i].at <= from && (i + 1 == s->count || s->phase[i + 1].at > until)) {
            return (phase_side(&s->phase[i], (1u << s->hosts) - 1, a) >> b & 1) == 0;
        }
    }
    return false;
}
