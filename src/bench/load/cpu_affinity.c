#define _GNU_SOURCE /* cpu_set_t */
#include "bench/load/cpu_affinity.h"
#include <sched.h>
#include <stdio.h>

_Static_assert(CPU_AFFINITY_MAX <= 8 * sizeof(cpu_set_t), "a core has no place in cpu_set_t");

void
cpu_affinity_allowed(struct cpu_affinity *ret)
{
    cpu_set_t set;

    CPU_ZERO(&set);
    sched_getaffinity(0, sizeof set, &set);
    for (unsigned i = 0; i < CPU_AFFINITY_MAX; i++) {
        ret->has[i] = CPU_ISSET(i, &set);
    }
}

bool
cpu_affinity_stay_on(const struct cpu_affinity *c)
{
    cpu_set_t set;

    CPU_ZERO(&set);
    for (unsigned i = 0; i < CPU_AFFINITY_MAX; i++) {
        if (c->has[i]) {
            CPU_SET(i, &set);
        }
    }
    return sched_setaffinity(0, sizeof set, &set) == 0;
}

unsigned
cpu_affinity_count(const struct cpu_affinity *c)
{
    unsigned count = 0;

    for (unsigned i = 0; i < CPU_AFFINITY_MAX; i++) {
        count += c->has[i];
    }
    return count;
}

bool
cpu_affinity_split(const struct cpu_affinity *all, unsigned threads, struct cpu_affinity *ret_load,
                   struct cpu_affinity *ret_servers)
{
    unsigned left = cpu_affinity_count(all);
    unsigned want = threads < left ? threads : left - 1;

    if (left < 2) {
        return false;
    }
    for (unsigned i = 0; i < CPU_AFFINITY_MAX; i++) {
        ret_load->has[i] = all->has[i] && want > 0;
        ret_servers->has[i] = all->has[i] && want == 0;
        want -= ret_load->has[i];
    }
    return true;
}

void
cpu_affinity_print(const struct cpu_affinity *c, char *out, size_t size)
{
    size_t len = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < CPU_AFFINITY_MAX && len < size; i++) {
        unsigned first = i;

        if (!c->has[i]) {
            continue;
        }
        while (i + 1 < CPU_AFFINITY_MAX && c->has[i + 1]) {
            i++;
        }
        len += (size_t)snprintf(out + len, size - len, "%s%u", len > 0 ? "," : "", first);
        if (i > first && len < size) {
            len += (size_t)snprintf(out + len, size - len, "-%u", i);
        }
    }
}
