/*
 * nearest.h - finds the known name that a mistyped one most likely means.
 *
 * The distance counts inserted, deleted and replaced characters and swapped neighbours (optimal
 * string alignment), and ignores case. Tested in t/unit/base/nearest.c.
 */
#pragma once
#include <stddef.h>

#define NEAREST_COMPARED_MAX 64 /* bytes of the typed name that are compared */

/* Set typed, zero the rest, and offer each known name. */
struct nearest {
    const char *typed;
    const char *name; /* the result; NULL while no name is near */
    size_t      distance;
};

/* Takes known as the result if at least half of it matches and no earlier name is as near. Stores
 * the pointer. */
void nearest_offer(struct nearest *n, const char *known);
