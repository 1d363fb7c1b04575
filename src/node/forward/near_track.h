/*
 * near_track.h - follows a gateway's commands on the keys of near pools until they have ended.
 *
 * A write counts in near_table.h from before it is sent until before its client gets the reply. The
 * reply to a read with a ticket becomes a copy (near_copy.h). A request has a bit for each such
 * command, which moves with the command to a retry.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/near_read.c.
 */
#pragma once
#include "node/forward/outcomes.h"

/* The slow path of near_track_is_on(). */
void near_track_adopt(struct peers *p, const struct pools *pools);

/* True if some pool has near. A gateway calls it before each command and each frame of replies. */
static inline bool
near_track_is_on(struct peers *p)
{
    const struct pools *pools = settings_pools(p->worker->node->settings);

    if (__builtin_expect(pools != p->pools, 0)) {
        near_track_adopt(p, pools);
    }
    return p->has_near;
}

/* Returns the pool of the key. Requires p->has_near. */
static inline const struct pool *
near_track_pool(const struct peers *p, struct slice key)
{
    return &p->pools->pool[pools_id_of(p->pools, key)];
}

/* Notes the command that was last added to r. Requires has_near. */
void near_track_sent(struct request *r, const struct command *c);
/* Notes a command that could not be sent. Requires has_near. */
void near_track_unsent(struct peers *p, const struct command *c);
/* Notes that the request may change any key. */
void near_track_all(struct request *r);
/* The same for a step that applies the client's deletion, unless it spares all near pools. */
void near_track_deletion(struct request *r, struct client *d);
/* Notes that the i-th command of `from` is now the last one of `to`. */
void near_track_move(struct request *from, unsigned i, struct request *to);
/* Takes the reply to the i-th command, which has its bit, in place of conditional_read_keep().
 * k is not behind that command. */
void near_track_reply(struct outcomes_cursor k, struct request *r, unsigned i,
                      const struct peer_entry *e, struct slice reply);
/* The slow path of near_track_end(). */
void near_track_give_up(struct request *r);

/* Call when no further reply of the request can begin. */
static inline void
near_track_end(struct request *r)
{
    if (__builtin_expect((r->near | r->changes_all) != 0, 0)) {
        near_track_give_up(r);
    }
}
/* True for a command with which a client can take a lock. */
bool near_track_is_lock(const struct command *c);
