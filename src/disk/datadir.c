#include "disk/datadir.h"
#include "disk/block_reader.h"
#include "disk/file_list.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OWNER_MAX      256 /* bytes of the owner's line */
#define OWNER_NAME     150 /* ... of the name in it */
#define OWNER_FORMAT   1
#define RING_FILE_STEP 4096u
#define RING_FILE_MAX  (16u << 20) /* bytes: enough for thousands of nodes */

/* -- names ------------------------------------------------------------------------------------- */

void
datadir_name(enum file_kind kind, uint64_t number, bool temporary, char out[DATADIR_NAME_MAX])
{
    assert(number > 0);
    snprintf(out, DATADIR_NAME_MAX, "%s.%012" PRIu64 "%s", kind == FILE_LOG ? "log" : "snapshot",
             number, temporary ? ".new" : "");
}

static uint64_t
name_number(enum file_kind kind, const char *name, bool temporary)
{
    const char *dot = strchr(name, '.');
    char same[DATADIR_NAME_MAX];

    if (dot == NULL || !isdigit((unsigned char)dot[1])) {
        return 0;
    }
    uint64_t number = strtoull(dot + 1, NULL, 10);
    if (number == 0 || number == UINT64_MAX) {
        return 0;
    }
    datadir_name(kind, number, temporary, same);
    return strcmp(same, name) == 0 ? number : 0;
}

uint64_t
datadir_number(enum file_kind kind, const char *name)
{
    return name_number(kind, name, false);
}

static bool
name_is_temporary(const char *name)
{
    return name_number(FILE_SNAPSHOT, name, true) > 0 || strcmp(name, "owner.new") == 0 ||
           strcmp(name, "facts.new") == 0;
}

/* -- listing ----------------------------------------------------------------------------------- */

struct census {
    uint64_t log, snapshot; /* the highest numbers */
    uint64_t below;         /* input: a segment number */
    uint64_t before;        /* the highest segment number under `below` */
    uint64_t bytes, aside;
    bool has_owner, has_ring;
    bool current, behind; /* these files exist */
    char foreign[DATADIR_NAME_MAX]; /* name of a foreign file, or "" */
};

static void
census_count(void *arg, const char *name, uint64_t bytes)
{
    uint64_t log = datadir_number(FILE_LOG, name), snapshot = datadir_number(FILE_SNAPSHOT, name);
    struct census *c = arg;

    if (strchr(name, '/') != NULL) {
        c->aside += bytes;
        return;
    }
    c->log = log > c->log ? log : c->log;
    c->before = log < c->below && log > c->before ? log : c->before;
    c->snapshot = snapshot > c->snapshot ? snapshot : c->snapshot;
    c->bytes += log > 0 || snapshot > 0 || name_is_temporary(name) ? bytes : 0;
    if (strcmp(name, "owner") == 0) {
        c->has_owner = true;
    } else if (strcmp(name, "current") == 0) {
        c->current = true;
    } else if (strcmp(name, "behind") == 0) {
        c->behind = true;
    } else if (strncmp(name, DATADIR_RING, strlen(DATADIR_RING)) == 0) {
        c->has_ring = true;
    } else if (log == 0 && snapshot == 0 && !name_is_temporary(name) &&
               strncmp(name, DATADIR_VOTES, strlen(DATADIR_VOTES)) != 0 && name[0] != '.') {
        snprintf(c->foreign, sizeof c->foreign, "%s", name);
    }
}

static err_t
census_take(struct vfs *v, uint64_t below, struct census *ret, struct err_detail *d)
{
    *ret = (struct census){ .below = below };
    int error = v->ops->list(v, census_count, ret);
    return error != 0 ? err_set(d, ERR_IO, "cannot list the data directory %.150s: %s", v->path,
                                strerror(error))
                      : ERR_OK;
}

/* -- owner ------------------------------------------------------------------------------------- */

struct owner {
    uint64_t node;
    char name[OWNER_MAX];
};

