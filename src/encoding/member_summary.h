/*
 * member_summary.h - sums up a member's state, phase and place in one word or two.
 *
 * magpiectl and the probes show these words.  admin/page/state.js has the same table.  All results
 * are static texts.  Any thread.  Tested in t/cluster/states.py.
 */
#pragma once
#include "encoding/member_list.h"

/* m is from "stats cluster". */
const char *member_summary_of(const struct listed_member *m);
/* Sums up the node or gateway that has sent these replies to "stats cluster" and "stats persist".
 * Both may be empty. */
const char *member_summary_of_server(struct slice cluster, struct slice persist);
/* Returns what a summary means, or NULL if it needs no explanation. */
const char *member_summary_explain(const char *summary, bool is_gateway);
