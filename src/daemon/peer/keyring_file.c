#include "daemon/peer/keyring_file.h"
#include "base/buf.h"
#include "base/lines.h"
#include "base/log.h"
#include "crypto/hmac.h"
#include "crypto/secret.h"
#include "daemon/os/input_file.h"
#include "daemon/os/small_file.h"
#include "daemon/os/thread.h"
#include "daemon/peer/keyring_file_impl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_MAX   8192            /* bytes: eight keys and comments */
#define PEERS_TEXT "magpie peers " /* key derivation label; the cluster name follows */

#define REFUSAL_LASTS (5 * USEC_PER_SEC) /* a gateway retries every second */

/* Starts each line of the goal of a rotation: a comment, so that releases up to 0.3.0 skip it.
 * The number is the digest of the file's keys, so that editing them cancels the goal. */
#define GOAL_FORMAT "# secret: rotating from %08x to "

/* -- the file ---------------------------------------------------------------------------------- */

/* As small_file_read(). */
static err_t
file_read(const char *path, char text[FILE_MAX], size_t *ret_len, struct stat *ret)
{
    int fd = input_file_open(path, 0);
    err_t e =
        fd >= 0 && fstat(fd, ret) == 0 ? small_file_read(fd, text, FILE_MAX, ret_len) : ERR_IO;

    if (fd >= 0) {
        int error = errno;

        (void)close(fd);
        errno = error;
    }
    return e;
}

/* Appends the goal's lines, if there is a goal.  False if out of memory. */
static bool
goal_print(const struct keyring *ring, const struct keyring *goal, struct buf *out)
{
    struct buf text = { 0 };
    bool ok;

    if (!buf_reserve(&text, FILE_MAX)) {
        return false;
    }
    ok = keyring_print(goal, &text);
    for (struct slice rest = slice_of(text.ptr, text.len); ok && rest.len > 0;) {
        struct slice line = lines_trim(lines_take(&rest));

        ok = line.ptr[0] == '#' ||
             buf_printf(out, GOAL_FORMAT "%.*s\n", keyring_digest(ring), (int)line.len, line.ptr);
    }
    secret_wipe(text.ptr, text.cap);
    buf_free(&text);
    return ok;
}

/* Returns an empty ring if text, of at most FILE_MAX bytes, has no valid goal for ring. */
static struct keyring
goal_parse(struct slice text, const struct keyring *ring)
{
    char lines[FILE_MAX] = "", start[sizeof GOAL_FORMAT + 8];
    size_t at = (size_t)snprintf(start, sizeof start, GOAL_FORMAT, keyring_digest(ring)), len = 0;
    struct err_detail unused;
    struct keyring goal;
    err_t e;

    while (text.len > 0) {
        struct slice line = lines_take(&text);

        if (line.len > at && memcmp(line.ptr, start, at) == 0) {
            memcpy(lines + len, line.ptr + at, line.len - at);
            len += line.len - at;
            lines[len++] = '\n';
        }
    }
    e = keyring_parse(slice_of(lines, len), &goal, &unused);
    secret_wipe(lines, sizeof lines);
    return e ? (struct keyring){ 0 } : goal;
}

/* ret_goal may be NULL. */
static err_t
ring_read(const char *path, struct keyring *ret, struct keyring *ret_goal, struct err_detail *d)
{
    char text[FILE_MAX];
    struct err_detail why = { "" };
    struct stat st = { 0 };
    size_t len = 0;
    err_t e = file_read(path, text, &len, &st);

    if (e == ERR_IO) {
        return err_set(d, e, "cluster_keys: %.150s: %s", path, strerror(errno));
    }
    e = e ? err_set(&why, ERR_INVALID, "file too large")
          : keyring_parse(slice_of(text, len), ret, &why);
    if (!e && ret_goal != NULL) {
        *ret_goal = goal_parse(slice_of(text, len), ret);
    }
    explicit_bzero(text, sizeof text);
    if (e) {
        return err_set(d, e, "cluster_keys: %.150s: %s", path, why.text);
    }
    if (st.st_mode & (S_IRWXG | S_IRWXO)) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster_keys: %.150s is accessible to other users (mode %03o), which lets them "
                 "join the cluster; run chmod 600", path, (unsigned)st.st_mode & 0777);
    }
    return ERR_OK;
}

