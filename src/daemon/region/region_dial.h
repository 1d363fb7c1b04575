/*
 * region_dial.h - connects to another region in a thread of its own, so that no other waits.
 *
 * Each attempt reads region_ca and region_password_file, so they can change at any time. One thread
 * owns a dial. Tested in t/cluster/regions.py.
 */
#pragma once
#include "net/channel.h"
#include "node/region/region_conn.h"

struct region_dial;

/* Returns NULL if out of memory or threads. */
struct region_dial *region_dial_start(const struct settings *s, const char *address);
bool region_dial_has_ended(const struct region_dial *dial);
/* After its end: sets the state of c, and returns the channel, which does not block. */
struct channel region_dial_take(struct region_dial *dial, struct region_conn *c);
/* Waits for its end. NULL is allowed. */
void region_dial_free(struct region_dial *dial);
