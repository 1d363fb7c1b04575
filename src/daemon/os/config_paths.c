#include "daemon/os/config_paths.h"
#include "base/lines.h"
#include "base/log.h"
#include "settings/settings.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const enum setting_id file[] = {
    SETTING_tls_cert,     SETTING_tls_key,   SETTING_tls_ca,   SETTING_auth_file,
    SETTING_cluster_keys, SETTING_peer_cert, SETTING_peer_key, SETTING_peer_ca,
    SETTING_config,       SETTING_pools_file,
};

#define FILES (sizeof file / sizeof *file)

/* Makes path absolute without resolving symbolic links. */
static err_t
path_complete(const char *what, const char *path, char ret[SETTINGS_TEXT_MAX], struct err_detail *d)
{
    char here[SETTINGS_TEXT_MAX] = "";
    int len;

    if (path[0] != '/' && getcwd(here, sizeof here) == NULL) {
        return err_set(d, ERR_IO, "%s: cannot resolve the path %.150s: %s", what, path,
                       strerror(errno));
    }
    len = snprintf(ret, SETTINGS_TEXT_MAX, "%s%s%s", here, here[0] != '\0' ? "/" : "", path);
    return len < SETTINGS_TEXT_MAX ? ERR_OK
                                   : err_set(d, ERR_RANGE,
                                             "%s: the absolute path of %.150s is too long",
                                             what, path);
}

err_t
config_paths_complete(struct settings *s, struct err_detail *d)
{
    char *users = getenv(CONFIG_PATHS_USERS);
    char whole[SETTINGS_TEXT_MAX];
    err_t e = ERR_OK;

    if (users != NULL) {
        users[lines_chomp(slice_of(users, strlen(users))).len] = '\0';
    }

    for (size_t i = 0; !e && i < FILES; i++) {
        const struct setting *row = &setting_table[file[i]];
        char *path = (char *)s + row->offset;

        if (path[0] != '\0') {
            e = path_complete(row->name, path, whole, d);
        }
        if (!e && path[0] != '\0') {
            memcpy(path, whole, sizeof whole);
        }
    }
    if (!e && users != NULL && users[0] != '\0') {
        e = path_complete(CONFIG_PATHS_USERS, users, whole, d);
        if (!e && setenv(CONFIG_PATHS_USERS, whole, 1) < 0) {
            e = err_set(d, ERR_NOMEM, "%s: %s", CONFIG_PATHS_USERS, err_text(ERR_NOMEM));
        }
    }
    return e;
}

void
config_paths_check(const struct settings *s)
{
    for (size_t i = 0; i < FILES; i++) {
        const struct setting *row = &setting_table[file[i]];
        const char *path = (const char *)s + row->offset;
        /* A configuration file that only root can read is usual. */
        bool is_needed = path[0] != '\0' && file[i] != SETTING_config;
        int fd = is_needed ? open(path, O_RDONLY | O_CLOEXEC) : -1;

        if (fd >= 0) {
            (void)close(fd);
        } else if (is_needed) {
            log_line(LOG_LEVEL_WARNING,
                     "warning: %s: the service user (-u) cannot read %.150s: %s; a reload will "
                     "fail", row->name, path, strerror(errno));
        }
    }
}
