/*
 * scenarios.h - lists the written scenarios, each with the rule that it needs.
 */
#pragma once
#include "cluster/view.h"
#include "rules.h"
#include "stage.h"

struct scenario {
    enum rule rule;
    void (*run)(struct stage *s);
};

/* Each list ends with a zeroed row. The first four follow the parts of membership_reasons.def. */
extern const struct scenario this_node_scenarios[];
extern const struct scenario gap_scenarios[];
extern const struct scenario other_node_scenarios[];
extern const struct scenario stop_scenarios[];
extern const struct scenario removal_scenarios[];
extern const struct scenario merge_scenarios[];
