#include "membership/shared/membership_outbox.h"
#include "node/core/node.h"
#include "store/store_replication.h"

void
membership_call(struct membership *c, const struct addr *addr)
{
    (void)membership_added(c, array_append(&c->out.sync, addr, sizeof *addr));
}

usec_t
membership_clock_wall(const struct membership *c, usec_t now)
{
    return c->node ? store_wall(c->node->store, now) : now;
}

usec_t
membership_clock_past(const struct membership *c, usec_t time)
{
    return c->node ? store_time_of(store_version_at(c->node->store, time)) : time;
}
