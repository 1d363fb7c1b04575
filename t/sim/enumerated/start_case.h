/*
 * start_case.h - enumerates the ways in which three stopped nodes can start.
 *
 * Cases 0 to 2,249 cross the files of each node with all orders and all setups of seeds. In the
 * other cases the third machine of the order never returns. Those leave out that the absent
 * machine has no files or foreign files, because no node could tell that from current files.
 */
#pragma once
#include "base/clock.h"
#include <stdint.h>

#define NODES           3u
#define START_CASES     3600u
#define START_HISTORIES 81u

enum files {
    FILES_CURRENT, /* the node has stopped last, alone or together with others */
    FILES_EARLIER, /* the node has stopped while others ran on */
    FILES_NONE,    /* the node has stopped last, and has lost its files */
    FILES_FOREIGN, /* the same, but it has the files of another cluster */
    FILES_MEMORY,  /* the node has stopped last, and has a memory file but no data directory */
    FILES_KINDS
};

enum seeds {
    SEEDS_ALL,   /* join names all nodes */
    SEEDS_SOLE,  /* join names node 0 */
    SEEDS_FIRST, /* the same, but node 0 has no join */
    SEEDS_KINDS
};

struct start_case {
    unsigned number;
    unsigned history; /* cases with the same one differ only after the last stop */
    enum seeds seeds;
    enum files files[NODES];
    unsigned stop_order[NODES]; /* of the nodes with earlier files */
    unsigned order[NODES];      /* of the starts */
    unsigned starts;            /* NODES, or one less */
    usec_t gap[NODES - 1];      /* between two starts */
    bool is_silent;             /* a stopped machine is silent; else it refuses connections */
};

/* Fills in all cases. The seed draws the gaps and is_silent. */
void start_case_list(uint64_t seed, struct start_case ret[static START_CASES]);
/* Returns a description in one line. Valid until the next call. */
const char *start_case_text(const struct start_case *c);
/* True if the node has a data directory of the cluster. */
bool start_case_has_data(const struct start_case *c, unsigned node);
