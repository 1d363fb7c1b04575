#include "disk.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAME_MAX_BYTES 256

/* What a file holds.  It lives until disk_fini(), since a crash may bring back its name. */
struct disk_body {
    struct disk_body *next;
    uint64_t size, kept_size;  /* as calls see it, and as it is on the disk */
    uint64_t room;             /* of both buffers, in whole sectors; zeros behind the sizes */
    char *bytes, *kept;
    bool *dirty;               /* a sector: bytes and kept may differ */
    uint64_t dirty_from, dirty_to; /* only sectors of these are */
    bool has_lost;             /* a sync has failed */
};

struct disk_name {
    struct disk_name *next;
    struct disk_body *body;
    char name[NAME_MAX_BYTES];
};

struct disk_change {
    struct disk_change *next;
    struct disk_body *body;    /* of a new file, else NULL */
    char from[NAME_MAX_BYTES]; /* "": a new file */
    char to[NAME_MAX_BYTES];   /* "": it was removed */
};

struct vfs_file {
    struct disk *disk;
    struct disk_body *body;
    unsigned age;
    bool writes;
    char name[NAME_MAX_BYTES];
};

static void *
disk_alloc(size_t bytes)
{
    void *p = calloc(1, bytes);

    if (p == NULL) {
        fprintf(stderr, "disk: no memory\n");
        abort();
    }
    return p;
}

/* -- names ------------------------------------------------------------------------------------- */

/* Where the name hangs, or would: at the end. */
static struct disk_name **
name_find(struct disk_name **list, const char *name)
{
    while (*list != NULL && strcmp((*list)->name, name) != 0) {
        list = &(*list)->next;
    }
    return list;
}

static void
name_remove(struct disk_name **list, const char *name)
{
    struct disk_name **at = name_find(list, name);
    struct disk_name *old = *at;

    if (old != NULL) {
        *at = old->next;
        free(old);
    }
}

static void
name_put(struct disk_name **list, const char *name, struct disk_body *body)
{
    struct disk_name **at = name_find(list, name);

    if (*at == NULL) {
        *at = disk_alloc(sizeof **at);
        snprintf((*at)->name, sizeof (*at)->name, "%s", name);
    }
    (*at)->body = body;
}

/* The first file in a folder of that name; NULL: there is none. */
static struct disk_name *
folder_find(struct disk_name *list, const char *folder)
{
    size_t len = strlen(folder);

    while (list != NULL && (strncmp(list->name, folder, len) != 0 || list->name[len] != '/')) {
        list = list->next;
    }
    return list;
}

static void
folder_rename(struct disk_name *list, const char *from, const char *to)
{
    for (struct disk_name *n; (n = folder_find(list, from)) != NULL;) {
        char name[2 * NAME_MAX_BYTES];

        snprintf(name, sizeof name, "%s%s", to, n->name + strlen(from));
        snprintf(n->name, sizeof n->name, "%.*s", NAME_MAX_BYTES - 1, name);
    }
}

static void
change_apply(struct disk_name **list, const struct disk_change *c)
{
    struct disk_body *body = c->body;

    if (c->from[0] != '\0') {
        struct disk_name *from = *name_find(list, c->from);
        if (from == NULL) { /* a folder, or what made it was lost */
            folder_rename(*list, c->from, c->to);
            return;
        }
        body = from->body;
        name_remove(list, c->from);
    }
    if (c->to[0] != '\0') {
        name_put(list, c->to, body);
    }
}

static void
change_note(struct disk *d, const char *from, const char *to, struct disk_body *body)
{
    struct disk_change **at = &d->changes;

    while (*at != NULL) {
        at = &(*at)->next;
    }
    *at = disk_alloc(sizeof **at);
    (*at)->body = body;
    snprintf((*at)->from, sizeof (*at)->from, "%s", from);
    snprintf((*at)->to, sizeof (*at)->to, "%s", to);
    change_apply(&d->names, *at);
}

/* The changes reach the disk: all of them, or some. */
static void
names_settle(struct disk *d, bool all)
{
    while (d->changes != NULL) {
        struct disk_change *c = d->changes;

        if (all || rng_below(&d->rng, 2) == 0) {
            change_apply(&d->kept, c);
        }
        d->changes = c->next;
        free(c);
    }
}

/* -- bodies ------------------------------------------------------------------------------------ */

static struct disk_body *
body_new(struct disk *d)
{
    struct disk_body *b = disk_alloc(sizeof *b);

    b->next = d->bodies;
    d->bodies = b;
    return b;
}

