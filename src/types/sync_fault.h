/*
 * sync_fault.h - names the reasons why a node is not in sync, for the node and for magpiectl.
 */
#pragma once
#include "base/slice.h"

/* In rising order of severity. Nodes exchange these numbers, so they must not change. */
enum sync_fault {
    SYNC_FAULT_UNKNOWN, /* of another node: it has sent no report, or its release has none */
    SYNC_FAULT_NONE,
    /* A member is away, the ring changes, or the node compares records or cannot read some. */
    SYNC_FAULT_BUSY,
    /* The others concern one peer. */
    SYNC_FAULT_RELAYED, /* the link works only through a third node, which may die */
    SYNC_FAULT_WRITES,  /* it lacks writes that are older than a second */
    SYNC_FAULT_BREAKER, /* the circuit breaker for it is not closed */
    SYNC_FAULT_SILENT,  /* it does not answer on a connection */
    SYNC_FAULT_DOWN,    /* there is no connection to it */
    SYNC_FAULTS
};

/* Returns the word for "stats cluster", such as "down"; static. */
const char *sync_fault_word(enum sync_fault fault);
/* The reverse. Returns SYNC_FAULT_UNKNOWN for any other word. */
enum sync_fault sync_fault_parse(struct slice word);
/* Returns the words between the names of node and peer, such as "has no link to"; static. Returns
 * NULL if the fault concerns no peer. */
const char *sync_fault_phrase(enum sync_fault fault);
