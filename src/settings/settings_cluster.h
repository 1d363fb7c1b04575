/*
 * settings_cluster.h - reads and writes those settings that belong to the cluster as a whole.
 *
 * The settings of a running node have the values in force. node/core/node_config.h keeps those
 * that the node asks for.
 */
#pragma once
#include "settings/settings.h"
#include "types/cluster_config.h"

const struct setting *settings_cluster_row(enum cluster_setting which);
/* True if the row is one of those. */
bool settings_cluster_has(const struct setting *row);

/* Any thread. */
void settings_cluster_get(const struct settings *s, struct cluster_config *ret);
/* Other threads may be reading s. Stores levels, which is c->write_levels or a copy of it; it must
 * outlive s. With NULL it copies the text, and no other thread may read. */
void settings_cluster_put(struct settings *s, const struct cluster_config *c, const char *levels);