/* As ring_read(), for a running process. */
static err_t
ring_reread(const struct keyring_file *k, struct keyring *ret, struct err_detail *d)
{
    if (k->write != WRITE_NONE) {
        return err_set(d, ERR_IO, "cluster_keys: %.150s: %s", k->path, "a write has not ended");
    }
    err_t e = ring_read(k->path, ret, NULL, d);

    if (!e && strcmp(ret->tenant, k->tenant) != 0) {
        return err_set(d, ERR_DENIED, "cluster_keys: %.150s: %s", k->path,
                       "a change to or from a tenant's keys needs a restart");
    }
    return e;
}

static bool
file_try(const struct keyring_file *k)
{
    int error = small_file_try(k->path);

    if (error != 0) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster_keys: %.150s is not writable: %s; after a key rotation and a restart "
                 "this node cannot rejoin", k->path, strerror(error));
    }
    return error == 0;
}

/* Replaces the file atomically.  Returns false on failure. */
static bool
ring_write(const char *path, const struct keyring *ring, const struct keyring *goal)
{
    struct buf text = { 0 };
    int error = ENOMEM;

    /* Reserve the full size: a growing buffer would leave copies of keys in freed memory. */
    if (buf_reserve(&text, FILE_MAX) && keyring_print(ring, &text) &&
        goal_print(ring, goal, &text)) {
        error = small_file_replace(path, slice_of(text.ptr, text.len));
        explicit_bzero(text.ptr, text.cap);
    }
    if (error != 0) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster_keys: cannot save changed keys to %.150s: %s; this node may fail to "
                 "rejoin after a restart", path,
                 strerror(error));
    }
    buf_free(&text);
    return error == 0;
}

/* Finds the tenant that the file names now; a missing or invalid file counts as k's.  Returns false
 * if the file has been replaced by one that this process may not read. */
static bool
file_tenant(const struct keyring_file *k, char ret[KEYRING_TENANT_MAX + 1])
{
    char text[FILE_MAX];
    struct err_detail unused;
    struct keyring ring;
    struct stat st;
    size_t len = 0;
    err_t e = file_read(k->path, text, &len, &st);
    bool is_hidden = e == ERR_IO && errno == EACCES && stat(k->path, &st) == 0 &&
                     memcmp(&st.st_mtim, &k->first_mtime, sizeof st.st_mtim) != 0;

    e = e ? e : keyring_parse(slice_of(text, len), &ring, &unused);
    memcpy(ret, e ? k->tenant : ring.tenant, sizeof k->tenant);
    secret_wipe(text, sizeof text);
    secret_wipe(&ring, sizeof ring);
    return !is_hidden;
}

/* A file that awaits a restart keeps its tenant, and never gets the cluster's keys. */
static bool
file_save(const struct keyring_file *k, const struct write_job *job)
{
    char tenant[sizeof k->tenant];
    struct keyring derived;
    bool is_known = file_tenant(k, tenant);

    if (is_known && strcmp(tenant, k->tenant) == 0) {
        return ring_write(k->path, &job->ring, &job->wanted);
    }
    if (is_known && keyring_derive(&job->ring, tenant, &derived)) {
        bool ret = ring_write(k->path, &derived, &(struct keyring){ 0 });

        secret_wipe(&derived, sizeof derived);
        return ret;
    }
    log_line(LOG_LEVEL_WARNING,
             "cluster_keys: %.150s is unreadable or for another tenant, so it does not get the "
             "changed keys; replace it before a restart", k->path);
    return false;
}

bool
keyring_file_run_job(const struct keyring_file *k)
{
    return k->job.ring.count > 0 ? file_save(k, &k->job) : file_try(k);
}

