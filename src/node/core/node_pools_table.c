#include "node/core/node_pools_table.h"
#include "settings/pools_file.h"
#include "settings/settings.h"

#include <stdlib.h>

/* True if each name that both tables have has one id. */
static bool
ids_agree(const struct pools *a, const struct pools *b)
{
    for (unsigned id = 0; a != NULL && b != NULL && a != b && id < a->id_count; id++) {
        const char *name = a->pool[id].name;

        if ((id >= b->id_count || strcmp(name, b->pool[id].name) != 0) &&
            pools_find(b, slice_of(name, strlen(name))) != NULL) {
            return false;
        }
    }
    return true;
}

static bool
values_agree(const struct cluster_config *a, const struct cluster_config *b)
{
    return a->pools == b->pools && strcmp(a->write_levels, b->write_levels) == 0 &&
           a->values.of[CLUSTER_SET_WRITE_LEVEL] == b->values.of[CLUSTER_SET_WRITE_LEVEL];
}

const struct node_pools_table *
node_pools_table_find(struct node_pools_table **list, const struct settings *s,
                      const struct cluster_config *values)
{
    const struct pools *in_force = settings_pools(s);
    const struct node_pools_table *t = __atomic_load_n(list, __ATOMIC_ACQUIRE);

    while (t != NULL && !(values_agree(&t->of, values) && ids_agree(t->pools, in_force))) {
        t = t->next;
    }
    return t;
}

static const struct node_pools_table *
table_build(struct node_pools_table **list, const struct settings *s,
            const struct cluster_config *values)
{
    struct pools_file f = {
        .text = cluster_config_pools(values),
        .write_levels = values->write_levels,
        .write_level = (enum write_level)values->values.of[CLUSTER_SET_WRITE_LEVEL],
        .previous = settings_pools(s),
    };
    bool has_pools = f.text.len > 0 || f.write_levels[0] != '\0';
    struct pools *pools = has_pools ? pools_file_parse(&f) : NULL;
    struct node_pools_table *t = has_pools && pools == NULL ? NULL : malloc(sizeof *t);

    if (t == NULL) {
        pools_free(pools);
        return NULL;
    }
    *t = (struct node_pools_table){ .of = *values, .pools = pools, .has_errors = f.errors > 0 };
    while (!__atomic_compare_exchange_n(list, &t->next, t, false, __ATOMIC_ACQ_REL,
                                        __ATOMIC_ACQUIRE)) {
        /* t->next is now the first table. */
    }
    return t;
}

const struct node_pools_table *
node_pools_table_get(struct node_pools_table **list, const struct settings *s,
                     const struct cluster_config *values)
{
    const struct node_pools_table *t = node_pools_table_find(list, s, values);

    return t != NULL ? t : table_build(list, s, values);
}
