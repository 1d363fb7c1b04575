/*
 * flash_admit.h - blocks a command until the flash tier has made room for it, or has read its
 * value.
 *
 * A write waits for the flash thread while free memory is nearly used up, so that nothing is
 * evicted while the file has room.  After FLASH_WRITER_WAIT without a block, writes evict instead.
 * Good devices pause now and then too, so a wait may last FLASH_WRITER_GRACE while the node has
 * some of its FLASH_WRITER_BUDGET left.  With copies at all or quorum each wait may, and the node
 * then steps down before it evicts.
 *
 * A link from another node is not blocked by that wait.  It parks its writes (peer_parked.h).
 *
 * A command that builds on a value, such as append, needs it in memory.  Its client waits for the
 * read, and the unchanged command then runs.  If the value does not come, the command fails in a
 * cluster with replicas, and flash_loss.h decides on the key.  Elsewhere it misses, and removes it.
 *
 * All calls: the worker's thread, which has w->flash.  Tested in t/unit/node/flash/flash_reply.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/flash/flash.h"

struct flash_read;
struct reply;
struct store_hit;

#define FLASH_ADMIT_PIECE                                                                          \
    (512u << 10) /* bytes that a streamed value may take before it arrives                         \
                  */

/* The wait of a link for room.  Zeroed: it does not wait. */
struct flash_admit_wait {
    struct client *peer;
    struct flash_admit_wait *next;
};

/* Returns the memory that the command takes now.  A streamed value gets it piece by piece. */
size_t flash_admit_bytes(const struct command *c);
/* Blocks the client and returns true if it must wait with so many more bytes for the store. */
bool flash_admit_waits_for_room(struct client *client, size_t bytes);
/* The same for a link, which is not blocked.  At the end, *wait is zeroed and the link is woken. */
bool flash_admit_link_waits(struct client *peer, struct flash_admit_wait *wait, size_t bytes);
/* Ends that wait, if there is one, without waking the link. */
void flash_admit_link_cancel(struct worker *w, struct flash_admit_wait *wait);
/* Lets a link go on, unless it is blocked for a reason other than flash. */
void flash_admit_link_wake(struct client *peer);
/* True if a write of so many bytes would have to wait now.  One of 0 bytes never does. */
bool flash_admit_is_short(struct worker *w, size_t bytes);
/* The same for a caller that then waits.  The flash thread makes that much room, or gives up. */
bool flash_admit_asks_for_room(struct worker *w, size_t bytes);
/* Counts bytes that were stored without a wait. */
void flash_admit_note_growth(struct worker *w, size_t bytes);

/* True if the command has to wait for its key's value.  blocks: the client is then blocked;
 * otherwise the caller asks again later.  c->hash must be set. */
bool flash_admit_waits_for_value(struct client *client, const struct command *c, bool blocks);
/* The parts of that for a caller that reads by itself.  The first returns true, and fills *ret like
 * a hit on flash, if the command needs a value that is there.  The second brings that value back to
 * memory, and returns false if it is still on flash. */
bool flash_admit_lacks_value(struct worker *w, const struct command *c, struct store_hit *ret);
bool flash_admit_restore(struct worker *w, const struct flash_read *read, struct slice value);
/* Reads the value for a later command of a client that has just become BLOCKED_FLASH_VALUE, so that
 * a pipeline waits for the device only once.  Returns false if it takes no more commands. */
bool flash_admit_read_ahead(struct client *client, const struct command *c);
/* True, with the error in *r, if an admitted command has to fail because its value is still on
 * flash. */
bool flash_admit_refuses(struct worker *w, const struct command *c, struct reply *r);

/* Ends the waits for room that are over.  Call it at the end of a loop iteration. */
void flash_admit_poll(struct worker *w);
/* Returns when that is due at the latest; INT64_MAX: never. */
usec_t flash_admit_due(const struct worker *w);
/* Lets the flash thread remove the leftovers (store/store_flash.h) that are still there. */
void flash_admit_end_leftovers(struct worker *w);
/* Returns true once if the driver must wake the flash thread. */
bool flash_admit_take_ask(struct worker *w);
