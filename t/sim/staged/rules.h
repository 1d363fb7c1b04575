/*
 * rules.h - names the repair rules, switches one off, and counts how often each acts.
 */
#pragma once
#include "membership/membership.h"

/* The first MEMBERSHIP_REASONS rules are the reasons to compare, with their numbers. */
enum rule {
#define REASON(name, nodes, text) RULE_##name,
#include "membership/membership_reasons.def"
#undef REASON
    RULE_STAND_IN,     /* node/replication/resync/stand_in.h */
    RULE_INVALIDATION, /* node/replication/invalidation.h */
    RULE_FORMER_KEYS,  /* membership/repair/membership_former_keys.h */
    RULE_EARLY_WALK,   /* node/replication/resync/handoff.h */
    RULE_QUEUED_GAP,   /* replicate_report_gap() on a link that is down */
    RULES
};

extern enum rule rule_off;        /* RULES: all are on */
extern unsigned rule_acts[RULES]; /* on all nodes; also counts while the rule is off */

/* Returns a static word, such as "PAUSED". */
const char *rule_word(enum rule rule);
