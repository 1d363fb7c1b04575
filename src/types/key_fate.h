/*
 * key_fate.h - represents what one node knows of a key: where its value is, or why it is gone.
 *
 * store/store_explain.h produces it, and proto/walk_codec.h carries it between nodes.
 */
#pragma once
#include <stdint.h>

/* The numbers are part of the cluster protocol, and fit four bits. */
enum key_fate_kind {
    KEY_FATE_NONE,    /* nothing is remembered */
    KEY_FATE_DROPPED, /* the node's copy was outdated, or has moved to another node */
    KEY_FATE_EXPIRED,
    KEY_FATE_FLUSHED,
    KEY_FATE_DELETED,
    KEY_FATE_PREFIX_DELETED,
    KEY_FATE_WRITE_FAILED,
    KEY_FATE_MEMORY_FULL, /* from here on: evictions, which each node decides for itself */
    KEY_FATE_ITEM_LIMIT,
    KEY_FATE_FLASH_FULL,
    KEY_FATE_UNREADABLE,
    KEY_FATE_UNVERIFIED, /* the node has a value that it does not serve yet */
    KEY_FATE_IN_MEMORY,  /* from here on: the key is present */
    KEY_FATE_COMPRESSED,
    KEY_FATE_ON_FLASH,
    KEY_FATE_KINDS
};

struct key_fate {
    enum key_fate_kind kind;
    uint32_t age_seconds;   /* since the removal, or since the write of a present key */
    uint32_t reach_seconds; /* a removal of the key within this time would be remembered */
    bool has_forgotten;     /* else the reach ends at the node's start */
    bool may_be_flushed;    /* with KEY_FATE_NONE: age_seconds is that of the last flush_all */
    /* Of a present key. */
    bool is_fetched;
    uint32_t value_bytes;
    uint32_t ttl_seconds; /* 0: it never expires */
    uint64_t version;
};

static inline bool
key_fate_is_present(enum key_fate_kind kind)
{
    return kind >= KEY_FATE_IN_MEMORY;
}

/* True if the kind tells why a key is gone. */
static inline bool
key_fate_is_cause(enum key_fate_kind kind)
{
    return kind >= KEY_FATE_EXPIRED && kind <= KEY_FATE_UNREADABLE;
}

static inline bool
key_fate_is_eviction(enum key_fate_kind kind)
{
    return kind >= KEY_FATE_MEMORY_FULL && kind <= KEY_FATE_UNREADABLE;
}
