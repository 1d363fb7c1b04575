/*
 * cpu_affinity.h - pins the servers and the load generator to separate CPU cores.
 *
 * Otherwise the scheduler migrates both, and a server that shares a core runs with cold caches.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>

#define CPU_AFFINITY_MAX 1024

struct cpu_affinity {
    bool has[CPU_AFFINITY_MAX]; /* indexed by CPU number */
};

/* Gets the cores that this process may use. */
void cpu_affinity_allowed(struct cpu_affinity *ret);
/* Pins the calling thread and its future children. Returns false on failure. */
bool cpu_affinity_stay_on(const struct cpu_affinity *c);

unsigned cpu_affinity_count(const struct cpu_affinity *c);
/* Gives the lowest cores to the load, one per thread, and the rest, at least one, to the
 * servers. Returns false if there are fewer than two cores. */
bool cpu_affinity_split(const struct cpu_affinity *all, unsigned threads,
                        struct cpu_affinity *ret_load, struct cpu_affinity *ret_servers);
/* Writes a list like "0-2,5", truncated to size. */
void cpu_affinity_print(const struct cpu_affinity *c, char *out, size_t size);
