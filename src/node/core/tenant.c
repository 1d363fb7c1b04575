#include "node/core/tenant.h"
#include "base/hash.h"
#include "encoding/uri.h"
#include "node/core/node.h"
#include "settings/login_names.h"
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
        t->hash = (uint32_t)hash_bytes(t->names, login.len + forced.len);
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
    name = slice_before(name, '@');
    while (name.len > 0 && (uint8_t)name.ptr[0] <= ' ') {
        name = slice_from(name, 1);
    }
    while (name.len > 0 && (uint8_t)name.ptr[name.len - 1] <= ' ') {
        name.len--;
    }
    return name;
}

/* Cyrus SASL accepts several spellings of a user. None of them may escape the pools. */
static bool
login_may_be(const struct tenant *t, struct slice name)
{
    struct slice login = name_bare(t->login);

    name = name_bare(name);
    return t->node->has_external_users && login.len > 0 && name.len == login.len &&
           strncasecmp(name.ptr, login.ptr, name.len) == 0;
}

/* Adds the rights that the pools give to t's login or its forced name. False: they lack it. */
static bool
limit_add(struct tenant *t, const struct pools *p, const struct slice *name)
{
    const struct pool_tenant *as = pools_find_tenant(p, *name);

    for (unsigned i = 0; !as && p && name == &t->login && i < p->tenant_count; i++) {
        as = login_may_be(t, p->tenant[i].name) ? &p->tenant[i] : NULL;
    }
    for (unsigned i = 0; as && i < t->limit_count; i++) {
        if (t->limit[i].as == as) {
            return true;
        }
    }
    if (as) {
        assert(t->limit_count < sizeof t->limit / sizeof t->limit[0]);
        t->limit[t->limit_count++] = (struct tenant_limit){ p, as };
    }
    return as != NULL;
}

/* Limits a tenant of the pools in force to what all members ask for. */
static enum tenant_state
limits_narrow(struct tenant *t, const struct slice *name)
{
    for (unsigned i = 0; i <= RIGHTS_NEWS_ASKED; i++) {
        if (t->table->asked[i] && !limit_add(t, t->table->asked[i], name)) {
            return TENANT_UNNAMED;
        }
    }
    return t->table->is_revoked ? TENANT_UNNAMED : TENANT_NAMED;
}

/* Returns the login's mark. *ret_is_closed: some process has had the setting operators. */
static enum login_mark
mark_find(const struct tenant *t, bool *ret_is_closed)
{
    struct slice rest = login_names_text(t->table->names);
    enum login_mark mark = LOGIN_UNKNOWN;
    struct login_name n;

    *ret_is_closed = false;
    while (login_names_take(&rest, &n)) {
        *ret_is_closed |= n.name.len == 0;
        if (n.mark > mark &&
            (slice_eq(n.name, t->login) || (n.mark != LOGIN_OPERATOR && login_may_be(t, n.name)))) {
            mark = n.mark;
        }
    }
    return mark;
}

/* True if the login is in all settings operators that count, and there is one. */
static bool
login_is_operator(const struct tenant *t)
{
    const struct node_rights_table *table = t->table;
    bool is_own = login_names_list_has(table->operators, t->login);
    bool is_named = is_own, is_disputed = false, is_closed;

    for (unsigned i = 0; i < RIGHTS_NEWS_ASKED; i++) {
        bool has = login_names_list_has(table->lists[i], t->login);

        is_named |= has && !table->operators;
        is_disputed |= table->lists[i] && !has;
    }
    if (!is_named || (!is_disputed && (is_own || !table->lacks_list))) {
        return is_named;
    }
    /* A gateway may have operators of its own, and a process without the setting follows a single
     * node. Neither lifts a limit that the cluster has known. */
    return (!is_disputed || (is_own && !settings_holds_keys(t->node->settings))) &&
           mark_find(t, &is_closed) < LOGIN_LIMITED;
}

