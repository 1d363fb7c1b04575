/*
 * peer_parked.h - sets aside the commands of another node that need a value from flash.
 *
 * A link carries the commands of many clients, and must not wait for the device on behalf of one.
 * So it goes on while that value is read.  Its later commands on the same key are parked too, which
 * keeps their order.
 *
 * All calls: the worker's thread.  Tested in t/unit/node/flash/flash_cluster.c.
 */
#pragma once
#include "node/core/deferred.h"
#include "node/flash/flash_read.h"
#include "proto/peer.h"

#define PEER_PARKED_BUCKETS 128u

/* Where a command has come from. */
struct peer_parked_origin {
    struct peer_frame frame;
    usec_t heard; /* when that frame came */
    uint16_t index;
};

struct peer_parked_command {
    struct deferred deferred;
    struct flash_read read; /* its hash is that of the key */
    struct peer_parked *list;
    struct peer_parked_command *next, *next_ready;
    struct peer_parked_origin from;
    enum { PARKED_FOLLOWS, PARKED_READS, PARKED_READY, PARKED_LATE } state;
    uint32_t len;
    char entry[]; /* as its frame has it */
};

/* Of one connection.  Zeroed: none. */
struct peer_parked {
    struct peer_parked_command *bucket[PEER_PARKED_BUCKETS]; /* by hash, oldest first */
    struct peer_parked_command *ready, *ready_last;
    size_t bytes;
};

enum peer_parked_result {
    PEER_PARKED_NOT, /* the command may run now */
    PEER_PARKED_TAKEN,
    PEER_PARKED_BLOCKS, /* too many are parked, or memory is short; the peer is now blocked */
};

/* Parks the command if an earlier one on its key is.  Otherwise only if it may run here and needs a
 * value.  entry: its bytes. */
enum peer_parked_result peer_parked_offer(struct client *peer, struct peer_parked *list,
                                          const struct command *c, bool may_run,
                                          const struct peer_parked_origin *from,
                                          struct slice entry);
/* For list->ready, which may run now: returns true if it waits for a value after all. */
bool peer_parked_waits(struct client *peer, struct peer_parked *list, const struct command *c);
/* Frees list->ready, which has got its reply. */
void peer_parked_end(struct client *peer, struct peer_parked *list);
/* Forgets the commands of a connection that has closed. */
void peer_parked_drop(struct worker *w, struct peer_parked *list);
