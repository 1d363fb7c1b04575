/*
 * near_read.h - answers a gateway's plain reads from its own copies, in pools with near.
 *
 * A copy (near_copy.h) serves until the pool's time has passed since its read was sent, the item
 * expires, or this gateway forwards a write of the key (near_track.h). Without a copy, one read
 * goes to the primary and the others wait for it (node/core/claim_wait.h).
 *
 * An application that takes a lock reads its key again, to see what the last holder has stored. So
 * the connection's next read goes to the primary. It may take the lock on another connection, so
 * each lock also ends all kept misses of the gateway.
 *
 * A copy that is read often is renewed early, by one read, while the others go on using it. So the
 * readers of a hot key do not wait, and its primary sees it in use however long the time is.
 *
 * The worker's thread, within dispatch_run(). Tested in t/unit/node/forward/near_read.c and
 * t/cluster/near.py.
 */
#pragma once
#include "node/core/client.h"
#include "node/forward/near_track.h"

enum near_read_result {
    NEAR_READ_FORWARD, /* the caller must pass the command to remote_command() */
    NEAR_READ_ANSWERED,
    NEAR_READ_BLOCKED, /* run the command again */
};

/* The slow path of near_read(). */
enum near_read_result near_read_run(struct client *d, struct command *c, uint16_t target);

/* Call for each admitted command with another primary. May give it a ticket. */
static inline enum near_read_result
near_read(struct client *d, struct command *c, uint16_t target)
{
    const struct worker *w = d->worker;

    if (!w->view->is_gateway || (!near_track_is_on(w->peers) && d->begun != BEGUN_NEAR)) {
        return NEAR_READ_FORWARD;
    }
    return near_read_run(d, c, target);
}