/* Decides for a login that is no such operator, and that the pools in force do not name. */
static enum tenant_state
stranger_resolve(struct tenant *t)
{
    const struct node_rights_table *table = t->table;
    bool is_closed;
    enum login_mark mark = mark_find(t, &is_closed);
    bool has_list = table->operators != NULL;

    for (unsigned i = 0; i < RIGHTS_NEWS_ASKED; i++) {
        has_list |= table->lists[i] != NULL;
    }
    if (has_list || mark == LOGIN_TENANT) {
        return TENANT_UNNAMED;
    }
    if (is_closed) {
        return mark == LOGIN_OPERATOR ? TENANT_NONE : TENANT_UNNAMED;
    }
    /* It had all rights, so its first pools only narrow them, and need no agreement. */
    bool is_named = limit_add(t, table->own, &t->login);

    for (unsigned i = 0; i <= RIGHTS_NEWS_ASKED; i++) {
        is_named |= limit_add(t, table->asked[i], &t->login);
    }
    if (is_named || mark != LOGIN_UNKNOWN) {
        return is_named ? TENANT_NAMED : TENANT_UNNAMED;
    }
    return table->is_isolated ? TENANT_EARLY : TENANT_NONE;
}

static enum tenant_state
name_resolve(struct tenant *t, const struct slice *name)
{
    bool is_login = name == &t->login;

    if (name->len == 0 || (is_login && login_is_operator(t))) {
        return TENANT_NONE;
    }
    if (!t->table->knows_pools) {
        return TENANT_EARLY;
    }
    if (limit_add(t, t->table->in_force, name)) {
        return limits_narrow(t, name);
    }
    return is_login ? stranger_resolve(t) : TENANT_UNNAMED;
}

/* True if only the cluster's pools could still make a tenant of the login. May add limits. */
static bool
login_may_repair(struct tenant *t)
{
    if (t->state != TENANT_EARLY || t->forced.len > 0 || !t->table->is_filled) {
        return false;
    }
    /* The known names include the tenants of all pools that this process has had. */
    enum tenant_state state = stranger_resolve(t);

    return state == TENANT_NONE || state == TENANT_EARLY;
}

static __attribute__((cold, noinline)) void
tenant_resolve(struct tenant *t)
{
    t->table = node_rights_table(t->node);
    t->is_line_admitted = false;
    t->limit_count = 0;
    enum tenant_state forced = name_resolve(t, &t->forced), login = name_resolve(t, &t->login);

    t->state = forced < login ? forced : login;
    t->may_repair = login_may_repair(t);
    t->limit_count = t->state == TENANT_NAMED ? t->limit_count : 0;
    t->pools = t->limit_count > 0 ? t->limit[0].pools : t->table->in_force;
}

enum tenant_state
tenant_state_of(const struct node *n, struct slice login, struct slice forced)
{
    struct tenant t = { .node = n, .login = login, .forced = forced };

    tenant_resolve(&t);
    return t.state;
}

bool
tenant_lacks_prefix(const struct node *n, struct slice forced, struct slice prefix)
{
    struct tenant t = { .node = n, .login = SLICE(""), .forced = forced };

    tenant_resolve(&t);
    if (prefix.len == 0 || t.state != TENANT_NAMED || tenant_reads(&t, prefix)) {
        return false;
    }
    for (const struct tenant_limit *l = t.limit; l < t.limit + t.limit_count; l++) {
        for (unsigned i = 0; i < l->pools->prefix_count; i++) {
            struct slice longer = l->pools->prefix[i].bytes;

            if (slice_starts(longer, prefix) && tenant_reads(&t, longer)) {
                return false;
            }
        }
    }
    return true;
}

bool
tenant_may_be_operator(const struct node *n, struct slice login, struct slice forced)
{
    struct tenant t = { .node = n, .login = login, .forced = forced };

    tenant_resolve(&t);
    return t.state == TENANT_NONE || t.may_repair;
}