static err_t
owner_read(struct vfs *v, struct owner *ret, struct err_detail *d)
{
    struct vfs_file *f = NULL;
    char line[OWNER_MAX + 1];
    unsigned format;
    size_t len = 0;
    int error = v->ops->open(v, "owner", VFS_READ, &f);

    error = error != 0 ? error : v->ops->read(f, line, OWNER_MAX, 0, &len);
    v->ops->close(f);
    if (error != 0) {
        return err_set(d, ERR_IO, "cannot read %.150s/owner: %s", v->path, strerror(error));
    }
    line[len] = '\0';
    *ret = (struct owner){ 0 };
    if (sscanf(line, "magpie-data %u", &format) == 1 && format > OWNER_FORMAT) {
        return err_set(d, ERR_FORMAT, "the data directory %.100s is of format %u, which a later "
                       "version wrote; this one reads formats up to %d", v->path, format,
                       OWNER_FORMAT);
    }
    if (sscanf(line, "magpie-data 1 node=%16" SCNx64 " name=%255[^\r\n]", &ret->node,
               ret->name) < 1) {
        return err_set(d, ERR_CORRUPT,
                       "%.130s/owner is malformed; remove it if the data belongs to this node",
                       v->path);
    }
    return ERR_OK;
}

/* Replaces a small file atomically. */
static err_t
file_replace(struct vfs *v, const char *name, struct slice bytes, struct err_detail *d)
{
    struct iovec iov = { (char *)(uintptr_t)bytes.ptr, bytes.len };
    struct vfs_file *f = NULL;
    char temporary[DATADIR_NAME_MAX];
    uint64_t written;

    snprintf(temporary, sizeof temporary, "%s.new", name);
    int error = v->ops->remove(v, temporary);
    error = error == ENOENT ? 0 : error;
    error = error != 0 ? error : v->ops->open(v, temporary, VFS_CREATE, &f);
    error = error != 0 ? error : vfs_write_all(v, f, &iov, 1, 0, &written);
    error = error != 0 ? error : v->ops->sync(f);
    v->ops->close(f);
    error = error != 0 ? error : v->ops->rename(v, temporary, name);
    error = error != 0 ? error : v->ops->sync_names(v);
    return error != 0 ? err_set(d, ERR_IO, "cannot write %.150s/%s: %s", v->path, name,
                                strerror(error))
                      : ERR_OK;
}

static err_t
owner_write(struct vfs *v, uint64_t node, const char *name, struct err_detail *d)
{
    char line[OWNER_MAX];

    /* A long name is truncated; the newline stays. */
    int len = snprintf(line, sizeof line, "magpie-data %d node=%016" PRIx64 " name=%.*s\n",
                       OWNER_FORMAT, node, OWNER_NAME, name);

    return file_replace(v, "owner", slice_of(line, (size_t)len), d);
}

/* A node without an id (standalone) or a name leaves that field unchanged. */
static err_t
owner_check(struct vfs *v, bool is_there, uint64_t node, const char *name, struct err_detail *d)
{
    struct owner owner = { 0 };
    err_t e = is_there ? owner_read(v, &owner, d) : ERR_OK;
    bool has_same_name = strncmp(owner.name, name, OWNER_NAME) == 0;

    if (e != ERR_OK) {
        return e;
    }
    if (owner.node != 0 && node != 0 && owner.node != node) {
        return err_set(d, ERR_DENIED, "the data directory %.100s belongs to node %016" PRIx64 " "
                       "(%.50s), not to this node, %016" PRIx64 "; give each its own", v->path,
                       owner.node, owner.name, node);
    }
    if (owner.name[0] != '\0' && name[0] != '\0' && !has_same_name) {
        return err_set(d, ERR_DENIED, "the data directory %.70s belongs to node \"%.50s\", not "
                       "to this node, \"%.50s\"; give each its own", v->path, owner.name, name);
    }
    if (is_there && (owner.node == node || node == 0) && (has_same_name || name[0] == '\0')) {
        return ERR_OK;
    }
    return owner_write(v, node != 0 ? node : owner.node, name[0] != '\0' ? name : owner.name, d);
}

uint64_t
datadir_owner(struct vfs *v, bool *ret_is_named)
{
    struct owner owner;
    bool is_read = owner_read(v, &owner, NULL) == ERR_OK;

    *ret_is_named = is_read && owner.name[0] != '\0';
    return is_read ? owner.node : 0;
}

