/*
 * backup_stream.h - opens the file or pipe of a backup.
 *
 * The path "-" means standard input or output. Tested in t/system/backup.py.
 */
#pragma once
#include "base/err.h"
#include <limits.h>
#include <stdio.h>

/* Zeroed: closed. */
struct backup_stream {
    FILE *file;
    const char *name;         /* for messages */
    bool is_standard;         /* it is standard input or output, under any name */
    bool is_regular;          /* it can be read twice */
    bool is_diverted;         /* see backup_stream_divert() */
    char path[PATH_MAX];      /* this and the rest: of a regular file that is being written */
    char folder[PATH_MAX];    /* that contains it */
    char temporary[PATH_MAX]; /* its name until backup_stream_commit(); else empty */
};

/* True if the path is "-", or exists and is no directory. */
bool backup_stream_exists(const char *path);
/* True if no file or directory has that path. */
bool backup_stream_is_missing(const char *path);
/* Opens a backup for reading. Stores the pointer. */
MUST_CHECK err_t backup_stream_open(struct backup_stream *s, const char *path,
                                    struct err_detail *d);
/* Opens a backup for writing. Stores the pointer. A regular file gets mode 0600, and an earlier
 * file of that name stays until backup_stream_commit(). Symbolic links are followed, and stay. An
 * open descriptor, such as /dev/stdout or /dev/fd/3, is written directly. */
MUST_CHECK err_t backup_stream_create(struct backup_stream *s, const char *path,
                                      struct err_detail *d);
/* Appends ".partial" to s->path if a file with content has that name, so that it is not replaced.
 */
void backup_stream_divert(struct backup_stream *s);
/* Syncs a regular file and gives it its name. The caller has flushed s->file. */
MUST_CHECK err_t backup_stream_commit(struct backup_stream *s, struct err_detail *d);
/* Removes a file that was not committed. */
void backup_stream_close(struct backup_stream *s);
