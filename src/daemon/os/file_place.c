#include "daemon/os/file_place.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

void
file_place_complete(const char *path, char out[PATH_MAX])
{
    char here[PATH_MAX];

    if (path[0] == '/' || getcwd(here, sizeof here) == NULL ||
        snprintf(out, PATH_MAX, "%s/%s", here, path) >= PATH_MAX) {
        (void)snprintf(out, PATH_MAX, "%s", path);
    }
}

void
file_place_init(struct file_place *p, const char *path)
{
    struct stat st;

    file_place_complete(path, p->path);
    bool is_known = p->path[0] == '/' && stat(p->path, &st) == 0;

    p->device = is_known ? st.st_dev : 0;
    p->inode = is_known ? st.st_ino : 0;
}

bool
file_place_is_lost(const struct file_place *p)
{
    struct stat st;

    if (p->inode == 0) {
        return false;
    }
    return stat(p->path, &st) == 0 ? st.st_dev != p->device || st.st_ino != p->inode
                                   : errno == ENOENT || errno == ENOTDIR;
}
