#include "daemon/known_names.h"
#include "base/log.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/run_marker.h"
#include "daemon/os/small_file.h"
#include "node/core/node.h"
#include "settings/login_names.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static void
path_find(struct known_names *k, const struct settings *s)
{
    bool has_disk = s->disk.data_dir[0] != '\0' && !settings_is_gateway(s);

    if (!has_disk && s->ext.memory_file[0] != '\0' && settings_holds_keys(s)) {
        char name[PATH_MAX];

        (void)snprintf(name, sizeof name, "%s.logins", s->ext.memory_file);
        file_place_complete(name, k->path);
    } else if (!run_marker_find_path(s, has_disk ? s->disk.data_dir : NULL, "logins", k->path)) {
        k->path[0] = '\0'; /* the finding crashes_unknown has the remedy */
    }
}

/* Returns NULL, or why the file is unusable. Its folder may be shared, as /dev/shm is. */
static const char *
file_read(int fd, char *room, size_t *ret_len)
{
    struct login_name name;
    struct stat st;
    size_t lines = 0;

    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode) || (st.st_uid != geteuid() && st.st_uid != 0)) {
        return "it is no regular file of this user";
    }
    if (room == NULL || small_file_read(fd, room, LOGIN_NAMES_BYTES + 1, ret_len) != ERR_OK) {
        return "it cannot be read";
    }
    for (size_t i = 0; i < *ret_len; i++) {
        lines += room[i] == '\n';
    }
    for (struct slice rest = slice_of(room, *ret_len); login_names_take(&rest, &name);) {
        lines--;
    }
    return lines == 0 && *ret_len > 0 && room[*ret_len - 1] == '\n' ? NULL : "it is damaged";
}

void
known_names_load(struct known_names *k, struct node *n)
{
    path_find(k, n->settings);
    int fd = k->path[0] ? open(k->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK) : -1;

    if (fd < 0 && (k->path[0] == '\0' || errno == ENOENT)) {
        return;
    }
    const char *why = fd < 0 ? strerror(errno) : NULL;
    char *room = malloc(LOGIN_NAMES_BYTES + 1);
    size_t len = 0;

    why = why != NULL ? why : file_read(fd, room, &len);
    if (why != NULL) {
        log_line(LOG_LEVEL_ERROR,
                 "auth: cannot use %.200s, %s; only the logins in operators have all rights",
                 k->path, why);
    }
    node_rights_learn(n, why != NULL ? SLICE(LOGIN_NAMES_CLOSED) : slice_of(room, len));
    free(room);
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* True also if that cannot be told. */
static bool
file_has(const char *path, struct slice text)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    if (fd < 0) {
        return errno != ENOENT;
    }
    char *room = malloc(text.len + 1);
    size_t len = 0;
    bool ret = room == NULL || (small_file_read(fd, room, text.len + 1, &len) == ERR_OK &&
                                slice_eq(slice_of(room, len), text));

    free(room);
    (void)close(fd);
    return ret;
}

static void
file_write(struct known_names *k)
{
    int error = small_file_replace(k->path, login_names_text(k->saved));

    if (error != 0 && error != k->error) {
        log_line(LOG_LEVEL_WARNING,
                 "auth: cannot write %.200s, %s; set operators, or a restart may forget which "
                 "logins were tenants",
                 k->path, strerror(error));
    }
    k->error = error;
}

static void
file_check(void *arg)
{
    struct known_names *k = arg;
    const char *names = k->wanted;

    if (names != k->saved) {
        k->saved = names;
        k->error = 0;
        file_write(k);
        return;
    }
    /* A missing folder may be made again.  Other errors wait for new names. */
    if (names != NULL && (k->error == 0 || k->error == ENOENT) &&
        !file_has(k->path, login_names_text(names))) {
        file_write(k);
    }
}

bool
known_names_watch(struct known_names *k, struct file_watch *w)
{
    struct file_watch_row row = {
        .kind = FILE_WATCH_STATE, .path = k->path, .check = file_check, .arg = k, .is_idle = true
    };

    return k->path[0] == '\0' || file_watch_add(w, &row);
}

void
known_names_save(struct known_names *k, const struct node *n, struct file_watch *w)
{
    const char *names = node_rights_table(n)->names;

    if (names != NULL && names != k->wanted) {
        k->wanted = names;
        file_watch_wake(w);
    }
}
