#include "daemon/os/watched_file.h"
#include "base/hash.h"
#include "daemon/os/input_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHUNK_BYTES 4096
#define CHUNKS_MAX  1024 /* of a file, or of events, in one call */
#define WRITES      (IN_MODIFY | IN_CLOSE_WRITE)

/* -- writers ----------------------------------------------------------------------------------- */

/* The folder reports the first writes to a new file; the file those through another mount. */
static void
watches_add(struct watched_file *f, int inotify)
{
    char real[PATH_MAX];
    char *slash = inotify >= 0 && realpath(f->path, real) != NULL ? strrchr(real, '/') : NULL;
    int folder;

    if (slash == NULL) {
        return;
    }
    f->watch = inotify_add_watch(inotify, real, WRITES);
    *slash = '\0';
    folder = inotify_add_watch(inotify, slash == real ? "/" : real, WRITES | IN_MOVED_TO);
    f->is_open = f->is_open && folder == f->folder_watch && strcmp(f->name, slash + 1) == 0;
    f->folder_watch = folder;
    snprintf(f->name, sizeof f->name, "%s", slash + 1);
}

static void
event_apply(struct watched_file *f, const struct inotify_event *e, const char *name)
{
    bool is_named = e->wd == f->folder_watch && e->len > 0 && strcmp(name, f->name) == 0;

    if ((e->mask & IN_Q_OVERFLOW) != 0 || is_named) { /* an overflow may have lost the close */
        f->is_open = (e->mask & IN_MODIFY) != 0;
        f->changes++;
    } else if (e->wd == f->watch && (e->mask & WRITES) != 0) {
        f->is_open = (e->mask & IN_CLOSE_WRITE) == 0;
        f->changes++;
    }
    if (is_named && (e->mask & IN_MOVED_TO) != 0) {
        f->inode = 0; /* the new file may reuse the number */
        f->watch = -1;
    }
}

void
watched_file_read_events(struct watched_file *files, size_t count, int inotify)
{
    char bytes[CHUNK_BYTES];
    struct inotify_event e;
    ssize_t len;

    for (int n = 0; n < CHUNKS_MAX && (len = read(inotify, bytes, sizeof bytes)) > 0; n++) {
        for (size_t at = 0; at < (size_t)len; at += sizeof e + e.len) {
            memcpy(&e, bytes + at, sizeof e);
            for (size_t i = 0; i < count; i++) {
                event_apply(&files[i], &e, bytes + at + sizeof e);
            }
        }
    }
}

/* -- content ----------------------------------------------------------------------------------- */

static void
content_read(struct watched_file *f)
{
    int fd = input_file_open(f->path, O_NONBLOCK);
    char bytes[CHUNK_BYTES];
    struct hash_stream hash;
    ssize_t len = 0;

    if (fd < 0) {
        return;
    }
    hash_stream_init(&hash);
    for (int n = 0; n < CHUNKS_MAX && (len = read(fd, bytes, sizeof bytes)) > 0; n++) {
        hash_stream_add(&hash, bytes, (size_t)len);
        f->ends_line = bytes[len - 1] == '\n' || bytes[len - 1] == '\r';
    }
    f->digest = len < 0 ? 0 : hash_stream_end(&hash);
    (void)close(fd);
    explicit_bzero(bytes, sizeof bytes);
    explicit_bzero(&hash, sizeof hash);
}

static uint64_t
stamp_of(const struct stat *st)
{
    const uint64_t parts[] = { st->st_dev, st->st_ino, (uint64_t)st->st_size,
                               (uint64_t)st->st_ctim.tv_sec, (uint64_t)st->st_ctim.tv_nsec };

    return hash_bytes(parts, sizeof parts);
}

bool
watched_file_check(struct watched_file *f, int inotify)
{
    uint64_t digest = f->digest, stamp = f->stamp;
    struct stat st = { 0 };

    f->changes++;
    /* A folder that only root can enter hides the file; that is no change. */
    if (f->path == NULL || (input_file_stat(f->path, &st) < 0 && errno == EACCES)) {
        return false;
    }
    f->stamp = stamp_of(&st);
    if (f->stamp == stamp && digest != 0 && !f->is_fresh) {
        return false;
    }
    f->digest = 0;
    f->defect = st.st_mode == 0 ? "is missing" : "is not a regular file";
    if (S_ISREG(st.st_mode)) {
        f->defect = st.st_size == 0 ? "is empty" : NULL;
        watches_add(f, inotify);
        content_read(f);
        f->needs_line_end = f->needs_line_end && st.st_ino == f->inode;
        f->inode = st.st_ino;
    }
    f->is_fresh = f->stamp != stamp || f->digest != digest;
    return f->is_fresh;
}

void
watched_file_probe(const struct watched_file *f)
{
    struct watched_file copy = *f;

    if (f->path != NULL && f->defect == NULL) {
        content_read(&copy);
    }
}

void
watched_file_init(struct watched_file *f, const char *path, int inotify)
{
    struct stat st;

    *f = (struct watched_file){ .changes = f->changes + 1 };
    if (path != NULL && input_file_stat(path, &st) == 0 && S_ISREG(st.st_mode)) {
        f->path = path;
        (void)watched_file_check(f, inotify);
        watched_file_accept(f);
        f->is_fresh = false; /* it may be unreadable once privileges are dropped */
    }
}

void
watched_file_follow(struct watched_file *f, const char *path)
{
    watched_file_init(f, path, -1);
    f->path = path;     /* its file system may have been too slow */
    f->is_fresh = true; /* the next check adds the watches */
}

bool
watched_file_is_outdated(const struct watched_file *f)
{
    struct stat st;

    return f->path != NULL && input_file_stat(f->path, &st) == 0 && stamp_of(&st) != f->stamp;
}

const char *
watched_file_defect(const struct watched_file *f, bool has_lines)
{
    if (f->defect != NULL) {
        return f->defect;
    }
    if (f->is_open) {
        return "is still open for writing";
    }
    return has_lines && f->needs_line_end && !f->ends_line ? "has lost its final newline" : NULL;
}

void
watched_file_accept(struct watched_file *f)
{
    f->needs_line_end = f->ends_line;
    f->changes++;
}
