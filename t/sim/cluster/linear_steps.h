/*
 * linear_steps.h - selects the operations of a key for the search of linearizability.h.
 *
 * The key's log (key_log.h) shows what a client cannot know:
 *
 * - A read that was refused looks like a miss. It is omitted if no node executed such a read.
 * - A write with an unknown outcome is omitted if no node executed it.
 * - An unacknowledged write may be read, and then be undone by a failover. Replies that changed
 *   nothing are omitted for the time in which the primary had such a write.
 * - A key may miss after it was evicted, lost or given a time to live, until it is set again.
 */
#pragma once
#include "history.h"

struct linear_step {
    uint32_t number; /* of the operation; each round of a flush_all is a step */
    usec_t began, ended;
    bool is_unknown; /* its reply does not count */
    bool may_miss;   /* its node may lack the key's value */
};

/* Returns the steps; replies from `until` on do not count. The caller frees the result. */
struct linear_step *linear_steps_new(const struct history *h, unsigned key, usec_t until,
                                     bool is_strict, size_t *ret_count);