err_t
datadir_renew_owner(struct vfs *v, uint64_t node, const char *name, struct err_detail *d)
{
    struct census c;
    err_t e = census_take(v, 0, &c, d);

    if (e == ERR_OK && !c.current && !c.behind) {
        e = err_set(d, ERR_DENIED, "%.120s is not a data directory", v->path);
    }
    return e != ERR_OK ? e : owner_write(v, node, name, d);
}

/* -- the directory ----------------------------------------------------------------------------- */

static err_t
directory_lock(struct vfs *v, struct err_detail *d)
{
    int error = v->ops->lock(v);

    switch (error) {
    case 0:
        return ERR_OK;
    case EWOULDBLOCK:
        return err_set(d, ERR_INUSE, "another process uses the data directory %.100s; find it "
                       "with \"fuser %.100s\"", v->path, v->path);
    case EACCES:
    case EPERM:
        return err_set(d, ERR_IO, "cannot write to the data directory %.100s: %s; it must belong "
                       "to the user that this process runs as", v->path, strerror(error));
    default:
        return err_set(d, ERR_IO, "cannot write to the data directory %.150s: %s", v->path,
                       strerror(error));
    }
}

/* -- the "behind" mark ------------------------------------------------------------------------- */

/* Creates the file that datadir_set_behind() renames. */
static err_t
mark_make(struct vfs *v, const struct census *c, struct err_detail *d)
{
    struct vfs_file *f = NULL;
    int error = c->current || c->behind ? 0 : v->ops->open(v, "current", VFS_CREATE, &f);

    v->ops->close(f);
    return error != 0 ? err_set(d, ERR_IO, "cannot write %.150s/current: %s", v->path,
                                strerror(error))
                      : ERR_OK;
}

err_t
datadir_set_behind(struct datadir *dir, bool behind, struct err_detail *d)
{
    const char *from = behind ? "current" : "behind", *to = behind ? "behind" : "current";
    struct vfs *v = dir->vfs;
    struct vfs_file *f = NULL;
    int error = v->ops->rename(v, from, to);

    if (error == ENOENT) { /* already renamed, but possibly not synced */
        error = v->ops->open(v, to, VFS_READ, &f);
        error = error == ENOENT ? v->ops->open(v, to, VFS_CREATE, &f) : error; /* it was removed */
        v->ops->close(f);
    }
    error = error != 0 ? error : v->ops->sync_names(v);
    return error != 0 ? err_set(d, ERR_IO, "cannot rename %.100s/%s: %s", v->path, from,
                                strerror(error))
                      : ERR_OK;
}

/* -- formats ----------------------------------------------------------------------------------- */

/* Returns the file's format; 0 if it is unreadable or damaged, which recovery reports. */
static uint32_t
format_of(struct vfs *v, const char *name)
{
    struct vfs_file *f = NULL;
    char head[FILE_HEAD];
    size_t len = 0;
    int error = v->ops->open(v, name, VFS_READ, &f);

    error = error != 0 ? error : v->ops->read(f, head, sizeof head, 0, &len);
    v->ops->close(f);
    return error == 0 ? file_format(slice_of(head, len)) : 0;
}

static err_t
formats_check(struct vfs *v, bool *ret_compressed, struct err_detail *d)
{
    struct file_list files = { 0 };
    struct owner owner;
    char name[DATADIR_NAME_MAX], path[128 + DATADIR_NAME_MAX];
    err_t e = owner_read(v, &owner, d) == ERR_FORMAT ? ERR_FORMAT : file_list_read(v, &files, d);

    for (size_t i = 0; i < files.count && e == ERR_OK; i++) {
        datadir_name(files.list[i].head.kind, files.list[i].head.number, false, name);
        uint32_t format = format_of(v, name);
        snprintf(path, sizeof path, "%.120s/%s", v->path, name);
        e = block_reader_check_format(format, path, d);
        *ret_compressed = *ret_compressed || format > FILE_FORMAT_PLAIN;
    }
    file_list_free(&files);
    return e;
}

err_t
datadir_check_formats(struct vfs *v, struct err_detail *d)
{
    bool is_compressed = false;

    return formats_check(v, &is_compressed, d);
}

/* -- opening and cleaning ---------------------------------------------------------------------- */

