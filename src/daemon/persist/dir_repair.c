#include "daemon/persist/dir_repair.h"
#include "base/buf.h"
#include "base/hash.h"
#include "base/log.h"

/* A copy in the directory's place lacks the later changes, so the next start must set it aside.
 * One that another node uses is left alone. */
static void
copy_mark(const char *path)
{
    struct vfs *v;

    if (vfs_open(path, false, &v, NULL)) {
        return;
    }
    if (vfs_identify(v, "current").inode != 0 && v->ops->lock(v) == 0 &&
        v->ops->rename(v, "current", "behind") == 0) {
        (void)v->ops->sync_names(v);
    }
    vfs_close(v);
}

void
dir_repair_lost(void *arg, bool is_new)
{
    const struct dir_repair *r = arg;

    if (is_new) {
        log_line(LOG_LEVEL_ERROR,
                 "disk: %.200s was removed, moved or replaced; a restart from there starts with an "
                 "empty cache",
                 r->place.path);
    }
    copy_mark(r->place.path);
}

/* Returns false if the file cannot be read.  A missing one counts as empty. */
static bool
owner_hash(struct datadir *dir, uint64_t *ret)
{
    struct buf b = { 0 };
    bool is_read = !datadir_read_state(dir, "owner", &b, NULL);

    *ret = is_read && b.len > 0 ? hash_bytes(b.ptr, b.len) : 0;
    buf_free(&b);
    return is_read;
}

void
dir_repair_begin(struct dir_repair *r)
{
    (void)owner_hash(r->dir, &r->owner_hash);
}

void
dir_repair_check(void *arg)
{
    struct dir_repair *r = arg;
    struct vfs *v = r->dir->vfs;
    struct vfs_file *marker = NULL;
    uint64_t found;

    if (!owner_hash(r->dir, &found) || (found != 0 && found == r->owner_hash) ||
        datadir_renew_owner(v, r->dir->node, r->name, NULL)) {
        return;
    }
    dir_repair_begin(r);
    (void)v->ops->open(v, ".running", VFS_CREATE, &marker); /* daemon/os/run_marker.h */
    v->ops->close(marker);
}