/* -- the ring ---------------------------------------------------------------------------------- */

err_t
keyring_file_open(const char *path, const char *cluster, struct keyring_file **ret,
                  struct err_detail *d)
{
    struct keyring ring, goal = { 0 };
    struct stat st;
    err_t e = ring_read(path, &ring, &goal, d);
    struct keyring_file *k = e ? NULL : secret_new(sizeof *k);

    if (k == NULL) {
        return e ? e : err_set(d, ERR_NOMEM, "cluster_keys: %s", err_text(ERR_NOMEM));
    }
    *k = (struct keyring_file){ .path = path, .cluster = cluster, .ring = ring,
                                .file = keyring_digest(&ring), .saved = true };
    memcpy(k->tenant, ring.tenant, sizeof k->tenant);
    if (strcmp(goal.tenant, ring.tenant) == 0) {
        k->wanted = goal;
    }
    k->is_resumed = k->wanted.count > 0;
    k->first_mtime = stat(path, &st) == 0 ? st.st_mtim : k->first_mtime;
    (void)pthread_mutex_init(&k->lock, NULL);
    thread_cond_init(&k->written);
    *ret = k;
    return ERR_OK;
}

void
keyring_file_close(struct keyring_file *k)
{
    if (k != NULL && keyring_file_finish_writes(k)) {
        (void)pthread_cond_destroy(&k->written);
        (void)pthread_mutex_destroy(&k->lock);
        secret_free(k, sizeof *k);
    }
}

struct keyring
keyring_file_ring(const struct keyring_file *k)
{
    return k->ring;
}

const char *
keyring_file_tenant(const struct keyring_file *k)
{
    return k != NULL ? k->tenant : "";
}

bool
keyring_file_reload(struct keyring_file *k, struct keyring *ret)
{
    struct err_detail d;
    struct keyring ring;
    uint32_t found;

    if (ring_reread(k, &ring, &d)) {
        log_line(LOG_LEVEL_ERROR, "%s; keeping the previous keys", d.text);
        return false;
    }
    found = keyring_digest(&ring);
    if (found != k->file) {
        k->wanted = (struct keyring){ 0 };
    }
    if (found == keyring_digest(&k->ring)) {
        k->file = found;
        keyring_file_try(k);
        return false;
    }
    /* Outdated after a failed save, not edited by an operator. */
    if (found == k->file && found != keyring_digest(&k->wanted)) {
        keyring_file_save(k);
        return false;
    }
    k->file = found;
    *ret = ring;
    return true;
}

/* True if ring would bring back a key that this process has removed. */
static bool
ring_has_retired(const struct keyring_file *k, const struct keyring *ring)
{
    for (size_t i = 0; i < k->retired_count && i < RETIRED_MAX; i++) {
        if (keyring_find(ring, k->retired[i]) && !keyring_find(&k->ring, k->retired[i])) {
            return true;
        }
    }
    return false;
}

err_t
keyring_file_renew(struct keyring_file *k, struct err_detail *d)
{
    struct keyring ring, both = k->ring;
    err_t e = ring_reread(k, &ring, d);

    if (e || keyring_digest(&ring) == k->file) { /* as after this node's own write */
        return e;
    }
    if (ring_has_retired(k, &ring)) {
        return err_set(d, ERR_DENIED, "cluster_keys: %.150s: %s", k->path,
                       "has a retired key, copy a member's file before a restart");
    }
    if (!keyring_step(&both, &ring)) {
        return err_set(d, ERR_RANGE, "cluster_keys: %.150s: more than %d old and new keys", k->path,
                       KEYRING_MAX);
    }
    k->file = keyring_digest(&ring);
    k->wanted = (struct keyring){ 0 };
    if (k->file != keyring_digest(&k->ring)) {
        k->wanted = ring;
        k->is_resumed = false;
        log_line(LOG_LEVEL_NOTICE,
                 "cluster_keys: %.150s has changed; its keys are used once all live nodes have "
                 "them", k->path);
    }
    return ERR_OK;
}

