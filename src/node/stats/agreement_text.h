/*
 * agreement_text.h - words the state of the cluster's settings, for "stats cluster".
 *
 * magpiectl and the dashboard show these texts as they are. Each function returns "-" if it has
 * nothing to say. Tested in t/cluster/cluster_changes.py.
 */
#pragma once
#include "cluster/agreement.h"

#define AGREEMENT_TEXT_MAX 320 /* bytes, with the NUL */

/* Returns a static word, such as "moving". */
const char *agreement_text_state(const struct agreement *a);
/* Lists a set of settings, as in "replicas=3, write_levels"; only a digest of that text is known.
 */
const char *agreement_text_values(const struct cluster_values *values, unsigned set,
                                  char out[AGREEMENT_TEXT_MAX]);
/* Lists what a member asks for in vain. */
const char *agreement_text_asks(const struct agreement *a, const struct view_node *n,
                                char out[AGREEMENT_TEXT_MAX]);
/* Says what changes, and how far that is or what it waits for. copied_bytes: by this node. */
const char *agreement_text_change(const struct agreement *a, const struct view *v,
                                  int64_t copied_bytes, char out[AGREEMENT_TEXT_MAX]);
/* Returns a static text on a change that would do the cluster good. */
const char *agreement_text_advice(const struct agreement *a);
