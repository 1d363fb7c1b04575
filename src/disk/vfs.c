#define _GNU_SOURCE /* sync_file_range() */
#include "disk/vfs.h"
#include "base/hash.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define SEND_STEP ((uint64_t)1 << 20) /* bytes per writeback request */
#define DROP_STEP ((uint64_t)8 << 20) /* bytes dropped from the page cache at a time */
#define PAGE      4096u

struct system {
    struct vfs vfs;
    int  fd; /* the directory */
    char path[];
};

struct vfs_file {
    int  fd;
    enum vfs_mode mode;
    uint64_t sent;    /* writeback was started up to this offset */
    uint64_t dropped; /* written and dropped from the page cache up to here */
};

static struct system *
system_of(struct vfs *v)
{
    return (struct system *)v; /* its first member */
}

/* -- files ------------------------------------------------------------------------------------- */

static int
system_open(struct vfs *v, const char *name, enum vfs_mode mode, struct vfs_file **ret)
{
    int flags = mode == VFS_READ ? O_RDONLY : O_RDWR | O_CREAT | O_EXCL;
    struct vfs_file *f = malloc(sizeof *f);

    assert(strchr(name, '/') == NULL);
    if (f == NULL) {
        return ENOMEM;
    }
    *f = (struct vfs_file){ .mode = mode };
    f->fd = openat(system_of(v)->fd, name, flags | O_CLOEXEC, 0600);
    if (f->fd < 0) {
        int error = errno;

        free(f);
        return error;
    }
    *ret = f;
    return 0;
}

static void
system_close(struct vfs_file *f)
{
    if (f != NULL) {
        (void)close(f->fd); /* a sync reports the same errors */
        free(f);
    }
}

/* Waits for the oldest writeback and drops its range from the page cache. */
static int
stream_drop(struct vfs_file *f)
{
    off_t from = (off_t)f->dropped;

    /* No later sync repeats these errors. Other errors mean that the call is unsupported. */
    if (sync_file_range(f->fd, from, DROP_STEP, SYNC_FILE_RANGE_WAIT_BEFORE) != 0 &&
        (errno == EIO || errno == ENOSPC || errno == EDQUOT)) {
        return errno;
    }
    (void)posix_fadvise(f->fd, from, DROP_STEP, POSIX_FADV_DONTNEED);
    f->dropped += DROP_STEP;
    return 0;
}

/* Starts writeback up to `end` of a sequentially written file. At 100 MB/s and one sync per
 * second, a sync then takes 30 ms instead of 150. */
static int
file_send(struct vfs_file *f, uint64_t end)
{
    end -= end % PAGE; /* the rest of the last page will change */
    if (f->mode == VFS_CREATE || end < f->sent + SEND_STEP) {
        return 0;
    }
    /* The next sync reports a failure. */
    (void)sync_file_range(f->fd, (off_t)f->sent, (off_t)(end - f->sent), SYNC_FILE_RANGE_WRITE);
    f->sent = end;
    return f->mode == VFS_STREAM && end >= f->dropped + 2 * DROP_STEP ? stream_drop(f) : 0;
}

static int
system_write(struct vfs_file *f, const struct iovec *iov, int count, uint64_t offset,
             size_t *ret_written)
{
    ssize_t n;

    do {
        n = pwritev(f->fd, iov, count < IOV_MAX ? count : IOV_MAX, (off_t)offset);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return errno;
    }
    *ret_written = (size_t)n;
    return file_send(f, offset + (uint64_t)n);
}

static int
system_read(struct vfs_file *f, void *room, size_t bytes, uint64_t offset, size_t *ret_read)
{
    size_t got = 0;

    while (got < bytes) {
        ssize_t n = pread(f->fd, (char *)room + got, bytes - got, (off_t)(offset + got));

        if (n < 0 && errno != EINTR) {
            return errno;
        }
        if (n == 0) {
            break;
        }
        got += n > 0 ? (size_t)n : 0;
    }
    *ret_read = got;
    return 0;
}