static void
body_reserve(struct disk_body *b, uint64_t bytes)
{
    struct disk_body old = *b;

    if (bytes <= b->room) {
        return;
    }
    b->room = (bytes > 2 * b->room ? bytes : 2 * b->room) / DISK_SECTOR * DISK_SECTOR + DISK_SECTOR;
    b->bytes = disk_alloc(b->room);
    b->kept = disk_alloc(b->room);
    b->dirty = disk_alloc(b->room / DISK_SECTOR);
    if (old.room > 0) {
        memcpy(b->bytes, old.bytes, old.room);
        memcpy(b->kept, old.kept, old.room);
        memcpy(b->dirty, old.dirty, old.room / DISK_SECTOR);
    }
    free(old.bytes);
    free(old.kept);
    free(old.dirty);
}

static void
body_write(struct disk_body *b, uint64_t offset, const void *bytes, size_t n)
{
    if (n == 0) {
        return;
    }
    body_reserve(b, offset + n);
    memcpy(b->bytes + offset, bytes, n);
    uint64_t from = offset / DISK_SECTOR, to = (offset + n - 1) / DISK_SECTOR + 1;
    memset(b->dirty + from, true, to - from);
    b->dirty_from = b->dirty_from < b->dirty_to && b->dirty_from < from ? b->dirty_from : from;
    b->dirty_to = b->dirty_to > to ? b->dirty_to : to;
    b->size = offset + n > b->size ? offset + n : b->size;
}

static bool
body_has_name(const struct disk_name *list, const struct disk_body *b)
{
    while (list != NULL && list->body != b) {
        list = list->next;
    }
    return list != NULL;
}

/*
 * What a lost sector of a file's growth holds: zeros, or what a removed file had there.  The latter
 * is more than file systems do by default, so it stops short of a whole old file, with its head.
 */
static void
sector_lose(struct disk *d, struct disk_body *b, uint64_t at)
{
    if (at == 0 || at < b->kept_size || d->wipes || rng_below(&d->rng, 2) == 0) {
        return;
    }
    for (const struct disk_body *old = d->bodies; old != NULL; old = old->next) {
        if (old != b && at + DISK_SECTOR <= old->kept_size && !body_has_name(d->names, old) &&
            !body_has_name(d->kept, old)) {
            memcpy(b->kept + at, old->kept + at, DISK_SECTOR);
            return;
        }
    }
}

/* What was written reaches the disk: all of it, or some. */
static void
body_settle(struct disk *d, struct disk_body *b, bool all)
{
    uint64_t growth = b->size > b->kept_size ? b->size - b->kept_size : 0;

    if (!all && growth > 0 && rng_below(&d->rng, 2) == 0) {
        growth = rng_below(&d->rng, 4) == 0 ? 0 : rng_below(&d->rng, growth);
    }
    for (uint64_t i = b->dirty_from; i < b->dirty_to; i++) {
        uint64_t at = i * DISK_SECTOR;

        if (!b->dirty[i]) {
            continue;
        }
        b->dirty[i] = false;
        if (all || rng_below(&d->rng, 2) == 0) {
            memcpy(b->kept + at, b->bytes + at, DISK_SECTOR);
        } else {
            sector_lose(d, b, at);
        }
    }
    b->dirty_from = b->dirty_to = 0;
    b->kept_size += growth;
    if (b->room > 0) { /* zeros behind the end: in its sector, and where there was more */
        uint64_t at = b->kept_size, end = (at / DISK_SECTOR + 1) * DISK_SECTOR;

        memset(b->kept + at, 0, (at < b->size || end > b->room ? b->room : end) - at);
    }
}

/* -- the calls --------------------------------------------------------------------------------- */

/* With the lock, unless it fails. */
static int
call_begin(struct disk *d, enum disk_call call, const char *name, size_t bytes)
{
    if (d->hook != NULL) {
        d->hook(d->hook_arg, call, name, bytes);
    }
    pthread_mutex_lock(&d->lock);
    d->calls[call]++;
    int error = d->is_off ? EIO : 0;
    if (error == 0 && d->fail[call].in > 0 && --d->fail[call].in == 0) {
        error = d->fail[call].error;
    }
    if (d->power > 0 && --d->power == 0) {
        d->is_off = true; /* from the next one on */
    }
    if (error != 0) {
        pthread_mutex_unlock(&d->lock);
    }
    return error;
}

static int
call_end(struct disk *d, int error)
{
    pthread_mutex_unlock(&d->lock);
    return error;
}

static struct disk *
disk_of(struct vfs *v)
{
    return (struct disk *)v; /* which it begins with */
}

static int
disk_open(struct vfs *v, const char *name, enum vfs_mode mode, struct vfs_file **ret)
{
    struct disk *d = disk_of(v);
    int error = call_begin(d, DISK_OPEN, name, 0);

    if (error != 0) {
        return error;
    }
    struct disk_name *there = *name_find(&d->names, name);
    if (mode == VFS_READ && there == NULL) {
        return call_end(d, ENOENT);
    }
    if (mode != VFS_READ && there != NULL) {
        return call_end(d, EEXIST);
    }
    struct vfs_file *f = disk_alloc(sizeof *f);
    f->disk = d;
    f->age = d->age;
    f->writes = mode != VFS_READ;
    f->body = there != NULL ? there->body : body_new(d);
    snprintf(f->name, sizeof f->name, "%s", name);
    if (there == NULL) {
        change_note(d, "", name, f->body);
    }
    *ret = f;
    return call_end(d, 0);
}

