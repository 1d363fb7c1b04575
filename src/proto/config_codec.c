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
config_codec_write_rights(char *p, const struct rights_news *r)
{
    for (unsigned i = 0; i <= r->count; i++) {
        p = put(p, rights_news_text(r, i).len, 4);
    }
    return p;
}

char *
config_codec_write_text(char *p, struct slice text)
{
    for (struct slice rest = text; rest.len > 0;) {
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

/* Appends parts of a text until it has max bytes, or no part follows. */
static void
parts_read(struct input *in, size_t max, struct buf *all)
{
    while (!in->bad && all->len < max && in->rest.len > 0 && get(in, 1) == CONFIG_CODEC_POOLS) {
        size_t len = (size_t)get(in, 2);

        in->bad |= len == 0 || len > in->rest.len || all->len + len > max ||
                   memchr(in->rest.ptr, '\0', len) != NULL || !buf_add(all, in->rest.ptr, len);
        in->rest = slice_from(in->rest, in->bad ? 0 : len);
    }
}

/* Returns the interned text with that digest, or NULL. */
static const char *
pools_read(struct input in, uint32_t digest)
{
    struct buf all = { 0 };

    parts_read(&in, POOLS_TEXT_MAX, &all);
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

struct rights_news *
config_codec_read_rights(struct input *in, struct slice after, struct rights_news *ret)
{
    struct input parts = { .rest = after };
    struct buf all = { 0 };

    *ret = (struct rights_news){ .names = NULL };
    for (unsigned i = 0; !in->bad && in->rest.len > 0 && i <= RIGHTS_NEWS_ASKED; i++) {
        size_t len = (size_t)get(in, 4);

        all.len = 0;
        parts_read(&parts, len <= (i == 0 ? 2 : 1) * (size_t)POOLS_TEXT_MAX ? len : 0, &all);
        struct slice text = slice_of(all.ptr, all.len);
        const char *kept = !parts.bad && len > 0 && all.len == len ? intern_text(text) : NULL;

        in->bad |= kept == NULL && (len > 0 || i > 0);
        if (i == 0) {
            ret->names = kept;
        } else if (kept != NULL) {
            ret->asked[ret->count++] =
                (struct rights_news_text){ cluster_config_pools_digest(text), kept };
        }
    }
    buf_free(&all);
    return ret;
}
