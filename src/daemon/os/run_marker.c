#include "daemon/os/run_marker.h"
#include "base/hash.h"
#include "base/log.h"
#include "daemon/os/file_place.h"
#include "daemon/os/startup.h"
#include "settings/settings.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define HAS_EXITED 0x74697865u /* "exit" */

static char marker_path[PATH_MAX];
static int marker_fd = -1;
/* The file's bytes. Any are valid, and missing ones are zero: an empty file marks a run too. */
static struct {
    struct crash_times crashes;
    uint32_t state;
} content;

static void
content_write(uint32_t state)
{
    content.state = state;
    ssize_t n = pwrite(marker_fd, &content, sizeof content, 0);
    (void)n; /* a full disk loses only the earlier crashes */
}

/* Tells servers apart that have had the same port. */
static uint64_t
server_digest(const struct settings *s)
{
    char line[4096];
    int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
    ssize_t len = fd < 0 ? 0 : read(fd, line, sizeof line);

    if (fd >= 0) {
        (void)close(fd);
    }
    return hash_bytes(line, len > 0 ? (size_t)len : 0) +
           hash_bytes(s->net.listen, strlen(s->net.listen)) +
           hash_bytes(s->net.unix_socket, strlen(s->net.unix_socket));
}

/* Another user may have taken the name first, to fake or hide a crash. */
static bool
folder_make_private(const char *path)
{
    struct stat st;

    if ((mkdir(path, 0700) < 0 && errno != EEXIST) || lstat(path, &st) < 0) {
        return false;
    }
    errno = EPERM;
    return S_ISDIR(st.st_mode) && st.st_uid == geteuid() && (st.st_mode & 022) == 0;
}

bool
run_marker_find_path(const struct settings *s, const char *data_dir, const char *name,
                     char out[PATH_MAX])
{
    const char *runtime = getenv("RUNTIME_DIRECTORY"); /* systemd separates several by colons */
    long long port = s->net.port;
    size_t size = PATH_MAX;
    int len = 0;

    out[0] = '\0';
    if (data_dir != NULL) {
        char folder[PATH_MAX];

        file_place_complete(data_dir, folder);
        len = snprintf(out, size, "%s/.%s", folder, name);
    } else if (runtime != NULL && runtime[0] == '/') {
        len = snprintf(out, size, "%.*s/.%s-%lld", (int)strcspn(runtime, ":"), runtime, name, port);
    } else if (port >= 0) { /* a server on a random port has no predecessor */
        len = snprintf(out, size, "%.1000s/magpied-%lu", startup_temporary_folder(),
                       (unsigned long)geteuid());
        if (!folder_make_private(out)) {
            return false;
        }
        len += snprintf(out + len, size - (size_t)len, "/%s-%lld-%016llx", name, port,
                        (unsigned long long)server_digest(s));
    }
    errno = ENAMETOOLONG;
    return (size_t)len < size;
}

bool
run_marker_find_state_path(const char *name, char out[PATH_MAX])
{
    const char *state = getenv("STATE_DIRECTORY"); /* systemd separates several by colons */

    if (state != NULL && state[0] == '/' &&
        snprintf(out, PATH_MAX, "%.*s/.%s", (int)strcspn(state, ":"), state, name) < PATH_MAX) {
        return true;
    }
    out[0] = '\0';
    return false;
}

bool
run_marker_open(const struct settings *s, const char *data_dir, usec_t now, struct crash_times *ret)
{
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
    bool has_path = run_marker_find_path(s, data_dir, "running", marker_path);

    if (marker_path[0] == '\0') {
        return true;
    }
    int fd = has_path ? open(marker_path, flags | O_CREAT | O_EXCL, 0600) : -1;
    bool was_there = fd < 0 && errno == EEXIST;

    fd = was_there ? open(marker_path, flags) : fd;
    /* A locked file belongs to another process, which still runs. */
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0 || pread(fd, &content, sizeof content, 0) < 0) {
        log_line(LOG_LEVEL_INFO, "process: cannot use %s: %s; a crash will not be counted",
                 marker_path, strerror(errno));
        if (fd >= 0) {
            (void)close(fd);
        }
        return false;
    }
    if (was_there && content.state != HAS_EXITED) {
        crash_times_add(&content.crashes, now);
    }
    marker_fd = fd;
    content_write(0);
    *ret = content.crashes;
    return true;
}

void
run_marker_close(bool is_clean)
{
    if (marker_fd < 0) {
        return;
    }
    if (is_clean || crash_times_last(&content.crashes) == 0) {
        (void)unlink(marker_path);
    } else {
        content_write(HAS_EXITED);
    }
    (void)close(marker_fd);
    marker_fd = -1;
}
