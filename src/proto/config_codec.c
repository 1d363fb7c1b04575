#include "proto/config_codec.h"

static const unsigned value_bytes[CLUSTER_SETTINGS] = { 1, 1, 1, 4, 4 };

char *
config_codec_write_values(char *p, const struct cluster_values *v)
{
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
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
    return p + text.len;
}

void
config_codec_read_values(struct input *in, struct cluster_values *ret)
{
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        ret->of[i] = (uint32_t)get(in, value_bytes[i]);
    }
    in->bad |= !cluster_config_is_sound(ret);
}

struct cluster_config *
config_codec_read(struct input *in, struct cluster_config *ret)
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
    return ret;
}
