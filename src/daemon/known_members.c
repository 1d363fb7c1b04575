#include "daemon/known_members.h"
#include "base/log.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/run_marker.h"
#include "daemon/os/small_file.h"
#include "settings/settings.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Returns false if there is no place for the file. */
static bool
path_find(const struct settings *s, char out[PATH_MAX])
{
    char name[32];

    snprintf(name, sizeof name, "members-%lld", (long long)s->net.port);
    return run_marker_find_state_path(name, out) || run_marker_find_path(s, NULL, "members", out);
}

static void
file_read(const char *path, struct known_members_bytes *ret)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    if (fd < 0 || small_file_read(fd, ret->ptr, sizeof ret->ptr, &ret->len) != ERR_OK) {
        ret->len = 0;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

void
known_members_load(struct known_members *k, const struct settings *s)
{
    bool has_disk = s->disk.data_dir[0] != '\0' && !settings_is_gateway(s);

    if (has_disk || !settings_has_cluster(s) || !path_find(s, k->path)) {
        k->path[0] = '\0';
    } else {
        file_read(k->path, &k->wanted);
    }
}

struct slice
known_members_last(const struct known_members *k)
{
    return slice_of(k->wanted.ptr, k->wanted.len);
}

static void
file_check(void *arg)
{
    struct known_members *k = arg;
    struct known_members_bytes found;

    spin_lock(&k->lock);
    struct known_members_bytes wanted = k->wanted;

    spin_unlock(&k->lock);
    file_read(k->path, &found);
    if (wanted.len == 0 ||
        slice_eq(slice_of(found.ptr, found.len), slice_of(wanted.ptr, wanted.len))) {
        return;
    }
    int error = small_file_replace(k->path, slice_of(wanted.ptr, wanted.len));

    if (error != 0 && error != k->error) {
        log_line(LOG_LEVEL_INFO, "cluster: cannot write %.200s, %s; a restart depends on join",
                 k->path, strerror(error));
    }
    k->error = error;
}

bool
known_members_watch(struct known_members *k, struct file_watch *w)
{
    struct file_watch_row row = {
        .kind = FILE_WATCH_STATE, .path = k->path, .check = file_check, .arg = k
    };

    return k->path[0] == '\0' || file_watch_add(w, &row);
}

void
known_members_save(struct known_members *k, struct slice bytes, struct file_watch *w)
{
    if (k->path[0] == '\0' || bytes.len >= KNOWN_MEMBERS_BYTES ||
        slice_eq(bytes, known_members_last(k))) {
        return;
    }
    spin_lock(&k->lock);
    memcpy(k->wanted.ptr, bytes.ptr, bytes.len);
    k->wanted.len = bytes.len;
    spin_unlock(&k->lock);
    file_watch_wake(w);
}
