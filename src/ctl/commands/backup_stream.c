#include "ctl/commands/backup_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define TEMPORARY_SUFFIX ".part-XXXXXX"
#define PARTIAL_SUFFIX   ".partial"
#define LINKS_MAX        40 /* in a row, as in Linux */

static err_t
errno_report(const char *verb, const char *name, struct err_detail *d)
{
    return err_set(d, ERR_IO, "cannot %s %.150s: %s", verb, name, strerror(errno));
}

bool
backup_stream_exists(const char *path)
{
    struct stat st;

    return strcmp(path, "-") == 0 || (stat(path, &st) == 0 && !S_ISDIR(st.st_mode));
}

bool
backup_stream_is_missing(const char *path)
{
    struct stat st;

    return stat(path, &st) != 0 && errno == ENOENT;
}

err_t
backup_stream_open(struct backup_stream *s, const char *path, struct err_detail *d)
{
    struct stat st;

    s->is_standard = strcmp(path, "-") == 0;
    s->name = s->is_standard ? "standard input" : path;
    s->file = s->is_standard ? stdin : fopen(path, "rbe");
    if (!s->file || fstat(fileno(s->file), &st) != 0) {
        return errno_report("open", s->name, d);
    }
    s->is_regular = S_ISREG(st.st_mode);
    return isatty(fileno(s->file))
               ? err_set(d, ERR_INVALID, "%.150s is a terminal; name a file or use a pipe", s->name)
               : ERR_OK;
}

enum target {
    TARGET_NAME,       /* s->path is no link, and need not exist */
    TARGET_DESCRIPTOR, /* a link in /proc, as behind /dev/stdout; its text may name no file */
    TARGET_ERROR,      /* in errno */
};

/* Follows symbolic links from s->name, and sets s->path and s->folder. */
static enum target
target_find(struct backup_stream *s)
{
    char text[PATH_MAX];
    struct statfs fs;
    size_t kept = 0;
    int len = snprintf(text, sizeof text, "%s", s->name);

    for (int i = 0; i <= LINKS_MAX && kept + (size_t)len < sizeof s->path; i++) {
        memcpy(s->path + kept, text, (size_t)len);
        s->path[kept + (size_t)len] = '\0';
        const char *slash = strrchr(s->path, '/');

        kept = slash ? (size_t)(slash - s->path) + 1 : 0;
        snprintf(s->folder, sizeof s->folder, "%.*s", slash ? (int)kept : 1, slash ? s->path : ".");
        len = (int)readlink(s->path, text, sizeof text);
        if (len <= 0) {
            return errno == EINVAL || errno == ENOENT ? TARGET_NAME : TARGET_ERROR;
        }
        if (statfs(s->folder, &fs) == 0 && fs.f_type == PROC_SUPER_MAGIC) {
            return TARGET_DESCRIPTOR;
        }
        kept = text[0] == '/' ? 0 : kept;
    }
    errno = ENAMETOOLONG;
    return TARGET_ERROR;
}

static err_t
temporary_create(struct backup_stream *s, struct err_detail *d)
{
    char name[PATH_MAX];

    errno = ENAMETOOLONG;
    int fd = snprintf(name, sizeof name, "%s" TEMPORARY_SUFFIX, s->path) < (int)sizeof name
                 ? mkstemp(name)
                 : -1;

    if (fd < 0) {
        return errno_report("create", s->name, d);
    }
    memcpy(s->temporary, name, strlen(name) + 1);
    s->is_regular = true;
    s->file = fdopen(fd, "wb");
    if (!s->file) {
        close(fd);
        return errno_report("create", s->name, d);
    }
    return ERR_OK;
}

err_t
backup_stream_create(struct backup_stream *s, const char *path, struct err_detail *d)
{
    bool is_dash = strcmp(path, "-") == 0;
    struct stat st = { 0 }, out;

    s->name = is_dash ? "standard output" : path;
    if (*path == '\0') {
        return err_set(d, ERR_INVALID, "the name of the file is empty");
    }
    bool exists = !is_dash && stat(path, &st) == 0;

    if (!is_dash && (!exists || S_ISREG(st.st_mode))) {
        /* The kernel may refuse a link: a loop, or that of another user in /tmp. */
        enum target target = exists || errno == ENOENT ? target_find(s) : TARGET_ERROR;

        if (target != TARGET_DESCRIPTOR) {
            return target == TARGET_NAME ? temporary_create(s, d) : errno_report("create", path, d);
        }
    }
    /* /dev/null is no pipe, and the summary may go there too. */
    s->is_standard = is_dash || (!S_ISCHR(st.st_mode) && fstat(STDOUT_FILENO, &out) == 0 &&
                                 out.st_dev == st.st_dev && out.st_ino == st.st_ino);
    /* A regular file is one that the caller has opened, perhaps to append. */
    s->file = s->is_standard ? stdout : fopen(path, S_ISREG(st.st_mode) ? "abe" : "wbe");
    if (!s->file) {
        return errno_report("open", s->name, d);
    }
    return isatty(fileno(s->file))
               ? err_set(d, ERR_INVALID, "%.150s is a terminal; name a file or use a pipe", s->name)
               : ERR_OK;
}

void
backup_stream_divert(struct backup_stream *s)
{
    size_t len = strlen(s->path);
    struct stat st;

    /* It fits, because the temporary name is longer. */
    if (s->temporary[0] != '\0' && stat(s->path, &st) == 0 && st.st_size > 0) {
        snprintf(s->path + len, sizeof s->path - len, PARTIAL_SUFFIX);
        s->is_diverted = true;
    }
}

err_t
backup_stream_commit(struct backup_stream *s, struct err_detail *d)
{
    if (s->temporary[0] == '\0') {
        return ERR_OK;
    }
    if (fsync(fileno(s->file)) != 0) {
        return errno_report("write", s->name, d);
    }
    if (rename(s->temporary, s->path) != 0) {
        return errno_report("replace", s->name, d);
    }
    s->temporary[0] = '\0';
    /* A folder may be writable without being readable, and not all file systems sync folders. */
    int fd = open(s->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0) {
        return ERR_OK;
    }
    err_t e = fsync(fd) == 0 || errno == EINVAL ? ERR_OK : errno_report("sync", s->folder, d);

    close(fd);
    return e;
}

void
backup_stream_close(struct backup_stream *s)
{
    if (s->file && !s->is_standard) {
        fclose(s->file);
    }
    if (s->temporary[0] != '\0') {
        unlink(s->temporary);
    }
    s->file = NULL;
    s->temporary[0] = '\0';
}
