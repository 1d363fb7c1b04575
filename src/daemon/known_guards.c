#include "daemon/known_guards.h"
#include "base/log.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/run_marker.h"
#include "daemon/os/small_file.h"
#include "node/core/node.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define NAME_MAX_BYTES 48

static bool
guard_load(struct known_guard *g)
{
    struct stat st;

    g->is_own = g->path[0] != '\0' && lstat(g->path, &st) == 0;
    g->is_wanted = g->is_own;
    return g->is_own;
}

void
known_guards_keep_loopback(struct known_guards *k, struct settings *s)
{
    bool lacks_listen = !s->given[SETTING_listen] || settings_is_blank(s, SETTING_listen);
    char name[NAME_MAX_BYTES];

    snprintf(name, sizeof name, SETTINGS_HAD_LOOPBACK, (long long)s->net.port);
    if (settings_is_gateway(s) && run_marker_find_state_path(name, k->loopback.path) &&
        guard_load(&k->loopback) && lacks_listen && !settings_is_local(s)) {
        strcpy(s->net.listen, "127.0.0.1");
        s->chosen[SETTING_listen] = true;
        k->has_set_listen = true;
    }
}

void
known_guards_keep_logins(struct known_guards *k, struct node *n)
{
    const struct settings *s = n->settings;
    bool has_disk = s->disk.data_dir[0] != '\0' && !settings_is_gateway(s);
    struct known_guard *g = &k->logins;
    char name[NAME_MAX_BYTES];

    if (s->cluster.witness) {
        return; /* it follows the nodes: node/session/no_users.h */
    }
    snprintf(name, sizeof name, SETTINGS_HAD_LOGINS, (long long)s->net.port);
    if (!run_marker_find_state_path(name, g->path) &&
        !run_marker_find_path(s, has_disk ? s->disk.data_dir : NULL, name, g->path)) {
        g->path[0] = '\0'; /* the finding crashes_unknown has the remedy */
    }
    if (guard_load(g)) {
        node_rights_recall_logins(n);
    }
}

static void
file_check(void *arg)
{
    struct known_guard *g = arg;
    bool is_wanted = g->is_wanted;
    struct stat st;

    if (!is_wanted && g->is_own) {
        (void)unlink(g->path);
    } else if (is_wanted && lstat(g->path, &st) != 0) {
        int error = small_file_replace(g->path, SLICE(SETTINGS_HAD_TEXT));

        if (error != 0 && error != g->error) {
            log_line(LOG_LEVEL_WARNING,
                     "auth: cannot write %.200s, %s; a restart without auth_file or listen would "
                     "admit all clients",
                     g->path, strerror(error));
        }
        g->error = error;
    }
    g->is_own = is_wanted;
}

static bool
guard_watch(struct known_guard *g, struct file_watch *w)
{
    struct file_watch_row row = { .kind = FILE_WATCH_STATE,
                                  .path = g->path,
                                  .check = file_check,
                                  .arg = g,
                                  .is_idle = !g->is_wanted && !g->is_own };

    return g->path[0] == '\0' || file_watch_add(w, &row);
}

bool
known_guards_watch(struct known_guards *k, const struct node *n, struct file_watch *w)
{
    const struct settings *s = n->settings;

    if (k->has_set_listen) {
        log_line(LOG_LEVEL_WARNING,
                 "gateway: the setting listen is missing, but this gateway has served only its own "
                 "machine; listening on 127.0.0.1, set listen = * to admit other machines");
    }
    k->loopback.is_wanted =
        (s->auth.tenant[0] != '\0' || k->loopback.is_own) && settings_is_local(s);
    return guard_watch(&k->logins, w) && guard_watch(&k->loopback, w);
}

void
known_guards_follow(struct known_guards *k, const struct node *n, struct file_watch *w)
{
    bool is_wanted = node_requires_login(n) && node_rights_table(n)->operators != NULL;

    if (k->logins.path[0] != '\0' && k->logins.is_wanted != is_wanted) {
        k->logins.is_wanted = is_wanted;
        file_watch_wake(w);
    }
}
