/*
 * verdict.h - collects the breaches of a case, and knows in which situations a rule cannot hold.
 *
 * The caller reports every reply that a perfect cache would not give. One table then excuses some.
 */
#pragma once
#include "probe.h"

#define VERDICT_TEXT_MAX 112u

enum breach {
    /* Availability. */
    BREACH_CLOSED,
    BREACH_ONE_FAILS, /* these three are in the order of enum level */
    BREACH_ALL_FAILS,
    BREACH_QUORUM_FAILS,
    BREACH_NO_SYNC,
    /* Safety. */
    BREACH_OUTDATED,
    BREACH_FOREIGN,
    BREACH_LOCK_MISSES,
    BREACH_KEY_LOST,
    BREACH_FOREIGN_REMOVES,
    BREACH_WRITE_LOST,
    BREACH_DIED,
    BREACHES
};

/* The first breach of each kind; an empty text: none. */
struct verdict {
    bool has_ended;
    char text[BREACHES][VERDICT_TEXT_MAX];
};

/* Where and when a client has sent its command. */
struct situation {
    const struct start_case *c;
    unsigned started;           /* nodes so far */
    usec_t since_start;         /* of the last of those */
    bool is_settled;            /* all nodes have said "in sync" */
    unsigned node;              /* that the client has asked */
    struct probe_status status; /* of that node, just before */
};

/* Notes a breach, unless the situation excuses it. */
void __attribute__((format(printf, 4, 5))) verdict_note(struct verdict *v,
                                                        const struct situation *s,
                                                        enum breach breach, const char *format,
                                                        ...);
/* True if the node has the cluster's data directory, or has joined a node with one. */
bool verdict_is_member(const struct situation *s);
const char *verdict_breach_text(enum breach breach);
