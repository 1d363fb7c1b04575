/*
 * key_log.h - records what the nodes did with each key: commands, removals and lack of owners.
 *
 * The probes in the nodes write it. The checks read it to exempt single keys for a limited time.
 */
#pragma once
#include "base/clock.h"
#include <stddef.h>
#include <stdint.h>

enum key_event_kind {
    KEY_SEEN,        /* a command changed nothing */
    KEY_MISSED,      /* likewise: it was a read, and found no value */
    KEY_STORED,      /* a command changed the key */
    KEY_COUNTED,     /* likewise, an incr */
    KEY_DELETED,     /* likewise, a delete */
    KEY_EVICTED,     /* a node removed or declined the record for lack of memory */
    KEY_VOIDED,      /* a write that missed left a tombstone, while no node had a value */
    KEY_CLEARED,     /* a write that missed sent a delete, while another node may have a value */
    KEY_ORPHANED,    /* a serving node saw no serving owner */
    KEY_DOUBTED,     /* a node refused the record because a filter of removed keys matched */
    KEY_TOO_OLD,     /* likewise, because it was below a floor */
    KEY_INVALIDATED, /* a replica was told of a write by its version alone */
};

struct key_event {
    enum key_event_kind kind;
    usec_t at;
    unsigned host;
    uint32_t number;  /* of the operation; 0: the command does not show it */
    uint32_t owners;  /* mask, in the view of the host */
    uint64_t before;  /* the version that the command found; without a record, the newest applied */
    uint64_t version; /* the newest applied after it; if no command: that of the record */
    bool is_isolated; /* the host ran the command before it had found its cluster */
};

/* The events of one key, oldest first. A zeroed struct is empty. */
struct key_log {
    struct key_event *event;
    size_t count, size;
};

void key_log_add(struct key_log *l, const struct key_event *e);
void key_log_fini(struct key_log *l);
/* Prints the events to stderr. */
void key_log_print(const struct key_log *l);

static inline bool
key_event_is_command(const struct key_event *e)
{
    return e->kind <= KEY_DELETED;
}

static inline bool
key_event_is_change(const struct key_event *e)
{
    return e->kind >= KEY_STORED && e->kind <= KEY_DELETED;
}

/* Counts the events of that kind between the two moments. */
unsigned key_log_count(const struct key_log *l, enum key_event_kind kind, usec_t from,
                       usec_t until);
/* True if there is such an event for this version or a newer one. */
bool key_log_has(const struct key_log *l, enum key_event_kind kind, uint64_t version);
/* True if a node evicted this version or a newer one between the two moments. Version 0: any. */
bool key_log_was_evicted(const struct key_log *l, uint64_t version, usec_t from, usec_t until);
/* Returns the mask of the nodes that executed commands between the two moments, and of the owners
 * in their views. Ignores commands that are known to belong to another operation than `number`. */
uint32_t key_log_hosts(const struct key_log *l, uint32_t number, usec_t from, usec_t until);
