#include "node/stats/agreement_text.h"
#include "settings/settings_cluster.h"

#include <stdio.h>
#include <string.h>

const char *
agreement_text_state(const struct agreement *a)
{
    static const char *const word[] = {
        [AGREEMENT_STABLE] = "stable",       [AGREEMENT_OLDER] = "older_node",
        [AGREEMENT_FEW_NODES] = "few_nodes", [AGREEMENT_WAITING] = "waiting",
        [AGREEMENT_ADOPTING] = "adopting",   [AGREEMENT_MOVING] = "moving",
    };

    return word[a->state];
}

const char *
agreement_text_values(const struct cluster_values *values, unsigned set,
                      char out[AGREEMENT_TEXT_MAX])
{
    size_t len = 0;

    for (unsigned i = 0; cluster_config_is_known(values) && i < CLUSTER_SETTINGS; i++) {
        const struct setting *row = settings_cluster_row((enum cluster_setting)i);
        char value[24] = "";

        if (set >> i & 1) {
            (void)settings_print_number(row, values->of[i], value, sizeof value);
            len += (size_t)snprintf(out + len, AGREEMENT_TEXT_MAX - len, "%s%s%s%s",
                                    len > 0 ? ", " : "", row->name, value[0] != '\0' ? "=" : "",
                                    value);
        }
    }
    return len > 0 ? out : "-";
}

/* Returns the set of settings for which the member asks in vain. */
static unsigned
member_dissent(const struct agreement *a, const struct view_node *n)
{
    return agreement_counts(n) && cluster_config_is_known(&n->info.asks) &&
                   cluster_config_is_sound(&a->target)
               ? cluster_config_diff(&n->info.asks, &a->target)
               : 0;
}

const char *
agreement_text_asks(const struct agreement *a, const struct view_node *n,
                    char out[AGREEMENT_TEXT_MAX])
{
    return agreement_text_values(&n->info.asks, member_dissent(a, n), out);
}

/* Appends how far a change is. */
static void
progress_add(const struct agreement *a, const struct view *v, int64_t copied_bytes,
             char out[AGREEMENT_TEXT_MAX])
{
    size_t len = strlen(out);
    char name[CLUSTER_NAME_MAX], copied[48] = "";

    if (agreement_counts(&v->node[v->self])) {
        snprintf(copied, sizeof copied, "; this one has copied %lld MiB",
                 (long long)(copied_bytes >> 20));
    }
    if (a->state == AGREEMENT_WAITING) {
        snprintf(out + len, AGREEMENT_TEXT_MAX - len,
                 ": waits until %s serves or has left the ring",
                 cluster_member_name(&v->node[a->cause].info, name));
    } else if (a->state == AGREEMENT_MOVING) {
        snprintf(out + len, AGREEMENT_TEXT_MAX - len, ": %u of %u nodes have their new keys%s",
                 a->ready, a->members, copied);
    }
}

const char *
agreement_text_change(const struct agreement *a, const struct view *v, int64_t copied_bytes,
                      char out[AGREEMENT_TEXT_MAX])
{
    unsigned changing = cluster_config_diff(&a->target, &v->config.values), dissent = 0;
    char text[AGREEMENT_TEXT_MAX];

    for (uint16_t i = 0; i < v->count; i++) {
        dissent |= member_dissent(a, &v->node[i]);
    }
    if (a->state == AGREEMENT_OLDER && dissent != 0) {
        snprintf(out, AGREEMENT_TEXT_MAX,
                 "the values in force stay while %.80s runs an older release",
                 cluster_member_name(&v->node[a->cause].info, text));
    } else if (a->state == AGREEMENT_FEW_NODES) {
        snprintf(out, AGREEMENT_TEXT_MAX,
                 "replicas stays %u: with more, quorum keys would have no majority on %u nodes",
                 v->replicas, a->members);
    } else if (a->state >= AGREEMENT_WAITING && changing != 0 &&
               cluster_config_is_known(&v->config.values)) {
        snprintf(out, AGREEMENT_TEXT_MAX, "changing %.128s",
                 agreement_text_values(&a->target, changing, text));
        progress_add(a, v, copied_bytes, out);
    } else if (a->state == AGREEMENT_STABLE && a->cause != VIEW_NO_NODE) {
        snprintf(out, AGREEMENT_TEXT_MAX,
                 "the values in force stay for the dead node %.80s; start it or forget it",
                 cluster_member_name(&v->node[a->cause].info, text));
    } else if (v->terms.rules == 0 && (dissent & CLUSTER_CONFIG_RULES) != 0) {
        return "each node uses its own write levels and item_size_max until all ask for the same";
    } else {
        return "-";
    }
    return out;
}

const char *
agreement_text_advice(const struct agreement *a)
{
    return a->uses_quorum && a->target.of[CLUSTER_SET_REPLICAS] == 2 && a->members > 2
               ? "with quorum keys and two replicas, every stop is a drain, which makes full nodes "
                 "evict; a third replica ends that, but needs room: "
                 "run magpiectl config set --all replicas=3"
               : "-";
}
