#include "ctl/commands/backup_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TEMPORARY_SUFFIX ".part-XXXXXX"
#define PARTIAL_SUFFIX   ".partial"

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

/* A symbolic link stays, and the file that it names is replaced. */
static err_t
temporary_create(struct backup_stream *s, struct err_detail *d)
{
    char name[PATH_MAX];

    if (!realpath(s->name, s->path)) {
        snprintf(s->path, sizeof s->path, "%s", s->name);
    }
    const char *slash = strrchr(s->path, '/');

    snprintf(s->folder, sizeof s->folder, "%.*s", slash ? (int)(slash - s->path) + 1 : 1,
             slash ? s->path : ".");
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
    struct stat st, out;

    s->name = is_dash ? "standard output" : path;
    if (*path == '\0') {
        return err_set(d, ERR_INVALID, "the name of the file is empty");
    }
    bool exists = !is_dash && stat(path, &st) == 0;

    if (!is_dash && (!exists || S_ISREG(st.st_mode))) {
        return temporary_create(s, d);
    }
    /* /dev/null is no pipe, and the summary may go there too. */
    s->is_standard = is_dash || (!S_ISCHR(st.st_mode) && fstat(STDOUT_FILENO, &out) == 0 &&
                                 out.st_dev == st.st_dev && out.st_ino == st.st_ino);
    s->file = s->is_standard ? stdout : fopen(path, "wbe");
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
