/*
 * key_rights.h - decides whether a tenant may run a command on its key.
 *
 * node/session/rights.h asks for a client, and node/command/tenant_link.h for a gateway that has a
 * tenant's key. Any thread. Tested in t/cluster/rights.py.
 */
#pragma once
#include "node/core/tenant.h"
#include "proto/meta.h"

#define KEY_RIGHTS_META_WRITES (META_BIT('T') | META_BIT('N') | META_BIT('R') | META_BIT('E'))

static inline enum pool_right
key_rights_needed(const struct command *c)
{
    return op_has(c->op, CMD_WRITE) ||
                   (c->op == OP_META_GET && (c->meta.has & KEY_RIGHTS_META_WRITES) != 0)
               ? POOL_RIGHT_WRITE
               : POOL_RIGHT_READ;
}

/* True for the read of auto discovery, which needs no right to its key. */
static inline bool
key_rights_is_discovery(const struct command *c)
{
    return (c->op == OP_GET || c->op == OP_GETS) && slice_is(c->key, COMMAND_CLUSTER_KEY);
}

/* True for a command between regions that another region has sent. Its handler keeps to the pools
 * that travel. */
static inline bool
key_rights_admit_region(const struct tenant *t, const struct command *c)
{
    bool is_region = op_has(c->op, CMD_REGION) && t->state == TENANT_NAMED;

    for (unsigned i = 0; is_region && i < t->limit_count; i++) {
        is_region = t->limit[i].as == &t->limit[i].pools->region;
    }
    return is_region;
}

/* True if t has the right that the command needs. Marks the "mg" of a reader as such. */
static inline bool
key_rights_admit(const struct tenant *t, struct command *c)
{
    enum pool_right right = tenant_right_to_key(t, c->key);

    if (right == POOL_RIGHT_WRITE) {
        return true;
    }
    if (c->op == OP_META_GET && !meta_is_backup_read(c)) {
        c->meta.mode = META_MODE_READER;
    }
    return right >= key_rights_needed(c);
}
