#include "sides.h"
#include "world.h"
#include <stdlib.h>
#include <string.h>

void
sides_fini(struct sides *s)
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
phase_add(struct sides *s, const struct phase *p)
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
        world_need(s->phase);
    }
    s->phase[s->count++] = *p;
}

void
sides_cut(struct sides *s, usec_t now, const uint32_t cut[static SIDES_HOSTS])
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
sides_part(struct sides *s, usec_t now, unsigned a, unsigned b)
{
    struct phase p = s->count > 0 ? s->phase[s->count - 1] : (struct phase){ .at = 0 };

    p.at = now;
    p.apart[a] |= 1u << b;
    p.apart[b] |= 1u << a;
    phase_add(s, &p);
}

void
sides_unsettle(struct sides *s, usec_t now)
{
    sides_part(s, now, SIDES_HOSTS - 1, SIDES_HOSTS - 1); /* no run has that host */
}

void
sides_settle(struct sides *s, usec_t now)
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
sides_are_cut(const struct sides *s)
{
    return s->count > 0 && !masks_are_zero(s->phase[s->count - 1].cut);
}

bool
sides_are_apart(const struct sides *s)
{
    return s->count > 0 && !masks_are_zero(s->phase[s->count - 1].apart);
}

/* True if the phase has a part of that span. */
static bool
phase_touches(const struct sides *s, size_t i, usec_t from, usec_t until)
{
    return s->phase[i].at <= until && (i + 1 == s->count || s->phase[i + 1].at > from);
}

bool
sides_were_apart(const struct sides *s, usec_t from, usec_t until)
{
    for (size_t i = 0; i < s->count; i++) {
        if (phase_touches(s, i, from, until) && !masks_are_zero(s->phase[i].apart)) {
            return true;
        }
    }
    return false;
}

bool
sides_kept_apart(const struct sides *s, unsigned a, unsigned b, usec_t from, usec_t until)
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

/* Those that node a reaches, directly or by others. */
static uint32_t
phase_side(const struct phase *p, unsigned hosts, unsigned a)
{
    uint32_t side = 1u << a, before = 0;

    while (side != before) {
        before = side;
        for (unsigned i = 0; i < hosts; i++) {
            side |= (before >> i & 1) != 0 ? ~p->cut[i] : 0;
        }
    }
    return side;
}

bool
sides_kept_cut(const struct sides *s, unsigned a, unsigned b, usec_t from, usec_t until)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->phase[i].at <= from && (i + 1 == s->count || s->phase[i + 1].at > until)) {
            return (phase_side(&s->phase[i], s->hosts, a) >> b & 1) == 0;
        }
    }
    return false;
}
