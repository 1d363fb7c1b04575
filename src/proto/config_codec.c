#include "proto/config_codec.h"
#include "base/buf.h"
#include "base/intern.h"
#include "types/pools.h"

static const unsigned value_bytes[CLUSTER_SET_POOLS] = { 1, 1, 1, 4, 4 };

char *
config_codec_write_values(char *p, const struct cluster_values *v)
{
    for (unsigned i = 0; i < CLUSTER_SET_POOLS; i++) {
        p = put(p, v->of[i], value_bytes[i]);
    }
    return p;
}

char *
config_codec_write(char *p, const struct cluster_config *c)
{
    struct slice text = slice_of(c->write_levels, strlen(c->write_levels));

    p = put(config_codec_write_values(p, &c->values), text.len, 2);
    memcpy(p, text.ptr, text.len);
    return config_codec_write_digest(p + text.len, &c->values);
}

char *
config_codec_write_digest(char *p, const struct cluster_values *v)
{
    return v->of[CLUSTER_SET_POOLS] != 0 ? put(p, v->of[CLUSTER_SET_POOLS], 4) : p;
}

char *
config_codec_write_pools(char *p, const struct cluster_config *c)
{
    for (struct slice rest = cluster_config_pools(c); rest.len > 0;) {
        size_t len = rest.len < CLUSTER_CONFIG_PART ? rest.len : CLUSTER_CONFIG_PART;

        p = put(put(p, CONFIG_CODEC_POOLS, 1), len, 2);
        p = (char *)memcpy(p, rest.ptr, len) + len;
        rest = slice_from(rest, len);
    }
    return p;
}

void
config_codec_read_values(struct input *in, struct cluster_values *ret)
{
    for (unsigned i = 0; i < CLUSTER_SET_POOLS; i++) {
        ret->of[i] = (uint32_t)get(in, value_bytes[i]);
    }
    in->bad |= !cluster_config_is_sound(ret);
}

void
config_codec_read_digest(struct input *in, struct cluster_values *ret)
{
    ret->of[CLUSTER_SET_POOLS] = in->rest.len >= 4 ? (uint32_t)get(in, 4) : 0;
}

/* Returns the interned text with that digest, or NULL. */
static const char *
pools_read(struct input in, uint32_t digest)
{
    struct buf all = { 0 };

    while (!in.bad && in.rest.len > 0 && get(&in, 1) == CONFIG_CODEC_POOLS) {
        size_t len = (size_t)get(&in, 2);

        in.bad |= len == 0 || len > in.rest.len || all.len + len > POOLS_TEXT_MAX ||
                  memchr(in.rest.ptr, '\0', len) != NULL || !buf_add(&all, in.rest.ptr, len);
        in.rest = slice_from(in.rest, in.bad ? 0 : len);
    }
    struct slice text = slice_of(all.ptr, all.len);
    const char *kept =
        !in.bad && cluster_config_pools_digest(text) == digest ? intern_text(text) : NULL;

    buf_free(&all);
    return kept;
}

struct cluster_config *
config_codec_read(struct input *in, struct slice after, struct cluster_config *ret)
{
    *ret = (struct cluster_config){ .write_levels = "" };
    config_codec_read_values(in, &ret->values);
    size_t len = (size_t)get(in, 2);

    if (len > CLUSTER_CONFIG_TEXT_MAX || len > in->rest.len) {
        in->bad = true;
        return ret;
    }
    memcpy(ret->write_levels, in->rest.ptr, len);
    in->rest = slice_from(in->rest, len);
    /* The text becomes a line of "stats settings all". */
    in->bad |=
        strcspn(ret->write_levels, "\r\n") != len ||
        cluster_config_text_digest(ret->write_levels) != ret->values.of[CLUSTER_SET_WRITE_LEVELS];
    config_codec_read_digest(in, &ret->values);
    if (!in->bad && ret->values.of[CLUSTER_SET_POOLS] != 0) {
        ret->pools = pools_read((struct input){ .rest = after }, ret->values.of[CLUSTER_SET_POOLS]);
        in->bad = ret->pools == NULL;
    }
    return ret;
}
