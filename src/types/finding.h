/*
 * finding.h - provides the rows of findings.def as data.
 *
 * Any thread.  Tested in t/unit/findings/finding_list.c.
 */
#pragma once
#include "base/slice.h"

/* The worst first. */
enum finding_level {
    FINDING_CRITICAL,
    FINDING_WARNING,
    FINDING_BUSY,
    FINDING_NOTE, /* the only level that a healthy cluster has */
    FINDING_LEVELS,
};

/* Tells which reports count for the cluster. */
enum finding_source {
    FINDING_OWN,    /* those of all nodes and gateways */
    FINDING_SHARED, /* those of all nodes, and of the gateway that is asked */
    FINDING_VIEW,   /* only that of one node, because all have the same list of members */
    FINDING_MERGED, /* none: only a comparison of the nodes shows it */
};

#define FINDING_IS_LOGGED  1U /* when it begins, because no event in the log stands for it */
#define FINDING_IS_PRIVATE 2U /* a tenant sees it only if it is the subject */
#define FINDING_IS_TERSE   4U /* the cause makes sense only after the label */
#define FINDING_IS_NORMAL  8U /* a healthy cache comes into this state just by filling up */

enum finding_id {
#define FINDING(name, ...) FINDING_##name,
#include "types/findings.def"
    FINDINGS, /* also stands for a finding of a later release */
};

struct finding_row {
    const char *name, *label, *alert, *cause, *remedy;
    enum finding_level level;
    enum finding_source source;
    unsigned seconds, flags;
};

/* The row FINDINGS has empty texts, and is on the safe side in all else. */
extern const struct finding_row finding_table[FINDINGS + 1];

/* Returns FINDINGS for an unknown name. */
enum finding_id finding_find(struct slice name);
const char *finding_level_word(enum finding_level level);
/* Returns FINDING_CRITICAL for an unknown word. */
enum finding_level finding_level_parse(struct slice word);
