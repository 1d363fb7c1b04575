/*
 * blocked.h - blocks a client for any reason, and queues the clients that the driver must resume.
 *
 * A blocked client is not read and executes nothing. Its command stays at the front of its input,
 * and runs again when the block ends. Its earlier replies are still sent.
 *
 * The module that knows a reason also ends its blocks: at an event, or when session_poll() asks it
 * at the end of a loop iteration. The driver takes the clients with session_next_woken().
 *
 * All calls: the worker's thread. Tested in t/unit/node/core/blocked.c.
 */
#pragma once
#include "node/core/blocked_reason.h"

struct worker;

/* Blocks the running client. */
void blocked_begin(struct client *client, enum blocked_reason reason);
/* Ends the client's block. Call blocked_wake() too, unless the client is running. */
void blocked_end(struct client *client);
/* Ends all blocks with this reason, and wakes their clients in the order in which they blocked. */
void blocked_end_all(struct worker *w, enum blocked_reason reason);
/* The same for those that pass the test. */
void blocked_end_if(struct worker *w, enum blocked_reason reason,
                    bool (*is_over)(struct client *client));

/* Queues a client for the driver, because it has new replies or may continue. May be repeated. */
void blocked_wake(struct client *client);
/* Takes the next such client. Returns NULL if there is none. */
struct client *blocked_take_woken(struct worker *w);
/* Copies the replies that woken clients have borrowed. Call before a link's input is freed. */
void blocked_detach_woken(struct worker *w);

/* Removes a client that closes or resets from all queues. */
void blocked_cancel(struct client *client);
