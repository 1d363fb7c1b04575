/*
 * key_heat.h - estimates how often keys are read, and which of them deserve a second copy.
 *
 * A count-min sketch with conservative updates counts a sample of the reads, misses included. The
 * counts decay with the number of samples. A key's score is its count by its size to the power of
 * 3/4, as in eviction. A key is hot if its score reaches a threshold, which key_heat_calibrate()
 * derives from a sample of the stored items.
 *
 * The sketch takes 1/128 of the store's memory, once it is used. Any thread, without locks; a race
 * can lose a count. Tested in t/unit/node/replication/key_heat.c.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct key_heat;

/* Returns NULL if out of memory. The caller frees the result with key_heat_free(). */
struct key_heat *key_heat_new(uint64_t store_bytes);
void key_heat_free(struct key_heat *k);

/* Counts a read. */
void key_heat_count(struct key_heat *k, uint64_t hash);
/* Reports how many reads the thread has counted since its last call; that ages all counts. */
void key_heat_advance(struct key_heat *k, uint32_t reads);
/* Returns the total of those reports. */
uint64_t key_heat_reads(const struct key_heat *k);

/* Returns the score of an item of that size, in units of the threshold: it is hot from 1 on. */
float key_heat_of(const struct key_heat *k, uint64_t hash, uint32_t bytes);
/* Marks the key for this period. Returns false if it, or rarely another key, had that mark. */
bool key_heat_mark(struct key_heat *k, uint64_t hash, uint32_t period);

/* A stored item for which this node is the primary. */
struct key_heat_item {
    uint64_t hash;
    uint32_t bytes;
    float    score; /* for key_heat_calibrate() */
};

/*
 * Adjusts the threshold to a random sample of the store; reorders it. sample_bytes includes the
 * items of other primaries. own_count: of all items like these in the store. One thread at a time.
 */
void key_heat_calibrate(struct key_heat *k, struct key_heat_item *own, size_t count,
                        uint64_t sample_bytes, uint64_t own_count);
