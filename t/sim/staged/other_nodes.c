/*
 * other_nodes.c - stages the cases in which a node has to compare because of another one.
 */
#include "scenarios.h"

const struct scenario other_node_scenarios[] = {
    { 0 },
};