/* True if a tenant or another region has a right to the key. p may be NULL. */
static bool
key_is_owned(const struct pools *p, struct slice key)
{
    if (p == NULL) {
        return false;
    }
    unsigned id = pools_id_of(p, key);
    bool is_owned = p->has_regions && p->region.right[id] != POOL_RIGHT_NONE;

    for (unsigned i = 0; !is_owned && i < p->tenant_count; i++) {
        is_owned = p->tenant[i].right[id] != POOL_RIGHT_NONE;
    }
    return is_owned;
}

bool
tenant_may_use_unowned(const struct tenant *t, struct slice key)
{
    const struct node_rights_table *table = t->table;

    /* Without pools of its own, the process cannot tell which keys belong to tenants. */
    if (!t->may_repair || !table->knows_pools || table->own == NULL) {
        return false;
    }
    bool is_owned = key_is_owned(table->own, key) || key_is_owned(table->in_force, key);

    for (unsigned i = 0; !is_owned && i <= RIGHTS_NEWS_ASKED; i++) {
        is_owned = key_is_owned(table->asked[i], key);
    }
    return !is_owned;
}

bool
tenant_is_narrowed(const struct node *n, struct slice name)
{
    struct tenant t = { .node = n, .login = SLICE(""), .forced = name };

    tenant_resolve(&t);
    const struct tenant_limit *agreed = &t.limit[0];
    bool has_less = t.state == TENANT_UNNAMED;

    /* A right changes only at a prefix of some table. */
    for (const struct tenant_limit *l = t.limit; t.limit_count > 1 && l < t.limit + t.limit_count;
         l++) {
        has_less |= tenant_right_to_key(&t, SLICE("")) < agreed->as->right[POOLS_DEFAULT];
        for (unsigned i = 0; i < l->pools->prefix_count && !has_less; i++) {
            struct slice key = l->pools->prefix[i].bytes;

            has_less =
                tenant_right_to_key(&t, key) < agreed->as->right[pools_id_of(agreed->pools, key)];
        }
    }
    return has_less;
}

const struct tenant *
tenant_follow(struct tenant *t)
{
    if (!t) {
        return NULL;
    }
    if (t->table != node_rights_table(t->node)) {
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
    return tenant_right_to_key(t, prefix) == POOL_RIGHT_WRITE;
}

void
tenant_scope(const struct tenant *t, struct slice prefix, struct key_scope *ret)
{
    ret->id = ret->count = 0;
    bool fits = !tenant_writes(t, prefix) || key_scope_add(ret, prefix, true);

    for (const struct tenant_limit *l = t->limit; l < t->limit + t->limit_count; l++) {
        for (unsigned i = 0; fits && i < l->pools->prefix_count; i++) {
            struct slice longer = l->pools->prefix[i].bytes;

            if (longer.len <= prefix.len || memcmp(longer.ptr, prefix.ptr, prefix.len) != 0) {
                continue;
            }
            bool writes = tenant_writes(t, longer);

            /* A prefix needs an entry only if the right changes with its last byte. */
            fits = writes == tenant_writes(t, slice_of(longer.ptr, longer.len - 1)) ||
                   key_scope_add(ret, longer, writes);
        }
    }
    if (!fits) {
        ret->id = ret->count = 0;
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

/* The receiver may have other operators, so the first name is always one that must be a tenant.
 * A NUL stands for one without rights. */
bool
tenant_write_act_as(const struct tenant *t, struct buf *out)
{
    if (!t) {
        return true;
    }
    bool is_named = t->state == TENANT_NAMED;
    struct slice first = is_named ? t->limit[0].as->name : SLICE("\0");
    struct slice second = t->login.len > 0 ? t->login : t->forced;

    second = is_named ? t->limit[t->limit_count - 1].as->name : second;
    return buf_printf(out, "act_as") && name_add(out, first) && name_add(out, second) &&
           buf_add(out, "\r\n", 2);
}

bool
tenant_write_local_act_as(const struct tenant *t, struct buf *out)
{
    if (!t || !t->may_repair) {
        return tenant_write_act_as(t, out);
    }
    return buf_printf(out, "act_as") && name_add(out, SLICE("\0")) && name_add(out, t->login) &&
           buf_printf(out, " " TENANT_ONLY_LOGIN "\r\n");
}
