/*
 * state_text.h - sums up a member's state, phase and place in plain words.
 *
 * admin/page/state.js has the same table. Tested in t/cluster/states.py.
 */
#pragma once
#include "ctl/cli/text_table.h"
#include "encoding/member_list.h"

/* m is from "stats cluster". Returns a static text. */
const char *state_text_of(const struct listed_member *m);
/* True if the output is for a person. Pipes and JSON get the rows of "stats cluster" instead. */
bool state_text_is_shown(bool is_json);
/* Renames a table's columns of states to "summary", and hides all but the first. room has space for
 * all columns, and must outlive the table. */
void state_text_columns(struct text_table *t, struct text_table_column *room);
