/*
 * state_text.h - shows a member's summary on a terminal, in place of its state, phase and place.
 *
 * Tested in t/cluster/states.py.
 */
#pragma once
#include "ctl/cli/text_table.h"
#include "encoding/member_summary.h"

/* True if the output is for a person. Pipes and JSON keep the words that scripts parse. */
bool state_text_is_shown(bool is_json);
/* Renames a table's columns of states to "summary", and hides all but the first. room has space for
 * all columns, and must outlive the table. */
void state_text_columns(struct text_table *t, struct text_table_column *room);
