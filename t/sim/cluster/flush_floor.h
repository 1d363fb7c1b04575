/*
 * flush_floor.h - reads up to which version a key is flushed, by flush_all or by delete_prefix.
 */
#pragma once
#include <stdint.h>

struct host_disk;
struct store;

/* key is its number. */
uint64_t flush_floor_of_store(struct store *s, unsigned key);
uint64_t flush_floor_of_disk(const struct host_disk *d, unsigned key);
