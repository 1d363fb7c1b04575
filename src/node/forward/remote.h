/*
 * remote.h - forwards a client's admitted commands (admit.h), or answers them with an error.
 *
 * All calls: the worker's thread, within dispatch_run(). Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "cluster/view.h"
#include "node/core/client.h"
#include "proto/peer.h"
#include "types/reply.h"

/* Answers a command that cannot be executed with that error, or a miss. */
void remote_fail(struct client *d, const struct command *c, enum reply_code why);
/* Forwards a command to the node at place, or fails it. item: see forward_command(). */
void remote_send(struct client *d, const struct command *c, uint16_t target, enum peer_value value,
                 struct item *item);
/* The same for a value too large for a frame. Requires that no replies are outstanding. Later
 * commands of the client wait for it. */
void remote_send_chunked(struct client *d, const struct command *c, uint16_t target,
                         struct item *item);
/* Forwards a complete command that admit_command() has admitted. */
void remote_command(struct client *d, const struct command *c, uint16_t target);
/* True for a key of a text multiget that fails as a whole if one key fails. */
bool remote_reports_error(const struct worker *w, const struct command *c,
                          const struct worker_mark *mark);
/* Ends such a multiget after its last key. Returns false while replies are outstanding. */
bool remote_end_multiget(struct client *d, const struct command *c);
