#include "daemon/persist/ring_file.h"
#include "base/buf.h"
#include "base/log.h"

#include <pthread.h>
#include <stdlib.h>

struct ring_file {
    struct datadir *dir;
    pthread_mutex_t lock; /* protects the next two */
    struct buf      bytes;
    bool            changed; /* since they were written */
    /* The owner thread's. */
    struct buf      unsaved;  /* a copy, so that the lock is free during the write */
    bool            failed;   /* the last write failed and was logged */
};

struct ring_file *
ring_file_new(struct datadir *dir)
{
    struct ring_file *f = calloc(1, sizeof *f);

    if (f != NULL) {
        f->dir = dir;
        pthread_mutex_init(&f->lock, NULL);
    }
    return f;
}

void
ring_file_free(struct ring_file *f)
{
    if (f != NULL) {
        pthread_mutex_destroy(&f->lock);
        buf_free(&f->bytes);
        buf_free(&f->unsaved);
        free(f);
    }
}

void
ring_file_set(struct ring_file *f, struct slice saved_ring)
{
    pthread_mutex_lock(&f->lock);
    f->bytes.len = 0;
    f->changed = buf_add(&f->bytes, saved_ring.ptr, saved_ring.len);
    pthread_mutex_unlock(&f->lock);
}

void
ring_file_append(struct ring_file *f, struct slice more)
{
    pthread_mutex_lock(&f->lock);
    f->changed |= f->bytes.len > 0 && buf_add(&f->bytes, more.ptr, more.len);
    pthread_mutex_unlock(&f->lock);
}

void
ring_file_check(void *arg)
{
    struct ring_file *f = arg;
    struct buf found = { 0 };

    if (datadir_read_state(f->dir, DATADIR_RING, &found, NULL)) {
        found.len = 0;
    }
    pthread_mutex_lock(&f->lock);
    f->changed |= f->bytes.len > 0 &&
                  !slice_eq(slice_of(found.ptr, found.len), slice_of(f->bytes.ptr, f->bytes.len));
    pthread_mutex_unlock(&f->lock);
    buf_free(&found);
}

bool
ring_file_take(struct ring_file *f)
{
    pthread_mutex_lock(&f->lock);
    f->changed = f->changed && !buf_add(&f->unsaved, f->bytes.ptr, f->bytes.len);
    pthread_mutex_unlock(&f->lock);
    return f->unsaved.len > 0;
}

void
ring_file_step(struct ring_file *f)
{
    struct err_detail d = { "" };
    err_t e = ERR_OK;

    if (f->unsaved.len > 0) {
        e = datadir_write_state(f->dir, DATADIR_RING, slice_of(f->unsaved.ptr, f->unsaved.len), &d);
    }
    f->unsaved.len = 0;
    if (e) {
        pthread_mutex_lock(&f->lock);
        f->changed = f->bytes.len > 0; /* retry later */
        pthread_mutex_unlock(&f->lock);
    }
    if (e && !f->failed) {
        log_line(LOG_LEVEL_WARNING, "disk: %s", d.text);
    }
    f->failed = e != ERR_OK;
}
