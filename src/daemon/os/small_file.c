#define _GNU_SOURCE /* mkostemp() */
#include "daemon/os/small_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define TRIES 16 /* of a replacement, while other processes replace the same file */

err_t
small_file_read(int fd, char *room, size_t size, size_t *ret_len)
{
    size_t len = 0;

    while (len < size) {
        ssize_t n = read(fd, room + len, size - len);

        if (n == 0) {
            *ret_len = len;
            return ERR_OK;
        }
        if (n < 0 && errno != EINTR) {
            return ERR_IO;
        }
        len += n > 0 ? (size_t)n : 0;
    }
    return ERR_RANGE;
}

/* Returns 0 or errno. */
static int
file_write(const char *path, struct slice text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    int error = fd < 0 ? errno : 0;
    ssize_t n;

    while (error == 0 && text.len > 0) {
        n = write(fd, text.ptr, text.len);
        error = n < 0 ? errno : 0;
        text = slice_from(text, n > 0 ? (size_t)n : 0);
    }
    error = error == 0 && fsync(fd) < 0 ? errno : error;
    if (fd >= 0 && close(fd) < 0 && error == 0) {
        error = errno;
    }
    return error;
}

/* Makes a rename durable.  Returns 0 or errno. */
static int
folder_sync(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = fd < 0 || fsync(fd) < 0 ? errno : 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    return error;
}

/* Replaces the file by way of the temporary name.  Returns 0 or errno. */
static int
file_replace(const char *path, const char *name, struct slice text)
{
    (void)unlink(name); /* left by an interrupted write */
    int error = file_write(name, text);

    return error == 0 && rename(name, path) < 0 ? errno : error;
}

int
small_file_replace(const char *path, struct slice text)
{
    char name[PATH_MAX];
    int error = EEXIST;

    if ((size_t)snprintf(name, sizeof name, "%s.new", path) >= sizeof name) {
        return ENAMETOOLONG;
    }
    /* Nodes that share a key file all write it after a rotation, and take each other's name. */
    for (unsigned i = 0; i < TRIES && (error == EEXIST || error == ENOENT); i++) {
        error = file_replace(path, name, text);
    }
    if (error != 0) {
        (void)unlink(name);
    }
    return error != 0 ? error : folder_sync(dirname(name));
}

int
small_file_try(const char *path)
{
    char name[PATH_MAX];
    struct stat st;

    if ((size_t)snprintf(name, sizeof name, "%s.new", path) + sizeof ".XXXXXX" > sizeof name) {
        return ENAMETOOLONG;
    }
    if (lstat(name, &st) == 0 && S_ISDIR(st.st_mode)) {
        return EISDIR;
    }
    /* A name of its own, because another process may be writing to the usual one. */
    snprintf(name, sizeof name, "%s.new.XXXXXX", path);
    int fd = mkostemp(name, O_CLOEXEC);

    if (fd < 0) {
        return errno;
    }
    int error = unlink(name) < 0 || fsync(fd) < 0 ? errno : 0;

    (void)close(fd);
    return error != 0 ? error : folder_sync(dirname(name));
}
