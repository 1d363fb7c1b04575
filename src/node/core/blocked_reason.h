/*
 * blocked_reason.h - lists why a client can be blocked, and defines the queues behind blocked.h.
 */
#pragma once

struct client;

/* What a client waits for, and which function ends the wait. */
enum __attribute__((packed)) blocked_reason {
    BLOCKED_NONE,
    BLOCKED_ROOM,    /* room for replies: client_peer_replied() */
    BLOCKED_REPLIES, /* the replies to its forwarded commands: client_peer_replied() */
    BLOCKED_VIEW,    /* a ring barrier, a lease or a busy link: peers_tick() */
    BLOCKED_WAL,     /* room in the log buffer: wal_wait_poll() */
    BLOCKED_LOGIN,   /* the external user database: login_poll() */
    BLOCKED_BUFFER,  /* memory for the rest of a long request: session_memory_poll() */
    BLOCKED_REASONS,
};

/* Clients, oldest first. */
struct blocked_queue {
    struct client *first, *last;
};

/* One per worker. Zeroed: no client waits. */
struct blocked_queues {
    /* ROOM and REPLIES stay empty, because each client's own replies end those blocks. */
    struct blocked_queue blocked[BLOCKED_REASONS];
    struct blocked_queue woken;
};
