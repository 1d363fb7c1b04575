/*
 * near_wait.h - lets a read wait for another one of its key, on any worker of a gateway.
 *
 * The client is blocked until the claim (near_table.h) ends, and then runs its command again. It
 * shares nothing with the other client, which may close or fail.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/near_read.c.
 */
#pragma once
#include "node/core/client.h"

/* Blocks the client. Returns false if that claim has ended already. */
bool near_wait_begin(struct client *d, uint64_t claim);
/* Resumes the clients of claims that have ended. Call in each loop iteration while one waits. */
void near_wait_poll(struct worker *w);
/* Has that set of workers poll. The driver wakes the other ones: worker.wakes. */
void near_wait_wake(struct worker *w, uint64_t workers);
/* Ends the claim on the key with that hash. */
void near_wait_release(struct worker *w, uint64_t hash);
