#include "types/cluster_config.h"
#include "base/hash.h"

#include <string.h>

bool
cluster_config_is_sound(const struct cluster_values *v)
{
    static const struct cluster_values least = { { 1, 0, 0, 0, 1u << 10 } };
    static const struct cluster_values most = {
        { CLUSTER_OWNERS_MAX, RING_KETAMA_OAT, 2, UINT32_MAX, 1u << 30, UINT32_MAX },
    };
    bool is_sound = true;

    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        is_sound &= v->of[i] >= least.of[i] && v->of[i] <= most.of[i];
    }
    return is_sound;
}

unsigned
cluster_config_diff(const struct cluster_values *a, const struct cluster_values *b)
{
    unsigned set = 0;

    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        set |= (unsigned)(a->of[i] != b->of[i]) << i;
    }
    return set;
}

void
cluster_config_copy(struct cluster_config *to, const struct cluster_config *from, unsigned set)
{
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        to->values.of[i] = (set >> i & 1 ? from : to)->values.of[i];
    }
    if (set & 1u << CLUSTER_SET_WRITE_LEVELS) {
        memmove(to->write_levels, from->write_levels, sizeof to->write_levels);
    }
    to->pools = (set >> CLUSTER_SET_POOLS & 1 ? from : to)->pools;
}

uint32_t
cluster_config_text_digest(const char *text)
{
    return (uint32_t)hash_bytes(text, strlen(text));
}

uint32_t
cluster_config_pools_digest(struct slice text)
{
    return text.len > 0 ? (uint32_t)hash_bytes(text.ptr, text.len) | 1 : 0;
}

uint32_t
cluster_config_rules_digest(const struct cluster_values *v)
{
    unsigned char bytes[4 * (CLUSTER_SETTINGS - CLUSTER_SET_WRITE_LEVEL)];

    for (unsigned i = 0; i < sizeof bytes; i++) {
        bytes[i] = (unsigned char)(v->of[CLUSTER_SET_WRITE_LEVEL + i / 4] >> i % 4 * 8);
    }
    return (uint32_t)hash_bytes(bytes, sizeof bytes - (v->of[CLUSTER_SET_POOLS] == 0 ? 4 : 0)) | 1;
}
