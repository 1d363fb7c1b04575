/*
 * node_rights.h - collects all that this process knows about the rights of logins.
 *
 * Invariant: knowledge that is missing, late or disputed never widens a right.
 *
 * - Rights widen only when the members agree on other pools. Until then, a tenant has what the
 *   pools in force and those of every member give it. A member without any pools is left out,
 *   unless no live member has any.
 * - Likewise, an operator has to be in the setting operators of every live member that has one.
 * - A name that any pools have named is remembered, so it does not become an operator when they
 *   drop it. So are operators, for the case that all members lose that setting, and the login of
 *   other regions, once any member has the setting region.
 * - A process that has required logins, and still has operators but no users, has lost the line
 *   auth_file. It admits no client.
 *
 * node/core/tenant.h decides for one login. Any thread. Tested in t/cluster/login_rights.py and
 * t/scenarios/rights_edits.py.
 */
#pragma once
#include "types/pools.h"
#include "types/rights_news.h"

struct node;
struct view;

/* Never changes, and lasts as long as its node. Any pointer may be NULL. */
struct node_rights_table {
    struct node_rights_table *next;
    const struct pools *in_force;
    const struct pools *own;                          /* of this process's file */
    const struct pools *asked[RIGHTS_NEWS_ASKED + 1]; /* by members, instead of in_force */
    const char *names;                                /* settings/login_names.h */
    const char *operators;                            /* the setting, as in rights_news.h */
    const char *lists[RIGHTS_NEWS_ASKED];             /* that of live members */
    bool knows_pools;                                 /* false while a member or a gateway starts */
    bool is_revoked;                                  /* no live member asks for any pools */
    bool lacks_list;                                  /* a live member has no setting operators */
    bool is_region;                                   /* this process has the setting region */
    bool is_filled;                                   /* false if out of memory */
    bool is_isolated; /* its file is for tenants, but it has not found its cluster */
};

/* Part of struct node. Protected by the lock of node_config.h, except for the atomic members. */
struct node_rights {
    _Atomic(const struct node_rights_table *) table;
    _Atomic uint64_t view;    /* number of the last one that was followed */
    _Atomic bool is_repaired; /* a login that may be a tenant has changed the seeds */
    _Atomic bool needs_users; /* without them, it admits no client */
    struct node_rights_table *tables;
    struct rights_news news; /* of that view */
    const char *names;
    bool knows_pools, is_revoked, lacks_list, is_isolated;
    bool had_logins; /* an earlier run has required them */
};

/* Follows the node's settings and pools. If out of memory, no login has any right until the next
 * call. The caller holds the lock. */
void node_rights_update_locked(struct node *n);
/* Follows a view, after node_config_follow(). */
void node_rights_follow(struct node *n, const struct view *v);
/* Builds the tables that this needs beforehand, without the lock. */
void node_rights_prepare(struct node *n, const struct view *v);
/* Merges the known names of another process, or of an earlier run. */
void node_rights_learn(struct node *n, struct slice names);
/* Notes that an earlier run has required logins. */
void node_rights_recall_logins(struct node *n);
void node_rights_fini(struct node *n);
