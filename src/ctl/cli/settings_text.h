/*
 * settings_text.h - prints the state of the cluster's settings, for "status" and "config".
 *
 * cluster: the rows of "stats cluster". Tested in t/cluster/cluster_changes.py.
 */
#pragma once
#include "base/json.h"
#include "base/slice.h"

/* Prints a line for a change, for the nodes that ask for other values, and for those that a restart
 * would take back. */
void settings_text_print(struct slice cluster);
/* Prints only the line for a change. */
void settings_text_print_change(struct slice cluster);
/* Returns the name of the first node that asks for another value; empty if there is none. */
struct slice settings_text_find_asking(struct slice cluster);
/* Adds all that as the member "cluster_settings". */
void settings_text_say(struct json *j, struct slice cluster);
