/*
 * file_set.h - collects changes of text files, and writes them once all input has been checked.
 *
 * The first error sticks: file_set_commit() then writes nothing and returns it. So a caller needs
 * no check after each step. Returned texts belong to the set, and are valid until the commit.
 * A text that is read has LF after each line and no byte order mark, whichever editor saved it.
 * One thread. Tested in t/system/ctl_init.py and t/system/ctl_install.py.
 */
#pragma once
#include "base/array.h"
#include "base/err.h"
#include "base/slice.h"
#include <sys/types.h>

/* For new files. A file that exists keeps its mode and owner. */
enum file_set_access {
    FILE_SET_PRIVATE, /* only the caller reads it */
    FILE_SET_PUBLIC,
    FILE_SET_SERVICE, /* only the service's user reads it */
    FILE_SET_STATE,   /* the same, and that user also owns its directory, if that is new */
    FILE_SET_RECORD,  /* private, and not reported as written */
};

/* The caller sets the members up to d, and zeroes the others. */
struct file_set {
    const char *root;   /* the directory that names are relative to */
    mode_t folder_mode; /* of new directories */
    bool refuses_empty; /* an empty file below the root is an error: its content was lost */
    uid_t service_uid;
    gid_t service_gid;
    struct err_detail *d;
    err_t error;
    struct array texts, changes;
    const char *notices;
};

/* Records an error of the user's input, unless there is an earlier error. */
PRINTF(2, 3) void file_set_fail(struct file_set *s, const char *fmt, ...);
/* Adds a line for standard error, which only a successful commit prints. */
void file_set_notify(struct file_set *s, const char *notice);
/* Formats a text. Returns "" if out of memory. */
PRINTF(2, 3) const char *file_set_text(struct file_set *s, const char *fmt, ...);
/* Copies a slice as a text. */
const char *file_set_copy(struct file_set *s, struct slice bytes);
/* Returns the text with another one in place of part, which points into it. */
const char *file_set_splice(struct file_set *s, const char *text, struct slice part,
                            const char *other);
/* Returns the text without the line that part points into. */
const char *file_set_cut_line(struct file_set *s, const char *text, struct slice part);
/* Returns the bytes of a text, which may be NULL. */
struct slice file_set_slice(const char *text);

/* These three return NULL if the file does not exist, and after an error. */
/* Converts the bytes of a file to a text. path is for error messages. */
const char *file_set_decode(struct file_set *s, const char *path, struct slice bytes);
/* Reads a file that is not part of the set. */
const char *file_set_read(struct file_set *s, const char *path);
/* Returns the content that a file will have after the commit. */
const char *file_set_get(struct file_set *s, const char *name);

/* Creates or replaces a file. Stores both pointers. */
void file_set_put(struct file_set *s, const char *name, const char *text,
                  enum file_set_access access);
/* Creates a private file unless it exists. Returns its content, never NULL. */
const char *file_set_create(struct file_set *s, const char *name, const char *text);
/* Appends a line to a file, which may be new. */
void file_set_append(struct file_set *s, const char *name, const char *line);
/* Removes a file if it exists, and its directory once that is empty. Stores the pointer. */
void file_set_remove(struct file_set *s, const char *name);

/* Replaces or removes each changed file atomically, in the order of the first changes. Prints their
 * paths, as lines or as JSON, and the notices. Frees the set's memory, also after an error. */
MUST_CHECK err_t file_set_commit(struct file_set *s, bool as_json);
