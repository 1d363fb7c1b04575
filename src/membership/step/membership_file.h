/*
 * membership_file.h - tells the driver when to save the ring: whenever its content has changed.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_file {
    struct buf given; /* the ring that the driver has got last */
    struct buf next;  /* room to compare */
};

/* Call at the end of a call. Returns the ring to save, which is valid until the next call; empty if
 * the driver has it already, or if the saved one has to stay. */
struct slice membership_file_step(struct membership *c);
