#include "base/nearest.h"

#include <stdbool.h>
#include <string.h>

static int
lower(char c)
{
    return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c;
}

static bool
same(char a, char b)
{
    return lower(a) == lower(b);
}

static size_t
less(size_t a, size_t b)
{
    return a < b ? a : b;
}

static size_t
distance_of(const char *typed, const char *known)
{
    size_t len = strnlen(typed, NEAREST_COMPARED_MAX), k = 0;
    size_t cost[3][NEAREST_COMPARED_MAX + 1] = { { 0 } }; /* the last three rows */

    for (size_t i = 0; i <= len; i++) {
        cost[0][i] = i;
    }
    for (; known[k] != '\0'; k++) {
        const size_t *last = cost[k % 3], *before = cost[(k + 2) % 3];
        size_t *row = cost[(k + 1) % 3];

        row[0] = k + 1;
        for (size_t i = 0; i < len; i++) {
            row[i + 1] = less(last[i] + !same(typed[i], known[k]), 1 + less(last[i + 1], row[i]));
            if (i > 0 && k > 0 && same(typed[i], known[k - 1]) && same(typed[i - 1], known[k])) {
                row[i + 1] = less(row[i + 1], before[i - 1] + 1);
            }
        }
    }
    return cost[k % 3][len];
}

void
nearest_offer(struct nearest *n, const char *known)
{
    size_t distance = distance_of(n->typed, known);

    if (2 * distance <= strlen(known) && (!n->name || distance < n->distance)) {
        n->name = known;
        n->distance = distance;
    }
}