err_t
datadir_open(struct vfs *v, uint64_t node, const char *name, struct datadir *ret,
             struct err_detail *d)
{
    struct census c;
    bool is_compressed = false;
    err_t e = census_take(v, 0, &c, d);

    *ret = (struct datadir){ .vfs = v, .node = node };
    if (e == ERR_OK && !c.has_owner && c.foreign[0] != '\0') {
        return err_set(d, ERR_DENIED, "%.120s is not a data directory and contains other files "
                       "(%.40s); use an empty or new directory", v->path, c.foreign);
    }
    e = e != ERR_OK ? e : directory_lock(v, d);
    /* List again: another process may have held the lock until now. */
    e = e != ERR_OK ? e : census_take(v, 0, &c, d);
    e = e != ERR_OK ? e : owner_check(v, c.has_owner, node, name, d);
    e = e != ERR_OK ? e : formats_check(v, &is_compressed, d);
    e = e != ERR_OK ? e : mark_make(v, &c, d);
    if (e == ERR_OK) {
        ret->next = c.log < c.snapshot ? c.snapshot : c.log + 1;
        ret->snapshot = c.snapshot;
        ret->behind = c.behind;
        ret->compresses = is_compressed;
        /* Leftover files are harmless. */
        (void)datadir_clean(ret, 0, NULL);
    }
    return e == ERR_OK && c.has_ring && node == 0
               ? datadir_write_state(ret, DATADIR_RING, (struct slice){ 0 }, d)
               : e;
}

struct cleanup {
    struct vfs *vfs;
    uint64_t snapshot, log; /* files with lower numbers are removed */
    int  error;
    char name[DATADIR_NAME_MAX]; /* of the first that could not be removed */
};

static void
cleanup_sweep(void *arg, const char *name, uint64_t bytes)
{
    uint64_t log = datadir_number(FILE_LOG, name), snapshot = datadir_number(FILE_SNAPSHOT, name);
    struct cleanup *b = arg;

    (void)bytes;
    if ((log > 0 && log < b->log) || (snapshot > 0 && snapshot < b->snapshot) ||
        name_is_temporary(name)) {
        int error = b->vfs->ops->remove(b->vfs, name);

        if (error != 0 && error != ENOENT && b->error == 0) { /* races with datadir_make_room() */
            b->error = error;
            snprintf(b->name, sizeof b->name, "%s", name);
        }
    }
}

err_t
datadir_clean(struct datadir *dir, uint64_t snapshot, struct err_detail *d)
{
    struct cleanup b = { .vfs = dir->vfs, .snapshot = snapshot };
    struct census c;
    err_t e = census_take(dir->vfs, snapshot, &c, d);

    if (e != ERR_OK) {
        return e;
    }
    if (snapshot > 0) {
        dir->snapshot = snapshot;
        atomic_store_explicit(&dir->is_full, false, memory_order_relaxed);
    }
    b.log = c.before; /* kept for its deletions */
    int error = dir->vfs->ops->list(dir->vfs, cleanup_sweep, &b);
    if (b.error != 0 || error != 0) {
        return err_set(d, ERR_IO, "cannot remove old files from %.130s: %s%s%s", dir->vfs->path,
                       b.name, b.error != 0 ? ": " : "", strerror(b.error != 0 ? b.error : error));
    }
    return ERR_OK;
}

static void
cleanup_make_room(void *arg, const char *name, uint64_t bytes)
{
    uint64_t log = datadir_number(FILE_LOG, name);
    struct cleanup *b = arg;

    (void)bytes;
    if ((log > 0 && log < b->log) || datadir_number(FILE_SNAPSHOT, name) > 0) {
        (void)b->vfs->ops->remove(b->vfs, name); /* retried after the next snapshot */
    }
}

void
datadir_make_room(struct datadir *dir, uint64_t segment)
{
    struct cleanup b = { .vfs = dir->vfs, .log = segment };

    if (atomic_load_explicit(&dir->is_full, memory_order_relaxed)) {
        (void)dir->vfs->ops->list(dir->vfs, cleanup_make_room, &b);
    }
}

void
datadir_note_error(struct datadir *dir, int error)
{
    if (error == ENOSPC || error == EDQUOT) {
        atomic_store_explicit(&dir->is_full, true, memory_order_relaxed);
    }
}

