/*
 * request_dedup.h - deduplicates forwarded commands, so that a retry is not executed twice.
 *
 * Remembers the id, version and counter value of commands that changed a key, here or on its
 * previous primary. It holds the last 65,000 to 2 million, by the size of the node. Any thread.
 *
 * Ids come only with replication. A record from a resync or an offer may include a command that is
 * being retried, and an id may have been pushed out of the table. Such a retry fails instead if its
 * key has changed.
 */
#pragma once
#include "base/clock.h"
#include "types/record.h"
#include <stdbool.h>
#include <stdint.h>

struct request_dedup;

/* Returns NULL if out of memory. Free it with free(). */
struct request_dedup *request_dedup_new(uint64_t memory_bytes);

/* The id of a command: the index-th of frame id of that origin (proto/peer.h); never 0. */
uint64_t request_dedup_id(uint32_t origin, uint64_t id, unsigned index);
/* Starts to load the entries that request_dedup_find() and request_dedup_add() will use. */
void request_dedup_prefetch(const struct request_dedup *r, uint64_t id);
/* Records the result of command record->request, unless it found nothing to change. */
void request_dedup_add(struct request_dedup *r, const struct record *record, usec_t now);
/* True if the command was already executed. *ret_number: the resulting value, for a counter. */
bool request_dedup_find(const struct request_dedup *r, uint64_t id, uint64_t *ret_version,
                        uint64_t *ret_number);

/* After that has failed: true if the entry of a command that was first sent at about that time may
 * have been replaced. */
bool request_dedup_may_forget(const struct request_dedup *r, uint64_t id, usec_t tried_at);

/* Notes that the key with this hash, or any key, has changed by commands with unknown ids. */
void request_dedup_miss(struct request_dedup *r, uint64_t hash, usec_t now);
void request_dedup_miss_all(struct request_dedup *r, usec_t now);
/* True if a command on that key, first sent at about that time, may be among them. */
bool request_dedup_may_miss(const struct request_dedup *r, uint64_t hash, usec_t tried_at);
