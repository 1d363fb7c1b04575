/*
 * caller.h - simulates a client of t/sim/promises, which speaks the meta protocol.
 *
 * It enters its calls and their replies in the ledger. A reply that belongs to no call, or a value
 * with wrong bytes, fails the run.
 */
#pragma once
#include "../engine/sim_tcp.h"
#include "base/buf.h"
#include "ledger.h"

#define CALLER_DEPTH 128u

struct caller;

/* What all callers of a run share. */
struct caller_config {
    struct sim_network *paths;
    struct ledger *ledger;
    unsigned nodes;
    void (*ended)(void *arg, uint32_t call);
    void *arg;
};

struct caller {
    const struct caller_config *config;
    unsigned door;
    struct tcp_end *tcp;
    struct buf in, out;
    uint32_t call[CALLER_DEPTH]; /* that wait for their replies, oldest first */
    unsigned first, count;
    bool is_in_sync; /* by the reply to the current VERB_STATUS */
    bool is_deaf;    /* after caller_tell() */
    struct timer look;
};

/* Stores config; it must outlive c. */
void caller_init(struct caller *c, const struct caller_config *config, unsigned door);
/* Closes the connection; its calls end as lost. The next call opens another. */
void caller_hang_up(struct caller *c);
/* Sends a call. Fewer than CALLER_DEPTH must be waiting. */
void caller_send(struct caller *c, struct call call);
/* Sets a key that the ledger does not know, without a reply. Half of its value compresses. */
void caller_fill(struct caller *c, const char *key, uint32_t size, unsigned ttl);
/* Sends commands that the ledger does not know. The caller ignores all replies from then on. */
void caller_tell(struct caller *c, const char *line);
/* Returns since when the oldest call has been waiting; INT64_MAX: there is none. */
usec_t caller_waits_since(const struct caller *c);
