/*
 * tenant.h - tells which keys a client may read and write, by its login and node_rights.h.
 *
 * A login that the setting operators names, here and at the members, has all rights. Any other has
 * what the pools give it. Only where no process has had that setting, a login that no pools have
 * ever named has all rights. A process that lacks its cluster cannot tell such a login from a
 * tenant that only the cluster knows. So that login may only repair the process.
 *
 * A gateway may act as a tenant too; its clients then have only the rights that both have.
 * node/session/rights.h applies the rights to commands.
 *
 * Functions that take a const tenant take the result of tenant_follow(), where NULL has all rights.
 * One thread at a time for each struct. Tested in t/cluster/rights.py and login_rights.py.
 */
#pragma once
#include "base/buf.h"
#include "node/core/node_rights.h"

#define TENANT_ONLY_LOGIN "login" /* as the third argument of act_as: the first one is ignored */

struct key_scope;
struct node;

/* Of two names, the one with the lower state decides. */
enum tenant_state {
    TENANT_EARLY,   /* no rights: the process does not know the cluster's pools yet */
    TENANT_UNNAMED, /* no rights: it must be a tenant, but no pool names it */
    TENANT_NAMED,
    TENANT_NONE, /* all rights */
};

/* The rights that one table of pools gives to one name. */
struct tenant_limit {
    const struct pools *pools;
    const struct pool_tenant *as;
};

struct tenant {
    const struct node *node;
    const struct node_rights_table *table; /* from which the rest follows */
    const struct pools *pools;             /* of the first limit, else those in force; or NULL */
    enum tenant_state state;
    bool may_repair;       /* EARLY, but by all that this process knows, it is an operator */
    bool is_line_admitted; /* the current multiget, under this table: rights.c */
    uint8_t limit_count;   /* NAMED: at least 1, and the least right counts; else 0 */
    struct tenant_limit limit[2 * (RIGHTS_NEWS_ASKED + 2)];
    uint32_t hash;       /* of both names; equal for the connections of one tenant */
    struct slice login;  /* may be empty */
    struct slice forced; /* limits the rights in any case; may be empty */
    char names[];
};

/* Copies the names. Returns NULL if out of memory. The caller frees the result with free(). */
struct tenant *tenant_new(const struct node *n, struct slice login, struct slice forced);
/* Returns the setting `tenant`, which may be empty. */
struct slice tenant_of_gateway(const struct node *n);
/* True if pools name users, but clients without a login have all rights here. Any thread. */
bool tenant_is_bypassed(const struct node *n);
/* Returns the state that a client with these names has now. Any thread. */
enum tenant_state tenant_state_of(const struct node *n, struct slice login, struct slice forced);
/* True if pools name the tenant, but give it no key that begins with the prefix. Any thread. */
bool tenant_lacks_prefix(const struct node *n, struct slice forced, struct slice prefix);
/* True if this login has all rights, or may repair the process. Any thread. */
bool tenant_may_be_operator(const struct node *n, struct slice login, struct slice forced);
/* True if t may repair an isolated node, and that node's pools give the key to no tenant. */
bool tenant_may_use_unowned(const struct tenant *t, struct slice key);
/* True if a tenant of the pools in force lacks one of those rights. Slow. Any thread. */
bool tenant_is_narrowed(const struct node *n, struct slice name);
/* Follows a change of the rights. Returns t, or NULL if it has all rights. NULL is allowed. */
const struct tenant *tenant_follow(struct tenant *t);

/* Returns the right that t->pools give to their pool with this id. Single keys may have less. */
static inline enum pool_right
tenant_right(const struct tenant *t, unsigned pool)
{
    uint8_t right = t && t->state != TENANT_NAMED ? POOL_RIGHT_NONE : POOL_RIGHT_WRITE;

    for (unsigned i = 0; t && i < t->limit_count; i++) {
        if (t->limit[i].pools == t->pools && t->limit[i].as->right[pool] < right) {
            right = t->limit[i].as->right[pool];
        }
    }
    return (enum pool_right)right;
}

/* The key may be empty; it then stands for the pool default. */
static inline enum pool_right
tenant_right_to_key(const struct tenant *t, struct slice key)
{
    uint8_t right = t && t->state != TENANT_NAMED ? POOL_RIGHT_NONE : POOL_RIGHT_WRITE;

    for (unsigned i = 0; t && i < t->limit_count; i++) {
        const struct tenant_limit *l = &t->limit[i];
        uint8_t given = l->as->right[key.len > 0 ? pools_id_of(l->pools, key) : POOLS_DEFAULT];

        right = given < right ? given : right;
    }
    return (enum pool_right)right;
}

static inline bool
tenant_reads(const struct tenant *t, struct slice key)
{
    return tenant_right_to_key(t, key) != POOL_RIGHT_NONE;
}

/* The same for a percent-encoded key. */
bool tenant_reads_encoded(const struct tenant *t, struct slice text);
/* Describes the keys with the prefix that t may write. *ret has no entry without any, or if the
 * members ask for so different pools that they do not fit. The prefix may be empty. t must not be
 * NULL. */
void tenant_scope(const struct tenant *t, struct slice prefix, struct key_scope *ret);
/* Appends the command that limits a trusted connection to t's rights; nothing for NULL. Returns
 * false if out of memory. */
MUST_CHECK bool tenant_write_act_as(const struct tenant *t, struct buf *out);
/* The same for a connection to this process, which keeps the right to repair. */
MUST_CHECK bool tenant_write_local_act_as(const struct tenant *t, struct buf *out);
