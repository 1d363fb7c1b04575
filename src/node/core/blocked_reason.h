/*
 * blocked_reason.h - lists why a client can be blocked, and defines the queues behind blocked.h.
 */
#pragma once

struct client;

/* What a client waits for, and which function ends the wait. */
enum __attribute__((packed)) blocked_reason {
    BLOCKED_NONE,
    BLOCKED_ROOM,        /* room for replies: client_peer_replied() */
    BLOCKED_REPLIES,     /* the replies to its forwarded commands: client_peer_replied() */
    BLOCKED_VIEW,        /* a ring barrier or a lease: peers_tick() */
    BLOCKED_TURN,        /* room in a window: fair_queue_wake_next() */
    BLOCKED_LINK,        /* of a peer: room for copies in a link's queue: peers_tick() */
    BLOCKED_NETWORK,     /* copies that lag on a full network: peers_tick() */
    BLOCKED_WAL,         /* room in the log buffer: wal_wait_poll() */
    BLOCKED_LOGIN,       /* the external user database: login_poll() */
    BLOCKED_BUFFER,      /* memory for the rest of a long request: session_memory_poll() */
    BLOCKED_FLASH_ROOM,  /* the flash thread's next block: flash_admit_poll() */
    BLOCKED_FLASH_VALUE, /* its key's value, or a link's parked input: flash_read_end() */
    BLOCKED_NEAR,        /* another read of its key: claim_wait_poll() */
    BLOCKED_REFILL,      /* the write of its missing key: claim_wait_poll() */
    BLOCKED_REASONS,
};

/* Clients, oldest first. */
struct blocked_queue {
    struct client *first, *last;
};

/* One per worker. Zeroed: no client waits. */
struct blocked_queues {
    /* ROOM, REPLIES and FLASH_VALUE stay empty, because each client's own events end them. TURN,
     * NEAR and REFILL have queues of their own. */
    struct blocked_queue blocked[BLOCKED_REASONS];
    struct blocked_queue woken;
};
