/*
 * datadir.h - locks a data directory, checks its owner, and names and removes its files.
 *
 *     owner                    id and name of the node that wrote it, a line of text
 *     log.000000000017         write-ahead log segments, numbered from 1
 *     snapshot.000000000015    everything from before segment 15
 *     current, or behind       empty; "behind" while the log lacks changes, so data may be stale
 *     facts                    a cluster member's ring entries: daemon/persist/ring_file.h
 *     votes                    its votes, with keys at level quorum: daemon/persist/vote_file.h
 *     .machine                 where a node without a name last ran: daemon/persist/own_id.h
 *     .running                 remains after a crash: daemon/os/run_marker.h
 *     *.new                    incomplete; removed at the next start
 *     aside-*                  folders of unusable files: quarantine.h
 *
 * Other files are ignored, but a directory with other files and no owner is rejected.
 *
 * A snapshot and the segments from its number on hold all data. One earlier segment is kept for
 * its deletions: see recovery_scan.h.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "disk/block_compress.h"
#include "disk/quarantine.h"
#include "disk/vfs.h"
#include "proto/block.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define DATADIR_NAME_MAX 64 /* bytes of a file's name, with its NUL */

/* Filled by datadir_open(); needs no cleanup. The log thread owns `next`, the snapshot thread
 * owns `snapshot`. */
struct datadir {
    struct vfs *vfs;       /* not owned */
    uint64_t    node;      /* 0: standalone */
    uint64_t    next;      /* next segment number: above all existing ones, at least `snapshot` */
    uint64_t    end;       /* valid length of the segment before `next`, which the log records;
                              set by recovery_scan_open(), 0: unknown */
    uint64_t    snapshot;  /* the newest one's number; 0: there is none */
    bool        behind;    /* when it was opened */
    /* True after a write failed on a full disk, until space is freed. Any thread. */
    _Atomic bool is_full;
    /* New files are compressed. Starts as true if an existing one is. Any thread. */
    _Atomic bool compresses;
    struct block_compress_team team; /* for them; set before a file is written */
};

/*
 * Locks the directory until its vfs is closed, removes incomplete files and lists the rest. node: 0
 * if standalone; the ring file is then removed, because it will not cover the node's changes. name:
 * "" if the node has none. On failure *d names the directory and a remedy.
 *
 * - ERR_INUSE: another process holds the lock.
 * - ERR_DENIED: not a data directory, or that of another node by id or name. A standalone node may
 *   become a cluster member and back. Also: the files are compressed, and libzstd is missing.
 * - ERR_CORRUPT: the owner file is unreadable.
 * - ERR_FORMAT: a file has a newer format. Nothing was changed; datadir_set_aside() may follow.
 * - ERR_IO.
 */
MUST_CHECK err_t datadir_open(struct vfs *v, uint64_t node, const char *name, struct datadir *ret,
                              struct err_detail *d);
/* Returns the id in the owner file, or 0 if there is none. Needs no lock. */
uint64_t datadir_owner(struct vfs *v, bool *ret_is_named);
/* Replaces the owner file, as after ERR_CORRUPT; each file still names its node. Returns ERR_DENIED
 * if no node has used the directory, or ERR_IO. */
MUST_CHECK err_t datadir_renew_owner(struct vfs *v, uint64_t node, const char *name,
                                     struct err_detail *d);
/* Returns ERR_FORMAT if the directory or any file has a newer format: the other files alone
 * would yield stale values. *d names both formats. Also ERR_DENIED, ERR_IO, ERR_NOMEM. */
MUST_CHECK err_t datadir_check_formats(struct vfs *v, struct err_detail *d);
/* "log.000000000017" or, with a temporary one, "snapshot.000000000015.new". */
void datadir_name(enum file_kind kind, uint64_t number, bool temporary, char out[DATADIR_NAME_MAX]);
/* Returns the number in a file name; 0 for another kind or a temporary file. */
uint64_t datadir_number(enum file_kind kind, const char *name);
/* Removes incomplete files, and the snapshots and segments that this complete snapshot (0: none)
 * makes obsolete. Returns ERR_IO if one stays. Not while a snapshot is being written. */
err_t datadir_clean(struct datadir *dir, uint64_t snapshot, struct err_detail *d);
/* Syncs all files. A killed process may have left unsynced data, which must be durable before it
 * is served. */
MUST_CHECK err_t datadir_sync(struct datadir *dir, struct err_detail *d);
/* Sets or clears the "behind" mark. Only renames a file, so it works on a full disk. */
MUST_CHECK err_t datadir_set_behind(struct datadir *dir, bool behind, struct err_detail *d);
/* If the disk is full, removes all snapshots and the segments before this one, to make room for
 * the next snapshot. The directory must be marked as behind. Any thread. */
void datadir_make_room(struct datadir *dir, uint64_t segment);
/* The files with a cluster member's state. One thread for each. */
#define DATADIR_RING  "facts"
#define DATADIR_VOTES "votes"
/* Replaces and syncs such a file; an empty slice removes it. */
MUST_CHECK err_t datadir_write_state(struct datadir *dir, const char *name, struct slice bytes,
                                     struct err_detail *d);
/* Reads such a file into an empty buffer, if it exists. */
MUST_CHECK err_t datadir_read_state(struct datadir *dir, const char *name, struct buf *out,
                                    struct err_detail *d);
/* Quarantines all segments and snapshots (quarantine_take()) and clears the "behind" mark; an
 * interrupted call leaves it set. After ERR_FORMAT, call datadir_open() again. */
MUST_CHECK err_t datadir_set_aside(struct datadir *dir, enum quarantine_why why, int64_t now,
                                   char folder[QUARANTINE_NAME_MAX], bool *ret_removed,
                                   struct err_detail *d);
/* Returns the bytes of all segments and snapshots, unfinished ones included; -1 if unknown.
 * *ret_aside: quarantined bytes. */
int64_t datadir_bytes(struct datadir *dir, int64_t *ret_aside);
/* Sets is_full if this errno value means a full disk. Any thread. */
void datadir_note_error(struct datadir *dir, int error);
