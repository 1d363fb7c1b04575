#include "node/wal/record_convert.h"

#include "store/store_replication.h"

uint32_t
record_convert_expiry(const struct store *s, int64_t expires, int64_t shift)
{
    int64_t at = expires + shift - store_epoch(s);

    return expires == 0 ? 0 : at <= STORE_CLOCK_START ? 1 : at > UINT32_MAX ? UINT32_MAX
                                                                             : (uint32_t)at;
}

struct store_record
record_convert_to_store(const struct store *s, const struct record *record, int64_t shift)
{
    return (struct store_record){
        .key = record->key,
        .value = record->value,
        .client_flags = record->client_flags,
        .expires = record_convert_expiry(s, record->expires, shift),
        .touches = record->touches,
        .version = record->version,
        .cas = record->cas,
        .tombstone = record->tombstone,
        .only_over = record->only_over,
        .stale = record->stale,
        .win_sent = record->win_sent,
        .key_binary = record->key_binary,
        .frequency = record->heat,
        .is_new = record->is_new,
    };
}

void
record_convert_flushes(struct store *s, uint64_t *ret_floor, int64_t *ret_at, uint64_t *ret_version)
{
    uint32_t at;

    store_flush_state(s, ret_floor, &at, ret_version);
    *ret_at = at == 0 ? 0 : store_epoch(s) + at;
}

struct peer_page
record_convert_page(struct store *s, usec_t now, uint64_t as_of)
{
    struct peer_page page = { .now_ms = store_wall(s, now) / USEC_PER_MSEC, .as_of = as_of };

    if (!store_is_lone(s, STORE_LONE_FORGETS)) {
        record_convert_flushes(s, &page.flushed, &page.flush_at, &page.flush_version);
    }
    return page;
}
