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
/* Sets the values of a draft, which no other thread reads. */
void settings_cluster_put(struct settings *s, const struct cluster_config *c);
/* The same for a node. Stores levels, a copy of c->write_levels, and the table of its pools; they
 * must outlive their readers. */
void settings_cluster_publish(struct settings *s, const struct cluster_config *c,
                              const char *levels, const struct pools *pools);

/* Returns a hash of the setting join, by which a process notices a change since its last run. */
uint64_t settings_cluster_hash_join(const struct settings *s);
