/*
 * last_run.h - tells membership what a node's files have kept of its last run.
 *
 * The data directory, the memory file and the flash file each fill one record. The daemon and the
 * simulator share the choice among them. Tested in the simulator and in t/scenarios/returns.py.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/slice.h"

struct membership;

/* Zeroed: the node has no such file. */
struct last_run {
    usec_t until;      /* time of day up to which it had all writes; 0: the file has no records */
    struct slice ring; /* the last membership_out.ring; may be empty */
    bool is_damaged;   /* some records are missing */
};

struct last_run_files {
    struct last_run disk, memory, flash;
    struct slice members; /* the last membership_write_members(); may be empty */
    bool saves_votes;
    struct slice votes; /* the last that were saved; may be empty */
};

/* Call before the first membership_tick(). Returns true if the node resumes from its data
 * directory. */
bool membership_resume(struct membership *c, const struct last_run_files *files, usec_t now);
/* Appends the members that the next run has to call, for a node without a data directory. They may
 * change with each view. Returns false if out of memory. */
bool membership_write_members(const struct membership *c, struct buf *out);
