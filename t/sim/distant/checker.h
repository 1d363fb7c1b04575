/*
 * checker.h - judges each reply of a run against the promise of the regions.
 *
 * The regions are "in sync up to T" if all running nodes say so in regions_rows(), each for a time
 * past T, and no region has been split since T. A read during which that holds must not return:
 *
 * - a value that a later set, delete, flush or deletion by prefix before T has replaced;
 * - a value that has expired by a touch before T;
 * - in a pool with deletes, a value filled within the lag after a delete or its arrival, once T has
 *   passed that lag too.
 *
 * Such a change counts if it was acknowledged, and has a witness: a running node that has seen it,
 * in this run or in the one that wrote its files. "Later" means by more than the clocks differ.
 * Changes from before a region or pool was added do not count, nor do witnesses in a removed
 * region. With region_flush=no, another region's flush ends no value, and is no witness.
 *
 * No value appears in a region to which its pool does not carry it. A read must find its key where
 * nothing can have cost it; see miss_is_wrong(). In particular, a region without a fault of its own
 * keeps each key that no client has deleted, unless it may have missed deletes (region.missed_at).
 * It also answers each request without an error, and faster than another region could.
 *
 * The checker knows the clients' calls. Of the nodes it knows only which versions they have seen.
 */
#pragma once
#include "globe.h"

#define POOL_KEYS  32u
#define KEY_POOLS  "waxdlq"
#define KEYS       (POOL_KEYS * (unsigned)(sizeof KEY_POOLS - 1))
#define CALLS_MAX  (1u << 16)
#define CALL_NEVER (INT64_MAX / 2)

enum call_verb {
    CALL_GET,
    CALL_SET,
    CALL_TOUCH,
    CALL_DELETE,
    CALL_ARRIVAL, /* of a delete from another region; no client sends it */
    CALL_FLUSH,   /* or a deletion by prefix */
};

struct call {
    enum call_verb verb;
    struct region *region;
    unsigned key;
    const char *prefix;  /* of a FLUSH; may be empty */
    bool is_tenant;      /* it has only the pools a and l */
    int ttl;             /* seconds; of a FLUSH: its delay */
    unsigned value;      /* the number of the SET that a GET or TOUCH has found; 0: none */
    usec_t began, ended; /* CALL_NEVER: it may still take effect */

    /* The checker's own. */
    unsigned earlier; /* the number of the previous change of the key, or of the previous FLUSH */
    uint64_t version;
    uint32_t touches;
    unsigned seen, saved; /* machines that have seen it, and that have that in their files */
    usec_t synced_at;     /* when the regions were first in sync past it; 0: not yet */
    usec_t sent_since;    /* of an ARRIVAL: its client has not sent it earlier; 0: unknown */
    usec_t until;         /* of a GET: T at its start */
};

/* Begins to watch the nodes. */
void checker_start(void);
/* Returns T, in the time of the simulation; 0 if the regions are not in sync. */
usec_t checker_synced_until(void);
/* Prints what each node says about the other regions. */
void checker_print_rows(void);
/* Adds the reads, those made in sync, and those that had to find their key. */
void checker_count(uint64_t *reads, uint64_t *judged, uint64_t *exact);

const char *key_name(unsigned key);
/* Enters a call that is being sent, and returns its number, which is not 0. */
unsigned checker_begin(struct call call);
const struct call *checker_call(unsigned number);
/* value: as in a call. door: the node that has answered a FLUSH. */
void checker_end(unsigned number, unsigned value, const struct machine *door);
void checker_fail(unsigned number, struct slice reply);
/* Returns the last call of a client that has changed the key, or NULL. */
const struct call *checker_last_change(struct slice key);

void checker_on_start(const struct machine *m);
void checker_on_save(const struct machine *m);
void checker_on_end(const struct machine *m);
void checker_on_wipe(const struct machine *m);
/* The machine has executed a client's change (is_origin), or has got it from another node. */
void checker_on_record(const struct machine *m, const struct store_record *r, bool is_origin);
/* is_passed_on: it comes from a third region, and may be of any age. */
void checker_on_arrival(const struct machine *m, struct slice key, bool is_passed_on);
