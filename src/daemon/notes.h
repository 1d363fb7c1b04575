/*
 * notes.h - what happens in the cluster, as lines of the log, and for watchers.
 *
 * Main thread.
 */
#pragma once
#include "node/control.h"
#include "node/watch.h"

/* One line for a note of control, or none. */
void notes_log(const struct control *c, const struct control_note *n);
/* The same for who watches "sysevents", if it is about a member or its place. */
void notes_tell(const struct watch_from *f, const struct control_note *n);

/* What notes_log_dead() saw last.  Starts zeroed. */
struct notes_dead {
    uint64_t view, ring_digest;
    unsigned count;
    usec_t   at;
};
/* Warns of dead members without a place: after each change of the ring, and once an hour. */
void notes_log_dead(struct notes_dead *last, const struct view *v, usec_t now);
