/*
 * key_heat.h - estimates how often keys are read, and which of them deserve a second copy.
 *
 * A count-min sketch with conservative updates counts a sample of the reads, misses included. The
 * counts decay with the number of samples. A key's score is its count by its size to the power of
 * 3/4. A key is hot if its score reaches a threshold, which key_heat_calibrate() derives from a
 * sample of the stored items: copies get 8 to 17 % of the memory, less if all keys are read alike,
 * and up to a third if compression has made the room or it costs no hits.
 *
 * The sketch takes 1/128 of the store's memory, once it is used. Any thread, without locks; a race
 * can lose a count. Tested in t/unit/node/replication/copies/key_heat.c.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct key_heat;

/* Returns NULL if out of memory. The caller frees the result with key_heat_free(). */
struct key_heat *key_heat_new(uint64_t store_bytes);
void key_heat_free(struct key_heat *k);

/* Counts a read. */
void key_heat_count(struct key_heat *k, uint64_t hash, bool is_miss);
/* Reports how many reads the thread has counted since its last call, and how many of them were
 * misses. That ages all counts. */
void key_heat_advance(struct key_heat *k, uint32_t reads, uint32_t misses);
/* Returns the total of those reads. */
uint64_t key_heat_reads(const struct key_heat *k);

/* Returns the score of an item of that size, in units of the threshold: it is hot from 1 on. */
float key_heat_of(const struct key_heat *k, uint64_t hash, uint32_t bytes);
/* Returns 0 to 3 for a new item if its key is read less than the coldest stored ones, up to much
 * more. It is at least 1 unless the key has just missed. */
unsigned key_heat_grade(const struct key_heat *k, uint64_t hash);
/* Marks the key for this period. Returns false if it, or rarely another key, had that mark. */
bool key_heat_mark(struct key_heat *k, uint64_t hash, uint32_t period);

/* A stored item for which this node is the primary. */
struct key_heat_item {
    uint64_t hash;
    uint32_t bytes;
    float score; /* for key_heat_calibrate() */
};

/* A random sample of the store. */
struct key_heat_sample {
    struct key_heat_item *own;
    size_t count;
    uint64_t bytes;      /* of all items, with those of other primaries */
    uint64_t free_bytes; /* of those, which copies can take without an eviction */
    uint64_t own_total;  /* number of own items in the whole store */
    float density;       /* bytes of all items, uncompressed, by the memory limit */
};

/* Adjusts the threshold; reorders the sample. One thread at a time. */
void key_heat_calibrate(struct key_heat *k, struct key_heat_sample *s);