static void
disk_close(struct vfs_file *f)
{
    free(f);
}

static size_t
span_sum(const struct iovec *iov, int count)
{
    size_t sum = 0;

    for (int i = 0; i < count; i++) {
        sum += iov[i].iov_len;
    }
    return sum;
}

/* How many of n bytes at offset there is room for. */
static size_t
room_left(const struct disk *d, const struct disk_body *b, uint64_t offset, size_t n)
{
    uint64_t used = 0, end = b->size;

    for (const struct disk_name *at = d->names; at != NULL; at = at->next) {
        used += at->body->size;
    }
    end += d->room > used ? d->room - used : 0;
    if (d->room == 0 || offset + n <= end) {
        return n;
    }
    return end > offset ? (size_t)(end - offset) : 0;
}

static int
disk_write(struct vfs_file *f, const struct iovec *iov, int count, uint64_t offset,
           size_t *ret_written)
{
    struct disk *d = f->disk;
    size_t given = span_sum(iov, count), left = given;
    int error = call_begin(d, DISK_WRITE, f->name, given);

    if (error != 0) {
        return error;
    }
    if (f->age != d->age || !f->writes) {
        return call_end(d, f->writes ? EIO : EBADF);
    }
    left = room_left(d, f->body, offset, given);
    if (left == 0 && given > 0) {
        return call_end(d, ENOSPC);
    }
    if (d->cuts && left > 0) {
        left = 1 + (size_t)rng_below(&d->rng, left);
    }
    *ret_written = left;
    d->written += left;
    for (int i = 0; i < count && left > 0; i++) {
        size_t n = iov[i].iov_len < left ? iov[i].iov_len : left;

        body_write(f->body, offset, iov[i].iov_base, n);
        offset += n;
        left -= n;
    }
    return call_end(d, 0);
}

static int
disk_read(struct vfs_file *f, void *room, size_t bytes, uint64_t offset, size_t *ret_read)
{
    struct disk *d = f->disk;
    int error = call_begin(d, DISK_READ, f->name, bytes);

    if (error != 0) {
        return error;
    }
    if (f->age != d->age) {
        return call_end(d, EIO);
    }
    uint64_t there = offset < f->body->size ? f->body->size - offset : 0;
    *ret_read = there < bytes ? (size_t)there : bytes;
    if (*ret_read > 0) {
        memcpy(room, f->body->bytes + offset, *ret_read);
    }
    return call_end(d, 0);
}

static int
disk_sync(struct vfs_file *f)
{
    struct disk *d = f->disk;
    int error = call_begin(d, DISK_SYNC, f->name, 0);

    if (error != 0) {
        pthread_mutex_lock(&d->lock);
        if (!d->is_off) {
            body_settle(d, f->body, false);
            f->body->has_lost = true;
        }
        return call_end(d, error);
    }
    if (f->age != d->age) {
        return call_end(d, EIO);
    }
    body_settle(d, f->body, true);
    return call_end(d, 0);
}

static int
disk_rename(struct vfs *v, const char *from, const char *to)
{
    struct disk *d = disk_of(v);
    int error = call_begin(d, DISK_RENAME, from, 0);

    if (error != 0) {
        return error;
    }
    if (*name_find(&d->names, from) == NULL && folder_find(d->names, from) == NULL) {
        return call_end(d, ENOENT);
    }
    if (strcmp(from, to) != 0) {
        change_note(d, from, to, NULL);
    }
    return call_end(d, 0);
}

static int
disk_remove(struct vfs *v, const char *name)
{
    struct disk *d = disk_of(v);
    int error = call_begin(d, DISK_REMOVE, name, 0);

    if (error != 0) {
        return error;
    }
    if (*name_find(&d->names, name) == NULL) {
        return call_end(d, ENOENT);
    }
    change_note(d, name, "", NULL);
    return call_end(d, 0);
}

/* each() may call the disk, so it sees a copy, in an order of no meaning. */
static int
disk_list(struct vfs *v, vfs_list_fn *each, void *arg)
{
    struct disk *d = disk_of(v);
    struct disk_name *copy = NULL;
    int error = call_begin(d, DISK_LIST, NULL, 0);

    if (error != 0) {
        return error;
    }
    for (struct disk_name *n = d->names; n != NULL; n = n->next) {
        struct disk_name *one = disk_alloc(sizeof *one);

        *one = *n;
        one->next = copy;
        copy = one;
    }
    call_end(d, 0);
    while (copy != NULL) {
        struct disk_name *one = copy;

        pthread_mutex_lock(&d->lock);
        uint64_t bytes = one->body->size;
        pthread_mutex_unlock(&d->lock);
        each(arg, one->name, bytes);
        copy = one->next;
        free(one);
    }
    return 0;
}

