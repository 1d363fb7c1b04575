/*
 * membership_memfile.h - decides whether a node keeps the records of its memory file.
 *
 * With its saved ring and removals, such a file is as good as a data directory. But the other nodes
 * lose theirs in a crash or reboot, so no node may be left that knows of later writes. The records
 * therefore count only if a running cluster still has the ring entry of the run that saved them.
 * Otherwise the driver removes them before the node enters the ring.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_memfile {
    enum { MEMFILE_SETTLED, MEMFILE_UNDECIDED, MEMFILE_DISCARDS } state;
    usec_t until; /* end of the wait for a serving node */
};

/* Call once the saved ring of such a file is read. */
void membership_memfile_begin(struct membership *c, usec_t now);
/* Call when the node is about to enter the ring. Returns false, and sets a timer, while it has
 * records of a memory file that it may not keep. */
bool membership_memfile_is_settled(struct membership *c, usec_t now);
