#include "daemon/memfile.h"
#include "base/clock.h"
#include "base/log.h"
#include "daemon/memfile_room.h"
#include "daemon/memfile_tail.h"
#include "daemon/os/store_team.h"
#include "node/node_setup.h"
#include "store/store.h"
#include "store/store_flash.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define DISCARD_BUCKETS 8192u /* at once: some 10 ms */

/* As open().  In a shared folder such as /dev/shm, another user could prepare a file or a link, and
 * then read the items.  That fails with EACCES, also where the kernel would allow it. */
static int
file_open(const char *path, const char *user_name)
{
    char copy[SETTINGS_TEXT_MAX];
    struct stat folder, file;
    int flags = O_RDWR | O_CREAT | O_CLOEXEC;

    snprintf(copy, sizeof copy, "%s", path);
    if (stat(dirname(copy), &folder) < 0 || (~folder.st_mode & (S_ISVTX | S_IWOTH)) != 0) {
        return open(path, flags, 0600);
    }
    if (lstat(path, &file) < 0) {
        return open(path, flags | O_EXCL, 0600);
    }
    const struct passwd *user = geteuid() == 0 ? getpwnam(user_name) : NULL;
    if (file.st_uid == geteuid() || file.st_uid == folder.st_uid ||
        (user != NULL && file.st_uid == user->pw_uid)) {
        return open(path, flags, 0600);
    }
    errno = EACCES;
    return -1;
}

/* Checks that the file is regular and locks it exclusively. */
static err_t
file_claim(const struct memfile *m, struct err_detail *d)
{
    struct stat st;

    if (fstat(m->fd, &st) < 0 || !S_ISREG(st.st_mode)) {
        return err_set(d, ERR_INVALID, "memory file %s (-e): it is not a regular file", m->path);
    }
    if (flock(m->fd, LOCK_EX | LOCK_NB) < 0) {
        return err_set(d, ERR_DENIED, "memory file %s (-e): %s", m->path,
                       errno == EWOULDBLOCK ? "another process uses it" : strerror(errno));
    }
    return ERR_OK;
}

/*
 * Handles FILE.meta, in which memcached describes its own memory file.  A valid one is removed, as
 * memcached does: after a rollback it would describe memory that has been overwritten.
 */
static void
metadata_discard(const struct memfile *m)
{
    static const char tag[] = "Tmain\n"; /* its first line */
    char path[SETTINGS_TEXT_MAX + sizeof ".meta"], head[sizeof tag] = "";
    ssize_t len;
    int fd;

    snprintf(path, sizeof path, "%s.meta", m->path);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        if (errno != ENOENT && errno != ENAMETOOLONG) {
            log_line(LOG_LEVEL_WARNING, "memory file: cannot read %s: %s; ignored", path,
                     strerror(errno));
        }
        return;
    }
    len = read(fd, head, sizeof head - 1);
    (void)close(fd);
    if (len <= 0 || strcmp(head, tag) != 0) {
        log_line(LOG_LEVEL_WARNING, "memory file: cannot read %s: %s; ignored", path,
                 len == 0 ? "it is empty" : "it is corrupt");
        return;
    }
    log_line(LOG_LEVEL_WARNING, "memory file: %s is memcached's, whose items cannot be reused; %s",
             path, unlink(path) == 0 ? "removed" : "remove it before memcached runs again");
}

static void
absence_log(const struct memfile *m, const char *why)
{
    log_line(LOG_LEVEL_WARNING, "memory file %s: %s; the cache starts empty and is not saved, "
             "remove the file or make room before the next start", m->path, why);
}

err_t
memfile_open(struct memfile *m, const struct settings *s, bool in_cluster,
             struct process_info *facts, struct err_detail *d)
{
    err_t e;

    m->path = !settings_holds_keys(s) || settings_has_flash(s) ? "" : s->ext.memory_file;
    if (m->path[0] == '\0') {
        return ERR_OK;
    }
    m->fd = file_open(m->path, s->process.user);
    if (m->fd < 0) {
        int error = errno;

        /* Not a wrong path, but the file of another user, or a full file system. */
        if (error == ENOSPC || (error == EACCES && access(m->path, F_OK) == 0)) {
            absence_log(m, strerror(error));
            return ERR_OK;
        }
        return err_set(d, ERR_IO, "memory file %s (-e): %s%s", m->path, strerror(error),
                       error == EACCES || error == EROFS || error == ENOENT
                           ? "; use a folder that the service may write, such as /dev/shm"
                           : "");
    }
    m->is_open = true;
    e = file_claim(m, d);
    if (e) {
        return e;
    }
    metadata_discard(m);
    facts->file_reserve = memfile_room_reserve(m->fd, s);
    m->in_cluster = in_cluster;
    facts->in_file = true;
    facts->memory_file = m->fd;
    return ERR_OK;
}

