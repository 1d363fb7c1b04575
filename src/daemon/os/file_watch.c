#include "daemon/os/file_watch.h"
#include "base/panic.h"
#include "daemon/os/thread.h"
#include "types/metrics.h"

#include <assert.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define CHECK_EVERY  USEC_PER_SEC
#define ROWS_MAX     32u
#define STOP_SECONDS 1 /* that a stop waits for the check of an input */

/* The inputs of a file system, or its other files, and their thread. */
struct volume {
    struct file_watch *watch;
    dev_t device;
    bool has_inputs;
    struct thread_worker thread;
    bool runs;
};

struct entry {
    struct file_watch_row row;
    const struct volume *volume;
    bool is_lost; /* at the last check */
};

struct file_watch {
    struct metrics *metrics;
    pthread_mutex_t lock; /* protects lost_count and its metric */
    int lost_count;
    _Atomic unsigned count; /* of the entries; rises after one is complete */
    struct entry entries[ROWS_MAX];
    unsigned volume_count;
    struct volume volumes[ROWS_MAX];
};

static void
place_check(struct file_watch *w, struct entry *e)
{
    bool is_lost = file_place_is_lost(e->row.place);

    if (is_lost && e->row.lost != NULL) {
        e->row.lost(e->row.arg, !e->is_lost);
    }
    if (is_lost != e->is_lost) {
        e->is_lost = is_lost;
        (void)pthread_mutex_lock(&w->lock);
        w->lost_count += is_lost ? 1 : -1;
        metric_set(w->metrics, M_FILE_REMOVED, w->lost_count);
        (void)pthread_mutex_unlock(&w->lock);
    }
}

static void
entry_check(struct file_watch *w, struct entry *e)
{
    if (e->row.kind == FILE_WATCH_HELD) {
        place_check(w, e);
    }
    if (e->row.check != NULL) {
        e->row.check(e->row.arg);
    }
}

static void *
volume_main(void *arg)
{
    struct volume *v = arg;
    struct file_watch *w = v->watch;

    thread_begin("mp-files");
    while (!v->thread.stop) {
        for (unsigned i = 0; i < w->count; i++) {
            if (w->entries[i].volume == v) {
                entry_check(w, &w->entries[i]);
            }
        }
        thread_worker_sleep(&v->thread, CHECK_EVERY);
    }
    panic_thread_stop();
    return NULL;
}

/* Returns 0 if that is unknown. */
static dev_t
device_of(const char *path)
{
    char folder[PATH_MAX];
    struct stat st;

    (void)snprintf(folder, sizeof folder, "%s", path);
    return stat(path, &st) == 0 || stat(dirname(folder), &st) == 0 ? st.st_dev : 0;
}

static struct volume *
volume_get(struct file_watch *w, dev_t device, bool has_inputs)
{
    struct volume *v = w->volumes;

    for (; v < w->volumes + w->volume_count; v++) {
        if (v->device == device && v->has_inputs == has_inputs) {
            return v;
        }
    }
    *v = (struct volume){ .watch = w, .device = device, .has_inputs = has_inputs };
    w->volume_count++;
    return v;
}

/* Returns false if its thread cannot be started. */
static bool
volume_wake(struct volume *v)
{
    if (v->runs) {
        thread_worker_wake(&v->thread);
    } else {
        v->runs = thread_worker_start(&v->thread, volume_main, v);
    }
    return v->runs;
}

static void
volume_stop(struct volume *v)
{
    if (v->runs) {
        thread_worker_stop(&v->thread);
        v->runs = false;
    }
}

/* -- public interface -------------------------------------------------------------------------- */

struct file_watch *
file_watch_new(struct metrics *m)
{
    struct file_watch *w = calloc(1, sizeof *w);

    if (w != NULL) {
        w->metrics = m;
        (void)pthread_mutex_init(&w->lock, NULL);
    }
    return w;
}

bool
file_watch_add(struct file_watch *w, const struct file_watch_row *row)
{
    assert(w->count < ROWS_MAX && (row->kind == FILE_WATCH_HELD) == (row->place != NULL));
    struct volume *v = volume_get(w, device_of(row->path), row->kind == FILE_WATCH_INPUT);

    w->entries[w->count] = (struct entry){ .row = *row, .volume = v };
    w->count++;
    return row->is_idle || v->runs || volume_wake(v);
}

void
file_watch_wake(struct file_watch *w)
{
    for (struct volume *v = w->volumes; v < w->volumes + w->volume_count; v++) {
        (void)volume_wake(v); /* without a thread, file_watch_finish() still checks its rows */
    }
}

void
file_watch_finish(struct file_watch *w)
{
    for (unsigned i = 0; w != NULL && i < w->volume_count; i++) {
        if (!w->volumes[i].has_inputs) {
            volume_stop(&w->volumes[i]);
        }
    }
    for (unsigned i = 0; w != NULL && i < w->count; i++) {
        if (w->entries[i].row.kind != FILE_WATCH_INPUT) {
            entry_check(w, &w->entries[i]);
        }
    }
}

bool
file_watch_free(struct file_watch *w)
{
    bool has_ended = true;

    if (w == NULL) {
        return true;
    }
    for (struct volume *v = w->volumes; v < w->volumes + w->volume_count; v++) {
        assert(v->has_inputs || !v->runs);
        if (v->runs && !thread_worker_try_stop(&v->thread, STOP_SECONDS)) {
            has_ended = false;
        }
    }
    if (has_ended) {
        (void)pthread_mutex_destroy(&w->lock);
        free(w);
    }
    return has_ended;
}
