#include "daemon/persist/vote_file.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/os/thread.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_EVERY USEC_PER_SEC
#define ORIGIN      DATADIR_VOTES ".origin"

struct vote_file {
    struct vote_file_config config;
    struct buf              last;
    struct thread_worker    thread; /* its lock protects the next four */
    struct buf              bytes;  /* that the file must have; empty: it is to be removed */
    uint64_t                number;
    uint64_t                asked, done; /* count the requests for a write, and those met */
    bool                    has_failed; /* the thread's: its last write, which was logged */
};

static uint64_t
checksum(const char *bytes, size_t len)
{
    return htole64(hash_bytes(bytes, len));
}

static void
bytes_set(struct vote_file *f, struct slice votes)
{
    uint64_t sum = checksum(votes.ptr, votes.len);

    f->bytes.len = 0;
    if (!buf_add(&f->bytes, votes.ptr, votes.len) || !buf_add(&f->bytes, &sum, sizeof sum)) {
        f->bytes.len = 0;
    }
}

/* Creates the file ORIGIN unless it exists. A failure only leaves a copy undetected. */
static void
origin_write(struct vfs *v)
{
    struct vfs_file *file = NULL;
    uint64_t written;

    if (vfs_identify(v, DATADIR_VOTES).inode == 0 ||
        v->ops->open(v, ORIGIN, VFS_CREATE, &file) != 0) {
        return;
    }
    struct vfs_identity id = vfs_identify(v, ORIGIN);
    int error = vfs_write_all(v, file, &(struct iovec){ &id, sizeof id }, 1, 0, &written);

    /* A power cut would otherwise leave other bytes, which look like those of a copy. */
    error = error != 0 ? error : v->ops->sync(file);
    v->ops->close(file);
    if (error != 0) {
        (void)v->ops->remove(v, ORIGIN);
    }
}

/* Removes the votes if the directory is a copy, and then returns true. */
static bool
copy_discard(struct datadir *dir)
{
    struct vfs_identity is = vfs_identify(dir->vfs, ORIGIN), was = is;
    struct buf b = { 0 };

    if (is.inode == 0) {
        return false;
    }
    bool is_whole = !datadir_read_state(dir, ORIGIN, &b, NULL) && b.len == sizeof was;

    if (is_whole) {
        memcpy(&was, b.ptr, sizeof was);
    }
    buf_free(&b);
    bool is_copy = was.born_nsec != 0 && is.born_nsec != 0 ? was.born_nsec != is.born_nsec
                                                           : was.inode != is.inode;

    if (!is_whole ||
        (is_copy && !datadir_write_state(dir, DATADIR_VOTES, (struct slice){ 0 }, NULL))) {
        (void)dir->vfs->ops->remove(dir->vfs, ORIGIN);
    }
    return is_copy;
}

static void
last_read(struct vote_file *f)
{
    struct err_detail d = { "" };
    struct buf *b = &f->last;
    uint64_t sum = 0;
    err_t e = datadir_read_state(f->config.dir, DATADIR_VOTES, b, &d);

    if (!e && b->len > sizeof sum) {
        b->len -= sizeof sum;
        memcpy(&sum, b->ptr + b->len, sizeof sum);
    }
    if (!e && b->len > 0 && sum != checksum(b->ptr, b->len)) {
        e = err_set(&d, ERR_CORRUPT, "%.150s/votes is damaged", f->config.dir->vfs->path);
    }
    if (e) {
        b->len = 0;
        log_line(LOG_LEVEL_WARNING, "disk: %s; this node's earlier votes are lost", d.text);
    }
}

/* Returns false if the file may still have older votes. */
static bool
votes_write(struct vote_file *f, struct slice bytes)
{
    struct err_detail d = { "" };
    err_t e = datadir_write_state(f->config.dir, DATADIR_VOTES, bytes, &d);

    if (e && !f->has_failed) {
        log_line(LOG_LEVEL_WARNING, "disk: %s; this node's votes are not saved", d.text);
    }
    f->has_failed = e != ERR_OK;
    return !e || !datadir_write_state(f->config.dir, DATADIR_VOTES, (struct slice){ 0 }, NULL);
}

