/*
 * cluster_config.h - defines the values of the settings that belong to a cluster as a whole.
 *
 * Each member announces the values that it asks for. The ring's placement entry has those in force
 * (cluster/agreement.h). It has room only for a digest of the rules, which are the settings that
 * move no key. Their values travel beside the ring, as GOSSIP_CONFIG.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

#define CLUSTER_CONFIG_TEXT_MAX 1023u  /* bytes of write_levels */
#define CLUSTER_CONFIG_BYTES    11u    /* of encoded values, without the pools */
#define CLUSTER_CONFIG_PART     60000u /* bytes of the pools in one TLV */
#define CLUSTER_OWNERS_MAX      8      /* copies of a key, at most */

enum ring_placement { RING_NATIVE, RING_KETAMA_WEIGHTED, RING_KETAMA_OAT };

enum cluster_setting {
    CLUSTER_SET_REPLICAS,
    CLUSTER_SET_PLACEMENT,
    CLUSTER_SET_WRITE_LEVEL,
    CLUSTER_SET_WRITE_LEVELS, /* its value is a digest of the text */
    CLUSTER_SET_ITEM_SIZE,
    CLUSTER_SET_POOLS, /* likewise; 0: there are none */
    CLUSTER_SETTINGS
};

/* Sets of settings, with a bit for each. */
#define CLUSTER_CONFIG_ALL      ((1u << CLUSTER_SETTINGS) - 1)
#define CLUSTER_CONFIG_GEOMETRY (1u << CLUSTER_SET_REPLICAS | 1u << CLUSTER_SET_PLACEMENT)
#define CLUSTER_CONFIG_LEVELS                                                                      \
    (1u << CLUSTER_SET_WRITE_LEVEL | 1u << CLUSTER_SET_WRITE_LEVELS | 1u << CLUSTER_SET_POOLS)
#define CLUSTER_CONFIG_RULES (CLUSTER_CONFIG_ALL & ~CLUSTER_CONFIG_GEOMETRY)

/* Zeroed: unknown. */
struct cluster_values {
    uint32_t of[CLUSTER_SETTINGS];
};

struct cluster_config {
    struct cluster_values values;
    char write_levels[CLUSTER_CONFIG_TEXT_MAX + 1];
    const char *pools; /* interned (base/intern.h); NULL: none */
};

static inline struct slice
cluster_config_pools(const struct cluster_config *c)
{
    return c->pools != NULL ? slice_of(c->pools, strlen(c->pools)) : SLICE("");
}

static inline bool
cluster_config_is_known(const struct cluster_values *v)
{
    return v->of[CLUSTER_SET_REPLICAS] != 0;
}

/* True if each value is within the range of its setting. */
bool cluster_config_is_sound(const struct cluster_values *v);
/* Returns the set of the settings that differ. */
unsigned cluster_config_diff(const struct cluster_values *a, const struct cluster_values *b);
/* Copies a set of settings. */
void cluster_config_copy(struct cluster_config *to, const struct cluster_config *from,
                         unsigned set);
/* Returns the value of CLUSTER_SET_WRITE_LEVELS. */
uint32_t cluster_config_text_digest(const char *text);
/* Returns the value of CLUSTER_SET_POOLS. */
uint32_t cluster_config_pools_digest(struct slice text);
/* Returns a digest of the rules, which is never 0, and the same on all machines. */
uint32_t cluster_config_rules_digest(const struct cluster_values *v);
