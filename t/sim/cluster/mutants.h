/*
 * mutants.h - injects deliberate bugs that the checks must detect.
 *
 * Mutants wrap functions (the linker's --wrap) or alter frames. src/ contains no code for them.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct command;
struct item;
struct peer_frame;
struct reply;
struct run;

enum mutant {
    MUTANT_NOTHING,
    /* Commands and replies. */
    MUTANT_SWAP,      /* two replies in one frame are swapped */
    MUTANT_DROP,      /* a command frame is lost, but its connection stays open */
    MUTANT_TWICE,     /* a command frame is duplicated */
    MUTANT_FORGET,    /* a write is acknowledged but not executed */
    MUTANT_UNDELETED, /* likewise a delete */
    MUTANT_UNFLUSHED, /* likewise a flush_all, by each node */
    MUTANT_STALE,     /* the reply to a get is repeated in place of the next one */
    MUTANT_SILENT,    /* replies are lost */
    MUTANT_OUTDATED,  /* a primary confirms a copy of an older value that has the same length */
    /* Replication. */
    MUTANT_UNTOLD,     /* a write is not replicated */
    MUTANT_HASTY,      /* a node becomes primary before the ring barrier */
    MUTANT_NAMELESS,   /* a retried command is not deduplicated */
    MUTANT_UNBURIED,   /* a replica drops tombstones immediately */
    MUTANT_DEPOSED,    /* a primary accepts replication from the former primary */
    MUTANT_EARLY,      /* replies do not wait for the replicas that the write level requires */
    MUTANT_HALF,       /* a resync ends before all pages are read */
    MUTANT_TRUSTING,   /* a returning node does not mark its records unverified */
    MUTANT_CONTENT,    /* a resync does not fetch values that the node lacks */
    MUTANT_FLOORLESS,  /* an eviction leaves no version floor */
    MUTANT_UNRULED,    /* a delete_prefix removes only the keys that running nodes have */
    /* Partitions: plans of plan_draw_cuts(). */
    MUTANT_DROPPED,    /* one side drops its records when a partition ends */
    /* ... changed by plan_make_exact(). */
    MUTANT_LEASELESS,  /* quorum keys need no lease */
    MUTANT_FORSAKEN,   /* keys get new owners while all old ones are absent */
    /* Plans of plan_add_flash(). */
    MUTANT_TARDY,     /* a bit of the live map is cleared after the unlock */
    MUTANT_UNWRITTEN, /* a stub is linked before its write ends */
    MUTANTS
};

/* Return the mutant's command-line name and its description. */
const char *mutant_word(enum mutant p);
const char *mutant_text(enum mutant p);

/* True if the mutant replies to the command without executing it. */
bool mutant_forgets(struct run *run, const struct command *c, const struct item *item,
                    struct reply *r);
/* Called periodically. Injects harmless faults that a mutant needs to take effect. */
void mutant_look(struct run *r);
/* Called when a partition between the nodes in mask and the others heals. */
void mutant_heal(struct run *r, uint32_t mask);
/* True if only plans with partitions detect the mutant. */
bool mutant_needs_cuts(enum mutant p);
/* May change a complete frame before it is sent. Returns how many times to send it. */
unsigned mutant_frame(struct run *r, char *bytes, size_t len, const struct peer_frame *f);
