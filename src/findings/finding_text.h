/*
 * finding_text.h - writes findings as sentences, as JSON and as rows of "stats findings", and
 * reads such rows.
 *
 * Tested in t/unit/findings/finding_list.c, t/fuzz/findings.c and t/cluster/normal_states.py.
 */
#pragma once
#include "base/json.h"
#include "findings/finding_list.h"

#define FINDING_TEXT_MAX 2048 /* bytes */

/* Writes "cause; remedy".  Returns out. */
const char *finding_text_line(const struct finding *f, char out[FINDING_TEXT_MAX]);
/* Returns the first word of its line in "magpiectl status".  That is never another level. */
const char *finding_text_label(const struct finding *f);
/* Returns the worst level of a list, or "ok" if it has only notes. */
const char *finding_text_health(const struct finding_list *l);
/* Writes the members "health" and "findings".  separates_normal: the rows with FINDING_IS_NORMAL go
 * into a member "normal_states" instead.  Scripts for 0.4.0 need that in "status", where they alert
 * if "findings" is not empty.  Scripts for 0.5.0 look for such rows in "findings" of /findings. */
void finding_text_json(const struct finding_list *l, bool separates_normal, struct json *j);

/* Appends the rows "<index>:name" and so on.  Returns false if out of memory. */
MUST_CHECK bool finding_text_write(const struct finding *f, size_t index, struct buf *out);
/* Takes the next finding off rows from any server.  Returns false at their end. */
bool finding_text_read(struct slice *rest, struct finding *ret);
