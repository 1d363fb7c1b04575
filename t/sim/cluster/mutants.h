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
    /* Commands and answers. */
    MUTANT_SWAP,      /* two answers of one frame change places */
    MUTANT_DROP,      /* a frame of commands is lost, its connection lives on */
    MUTANT_TWICE,     /* a frame of commands comes twice */
    MUTANT_FORGET,    /* a write is acknowledged and not done */
    MUTANT_UNDELETED, /* likewise a delete */
    MUTANT_UNFLUSHED, /* likewise a flush_all, by each node */
    MUTANT_STALE,     /* the answer to a get comes again, in place of the next one's */
    MUTANT_SILENT,    /* answers are lost */
    /* Copies. */
    MUTANT_UNTOLD,     /* the effect of a command is not told to the others that hold the key */
    MUTANT_HASTY,      /* a node acts before the others have said that they live by that */
    MUTANT_NAMELESS,   /* a command that is sent again is not known again */
    MUTANT_UNBURIED,   /* that something was deleted is forgotten at once where it was told */
    MUTANT_DEPOSED,    /* a node acts for a key, and takes the word of who did before */
    MUTANT_EARLY,      /* answers do not wait for the copies that their level asks for */
    MUTANT_HALF,       /* copying ends before all pages were read */
    MUTANT_TRUSTING,   /* a node that was away takes what it holds for current */
    MUTANT_CONTENT,    /* ... or does not ask for what it was told to have, and has not */
    /* Partitions: plans of plan_draw_cuts(). */
    MUTANT_DROPPED,    /* one side drops its records when a partition ends */
    MUTANTS
};

/* How it is called on the command line, and what it is. */
const char *mutant_word(enum mutant p);
const char *mutant_text(enum mutant p);

/* True if the command is answered, and not done. */
bool mutant_forgets(struct run *run, const struct command *c, const struct item *item,
                    struct reply *r);
/* From time to time: harmless trouble without which a bug would hardly ever matter. */
void mutant_look(struct run *r);
/* A partition between the nodes of the mask and the others has ended. */
void mutant_heal(struct run *r, uint32_t mask);
/* True if only plans with partitions find the bug. */
bool mutant_needs_cuts(enum mutant p);
/* A whole frame is about to leave, and may be changed.  Returns how many times it is sent. */
unsigned mutant_frame(struct run *r, char *bytes, size_t len, const struct peer_frame *f);