static int
system_sync(struct vfs_file *f)
{
    return fdatasync(f->fd) != 0 ? errno : 0;
}

/* -- the directory ----------------------------------------------------------------------------- */

/* Some file systems cannot sync a directory, and need not. */
static int
directory_sync(int fd)
{
    return fsync(fd) != 0 && errno != EINVAL ? errno : 0;
}

/* Writes the name of the folder that a file is in; false: it is in the directory itself. */
static bool
folder_of(const char *name, char out[NAME_MAX + 1])
{
    const char *slash = strchr(name, '/');

    if (slash == NULL) {
        return false;
    }
    assert(strncmp(name, VFS_FOLDER, strlen(VFS_FOLDER)) == 0 && slash - name <= NAME_MAX);
    memcpy(out, name, (size_t)(slash - name));
    out[slash - name] = '\0';
    return true;
}

static int
folder_sync(int above, const char *folder)
{
    int fd = openat(above, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = fd >= 0 ? directory_sync(fd) : errno;

    if (fd >= 0) {
        close(fd);
    }
    return error;
}

static int
system_rename(struct vfs *v, const char *from, const char *to)
{
    int fd = system_of(v)->fd;
    char folder[NAME_MAX + 1];
    bool has_folder = folder_of(to, folder);

    if (has_folder && mkdirat(fd, folder, 0700) != 0 && errno != EEXIST) {
        return errno;
    }
    if (renameat(fd, from, fd, to) != 0) {
        return errno;
    }
    return has_folder ? folder_sync(fd, folder) : 0;
}

static int
system_remove(struct vfs *v, const char *name)
{
    int fd = system_of(v)->fd, error = unlinkat(fd, name, 0) != 0 ? errno : 0;
    char folder[NAME_MAX + 1];

    if (folder_of(name, folder)) {
        (void)unlinkat(fd, folder, AT_REMOVEDIR); /* fails unless that was its last file */
    }
    return error;
}

/* Lists the files of the directory, or of a folder in it; returns an errno value. */
static int
folder_list(int above, const char *folder, vfs_list_fn *each, void *arg)
{
    int fd = openat(above, folder != NULL ? folder : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    char name[2 * NAME_MAX + 2];
    struct dirent *entry;
    struct stat st;

    if (dir == NULL) {
        int error = errno;

        if (fd >= 0) {
            close(fd);
        }
        return error;
    }
    for (errno = 0; (entry = readdir(dir)) != NULL; errno = 0) {
        bool is_ours = strncmp(entry->d_name, VFS_FOLDER, strlen(VFS_FOLDER)) == 0;

        /* A failure means that the file was removed meanwhile. */
        if (fstatat(fd, entry->d_name, &st, 0) != 0) {
            continue;
        }
        if (!S_ISDIR(st.st_mode)) {
            snprintf(name, sizeof name, "%s%s%s", folder != NULL ? folder : "",
                     folder != NULL ? "/" : "", entry->d_name);
            each(arg, name, (uint64_t)st.st_size);
        } else if (folder == NULL && is_ours) {
            (void)folder_list(fd, entry->d_name, each, arg); /* may have been removed */
        }
    }
    int error = errno;
    closedir(dir);
    return error;
}

static int
system_list(struct vfs *v, vfs_list_fn *each, void *arg)
{
    return folder_list(system_of(v)->fd, NULL, each, arg);
}

static int
system_sync_names(struct vfs *v)
{
    return directory_sync(system_of(v)->fd);
}

/* Locks the directory itself, because a lock file could be removed and recreated. */
static int
system_lock(struct vfs *v)
{
    int fd = system_of(v)->fd;

    return faccessat(fd, ".", W_OK | X_OK, AT_EACCESS) != 0 || flock(fd, LOCK_EX | LOCK_NB) != 0
               ? errno
               : 0;
}

static const struct vfs_ops system_ops = {
    .open = system_open,
    .close = system_close,
    .write = system_write,
    .read = system_read,
    .sync = system_sync,
    .rename = system_rename,
    .remove = system_remove,
    .list = system_list,
    .sync_names = system_sync_names,
    .lock = system_lock,
};

/* Creates the directory if it is missing, and syncs its parent. */
static err_t
directory_make(const char *path, struct err_detail *d)
{
    if (mkdir(path, 0700) != 0) {
        if (errno == EEXIST) {
            return ERR_OK;
        }
        return err_set(d, ERR_IO, "cannot create the directory %.150s: %s%s", path, strerror(errno),
                       errno == ENOENT ? "; its parent directory is missing" : "");
    }
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int above = fd >= 0 ? openat(fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (above >= 0) {
        (void)directory_sync(above); /* on failure a crash may lose the new, empty directory */
        close(above);
    }
    if (fd >= 0) {
        close(fd);
    }
    return ERR_OK;
}

err_t
vfs_open(const char *path, bool make, struct vfs **ret, struct err_detail *d)
{
    size_t room = strlen(path) + 1;
    err_t e = make ? directory_make(path, d) : ERR_OK;

    if (e != ERR_OK) {
        return e;
    }
    struct system *s = malloc(sizeof *s + room);
    if (s == NULL) {
        return err_set(d, ERR_NOMEM, "%s", err_text(ERR_NOMEM));
    }
    *s = (struct system){ .vfs = { &system_ops, s->path } };
    memcpy(s->path, path, room);
    s->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->fd < 0) {
        e = errno == ENOTDIR ? err_set(d, ERR_IO, "%.200s is not a directory", path)
                             : err_set(d, ERR_IO, "cannot open the directory %.150s: %s", path,
                                       strerror(errno));
        free(s);
        return e;
    }
    *ret = &s->vfs;
    return ERR_OK;
}

void
vfs_close(struct vfs *v)
{
    if (v != NULL) {
        struct system *s = system_of(v);

        assert(v->ops == &system_ops);
        close(s->fd);
        free(s);
    }
}

/* -- for all implementations ------------------------------------------------------------------- */

struct vfs_identity
vfs_identify(struct vfs *v, const char *name)
{
    struct vfs_identity id = { 0 };
    struct stat st;

    if (v->ops != &system_ops || fstatat(system_of(v)->fd, name, &st, 0) < 0) {
        return id;
    }
    id.inode = st.st_ino;
#ifdef STATX_BTIME
    struct statx x = { 0 };

    if (statx(system_of(v)->fd, name, 0, STATX_BTIME, &x) == 0 && (x.stx_mask & STATX_BTIME) != 0) {
        id.born_nsec = (uint64_t)x.stx_btime.tv_sec * 1000000000u + x.stx_btime.tv_nsec;
    }
#endif
    return id;
}

uint64_t
vfs_stamp(struct vfs *v, const char *name)
{
    struct stat st;

    if (v->ops != &system_ops || fstatat(system_of(v)->fd, name, &st, 0) < 0) {
        return 0;
    }
    const int64_t facts[] = { st.st_size, st.st_mtim.tv_sec, st.st_mtim.tv_nsec };

    return hash_bytes(facts, sizeof facts);
}

int
vfs_write_all(struct vfs *v, struct vfs_file *f, struct iovec *iov, int count, uint64_t offset,
              uint64_t *ret_written)
{
    *ret_written = 0;
    while (count > 0) {
        size_t n = 0;

        if (iov->iov_len == 0) {
            iov++;
            count--;
            continue;
        }
        int error = v->ops->write(f, iov, count, offset + *ret_written, &n);
        *ret_written += n;
        if (error != 0 || n == 0) {
            return error != 0 ? error : ENOSPC;
        }
        for (; count > 0 && n >= iov->iov_len; iov++, count--) {
            n -= iov->iov_len;
        }
        if (n > 0) {
            iov->iov_base = (char *)iov->iov_base + n;
            iov->iov_len -= n;
        }
    }
    return 0;
}
