#include "settings/settings_cluster.h"
#include "base/hash.h"
#include "settings/pools_file.h"
#include "settings/write_level.h"

#include <string.h>

static_assert(SETTINGS_TEXT_MAX == CLUSTER_CONFIG_TEXT_MAX + 1, "write_levels fits both");

static const enum setting_id ids[CLUSTER_SETTINGS] = {
    [CLUSTER_SET_REPLICAS] = SETTING_replicas,
    [CLUSTER_SET_PLACEMENT] = SETTING_placement,
    [CLUSTER_SET_WRITE_LEVEL] = SETTING_write_level,
    [CLUSTER_SET_WRITE_LEVELS] = SETTING_write_levels,
    [CLUSTER_SET_ITEM_SIZE] = SETTING_item_size_max,
    [CLUSTER_SET_POOLS] = SETTING_pools_file,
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

    *ret = (struct cluster_config){ .pools = __atomic_load_n(&s->pools_text, __ATOMIC_ACQUIRE) };
    memcpy(ret->write_levels, levels, strlen(levels) + 1);
    for (unsigned i = 0; i < CLUSTER_SET_POOLS; i++) {
        ret->values.of[i] = i == CLUSTER_SET_WRITE_LEVELS
                                ? cluster_config_text_digest(levels)
                                : (uint32_t)settings_number(s, &setting_table[ids[i]]);
    }
    ret->values.of[CLUSTER_SET_POOLS] = cluster_config_pools_digest(cluster_config_pools(ret));
}

void
settings_cluster_publish(struct settings *s, const struct cluster_config *c, const char *levels,
                         const struct pools *pools)
{
    const uint32_t *of = c->values.of;

    __atomic_store_n(&s->cluster.replicas, of[CLUSTER_SET_REPLICAS], __ATOMIC_RELAXED);
    __atomic_store_n(&s->cluster.placement, of[CLUSTER_SET_PLACEMENT], __ATOMIC_RELAXED);
    __atomic_store_n(&s->cluster.write_level, of[CLUSTER_SET_WRITE_LEVEL], __ATOMIC_RELAXED);
    __atomic_store_n(&s->store.item_size_max, of[CLUSTER_SET_ITEM_SIZE], __ATOMIC_RELAXED);
    __atomic_store_n(&s->new_levels, levels, __ATOMIC_RELEASE);
    __atomic_store_n(&s->pools_text, c->pools, __ATOMIC_RELEASE);
    __atomic_store_n(&s->pools, pools, __ATOMIC_RELEASE);
}

void
settings_cluster_put(struct settings *s, const struct cluster_config *c)
{
    settings_cluster_publish(s, c, NULL, NULL);
    memcpy(s->cluster.write_levels, c->write_levels, sizeof s->cluster.write_levels);
}

static struct pools_file
file_of(const struct settings *s, const char *text)
{
    return (struct pools_file){ .text = slice_of(text, strlen(text)),
                                .write_levels = s->cluster.write_levels,
                                .write_level = (enum write_level)s->cluster.write_level };
}

err_t
settings_set_pools(struct settings *s, const char *text, struct err_detail *d)
{
    struct pools_file f = file_of(s, text);
    err_t e = pools_file_normalize(&f, &text, d);

    s->pools_text = e ? s->pools_text : text;
    return e;
}

/* The lines are those of the normalized text, which the operator does not see. */
static void
error_keep(void *d, unsigned line, const char *what)
{
    (void)line;
    (void)err_set(d, ERR_INVALID, "pools_file: %s", what);
}

err_t
settings_refuse(const struct settings *s, struct err_detail *d)
{
    err_t e = write_level_check(s->cluster.write_levels, d);

    if (e || s->pools_text == NULL ||
        (s->cluster.write_levels[0] == '\0' && s->cluster.write_level != WRITE_LEVEL_QUORUM)) {
        return e;
    }
    struct pools_file f = file_of(s, s->pools_text);

    f.on_error = error_keep;
    f.arg = d;
    pools_free(pools_file_parse(&f));
    return f.errors > 0 ? ERR_INVALID : ERR_OK;
}

uint64_t
settings_cluster_hash_join(const struct settings *s)
{
    char join[SETTINGS_TEXT_MAX];

    return hash_bytes(join, strlen(settings_text(s, SETTING_join, join)));
}
