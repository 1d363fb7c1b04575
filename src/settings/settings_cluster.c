#include "settings/settings_cluster.h"

#include <string.h>

_Static_assert(SETTINGS_TEXT_MAX == CLUSTER_CONFIG_TEXT_MAX + 1, "write_levels fits both");

static const enum setting_id ids[CLUSTER_SETTINGS] = {
    [CLUSTER_SET_REPLICAS] = SETTING_replicas,
    [CLUSTER_SET_PLACEMENT] = SETTING_placement,
    [CLUSTER_SET_WRITE_LEVEL] = SETTING_write_level,
    [CLUSTER_SET_WRITE_LEVELS] = SETTING_write_levels,
    [CLUSTER_SET_ITEM_SIZE] = SETTING_item_size_max,
};

const struct setting *
settings_cluster_row(enum cluster_setting which)
{
    return &setting_table[ids[which]];
}

bool
settings_cluster_has(const struct setting *row)
{
    bool has = false;

    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        has |= ids[i] == settings_id(row);
    }
    return has;
}

void
settings_cluster_get(const struct settings *s, struct cluster_config *ret)
{
    const char *levels = settings_write_levels(s);

    *ret = (struct cluster_config){ .write_levels = "" };
    memcpy(ret->write_levels, levels, strlen(levels) + 1);
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        ret->values.of[i] = i == CLUSTER_SET_WRITE_LEVELS
                                ? cluster_config_text_digest(levels)
                                : (uint32_t)settings_number(s, &setting_table[ids[i]]);
    }
}

void
settings_cluster_put(struct settings *s, const struct cluster_config *c, const char *levels)
{
    const uint32_t *of = c->values.of;

    __atomic_store_n(&s->cluster.replicas, of[CLUSTER_SET_REPLICAS], __ATOMIC_RELAXED);
    __atomic_store_n(&s->cluster.placement, of[CLUSTER_SET_PLACEMENT], __ATOMIC_RELAXED);
    __atomic_store_n(&s->cluster.write_level, of[CLUSTER_SET_WRITE_LEVEL], __ATOMIC_RELAXED);
    __atomic_store_n(&s->store.item_size_max, of[CLUSTER_SET_ITEM_SIZE], __ATOMIC_RELAXED);
    __atomic_store_n(&s->new_levels, levels, __ATOMIC_RELEASE);
    if (levels == NULL) {
        memcpy(s->cluster.write_levels, c->write_levels, sizeof s->cluster.write_levels);
    }
}
