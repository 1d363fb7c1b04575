#include "daemon/os/run_marker.h"
#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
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

static bool
path_find(const char *data_dir, int64_t port)
{
    const char *runtime = getenv("RUNTIME_DIRECTORY"); /* systemd separates several by colons */
    int len = 0;

    if (data_dir != NULL) {
        len = snprintf(marker_path, sizeof marker_path, "%s/.running", data_dir);
    } else if (runtime != NULL && runtime[0] == '/') {
        len = snprintf(marker_path, sizeof marker_path, "%.*s/.running-%lld",
                       (int)strcspn(runtime, ":"), runtime, (long long)port);
    }
    return len > 0 && (size_t)len < sizeof marker_path;
}

struct crash_times
run_marker_open(const char *data_dir, int64_t port, usec_t now)
{
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;

    if (!path_find(data_dir, port)) {
        return content.crashes;
    }
    int fd = open(marker_path, flags | O_CREAT | O_EXCL, 0600);
    bool was_there = fd < 0 && errno == EEXIST;

    fd = was_there ? open(marker_path, flags) : fd;
    /* A locked file belongs to another process, which still runs. */
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0 || pread(fd, &content, sizeof content, 0) < 0) {
        log_line(LOG_LEVEL_INFO, "process: cannot use %s: %s; a crash will not be counted",
                 marker_path, strerror(errno));
        if (fd >= 0) {
            (void)close(fd);
        }
        return content.crashes;
    }
    if (was_there && content.state != HAS_EXITED) {
        crash_times_add(&content.crashes, now);
    }
    marker_fd = fd;
    content_write(0);
    return content.crashes;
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
