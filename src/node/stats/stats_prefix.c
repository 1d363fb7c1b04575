#include "node/stats/stats_prefix.h"
#include "base/hash.h"
#include "base/spin.h"
#include "encoding/uri.h"
#include "node/core/node.h"
#include "node/core/tenant.h"
#include "types/limits.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#define HEADS 4096 /* a power of two; 16 prefixes in each when the table is full */
#define COPY_MAX 16 /* prefixes copied in one hold of the lock */

struct prefix {
    struct prefix *next;  /* hash chain */
    struct prefix *later; /* insertion order */
    uint64_t       count[STATS_PREFIX_EVENTS];
    size_t         len;
    char           name[];
};

struct prefix_copy {
    uint64_t count[STATS_PREFIX_EVENTS];
    size_t   len;
    char     name[KEY_MAX];
};

struct stats_prefix {
    struct spin     lock;
    unsigned        count;
    uint64_t        clears; /* how often it was cleared */
    struct prefix  *first;
    struct prefix **last;
    struct prefix  *head[HEADS];
};

struct stats_prefix *
stats_prefix_new(void)
{
    struct stats_prefix *p = calloc(1, sizeof *p);

    if (p) {
        p->last = &p->first;
    }
    return p;
}

void
stats_prefix_free(struct stats_prefix *p)
{
    if (p) {
        stats_prefix_clear(p);
        free(p);
    }
}

void
stats_prefix_clear(struct stats_prefix *p)
{
    struct prefix *all;

    assert(p);
    spin_lock(&p->lock);
    all = p->first;
    p->first = NULL;
    p->last = &p->first;
    p->count = 0;
    p->clears++;
    memset(p->head, 0, sizeof p->head);
    spin_unlock(&p->lock);
    while (all) {
        struct prefix *later = all->later;

        free(all);
        all = later;
    }
}

/* Finds or creates a prefix.  Returns NULL if the table is full or out of memory.  The caller
 * holds the lock. */
static struct prefix *
prefix_find(struct stats_prefix *p, struct slice name)
{
    struct prefix **head = &p->head[hash_bytes(name.ptr, name.len) % HEADS], *x;

    for (x = *head; x; x = x->next) {
        if (slice_eq(slice_of(x->name, x->len), name)) {
            return x;
        }
    }
    x = p->count < STATS_PREFIX_MAX ? calloc(1, sizeof *x + name.len) : NULL;
    if (!x) {
        return NULL;
    }
    memcpy(x->name, name.ptr, name.len);
    x->len = name.len;
    x->next = *head;
    *head = x;
    *p->last = x;
    p->last = &x->later;
    p->count++;
    assert(p->count <= STATS_PREFIX_MAX);
    return x;
}

void
stats_prefix_count(struct stats_prefix *p, struct slice key, char delimiter,
                   enum stats_prefix_event what)
{
    const char *end = key.len > 0 ? memchr(key.ptr, delimiter, key.len) : NULL;
    struct prefix *x;

    assert(p && key.len <= KEY_MAX);
    assert((unsigned)what < STATS_PREFIX_EVENTS);
    if (!end) {
        return;
    }
    spin_lock(&p->lock);
    x = prefix_find(p, slice_of(key.ptr, (size_t)(end - key.ptr)));
    if (x) {
        x->count[what]++;
        x->count[STATS_PREFIX_GET] += what == STATS_PREFIX_HIT;
    }
    spin_unlock(&p->lock);
}

/*
 * Copies up to COPY_MAX prefixes that follow *after (NULL: from the start), advances *after and
 * returns their count.  Returns 0 if the table was cleared since *clears was read, which has freed
 * *after.
 */
static unsigned
prefixes_copy(struct stats_prefix *p, const struct prefix **after, uint64_t *clears,
              struct prefix_copy copy[COPY_MAX])
{
    unsigned count = 0;
    const struct prefix *x;

    spin_lock(&p->lock);
    if (!*after) {
        *clears = p->clears;
        x = p->first;
    } else {
        x = *clears == p->clears ? (*after)->later : NULL;
    }
    for (; x && count < COPY_MAX; x = x->later, count++) {
        memcpy(copy[count].count, x->count, sizeof x->count);
        copy[count].len = x->len;
        memcpy(copy[count].name, x->name, x->len);
        *after = x;
    }
    spin_unlock(&p->lock);
    return count;
}

/* Appends a prefix, percent-encoded if it would break the line or its words. */
static bool
name_add(struct buf *out, struct slice name)
{
    char text[URI_TEXT_MAX(KEY_MAX)];

    if (!uri_is_word(name)) {
        name = slice_of(text, uri_encode(name, text));
    }
    return buf_add(out, name.ptr, name.len);
}

/* A name lacks its delimiter, which the prefix of a pool may have. */
static bool
name_is_shown(const struct tenant *tenant, struct slice name)
{
    char key[KEY_MAX + 1];

    memcpy(key, name.ptr, name.len);
    key[name.len] = tenant->node->settings->admin.detail_prefix[0];
    return tenant_reads(tenant, slice_of(key, name.len + 1));
}

bool
stats_prefix_print(struct stats_prefix *p, const struct tenant *tenant, struct buf *out)
{
    struct prefix_copy copy[COPY_MAX];
    const struct prefix *after = NULL;
    uint64_t clears = 0;
    unsigned count;
    bool ok = true;

    assert(p && out);
    do {
        count = prefixes_copy(p, &after, &clears, copy);
        for (unsigned i = 0; i < count && ok; i++) {
            const uint64_t *n = copy[i].count;

            if (tenant && !name_is_shown(tenant, slice_of(copy[i].name, copy[i].len))) {
                continue;
            }
            ok = buf_add(out, "PREFIX ", 7) && name_add(out, slice_of(copy[i].name, copy[i].len)) &&
                 buf_printf(out, " get %llu hit %llu set %llu del %llu\r\n",
                            (unsigned long long)n[STATS_PREFIX_GET],
                            (unsigned long long)n[STATS_PREFIX_HIT],
                            (unsigned long long)n[STATS_PREFIX_SET],
                            (unsigned long long)n[STATS_PREFIX_DELETE]);
        }
    } while (ok && count == COPY_MAX);
    return ok;
}
