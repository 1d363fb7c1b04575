#include "node/forward/peer_read_ahead.h"
#include "node/flash/flash_admit.h"
#include "proto/peer.h"

#define AHEAD_MAX 1024u /* frames and commands that one call looks at */

void
peer_read_ahead(struct client *peer, unsigned from)
{
    struct slice rest = peer->in.rest;
    struct peer_frame f = { 0 };

    for (unsigned seen = 0; seen < AHEAD_MAX && peer_read_frame(rest, &f) == PEER_OK; seen++) {
        struct slice body = slice_of(rest.ptr + PEER_HEADER, f.body_len);
        enum peer_value value;
        struct command c;

        for (unsigned i = 0; f.type == PEER_COMMANDS && i < f.count && i < BATCH_MAX &&
                             peer_read_command(&body, &c, &value) == PEER_OK;
             i++, seen++) {
            c.hash = store_hash(c.key);
            if (i >= from && !flash_admit_read_ahead(peer, &c)) {
                return;
            }
        }
        rest = slice_from(rest, PEER_HEADER + f.body_len);
        from = 0;
    }
}
