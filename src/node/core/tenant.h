/*
 * tenant.h - tells which keys a client may read and write, by its login and the pools in force.
 *
 * A login that some pool names is a tenant. A gateway may act as a tenant too; its clients then
 * have only the rights that both have. node/session/rights.h applies the rights to commands.
 *
 * A change must not give a tenant all rights on its way in or out. So a login that only this node's
 * file names goes by that file, and a former tenant that is no user any more has no rights.
 *
 * Functions that take a const tenant take the result of tenant_follow(), where NULL has all rights.
 * One thread at a time for each struct. Tested in t/cluster/rights.py.
 */
#pragma once
#include "base/buf.h"
#include "types/pools.h"

struct key_scope;
struct node;

enum tenant_state {
    TENANT_EARLY,   /* no rights: the process does not know the cluster's pools yet */
    TENANT_UNNAMED, /* no rights: it must be a tenant, but no pool names it */
    TENANT_NAMED,
    TENANT_NONE, /* all rights: a login that no pool names */
};

struct tenant {
    const struct node *node;
    const struct pools *in_force, *asked; /* when the rest was set */
    const struct pools *pools;            /* the table that the rest follows; may be NULL */
    enum tenant_state state;
    bool knows_pools;
    bool is_line_admitted;              /* the current multiget, under this table: rights.c */
    const struct pool_tenant *as_login; /* NAMED: both are set, and may be the same */
    const struct pool_tenant *as_forced;
    struct slice login;  /* limits the rights if a pool names it; may be empty */
    struct slice forced; /* limits them in any case; may be empty */
    char names[];
};

/* Copies the names. Returns NULL if out of memory. The caller frees the result with free(). */
struct tenant *tenant_new(const struct node *n, struct slice login, struct slice forced);
/* Returns the setting `tenant`, which may be empty. */
struct slice tenant_of_gateway(const struct node *n);
/* True if pools name users, but clients without a login have all rights here. Any thread. */
bool tenant_is_bypassed(const struct node *n);
/* Follows a change of the pools. Returns t, or NULL if it has all rights. NULL is allowed. */
const struct tenant *tenant_follow(struct tenant *t);

/* pool is an id of t->pools. */
static inline enum pool_right
tenant_right(const struct tenant *t, unsigned pool)
{
    if (!t || t->state != TENANT_NAMED) {
        return t ? POOL_RIGHT_NONE : POOL_RIGHT_WRITE;
    }
    uint8_t login = t->as_login->right[pool];
    uint8_t forced = t->as_forced->right[pool];

    return (enum pool_right)(login < forced ? login : forced);
}

static inline enum pool_right
tenant_right_to_key(const struct tenant *t, struct slice key)
{
    return tenant_right(t, t && t->pools ? pools_id_of(t->pools, key) : POOLS_DEFAULT);
}

static inline bool
tenant_reads(const struct tenant *t, struct slice key)
{
    return tenant_right_to_key(t, key) != POOL_RIGHT_NONE;
}

/* The same for a percent-encoded key. */
bool tenant_reads_encoded(const struct tenant *t, struct slice text);
/* Describes the keys with the prefix that t may write; without any, *ret has no entry. The prefix
 * may be empty. t must not be NULL. */
void tenant_scope(const struct tenant *t, struct slice prefix, struct key_scope *ret);
/* Appends the command that limits a trusted connection to t's rights; nothing for NULL. Returns
 * false if out of memory. */
MUST_CHECK bool tenant_write_act_as(const struct tenant *t, struct buf *out);