static void *
votes_main(void *arg)
{
    struct vote_file *f = arg;
    struct buf bytes = { 0 }; /* a copy, so that the lock is free during the write */
    bool is_saved = true;

    thread_begin("mp-votes");
    pthread_mutex_lock(&f->thread.lock);
    while (!f->thread.stop || (is_saved && f->done != f->asked)) {
        uint64_t asked = f->asked, number = f->number;

        if (f->done == asked) {
            pthread_cond_wait(&f->thread.changed, &f->thread.lock);
            continue;
        }
        bytes.len = 0;
        if (f->bytes.len > 0 && !buf_add(&bytes, f->bytes.ptr, f->bytes.len)) {
            bytes.len = 0;
        }
        pthread_mutex_unlock(&f->thread.lock);
        is_saved = votes_write(f, slice_of(bytes.ptr, bytes.len));
        if (is_saved) {
            f->config.saved(f->config.arg, number);
            origin_write(f->config.dir->vfs);
        }
        pthread_mutex_lock(&f->thread.lock);
        if (is_saved) {
            f->done = asked;
        } else if (!f->thread.stop) {
            thread_cond_wait(&f->thread.changed, &f->thread.lock, RETRY_EVERY);
        }
    }
    pthread_mutex_unlock(&f->thread.lock);
    buf_free(&bytes);
    panic_thread_stop();
    return NULL;
}

err_t
vote_file_open(const struct vote_file_config *config, struct vote_file **ret, struct err_detail *d)
{
    struct vote_file *f = calloc(1, sizeof *f);

    if (f == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the data directory");
    }
    f->config = *config;
    if (!thread_worker_start(&f->thread, votes_main, f)) {
        free(f);
        return err_set(d, ERR_NOMEM, "cannot start the thread that saves votes");
    }
    if (copy_discard(config->dir)) {
        log_line(LOG_LEVEL_NOTICE, "disk: %s is a copy; its votes may be outdated, and are ignored",
                 config->dir->vfs->path);
    } else {
        last_read(f);
        if (f->last.len > 0) {
            bytes_set(f, vote_file_last(f));
        }
        origin_write(config->dir->vfs);
    }
    *ret = f;
    return ERR_OK;
}

struct slice
vote_file_last(const struct vote_file *f)
{
    return slice_of(f->last.ptr, f->last.len);
}

void
vote_file_save(struct vote_file *f, struct slice votes, uint64_t number)
{
    pthread_mutex_lock(&f->thread.lock);
    bytes_set(f, votes);
    f->number = number;
    f->asked++;
    pthread_mutex_unlock(&f->thread.lock);
    thread_worker_wake(&f->thread);
}

void
vote_file_check(void *arg)
{
    struct vote_file *f = arg;
    struct buf found = { 0 };

    pthread_mutex_lock(&f->thread.lock);
    uint64_t done = f->done;

    pthread_mutex_unlock(&f->thread.lock);
    bool is_read = !datadir_read_state(f->config.dir, DATADIR_VOTES, &found, NULL);

    pthread_mutex_lock(&f->thread.lock);
    if (is_read && f->asked == done && /* no write has overlapped the read */
        !slice_eq(slice_of(found.ptr, found.len), slice_of(f->bytes.ptr, f->bytes.len))) {
        f->asked++;
        pthread_cond_signal(&f->thread.changed);
    }
    pthread_mutex_unlock(&f->thread.lock);
    buf_free(&found);
}

void
vote_file_close(struct vote_file *f)
{
    if (f != NULL) {
        thread_worker_stop(&f->thread);
        buf_free(&f->last);
        buf_free(&f->bytes);
        free(f);
    }
}
