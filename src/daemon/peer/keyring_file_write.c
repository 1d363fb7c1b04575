/*
 * keyring_file_write.c - writes the key file in the thread mp-keys, because its disk may hang.
 *
 * Tested in t/unit/daemon/peer/keyring_file.c and t/scenarios/hung_disk.py.
 */
#include "base/log.h"
#include "base/panic.h"
#include "crypto/secret.h"
#include "daemon/os/thread.h"
#include "daemon/peer/keyring_file_impl.h"

/* A rotation relies on the result, and a working disk has it sooner. */
#define WRITE_WAIT (250 * USEC_PER_MSEC)
#define STOP_WAIT  (5 * USEC_PER_SEC)

static void *
writer_main(void *arg)
{
    struct keyring_file *k = arg;

    thread_begin("mp-keys");
    k->job.has_worked = keyring_file_run_job(k);
    secret_wipe_stack();
    (void)pthread_mutex_lock(&k->lock);
    k->has_written = true;
    (void)pthread_cond_signal(&k->written);
    (void)pthread_mutex_unlock(&k->lock);
    panic_thread_stop();
    return NULL;
}

static void
write_begin(struct keyring_file *k, bool has_keys)
{
    if (has_keys) {
        k->job.ring = k->ring;
        k->job.wanted = k->wanted;
    }
    k->saved = k->has_written = false;
    k->write = thread_start(&k->writer, writer_main, k) ? WRITE_RUNS : WRITE_NONE;
    if (k->write == WRITE_NONE) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster_keys: %.150s is not writable: %s; after a key rotation and a restart "
                 "this node cannot rejoin",
                 k->path, "no thread can be started");
        secret_wipe(&k->job, sizeof k->job);
    }
}

static void
write_end(struct keyring_file *k)
{
    bool is_outdated = k->write == WRITE_OUTDATED;

    (void)pthread_join(k->writer, NULL);
    k->write = WRITE_NONE;
    k->saved = k->job.has_worked;
    if (k->saved && k->job.ring.count > 0) {
        k->file = keyring_digest(&k->job.ring);
    }
    secret_wipe(&k->job, sizeof k->job);
    if (is_outdated) {
        write_begin(k, true);
    }
}

/* Waits for the pending writes; with limits_waits, for that time at most. */
static void
write_await(struct keyring_file *k, usec_t time)
{
    usec_t end = clock_now() + time;

    for (bool has_ended = true; has_ended && k->write != WRITE_NONE;) {
        (void)pthread_mutex_lock(&k->lock);
        while (!k->has_written && (!k->limits_waits || clock_now() < end)) {
            thread_cond_wait(&k->written, &k->lock,
                             k->limits_waits ? end - clock_now() : USEC_PER_SEC);
        }
        has_ended = k->has_written;
        (void)pthread_mutex_unlock(&k->lock);
        if (has_ended) {
            write_end(k);
        }
    }
}

void
keyring_file_save(struct keyring_file *k)
{
    if (k->write != WRITE_NONE) {
        k->write = WRITE_OUTDATED;
        return;
    }
    write_begin(k, true);
    write_await(k, WRITE_WAIT);
}

void
keyring_file_try(struct keyring_file *k)
{
    if (k != NULL && k->write == WRITE_NONE) {
        write_begin(k, false);
        write_await(k, WRITE_WAIT);
    }
}

void
keyring_file_limit_waits(struct keyring_file *k)
{
    if (k != NULL) {
        k->limits_waits = true;
    }
}

bool
keyring_file_poll(struct keyring_file *k)
{
    if (k == NULL || k->write == WRITE_NONE) {
        return false;
    }
    write_await(k, 0);
    return k->write == WRITE_NONE;
}

bool
keyring_file_finish_writes(struct keyring_file *k)
{
    write_await(k, STOP_WAIT);
    if (k->write == WRITE_NONE) {
        return true;
    }
    if (k->job.ring.count > 0 || k->write == WRITE_OUTDATED) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster_keys: cannot save changed keys to %.150s: %s; this node may fail to "
                 "rejoin after a restart",
                 k->path, "a write has not ended");
    }
    (void)pthread_detach(k->writer);
    return false;
}
