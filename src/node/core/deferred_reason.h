/*
 * deferred_reason.h - lists why a reply can be deferred, and defines the state behind deferred.h.
 */
#pragma once
#include <stdint.h>

/* What a reply waits for, and which function ends the wait. Each reason is one bit. */
enum deferred_reason {
    DEFERRED_FORWARD = 1 << 0,     /* the key's primary: forward_on_replies() */
    DEFERRED_REPLICAS = 1 << 1,    /* the replicas: replica_wait_acked() */
    DEFERRED_FSYNC = 1 << 2,       /* the disk: wal_wait_poll() */
    DEFERRED_SUM = 1 << 3,         /* all parts of a Redis command: redis_session_batch() */
    DEFERRED_FLASH = 1 << 4,       /* values from flash: flash_read_end() */
    DEFERRED_FLASH_VALUE = 1 << 5, /* the same, but it only ends BLOCKED_FLASH_VALUE */
    DEFERRED_MEMBER = 1 << 6,      /* another member's statistics: stats_member_poll() */
    DEFERRED_TURN = 1 << 7,        /* no reply, but the client's place in fair_queue.h */
    DEFERRED_CLAIM = 1 << 8,       /* no reply, but a wait of claim_wait.h */
};

/* Where a reply goes. Zeroed: behind the replies that the running client has so far. */
struct deferred_target {
    struct replyq_segment *slot; /* its reserved position, or NULL */
    uint64_t frame;              /* is_peer: the id of the command's frame, */
    uint16_t index;              /* ... and its position there */
    bool is_peer;                /* another node has forwarded the command */
    uint16_t result;             /* of a quiet command: peer_entry_result(); else 0 */
};

#define DEFERRED_CLASSES 8u /* of recycled states; each is twice as large as the one before */

/* The first member of a reason's own state. */
struct deferred {
    struct deferred *next, **back; /* in the client's list, newest first */
    struct client *client;         /* NULL: the client has closed, and the target is invalid */
    struct deferred_target target;
    enum deferred_reason reason;
    uint8_t size_class;
};
