/*
 * watched_file.h - detects whether a file has new content, and whether that looks complete.
 *
 * Changes are found by stat(), which follows swapped symbolic links and works on every file system.
 * inotify only tells whether a writer still has the file open.
 *
 * Calls may block on the file system, unless they say otherwise.  One thread at a time.
 * Tested in t/system/renewal.py and t/scenarios/renewal_faults.py.
 */
#pragma once
#include <limits.h>
#include <stddef.h>
#include <stdint.h>

/* Zeroed: watches nothing, and never changes. */
struct watched_file {
    const char *path;
    uint64_t digest;  /* of the content; 0: unreadable */
    uint64_t changes; /* rises whenever a call may have changed the struct */
    /* Private. */
    uint64_t stamp, inode;
    const char *defect;  /* that stat() shows, or NULL */
    bool is_fresh;       /* changed at the last check; file times are coarse, so read it again */
    bool is_open;        /* written to, and not closed since */
    bool ends_line;      /* the last byte is a line break */
    bool needs_line_end; /* this inode has ended with one */
    int watch, folder_watch;
    char name[NAME_MAX + 1]; /* in that folder */
};

/* Records the present content.  Watches nothing unless path is a regular file; NULL is allowed.
 * Stores path.  inotify is a nonblocking descriptor, or -1. */
void watched_file_init(struct watched_file *f, const char *path, int inotify);
/* The same for an event loop (input_file.h). */
void watched_file_follow(struct watched_file *f, const char *path);
/* Returns true if stat() shows a change since the last check.  Also for an event loop. */
bool watched_file_is_outdated(const struct watched_file *f);
/* Passes the pending events to all files that share the descriptor. */
void watched_file_read_events(struct watched_file *files, size_t count, int inotify);
/* Updates the digest.  Returns true if the file has changed since the last check. */
bool watched_file_check(struct watched_file *f, int inotify);
/* Reads the file and discards the bytes.  stat() may come from a cache, as with NFS, so only this
 * call waits for a file system that hangs. */
void watched_file_probe(const struct watched_file *f);
/* Returns why the file should not be loaded, such as "is empty", or NULL.  has_lines: a part of a
 * line may be valid in its format. */
const char *watched_file_defect(const struct watched_file *f, bool has_lines);
/* Notes that the present content has been loaded. */
void watched_file_accept(struct watched_file *f);
