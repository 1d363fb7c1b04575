#include "node/core/tenant.h"
#include "encoding/uri.h"
#include "node/core/node.h"
#include "types/key_scope.h"
#include "types/limits.h"

#include <assert.h>
#include <stdlib.h>
#include <strings.h>

/* An entry of write_levels has at least six bytes with its comma. */
static_assert(POOLS_PREFIXES_MAX + (CLUSTER_CONFIG_TEXT_MAX + 1) / 6 < KEY_SCOPE_ENTRIES,
              "a scope holds all prefixes");

struct tenant *
tenant_new(const struct node *n, struct slice login, struct slice forced)
{
    struct tenant *t = calloc(1, sizeof *t + login.len + forced.len);

    if (t) {
        t->node = n;
        t->login = slice_of(memcpy(t->names, login.ptr, login.len), login.len);
        t->forced = slice_of(memcpy(t->names + login.len, forced.ptr, forced.len), forced.len);
    }
    return t;
}

struct slice
tenant_of_gateway(const struct node *n)
{
    return slice_of(n->settings->auth.tenant, strlen(n->settings->auth.tenant));
}

/* Returns a name without its realm, and without white space around it. */
static struct slice
name_bare(struct slice name)
{
    const char *realm = memchr(name.ptr, '@', name.len);

    name.len = realm ? (size_t)(realm - name.ptr) : name.len;
    while (name.len > 0 && (uint8_t)name.ptr[0] <= ' ') {
        name = slice_from(name, 1);
    }
    while (name.len > 0 && (uint8_t)name.ptr[name.len - 1] <= ' ') {
        name.len--;
    }
    return name;
}

/* Cyrus SASL accepts several spellings of a user. None of them may escape the pools. */
static const struct pool_tenant *
login_find(const struct tenant *t)
{
    const struct pool_tenant *found = pools_find_tenant(t->pools, t->login);
    struct slice login = name_bare(t->login);

    if (found || !t->pools || !t->node->has_external_users || login.len == 0) {
        return found;
    }
    for (unsigned i = 0; i < t->pools->tenant_count; i++) {
        struct slice name = name_bare(t->pools->tenant[i].name);

        if (name.len == login.len && strncasecmp(name.ptr, login.ptr, name.len) == 0) {
            return &t->pools->tenant[i];
        }
    }
    return NULL;
}

static __attribute__((cold, noinline)) void
tenant_resolve(struct tenant *t)
{
    bool was_tenant = t->state == TENANT_NAMED || t->state == TENANT_UNNAMED;

    t->knows_pools = node_knows_pools(t->node); /* first, so that the table is at least as new */
    t->pools = t->in_force = settings_pools(t->node->settings);
    t->asked = t->node->pools.asked;
    t->is_line_admitted = false;
    t->as_login = login_find(t);
    if (!t->as_login && t->forced.len == 0) {
        t->pools = t->asked;
        t->as_login = login_find(t);
        t->pools = t->as_login ? t->asked : t->in_force;
    }
    t->as_forced = t->forced.len > 0 ? pools_find_tenant(t->pools, t->forced) : t->as_login;
    t->as_login = t->as_login ? t->as_login : t->as_forced;
    if (t->as_forced) {
        t->state = TENANT_NAMED;
    } else if (t->forced.len == 0 && (t->knows_pools || t->login.len == 0)) {
        struct auth *users = t->node->auth;
        bool is_revoked = was_tenant && users && !t->node->pools.has_user(users, t->login);

        t->state = is_revoked ? TENANT_UNNAMED : TENANT_NONE;
    } else {
        t->state = t->knows_pools ? TENANT_UNNAMED : TENANT_EARLY;
    }
}

const struct tenant *
tenant_follow(struct tenant *t)
{
    if (!t) {
        return NULL;
    }
    if (!t->knows_pools || t->in_force != settings_pools(t->node->settings) ||
        t->asked != t->node->pools.asked) {
        tenant_resolve(t);
    }
    return t->state == TENANT_NONE ? NULL : t;
}

bool
tenant_reads_encoded(const struct tenant *t, struct slice text)
{
    char key[KEY_MAX];
    size_t len = 0;

    return uri_decode(text, key, sizeof key, &len) && tenant_reads(t, slice_of(key, len));
}

static bool
tenant_writes(const struct tenant *t, struct slice prefix)
{
    return (prefix.len > 0 ? tenant_right_to_key(t, prefix) : tenant_right(t, POOLS_DEFAULT)) ==
           POOL_RIGHT_WRITE;
}

static void
scope_add(struct key_scope *scope, struct slice prefix, bool includes)
{
    assert(scope->count < KEY_SCOPE_ENTRIES);
    scope->entry[scope->count] = key_scope_entry(prefix, includes);
    scope->id += key_scope_digest(scope->entry[scope->count++]);
}

void
tenant_scope(const struct tenant *t, struct slice prefix, struct key_scope *ret)
{
    ret->id = ret->count = 0;
    if (tenant_writes(t, prefix)) {
        scope_add(ret, prefix, true);
    }
    for (unsigned i = 0; t->pools && i < t->pools->prefix_count; i++) {
        struct slice longer = t->pools->prefix[i].bytes;
        bool writes = tenant_right(t, t->pools->prefix[i].pool) == POOL_RIGHT_WRITE;

        /* A prefix needs an entry only if the right changes with its last byte. */
        if (longer.len > prefix.len && memcmp(longer.ptr, prefix.ptr, prefix.len) == 0 &&
            writes != tenant_writes(t, slice_of(longer.ptr, longer.len - 1))) {
            scope_add(ret, longer, writes);
        }
    }
}

bool
tenant_is_bypassed(const struct node *n)
{
    const struct pools *pools = settings_pools(n->settings);

    return pools != NULL && pools->tenant_count > 0 && tenant_of_gateway(n).len == 0 &&
           !node_requires_login(n);
}

static bool
name_add(struct buf *line, struct slice name)
{
    if (!buf_add(line, " ", 1) || !buf_reserve(line, URI_TEXT_MAX(name.len))) {
        return false;
    }
    line->len += uri_encode(name, line->ptr + line->len);
    return true;
}

bool
tenant_write_act_as(const struct tenant *t, struct buf *out)
{
    return !t || (buf_printf(out, "act_as") && name_add(out, t->forced) &&
                  name_add(out, t->state == TENANT_NAMED ? t->as_login->name : t->login) &&
                  buf_add(out, "\r\n", 2));
}
