/*
 * duplicate_log.h - logs that two processes use one node ID.
 *
 * A node that is replaced at another address, such as a deleted pod, overlaps with its successor
 * until it has stopped or its death is known. So only a duplicate that lasts is an error.
 *
 * Main thread.  Tested in t/unit/daemon/cluster/duplicate_log.c.
 */
#pragma once
#include "base/addr.h"
#include "base/clock.h"
#include "types/cluster.h"

#define DUPLICATE_LOG_IDS 8u /* at a time; further ones are not logged */

/* Starts zeroed. */
struct duplicate_log {
    struct duplicate_log_id {
        node_id id;
        usec_t forgotten_at, error_at;
    } ids[DUPLICATE_LOG_IDS];
};

/* Notes that a process at that address has the ID of the member. */
void duplicate_log_note(struct duplicate_log *d, const struct member_info *member,
                        const struct addr *other, usec_t now);