struct settling {
    struct vfs *vfs;
    int error; /* the first */
};

static void
segment_settle(void *arg, const char *name, uint64_t bytes)
{
    struct settling *s = arg;
    struct vfs_file *f = NULL;

    (void)bytes;
    if (s->error == 0 && datadir_number(FILE_LOG, name) > 0) {
        s->error = s->vfs->ops->open(s->vfs, name, VFS_READ, &f);
        s->error = s->error != 0 ? s->error : s->vfs->ops->sync(f);
        s->vfs->ops->close(f);
    }
}

err_t
datadir_sync(struct datadir *dir, struct err_detail *d)
{
    struct settling s = { .vfs = dir->vfs };
    int error = s.vfs->ops->list(s.vfs, segment_settle, &s);

    error = error != 0 ? error : s.error;
    error = error != 0 ? error : s.vfs->ops->sync_names(s.vfs);
    return error != 0 ? err_set(d, ERR_IO, "cannot sync the data directory %.130s: %s",
                                s.vfs->path, strerror(error))
                      : ERR_OK;
}

/* -- cluster state ----------------------------------------------------------------------------- */

err_t
datadir_write_state(struct datadir *dir, const char *name, struct slice bytes, struct err_detail *d)
{
    struct vfs *v = dir->vfs;

    if (bytes.len > 0) {
        return file_replace(v, name, bytes, d);
    }
    int error = v->ops->remove(v, name);
    error = error != 0 && error != ENOENT ? error : v->ops->sync_names(v);
    return error != 0 ? err_set(d, ERR_IO, "cannot remove %.150s/%s: %s", v->path, name,
                                strerror(error))
                      : ERR_OK;
}

err_t
datadir_read_state(struct datadir *dir, const char *name, struct buf *out, struct err_detail *d)
{
    struct vfs *v = dir->vfs;
    struct vfs_file *f = NULL;
    size_t got = 0;
    int error = v->ops->open(v, name, VFS_READ, &f);

    if (error == ENOENT) {
        return ERR_OK;
    }
    do {
        if (error == 0 && !buf_reserve(out, RING_FILE_STEP)) {
            error = ENOMEM;
        }
        error = error != 0 ? error
                           : v->ops->read(f, out->ptr + out->len, RING_FILE_STEP, out->len, &got);
        out->len += error == 0 ? got : 0;
    } while (error == 0 && got == RING_FILE_STEP && out->len < RING_FILE_MAX);
    v->ops->close(f);
    return error != 0 ? err_set(d, ERR_IO, "cannot read %.150s/%s: %s", v->path, name,
                                strerror(error))
                      : ERR_OK;
}

/* -- quarantine -------------------------------------------------------------------------------- */

err_t
datadir_set_aside(struct datadir *dir, enum quarantine_why why, int64_t now,
                  char folder[QUARANTINE_NAME_MAX], bool *ret_removed, struct err_detail *d)
{
    struct owner owner;
    struct census c;
    bool with_owner = owner_read(dir->vfs, &owner, d) == ERR_FORMAT;
    err_t e = census_take(dir->vfs, 0, &c, d);

    /* A partial set of files would yield stale values. */
    e = e != ERR_OK ? e : mark_make(dir->vfs, &c, d);
    e = e != ERR_OK || c.behind ? e : datadir_set_behind(dir, true, d);
    e = e != ERR_OK ? e : quarantine_take(dir->vfs, why, with_owner, now, folder, ret_removed, d);
    if (e != ERR_OK) {
        return e;
    }
    e = datadir_set_behind(dir, false, d);
    dir->next = 1; /* otherwise earlier segments would seem missing */
    dir->end = 0;
    dir->snapshot = 0;
    dir->compresses = false;
    dir->behind = e != ERR_OK;
    return e;
}

int64_t
datadir_bytes(struct datadir *dir, int64_t *ret_aside)
{
    struct census c;
    err_t e = census_take(dir->vfs, 0, &c, NULL);

    *ret_aside = e == ERR_OK ? (int64_t)c.aside : -1;
    return e == ERR_OK ? (int64_t)c.bytes : -1;
}
