/*
 * status_cluster.h - writes what "magpiectl status" says about the cluster and its members.
 *
 * Each function takes the reply to "stats cluster". Tested in t/cluster/states.py.
 */
#pragma once
#include "base/slice.h"
#include <stdio.h>

struct output;
struct prefix_poll_keys;

/* Prints the line "state". summary is that of member_summary_of_server(). */
void status_cluster_print_state(FILE *out, const char *summary, struct slice cluster);
void status_cluster_print(FILE *out, struct slice rows, const struct prefix_poll_keys *count);
/* Adds the cluster's members to the JSON. */
void status_cluster_say(struct output *s, struct slice cluster,
                        const struct prefix_poll_keys *keys);
