/*
 * keyring_file_impl.h - declares the state that the key file shares with the thread that writes it.
 */
#pragma once
#include "base/clock.h"
#include "daemon/peer/keyring_file.h"

#include <pthread.h>
#include <time.h>

#define RETIRED_MAX 256 /* ids of removed keys; the oldest is forgotten */

/* A write for the thread mp-keys.  Without keys it only tries whether the folder is writable. */
struct write_job {
    struct keyring ring, wanted;
    bool has_worked;
};

enum write_state {
    WRITE_NONE,
    WRITE_RUNS,     /* the thread has the job */
    WRITE_OUTDATED, /* ... and the keys have changed since, so another has to follow */
};

struct keyring_file {
    const char *path;
    const char *cluster;
    char tenant[KEYRING_TENANT_MAX + 1];
    pthread_mutex_t lock; /* protects ring and retired, which only the owner thread changes */
    struct keyring ring;
    struct keyring wanted; /* the goal of a rotation; empty: none */
    uint32_t file;         /* keyring_digest() of what the file holds */
    bool saved;            /* the last write attempt succeeded */
    bool is_resumed;       /* wanted is from before the start */
    uint64_t retired[RETIRED_MAX];
    size_t retired_count;          /* including the forgotten ones */
    _Atomic(usec_t) refused_until; /* a peer has presented a retired key */
    struct timespec first_mtime;   /* of the file at the start */
    bool limits_waits;
    enum write_state write;
    struct write_job job;
    pthread_t writer;
    bool has_written; /* the thread has ended the job; protected by lock */
    pthread_cond_t written;
};

/* Does the write of k->job, and logs a failure.  Returns false then.  The thread mp-keys. */
bool keyring_file_run_job(const struct keyring_file *k);
/* Saves the keys and the goal; keyring_file_are_saved() has the result.  Owner thread. */
void keyring_file_save(struct keyring_file *k);
/* Waits for the pending writes.  Returns false if one hangs, whereupon k must stay until the
 * process exits.  Owner thread. */
bool keyring_file_finish_writes(struct keyring_file *k);
