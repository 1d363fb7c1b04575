#include "settings/pools_print.h"
#include "encoding/uri.h"

bool
pools_print_word(struct slice bytes, struct buf *out)
{
    bool ok = buf_reserve(out, URI_TEXT_MAX(bytes.len));

    for (size_t i = 0; ok && i < bytes.len; i++) {
        if (pools_print_encodes((unsigned char)bytes.ptr[i])) {
            out->len += uri_encode(slice_of(bytes.ptr + i, 1), out->ptr + out->len);
        } else {
            out->ptr[out->len++] = bytes.ptr[i];
        }
    }
    return ok;
}

static bool
size_print(const char *name, struct pool_size size, struct buf *out)
{
    const char *unit = "kmgt";
    unsigned long long count = size.bytes >> 10;

    if (size.share > 0) {
        return buf_printf(out, " %s=%g%%", name, 100.0 * size.share / POOLS_WHOLE);
    }
    for (; count % 1024 == 0 && unit[1] != '\0'; unit++) {
        count /= 1024;
    }
    return count == 0 || buf_printf(out, " %s=%llu%c", name, count, *unit);
}

static bool
time_print(const char *name, usec_t time, struct buf *out)
{
    static const char *const units[] = { "us", "ms", "s" };
    unsigned unit = 0;

    for (; time % 1000 == 0 && unit < 2; unit++) {
        time /= 1000;
    }
    return time == 0 || buf_printf(out, " %s=%lld%s", name, (long long)time, units[unit]);
}

static bool
tenants_print(const struct pools *p, unsigned id, enum pool_right right, struct buf *out)
{
    const char *before = right == POOL_RIGHT_WRITE ? " users=" : " readers=";
    bool ok = true;

    for (unsigned i = 0; ok && i < p->tenant_count; i++) {
        if (p->tenant[i].right[id] == right) {
            ok = buf_printf(out, "%s", before) && pools_print_word(p->tenant[i].name, out);
            before = ",";
        }
    }
    return ok;
}

bool
pools_print_options(const struct pools *p, unsigned id, struct buf *out)
{
    static const char *const regions[] = { "none", "writes", "deletes" };
    const struct pool *pool = &p->pool[id];
    bool ok = true;

    for (unsigned i = 0; ok && i < p->prefix_count; i++) {
        if (p->prefix[i].pool == id) {
            ok = buf_printf(out, " prefix=") && pools_print_word(p->prefix[i].bytes, out);
        }
    }
    return ok &&
           (!pool->has_level || buf_printf(out, " level=%s", pools_level_name(pool->level))) &&
           size_print("reserve", pool->reserve, out) && size_print("max", pool->max, out) &&
           time_print("near", pool->near, out) && time_print("refill", pool->refill, out) &&
           (!pool->names_regions || buf_printf(out, " regions=%s", regions[pool->regions])) &&
           (!pool->names_lag || time_print("lag", pool->lag, out)) &&
           (!pool->repeats_at_home || buf_printf(out, " repeat=everywhere")) &&
           tenants_print(p, id, POOL_RIGHT_WRITE, out) &&
           tenants_print(p, id, POOL_RIGHT_READ, out);
}

bool
pools_print_file(const struct pools *p, struct buf *out)
{
    for (const char *last = "";;) {
        const struct pool *next = NULL;

        for (const struct pool *pool = p->pool; pool < p->pool + p->id_count; pool++) {
            if (pool->line > 0 && strcmp(pool->name, last) > 0 &&
                (next == NULL || strcmp(pool->name, next->name) < 0)) {
                next = pool;
            }
        }
        if (next == NULL) {
            return true;
        }
        last = next->name;
        if (!buf_printf(out, "%s", last) ||
            !pools_print_options(p, (unsigned)(next - p->pool), out) || !buf_add(out, "\n", 1)) {
            return false;
        }
    }
}
