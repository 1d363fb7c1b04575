/*
 * peer_parked.h - sets aside the input of another node that has to wait for the flash device.
 *
 * A link carries the commands of many clients, and must not wait for the device on behalf of one.
 * So it goes on while a command's value is read, and while writes wait for room in memory.  Later
 * commands on the same key are parked too, which keeps their order.
 *
 * Frames of records or chunks also need room.  All other frames then follow them in order, except
 * commands, pulls, waits and pings.  A command with a chunked value is ordered like its chunks.
 *
 * Parked input counts in the buffer budget, and may fill a quarter of it.  Then the link waits.
 *
 * All calls: the worker's thread, which has w->flash.  Tested in
 * t/unit/node/forward/peer_parked.c.
 */
#pragma once
#include "node/core/deferred.h"
#include "node/flash/flash_admit.h"
#include "node/flash/flash_read.h"
#include "proto/peer.h"

#define PEER_PARKED_BUCKETS 128u

/* Where a command or a frame has come from. */
struct peer_parked_origin {
    struct peer_frame frame;
    usec_t heard;    /* when that frame came */
    bool is_held_up; /* of the peer, at that time */
    uint16_t index;  /* of the command */
};

/* A command if its frame is PEER_COMMANDS, else a whole frame. */
struct peer_parked_input {
    struct deferred deferred;
    struct flash_read read; /* its hash is that of the key */
    struct peer_parked *list;
    struct peer_parked_input *next, *next_queued;
    struct peer_parked_origin from;
    size_t room;   /* bytes that it has waited for; 0: none yet */
    bool is_keyed; /* it is in a bucket */
    bool is_read;  /* its read is under way */
    bool is_late;  /* it runs without its value */
    uint32_t len;
    char entry[]; /* the command as its frame has it, or the frame's body */
};

struct peer_parked_queue {
    struct peer_parked_input *first, *last;
};

/* Of one connection.  Zeroed: none. */
struct peer_parked {
    struct peer_parked_input *bucket[PEER_PARKED_BUCKETS]; /* by hash, oldest first */
    struct peer_parked_queue ready, short_of_room;
    struct flash_admit_wait wait;
    unsigned count, unkeyed; /* of all inputs, and of those that later frames have to follow */
    size_t bytes;
};

enum peer_parked_result {
    PEER_PARKED_NOT, /* it may run now */
    PEER_PARKED_TAKEN,
    PEER_PARKED_BLOCKS, /* too much is parked; the peer is now blocked */
};

/* Parks the command if an earlier one on its key is.  Otherwise only if it may run here, and needs
 * a value or room.  entry: its bytes. */
enum peer_parked_result peer_parked_offer(struct client *peer, struct peer_parked *list,
                                          const struct command *c, bool may_run,
                                          const struct peer_parked_origin *from,
                                          struct slice entry);
/* The same for a frame, or for a command with a chunked value, that takes so many bytes. */
enum peer_parked_result peer_parked_offer_unkeyed(struct client *peer, struct peer_parked *list,
                                                  size_t bytes,
                                                  const struct peer_parked_origin *from,
                                                  struct slice entry);
/* Returns the input that is to run before the connection's new input, or NULL. */
const struct peer_parked_input *peer_parked_next(struct client *peer, struct peer_parked *list);
/* For that input, if it is a command that may run now: returns true if it waits on after all. */
bool peer_parked_waits(struct client *peer, struct peer_parked *list, const struct command *c);
/* Frees that input, which has run. */
void peer_parked_end(struct client *peer, struct peer_parked *list);
/* Forgets the input of a connection that has closed.  w->flash may be NULL. */
void peer_parked_drop(struct worker *w, struct peer_parked *list);
