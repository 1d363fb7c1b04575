/*
 * record_convert.h - converts records between the store's format and the wire and disk format.
 *
 * The store uses store seconds; wire and disk use Unix seconds.
 */
#pragma once
#include "proto/peer.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "types/record.h"

/* Borrows the value; value.ptr is NULL if it is in record->pinned. request is 0. */
static inline struct record
record_convert_to_wire(const struct store *s, const struct store_record *record)
{
    return (struct record){
        .key = record->key,
        .value = record->value,
        .expires = record->expires == 0 ? 0 : store_epoch(s) + record->expires,
        .client_flags = record->client_flags,
        .touches = (uint16_t)record->touches,
        .version = record->version,
        .cas = record->cas,
        .heat = record->frequency,
        .tombstone = record->tombstone,
        .only_over = record->only_over,
        .stale = record->stale,
        .win_sent = record->win_sent,
        .key_binary = record->key_binary,
    };
}

/* shift: seconds to add to the sender's times to get local times. */
struct store_record record_convert_to_store(const struct store *s, const struct record *record,
                                            int64_t shift);
/* Converts Unix time to store seconds. 0 (never) stays 0; times before the start become 1. */
uint32_t record_convert_expiry(const struct store *s, int64_t expires, int64_t shift);
/* The same as store_flush_state(), but the time is in unix seconds; 0: no flush is to come. */
void record_convert_flushes(struct store *s, uint64_t *ret_floor, int64_t *ret_at,
                            uint64_t *ret_version);
/* Returns the head of a page or an offer. */
struct peer_page record_convert_page(struct store *s, usec_t now, uint64_t as_of);

/* Returns the record that a file gets for a change of expiry alone; see record_is_touch(). */
static inline struct store_record
record_convert_to_touch(const struct store_record *r)
{
    return (struct store_record){ .key = r->key,
                                  .expires = r->expires,
                                  .touches = r->touches,
                                  .version = r->version,
                                  .tombstone = true,
                                  .only_over = true,
                                  .stale = true };
}
