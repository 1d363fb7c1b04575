/*
 * demo_display.h - shows the nodes of `magpiectl demo`, and the keys that a change moves.
 *
 * A node that does not answer leaves its cells empty. Tested in t/integration/shell_terminal.py.
 */
#pragma once
#include "ctl/cli/text_table.h"
#include "ctl/commands/demo_state.h"

/* Records the primaries and the copy counters before a change. */
void demo_display_mark(struct demo *d);
/* Returns the table of the nodes; the caller frees it with text_table_free(). *ret_copied: the
 * number of keys copied since the mark. */
struct text_table demo_display_nodes(const struct demo *d, bool is_json, uint64_t *ret_copied);
/* Prints a line for each pair of nodes between which keys have moved since the mark. Prints
 * nothing with ketama placement, which has no partitions. */
void demo_display_moves(const struct demo *d);
