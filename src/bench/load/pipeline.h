/*
 * pipeline.h - queues the in-flight requests of one connection in reply order.
 *
 * Uses one ring buffer of slots and one of key IDs. The caller creates a slot, adds its keys and
 * pushes it, and drops the oldest slot after its reply. No I/O.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "bench/workload/client_proto.h"
#include <stdbool.h>
#include <stdint.h>

/* The key and value size of a trace request. */
struct slot_item {
    char    *name;     /* KEYSPACE_NAME_MAX bytes; NULL: derived from the key ID */
    size_t   name_len;
    uint32_t size;     /* bytes */
};

struct slot {
    nsec_t           start;   /* latency counts from here */
    enum load_op  verb;
    bool             counter; /* true if it sets a counter to 0 */
    bool             fills;   /* true if missed keys are stored */
    bool             failed;  /* true after an error reply */
    bool             late;    /* true after the trace's warm-up */
    unsigned         id;      /* position of the first key in ids */
    unsigned         count;   /* of keys */
    unsigned         next;    /* first key that may still be answered */
    unsigned         hits;
    uint64_t         floor;   /* of an increment: see incr_check.h */
    uint32_t         ttl;     /* of a set, or of the set after a miss, seconds */
    struct slot_item item;
};

struct pipeline {
    struct slot *slots;
    uint64_t    *ids;
    char        *names;
    unsigned     slot_mask, id_mask; /* both rings are powers of two */
    unsigned     first, used;        /* slots */
    unsigned     id_end;
};

/* Allocates depth requests of up to multi keys each. fills adds room for one set per key, and
 * named for key names. Fails with ERR_NOMEM. */
MUST_CHECK err_t pipeline_init(struct pipeline *p, unsigned depth, unsigned multi, bool fills,
                               bool named);
/* A zeroed pipeline is allowed. */
void pipeline_fini(struct pipeline *p);

/* Starts a request; pipeline_push() queues it. One at a time. */
struct slot *pipeline_new(struct pipeline *p, enum load_op verb, nsec_t start);
/* Adds a key to the new request. */
void pipeline_add(struct pipeline *p, struct slot *s, uint64_t id);
/* Sets the key and value size from a trace. Copies the name. */
void pipeline_describe(struct slot *s, struct slice name, uint32_t size);
void pipeline_push(struct pipeline *p);

/* The request that is answered next; there must be one. */
static inline struct slot *
pipeline_oldest(const struct pipeline *p)
{
    return &p->slots[p->first & p->slot_mask];
}

/* Returns the ID of the request's key i. */
static inline uint64_t
pipeline_id(const struct pipeline *p, const struct slot *s, unsigned i)
{
    return p->ids[(s->id + i) & p->id_mask];
}

/* Removes the oldest request. */
void pipeline_drop(struct pipeline *p);

/* True if a single-key request in flight will store this key on a miss. */
bool pipeline_awaits(const struct pipeline *p, uint64_t id);
/* True if a set of this key is in flight after the oldest request. */
bool pipeline_stores(const struct pipeline *p, uint64_t id);
