/*
 * datadir.h - what lies in a data directory: whose it is, and which files.
 *
 *     owner                    id and name of the node that wrote it, a line of text
 *     log.000000000017         segments, numbered from 1 on
 *     snapshot.000000000015    everything from before segment 15
 *     current, or behind       empty; behind while the log lacks something that was changed:
 *                              then what the other files say may be old
 *     facts                    of a cluster's node: see daemon/persist/ring_file.h
 *     *.new                    not whole; removed at the next start
 *     aside-*                  folders with files that are not used: see quarantine.h
 *
 * The process that uses it locks the directory itself.  Other files are left alone.  But a
 * directory that has some and no owner was meant for something else, and is refused.
 *
 * A snapshot and the segments from its number on are all there is to know.  One segment more is
 * kept, for what it says of keys that are gone: see recovery_scan.h.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "disk/quarantine.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define DATADIR_NAME_MAX 64 /* bytes of a file's name, with its NUL */

/* Made by datadir_open(), owned by nobody else's code: it needs no end.  The log's thread has next,
 * whoever takes snapshots has snapshot. */
struct datadir {
    struct vfs *vfs;       /* kept */
    uint64_t    node;      /* 0: a node that is alone */
    uint64_t    next;      /* number of the next segment: above all that are there, and not
                            below the snapshot's */
    uint64_t    end;       /* offset up to which the segment in front of next is sound, for the log
                            to write down; set by recovery_scan_open(), 0: not known */
    uint64_t    snapshot;  /* the newest one's number; 0: there is none */
    bool        behind;    /* when it was opened */
    /* A write has failed for want of room, and none was made since.  Any thread. */
    _Atomic bool is_full;
};

/*
 * Locks the directory, until its vfs is closed, removes what was never whole, and sees what is
 * there.  ERR_INUSE: another process has it; ERR_DENIED: it is another node's, by id or by name (a
 * node that was alone may become one of a cluster, and back), or no data directory; ERR_CORRUPT:
 * its owner's line cannot be read; ERR_FORMAT: a file is of a later format, and nothing was
 * changed: datadir_set_aside() may follow; ERR_IO.  *d names the directory and says what to do.
 *
 * node: 0 if it is alone; then the facts go, since they do not vouch for what it will change.
 * name: "" if it has none.
 */
MUST_CHECK err_t datadir_open(struct vfs *v, uint64_t node, const char *name, struct datadir *ret,
                              struct err_detail *d);
/* ERR_FORMAT: the directory, or any file of it, is of a later format; then the others alone would
 * give old values.  *d names both formats.  ERR_IO, ERR_NOMEM. */
MUST_CHECK err_t datadir_check_formats(struct vfs *v, struct err_detail *d);
/* "log.000000000017" or, with a temporary one, "snapshot.000000000015.new". */
void datadir_name(enum file_kind kind, uint64_t number, bool temporary, char out[DATADIR_NAME_MAX]);
/* The number in a file's name; 0: it is none of that kind, or temporary. */
uint64_t datadir_number(enum file_kind kind, const char *name);
/*
 * A snapshot of that number is whole: removes older ones, segments that nobody needs any more, and
 * what was never whole.  0: only the latter.  What cannot be removed stays: ERR_IO, and *d says so.
 * While no snapshot is being written.
 */
err_t datadir_clean(struct datadir *dir, uint64_t snapshot, struct err_detail *d);
/*
 * Has everything on the disk that is there.  What a process that was killed had written is in its
 * files, but a loss of power may still take it; who has read it and shows it is to have it for
 * good.
 */
MUST_CHECK err_t datadir_sync(struct datadir *dir, struct err_detail *d);
/* Marks that the files are behind what was changed, or no longer.  Works on a full disk, for it
 * only renames a file. */
MUST_CHECK err_t datadir_set_behind(struct datadir *dir, bool behind, struct err_detail *d);
/*
 * The directory is marked as behind, so that the next start would not read it: if the disk is full,
 * makes room for the next snapshot by removing all there are, and the segments in front of this
 * one.  Any thread.
 */
void datadir_make_room(struct datadir *dir, uint64_t segment);
/* Has the file "facts" say that; empty: removes it. */
MUST_CHECK err_t datadir_keep_facts(struct datadir *dir, struct slice facts, struct err_detail *d);
/* Appends what it says; nothing if it is not there. */
MUST_CHECK err_t datadir_read_facts(struct datadir *dir, struct buf *out, struct err_detail *d);
/*
 * Sets all segments and snapshots aside, as quarantine_take() does, and takes the mark away: the
 * data starts over.  After ERR_FORMAT datadir_open() is to follow.  An interrupted one leaves the
 * mark that the directory is behind.
 */
MUST_CHECK err_t datadir_set_aside(struct datadir *dir, enum quarantine_why why, int64_t now,
                                   char folder[QUARANTINE_NAME_MAX], bool *ret_removed,
                                   struct err_detail *d);
/* Bytes of all segments and snapshots, also of one that is being written, and *ret_aside of what
 * was set aside; -1: unknown. */
int64_t datadir_bytes(struct datadir *dir, int64_t *ret_aside);
/* Remembers that a call of the vfs has failed for want of room, if it has; error: errno value.  Any
 * thread. */
void datadir_note_error(struct datadir *dir, int error);