static int
disk_sync_names(struct vfs *v)
{
    struct disk *d = disk_of(v);
    int error = call_begin(d, DISK_SYNC_NAMES, NULL, 0);

    if (error != 0) {
        return error;
    }
    names_settle(d, true);
    return call_end(d, 0);
}

static int
disk_lock(struct vfs *v)
{
    struct disk *d = disk_of(v);
    int error = call_begin(d, DISK_LOCK, NULL, 0);

    return error != 0 ? error : call_end(d, 0);
}

/* -- the disk ---------------------------------------------------------------------------------- */

void
disk_init(struct disk *d, uint64_t seed)
{
    static const struct vfs_ops ops = {
        .open = disk_open,
        .close = disk_close,
        .write = disk_write,
        .read = disk_read,
        .sync = disk_sync,
        .rename = disk_rename,
        .remove = disk_remove,
        .list = disk_list,
        .sync_names = disk_sync_names,
        .lock = disk_lock,
    };

    *d = (struct disk){ .vfs = { &ops, "disk" } };
    rng_init(&d->rng, seed);
    pthread_mutex_init(&d->lock, NULL);
}

static void
names_clear(struct disk_name **list)
{
    while (*list != NULL) {
        name_remove(list, (*list)->name);
    }
}

void
disk_fini(struct disk *d)
{
    names_settle(d, true);
    names_clear(&d->names);
    names_clear(&d->kept);
    while (d->bodies != NULL) {
        struct disk_body *b = d->bodies;

        d->bodies = b->next;
        free(b->bytes);
        free(b->kept);
        free(b->dirty);
        free(b);
    }
    pthread_mutex_destroy(&d->lock);
}

void
disk_crash(struct disk *d)
{
    for (struct disk_body *b = d->bodies; b != NULL; b = b->next) {
        if (b->room > 0) {
            body_settle(d, b, false);
            memcpy(b->bytes, b->kept, b->room);
            b->size = b->kept_size;
        }
    }
    names_settle(d, false);
    names_clear(&d->names);
    for (struct disk_name *n = d->kept; n != NULL; n = n->next) {
        name_put(&d->names, n->name, n->body);
    }
    disk_restart(d);
}

/* Data lost by a failed sync stays readable for its writer, but only for a while. */
static void
body_forget(struct disk_body *b)
{
    for (uint64_t i = 0; b->has_lost && i < b->room / DISK_SECTOR; i++) {
        if (!b->dirty[i]) {
            memcpy(b->bytes + i * DISK_SECTOR, b->kept + i * DISK_SECTOR, DISK_SECTOR);
        }
    }
    b->has_lost = false;
}

void
disk_restart(struct disk *d)
{
    for (struct disk_body *b = d->bodies; b != NULL; b = b->next) {
        body_forget(b);
    }
    d->age++;
    d->is_off = false;
    d->power = 0;
    memset(d->fail, 0, sizeof d->fail);
}

int64_t
disk_size(struct disk *d, const char *name)
{
    struct disk_name *n = *name_find(&d->names, name);

    return n != NULL ? (int64_t)n->body->size : -1;
}

void
disk_patch(struct disk *d, const char *name, uint64_t offset, const void *bytes, size_t n)
{
    struct disk_name *there = *name_find(&d->names, name);

    if (there == NULL) {
        struct disk_body *b = body_new(d);

        name_put(&d->names, name, b);
        name_put(&d->kept, name, b);
        there = *name_find(&d->names, name);
    }
    if (n > 0) {
        struct disk_body *b = there->body;

        body_write(b, offset, bytes, n);
        memcpy(b->kept + offset, bytes, n);
        b->kept_size = offset + n > b->kept_size ? offset + n : b->kept_size;
    }
}

void
disk_cut(struct disk *d, const char *name, uint64_t bytes)
{
    struct disk_name *n = *name_find(&d->names, name);

    if (n != NULL && bytes < n->body->size) {
        struct disk_body *b = n->body;

        memset(b->bytes + bytes, 0, b->room - bytes);
        memset(b->kept + bytes, 0, b->room - bytes);
        b->size = bytes;
        b->kept_size = bytes < b->kept_size ? bytes : b->kept_size;
    }
}

const char *
disk_bytes(struct disk *d, const char *name)
{
    struct disk_name *n = *name_find(&d->names, name);

    return n == NULL ? NULL : n->body->bytes != NULL ? n->body->bytes : "";
}
