/*
 * copy_item.h - describes an item of a bulk copy, without its value.
 */
#pragma once
#include "ctl/cli/keylist.h"

struct copy_item {
    struct keylist_key key; /* its form is not KEYLIST_UNKNOWN */
    uint32_t size;          /* bytes of the value */
    uint64_t flags;         /* a memcached may be built for more than 32 bits */
    int64_t ttl;            /* seconds; negative: no expiry */
    uint64_t version;       /* 0: it has none, and any value at the target counts as newer */
    bool is_stale;          /* only with a version */
};
