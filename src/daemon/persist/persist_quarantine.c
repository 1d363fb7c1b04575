#include "daemon/persist/persist_quarantine.h"
#include "base/log.h"
#include "settings/settings.h"

#include <sys/statvfs.h>

#define MB(bytes) ((double)(bytes) / (1 << 20))

/* -- startup ----------------------------------------------------------------------------------- */

static err_t
dir_start_over(struct datadir *dir, enum quarantine_why why, struct err_detail *d)
{
    char folder[QUARANTINE_NAME_MAX];
    bool removed;
    err_t e = datadir_set_aside(dir, why, clock_wall() / USEC_PER_SEC, folder, &removed, d);

    if (!e && removed) {
        log_line(LOG_LEVEL_WARNING,
                 "disk: no space left; removed the oldest write-ahead log segment to create %s/%s",
                 dir->vfs->path, folder);
    }
    return e;
}

/* Lists the quarantine folders at every start: the original log line may have been rotated away. */
static void
asides_tell(struct vfs *v)
{
    struct quarantine_folders there = { 0 };
    struct err_detail d = { "" };

    if (quarantine_list(v, &there, &d)) {
        log_line(LOG_LEVEL_WARNING, "disk: %s", d.text);
    }
    for (size_t i = 0; i < there.count; i++) {
        const struct quarantine *a = &there.list[i];

        log_line(LOG_LEVEL_NOTICE,
                 "disk: %.1f MB set aside in %s/%s, because %s; \"magpiectl restore %s/%s\" "
                 "restores them, \"rm -r\" removes them",
                 MB(a->bytes), v->path, a->name, quarantine_text(a->why), v->path, a->name);
    }
    quarantine_free(&there);
}

/* Passes an open directory on to a new id. The owner changes last, so a crash repeats all steps. */
static err_t
dir_take_over(struct datadir *dir, uint64_t node, struct err_detail *d)
{
    struct vfs *v = dir->vfs;

    log_line(LOG_LEVEL_WARNING, "disk: %s has the ID of a node that may run elsewhere; any files "
             "are set aside and the node joins as a new one", v->path);
    err_t e = dir_start_over(dir, QUARANTINE_OTHER, d);

    e = e ? e : datadir_renew_owner(v, node, "", d);
    return e ? e : datadir_open(v, node, "", dir, d);
}

err_t
persist_quarantine_open(struct vfs *v, const struct settings *s,
                        struct persist_quarantine_owner owner, struct datadir *ret,
                        struct err_detail *d)
{
    uint64_t node = owner.former != 0 ? owner.former : owner.node;
    const char *name = owner.name;
    err_t e = datadir_open(v, node, name, ret, d);

    if (e == ERR_CORRUPT && s->disk.recovery != SETTINGS_RECOVERY_STRICT &&
        !datadir_renew_owner(v, node, name, NULL)) {
        log_line(LOG_LEVEL_WARNING, "disk: %s/owner is malformed; written again", v->path);
        e = datadir_open(v, node, name, ret, d);
    }
    if (e == ERR_FORMAT && s->disk.recovery != SETTINGS_RECOVERY_STRICT) {
        log_line(LOG_LEVEL_WARNING, "disk: %s; the files are set aside and the node starts empty",
                 d->text);
        e = dir_start_over(ret, QUARANTINE_LATER, d);
        e = e ? e : datadir_open(v, node, name, ret, d);
    }
    if (!e && ret->behind) {
        log_line(LOG_LEVEL_WARNING, "disk: the last run ended during a disk failure, the files "
                 "in %s may be stale; they are set aside and the node starts empty", v->path);
        e = dir_start_over(ret, QUARANTINE_BEHIND, d);
    }
    if (!e && owner.former != 0) {
        e = dir_take_over(ret, owner.node, d);
    }
    if (!e) {
        asides_tell(v);
    }
    return e;
}

/* -- disk space -------------------------------------------------------------------------------- */

/* Quotas show only when a write fails. */
static bool
room_is_short(const struct datadir *dir)
{
    struct statvfs st;

    return atomic_load_explicit(&dir->is_full, memory_order_relaxed) ||
           (statvfs(dir->vfs->path, &st) == 0 &&
            st.f_bavail < st.f_blocks / 100 * PERSIST_QUARANTINE_FREE);
}

static void
oldest_remove(struct datadir *dir, const struct quarantine *a)
{
    struct err_detail d = { "" };

    log_line(LOG_LEVEL_WARNING, "disk: still low on space; removing %s/%s, %.1f MB",
             dir->vfs->path, a->name, MB(a->bytes));
    if (quarantine_remove(dir->vfs, a->name, &d)) {
        log_line(LOG_LEVEL_WARNING, "disk: %s", d.text);
    }
    atomic_store_explicit(&dir->is_full, false, memory_order_relaxed); /* until a write fails */
}

void
persist_quarantine_step(struct datadir *dir, usec_t *warned, usec_t now)
{
    struct quarantine_folders there = { 0 };

    if (!room_is_short(dir)) {
        *warned = 0;
        return;
    }
    if ((*warned != 0 && now - *warned < PERSIST_QUARANTINE_NOTICE) ||
        quarantine_list(dir->vfs, &there, NULL) || there.count == 0) {
        quarantine_free(&there);
        return;
    }
    if (*warned != 0) {
        oldest_remove(dir, &there.list[0]);
        *warned = 0; /* the next one has its own notice */
    } else {
        log_line(LOG_LEVEL_WARNING,
                 "disk: less than %d %% free, or a write found no space; in %d min the oldest "
                 "set-aside files are removed, %.1f MB in %s/%s; \"magpiectl restore\" restores "
                 "them",
                 PERSIST_QUARANTINE_FREE, (int)(PERSIST_QUARANTINE_NOTICE / USEC_PER_SEC / 60),
                 MB(there.list[0].bytes), dir->vfs->path, there.list[0].name);
        *warned = now;
    }
    quarantine_free(&there);
}