/* Logs whether items were restored. */
static void
adoption_log(const struct memfile *m, const struct store_adopted *got, usec_t begin)
{
    usec_t now = clock_now();

    if (got->warm) {
        log_line(LOG_LEVEL_INFO,
                 "memory file %s: %llu items restored in %lld ms, saved %lld s ago", m->path,
                 (unsigned long long)got->items, (long long)((now - begin) / USEC_PER_MSEC),
                 (long long)((now - got->until) / USEC_PER_SEC));
    } else {
        log_line(got->is_new ? LOG_LEVEL_INFO : LOG_LEVEL_WARNING,
                 "memory file %s: the cache starts empty because %s", m->path, got->why.text);
    }
    if (got->lost > 0) {
        log_line(LOG_LEVEL_WARNING, "memory file %s: %llu damaged items dropped", m->path,
                 (unsigned long long)got->lost);
    }
}

/* Reads the file's tail. Returns NULL if it is what this node needs, else the reason for starting
 * empty. */
static const char *
tail_take(struct memfile *m, struct node *n, usec_t now, struct buf *ret_ring)
{
    enum memfile_tail tail = memfile_tail_take(m->fd, n->store, node_time(n, now), ret_ring);

    if (!m->in_cluster) {
        return tail != MEMFILE_TAIL_NONE ? "it is that of a cluster node" : NULL;
    }
    if (tail == MEMFILE_TAIL_NONE && lseek(m->fd, 0, SEEK_END) > 0) {
        return "no cluster node has saved it at a clean stop";
    }
    return tail == MEMFILE_TAIL_DAMAGED ? "it is damaged" : NULL;
}

/* Without helpers, this thread loads alone. */
static err_t
items_load(const struct memfile *m, struct node *n, struct store_adopted *ret, struct err_detail *d)
{
    uint64_t bytes = (uint64_t)lseek(m->fd, 0, SEEK_END);
    struct store_team *team = store_team_start(
        &(struct store_team_config){ .name = "mp-load",
                                     .count = bytes > 0 ? (unsigned)n->settings->net.threads : 0,
                                     .store = n->store,
                                     .metrics = &n->shared });
    struct store_helpers helpers = store_team_helpers(team);
    err_t e = store_restart(n->store, bytes, (struct store_loader){ &n->shared, &helpers }, ret, d);

    store_team_stop(team);
    return e;
}

bool
memfile_take_up(struct memfile *m, struct node *n, struct buf *ret_ring)
{
    usec_t begin = clock_now();
    struct store_adopted got;
    struct err_detail why = { "" };
    const char *unfit;

    if (!m->is_open) {
        return true;
    }
    unfit = tail_take(m, n, begin, ret_ring);
    if (unfit != NULL && ftruncate(m->fd, 0) < 0) {
        absence_log(m, strerror(errno));
        return false;
    }
    if (items_load(m, n, &got, &why)) {
        absence_log(m, why.text);
        return false;
    }
    if (unfit != NULL) {
        got.is_new = false;
        (void)err_set(&got.why, ERR_INVALID, "%s", unfit);
    }
    m->is_used = true;
    n->facts.is_warm = got.warm && got.items > 0;
    ret_ring->len = got.warm ? ret_ring->len : 0;
    m->last_run = (struct last_run){ .until = got.until,
                                     .ring = slice_of(ret_ring->ptr, ret_ring->len),
                                     .is_damaged = got.lost > 0 };
    adoption_log(m, &got, begin);
    return true;
}

void
memfile_abandon(struct memfile *m, struct process_info *facts)
{
    if (ftruncate(m->fd, 0) < 0 && unlink(m->path) < 0) { /* its items will be outdated */
        log_line(LOG_LEVEL_ERROR,
                 "memory file: cannot empty or remove %s: %s; remove it before the next start",
                 m->path, strerror(errno));
    }
    memfile_close(m);
    facts->in_file = false;
}

static void
record_discard(void *arg, const struct store_record *r)
{
    if (r->place != 0) {
        store_leave_over(arg, r->key);
    } else {
        (void)store_drop_foreign(arg, r->key, store_hash(r->key), UINT64_MAX);
    }
}

bool
memfile_discard(struct memfile *m, struct node *n)
{
    struct store_ctx *ctx = store_ctx_new(n->store, &n->shared);
    bool is_done;

    if (ctx == NULL) {
        return false;
    }
    store_turn(ctx, node_time(n, clock_now()));
    is_done = store_scan_kinds(ctx, &m->cursor, DISCARD_BUCKETS, STORE_ANY | STORE_NO_VALUES,
                               record_discard, ctx);
    store_ctx_free(ctx);
    return is_done;
}

void
memfile_save(struct memfile *m, struct node *n, struct slice ring)
{
    struct err_detail d = { "" };
    err_t e;

    if (!m->is_used || (m->in_cluster && ring.len == 0)) {
        return;
    }
    m->is_used = false;
    node_retire(n);
    e = store_save(n->store, &d);
    if (!e && m->in_cluster && !memfile_tail_append(m->fd, n->store, ring)) {
        e = err_set(&d, ERR_IO, "%s", strerror(errno));
    }
    if (e) {
        log_line(LOG_LEVEL_ERROR, "memory file %s: %s; the cache will be empty after a restart",
                 m->path, d.text);
    }
}

void
memfile_close(struct memfile *m)
{
    if (!m->is_open) {
        return;
    }
    (void)close(m->fd);
    m->is_open = false;
}
