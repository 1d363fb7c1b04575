/*
 * memory_used.h - tells how full a store is.
 *
 * The statistic "bytes" does not: it leaves out the hash table and the unused end of each chunk.
 * Any thread. Tested in t/cluster/states.py.
 */
#pragma once

struct store;

/* Returns the fraction of the memory limit that is taken; 1 while new items evict others. */
double memory_used_share(struct store *s);