const struct keyring *
keyring_file_wanted(const struct keyring_file *k)
{
    return k != NULL && k->wanted.count > 0 ? &k->wanted : NULL;
}

bool
keyring_file_is_resumed(const struct keyring_file *k)
{
    return k->is_resumed;
}

/* True if ring is an unfinished stage of the rotation.  Any other ring ends it, so that nodes with
 * different files do not undo each other's steps forever. */
static bool
ring_is_stage(const struct keyring_file *k, const struct keyring *ring)
{
    struct keyring stage = k->ring;
    bool found = false, has_next = k->wanted.count > 0;

    while (has_next && !found && keyring_digest(&stage) != keyring_digest(&k->wanted)) {
        found = keyring_digest(&stage) == keyring_digest(ring);
        has_next = keyring_step(&stage, &k->wanted);
    }
    secret_wipe(&stage, sizeof stage);
    return found;
}

void
keyring_file_take(struct keyring_file *k, const struct keyring *ring)
{
    assert(ring->count > 0);
    if (!ring_is_stage(k, ring)) {
        k->wanted = (struct keyring){ 0 };
    }
    (void)pthread_mutex_lock(&k->lock);
    for (unsigned i = 0; i < k->ring.count; i++) {
        if (keyring_find(ring, k->ring.key[i].id) == NULL) {
            k->retired[k->retired_count++ % RETIRED_MAX] = k->ring.key[i].id;
        }
    }
    k->ring = *ring;
    (void)pthread_mutex_unlock(&k->lock);
    keyring_file_save(k);
}

bool
keyring_file_is_outdated(const struct keyring_file *k)
{
    return k != NULL && !k->saved && k->wanted.count == 0 && k->file != keyring_digest(&k->ring);
}

bool
keyring_file_are_saved(const struct keyring_file *k)
{
    return k->saved;
}

/* -- connections between nodes ----------------------------------------------------------------- */

/* Derives a connection key.  Returns false if from is NULL. */
static bool
key_make(const struct keyring_file *k, const struct keyring_key *from,
         unsigned char key[KEYRING_KEY])
{
    char text[sizeof PEERS_TEXT + 256];
    int n = snprintf(text, sizeof text, PEERS_TEXT "%s", k->cluster);

    assert(n > 0 && (size_t)n < sizeof text); /* CLUSTER_LABEL_MAX */
    if (from != NULL) {
        hmac_bytes(slice_of(from->bytes, KEYRING_KEY), slice_of(text, (size_t)n), key);
    }
    return from != NULL;
}

bool
keyring_file_find(void *arg, uint64_t id, const char *tenant, unsigned char key[KEYRING_KEY])
{
    struct keyring_file *k = arg;
    struct keyring derived;
    bool found;

    (void)pthread_mutex_lock(&k->lock);
    if (tenant[0] == '\0' || strcmp(tenant, k->tenant) == 0) {
        found = key_make(k, keyring_find(&k->ring, id), key);
    } else {
        found = keyring_derive(&k->ring, tenant, &derived) &&
                key_make(k, keyring_find(&derived, id), key);
        secret_wipe(&derived, sizeof derived);
    }
    for (size_t i = 0; !found && i < k->retired_count && i < RETIRED_MAX; i++) {
        if (k->retired[i] == id) {
            k->refused_until = clock_now() + REFUSAL_LASTS;
        }
    }
    (void)pthread_mutex_unlock(&k->lock);
    return found;
}

bool
keyring_file_refuses_retired(const struct keyring_file *k)
{
    return k != NULL && clock_now() < k->refused_until;
}

bool
keyring_file_first(void *arg, uint64_t *ret_id, unsigned char key[KEYRING_KEY])
{
    struct keyring_file *k = arg;
    bool found;

    (void)pthread_mutex_lock(&k->lock);
    *ret_id = k->ring.key[0].id;
    found = key_make(k, &k->ring.key[0], key);
    (void)pthread_mutex_unlock(&k->lock);
    return found;
}
