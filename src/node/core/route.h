/*
 * route.h - picks the node that executes a command.
 *
 * In a cluster, a command with a key goes to the key's primary in the worker's view. A standalone
 * node executes everything. Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/worker.h"
#include "types/command.h"

/* Routes other than a node's index in the view. */
#define ROUTE_UNKNOWN 0xfffdu /* an argument of admit_command(): not computed yet */
#define ROUTE_HERE    0xfffeu
#define ROUTE_NO_NODE VIEW_NO_NODE /* the key has no primary */

/* True for single-key commands, which need a hash and a route. */
static inline bool
route_has_key(const struct command *c)
{
    return op_has(c->op, CMD_KEY);
}

/* Returns the route of a command with a key. c->hash must be set. */
static inline uint16_t
route_command(const struct worker *w, const struct command *c)
{
    uint16_t target;

    if (__builtin_expect(!w->view, 1)) {
        return ROUTE_HERE;
    }
    target = view_primary(w->view, c->key, c->hash);
    return target == w->view->self ? ROUTE_HERE : target;
}

/* False if the node at that index is of a release that does not know the command. */
static inline bool
route_is_understood(const struct worker *w, const struct command *c, uint16_t node)
{
    return !op_has(c->op, CMD_TRANSACTION | CMD_REGION) || node >= w->view->count ||
           member_can(&w->view->node[node].info,
                      op_has(c->op, CMD_REGION) ? CAN_REGIONS : CAN_TRANSACTIONS);
}
