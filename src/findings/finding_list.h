/*
 * finding_list.h - collects findings, the worst first, and joins those that say the same.
 *
 * A finding carries its own words, so an older program shows the findings of a newer server.
 * All texts are printable.  One that is cut to its size ends in "...".  In a cause or remedy, each
 * "}" of a value is written "\}", so that no release takes part of a key or name for a placeholder.
 *
 * Tested in t/unit/findings/finding_list.c.
 */
#pragma once
#include "base/buf.h"
#include "types/finding.h"
#include <stdint.h>

#define FINDING_LIST_MAX      256U /* the least important findings make room */
#define FINDING_LIST_SAME_MAX 64U  /* of one name */
#define FINDING_LIST_NAMES    3U   /* processes that a finding names; it counts the others */

/* The only values that are expanded: they stand for {nodes} and {on}. */
#define FINDING_LIST_NODES "\001"
#define FINDING_LIST_ON    "\002"

/* The arguments for "%.*s". */
#define FINDING_LIST_ARG(text) (int)(text).len, (text).ptr

struct finding {
    enum finding_id id;
    enum finding_level level;
    bool is_of_gateway;
    uint32_t count;  /* of the processes that have it */
    uint64_t weight; /* the report with the highest gives the words */
    char name[32], label[16];
    char subject[256];            /* the values that identify it */
    char nodes[256];              /* "a, b, c" */
    char cause[384], remedy[512]; /* with placeholders for the nodes and the prefix */
    char prefix[256];             /* empty if it is hidden */
};

/* Starts zeroed. */
struct finding_list {
    struct finding *row;
    size_t count, room;
    bool is_partial;  /* a finding was dropped, for lack of memory or room */
    bool lacks_notes; /* one that changes no verdict was dropped, as there are many of its name */
    /* The process that new findings are about. */
    struct slice node; /* may be empty */
    bool is_gateway;
};

void finding_list_fini(struct finding_list *l);

/* Adds a finding.  The format gives the values of its placeholders, separated by tabs. */
PRINTF(4, 5)
void finding_list_add(struct finding_list *l, enum finding_id id, uint64_t weight, const char *fmt,
                      ...);
/* Adds a finding that has no values, if the condition is true. */
void finding_list_add_if(struct finding_list *l, enum finding_id id, bool condition);
/* Makes f a finding of the list's process, and adds it. */
void finding_list_adopt(struct finding_list *l, struct finding *f);
/* Adds a finding that may name processes which the list has already. */
void finding_list_repeat(struct finding_list *l, const struct finding *f);
void finding_list_remove(struct finding_list *l, size_t index);
/* Adds the finding "unknown" if one was dropped.  Returns false if out of memory. */
MUST_CHECK bool finding_list_finish(struct finding_list *l);

/* Appends the text, or what fits of it and "...".  Makes the result printable.  size: 4 or more. */
void finding_list_append(char *out, size_t size, struct slice text);
