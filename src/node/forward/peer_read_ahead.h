/*
 * peer_read_ahead.h - reads values from flash for the commands that wait in a link's input.
 *
 * A link executes its frames in order, and carries the commands of many clients.  Without this,
 * each touch of a value on flash would hold up all of them for one more read.
 *
 * The worker's thread.  Tested in t/unit/node/flash/flash_cluster.c.
 */
#pragma once
#include "node/core/client.h"

/* For a peer that has just become BLOCKED_FLASH_VALUE.  Begins with that command of the first frame
 * in its input, and goes on with the later frames.  It skips what is malformed. */
void peer_read_ahead(struct client *peer, unsigned from);
