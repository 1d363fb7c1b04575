/*
 * peer_uploads.h - receives the chunked values of another node's commands, and executes those.
 *
 * Such a command travels alone in its frame.  Its chunks carry the id of that frame.
 *
 * All calls: the worker's thread.  Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "node/command/exec_owned.h"
#include "proto/peer.h"

/* Of one connection.  Zeroed: none. */
struct peer_uploads {
    struct upload *first;
    unsigned count;
};

/* Starts an upload into from->item.  Returns false, with the reply in *r, if it cannot. */
bool peer_uploads_begin(struct peer_uploads *list, const struct exec_origin *from,
                        const struct command *c, struct reply *r);
/* Takes a chunk, and replies after the last.  Returns false if the frame is malformed. */
bool peer_uploads_on_part(struct client *peer, struct peer_uploads *list,
                          const struct peer_frame *f, struct slice body);
void peer_uploads_drop(struct worker *w, struct peer_uploads *list);
