/*
 * cpu_affinity.h - which processor cores the servers run on, and which the load.
 *
 * Left alone, the kernel moves both about, and a server that shares a core with the load for half a
 * round is measured with cold caches.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>

#define CPU_AFFINITY_MAX 1024

struct cpu_affinity {
    bool has[CPU_AFFINITY_MAX]; /* by the kernel's number */
};

/* Those that this process may use. */
void cpu_affinity_allowed(struct cpu_affinity *ret);
/* The calling thread, and what it starts from now on, stay on these; false: not possible. */
bool cpu_affinity_stay_on(const struct cpu_affinity *c);

unsigned cpu_affinity_count(const struct cpu_affinity *c);
/*
 * Divides cores: the lowest numbers for a load of so many threads, one for each as long as at
 * least one is left, and all others for the servers.  False if there are fewer than two.
 */
bool cpu_affinity_split(const struct cpu_affinity *all, unsigned threads,
                        struct cpu_affinity *ret_load, struct cpu_affinity *ret_servers);
/* "0-2,5"; cut if it does not fit. */
void cpu_affinity_print(const struct cpu_affinity *c, char *out, size_t size);
