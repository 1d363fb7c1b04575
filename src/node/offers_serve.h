/*
 * offers_serve.h - judges the records that another node offers to their primary (offers.h).
 *
 * The higher version wins.  The primary takes a record that it lacks and relays it to the replicas,
 * unless a newer one may have been deleted, evicted or expired here.  The worker's thread.
 */
#pragma once
#include "node/intake.h"
#include "node/serve.h"

/* Answers an OFFER with VERDICTS.  Long values follow by the connection's intake. */
enum serve_end offers_serve(struct dialog *d, struct intake *in, const struct peer_frame *f,
                            struct slice body);
