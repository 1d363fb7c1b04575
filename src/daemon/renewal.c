#include "daemon/renewal.h"
#include "base/hash.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/client/auth_file.h"
#include "daemon/client/client_certs.h"
#include "daemon/cluster/cluster_io.h"
#include "daemon/cluster/gateway_io.h"
#include "daemon/config_reload.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/input_file.h"
#include "daemon/os/startup_warnings.h"
#include "daemon/os/watched_file.h"
#include "daemon/peer/keyring_file.h"
#include "daemon/peer/peer_auth.h"
#include "daemon/pools_load.h"
#include "net/loop.h"
#include "node/core/node.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#define QUIET_CHECKS  2U /* without a change, before a group is loaded */
#define DEFECT_CHECKS 4U /* likewise, before an incomplete file is logged */
#define RETRY_CHECKS  5U /* between attempts to load the same content */
#define GROUP_FILES   ((size_t)3)

enum group_id { GROUP_CONFIG, GROUP_USERS, GROUP_POOLS, GROUP_KEYS, GROUP_TLS, GROUP_PEER, GROUPS };

struct group {
    enum group_id id;
    const char *path;           /* of its first file at the start; NULL: it was not in use */
    struct watched_file *files; /* GROUP_FILES of them */
    uint64_t loaded;            /* digest of the content in use; 0: unknown */
    uint64_t failed;            /* of the content that was logged as invalid; 0: none */
    uint64_t held;              /* of the content that was logged as incomplete; 0: none */
    uint64_t quiet;             /* checks since the last change */
    uint64_t load_at;           /* value of quiet for the next attempt */
};

/* What the main thread has to load.  A later value includes the earlier ones. */
enum due { DUE_NOTHING, DUE_CHANGES, DUE_ALL };

/* The key file is often in the data directory, which must not hold up the other files. */
enum set_id { SET_KEYS, SET_OTHERS, SETS };

/* The groups of one row of file_watch.h. */
struct set {
    struct renewal *renewal;
    enum set_id id;
    bool is_watched;
    _Atomic bool is_forced; /* SIGHUP has come since its last check began */
    _Atomic enum due due;   /* changes under the lock */
};

struct renewal {
    struct renewal_parts parts;
    struct set sets[SETS];
    bool has_files;
    /* Protects the rest.  mp-files does not hold it while it touches a file. */
    pthread_mutex_t lock;
    int inotify;
    char users[SETTINGS_TEXT_MAX]; /* the auth_file that is watched */
    char pools[SETTINGS_TEXT_MAX]; /* likewise */
    unsigned not_loaded;           /* as the metric */
    struct group groups[GROUPS];
    struct watched_file files[GROUPS * GROUP_FILES];
};

/* -- loading ----------------------------------------------------------------------------------- */

void
renewal_check_peer_cert(struct node *n, const struct peer_auth *auth)
{
    struct cert_chain chain = peer_auth_chain(auth);

    startup_warnings_of_certificate("peer_cert", node_set_chain(n, NODE_CHAIN_PEER, &chain));
}

static err_t
files_load(const struct renewal_parts *p, enum group_id id, bool is_forced, struct err_detail *d)
{
    err_t e;

    switch (id) {
    case GROUP_CONFIG:
        return config_reload_run(p->reload, p->node, d);
    case GROUP_USERS:
        return auth_file_reload(p->node, d);
    case GROUP_POOLS:
        return pools_load_again(p->node, d);
    case GROUP_KEYS:
        e = keyring_file_renew(peer_auth_keys(p->peer_auth), d);
        secret_wipe_stack(); /* it held the key file */
        return e;
    case GROUP_TLS:
        return client_certs_reload(p->certs, is_forced, d);
    default:
        e = peer_auth_reload(p->peer_auth, d);
        if (!e || is_forced) {
            renewal_check_peer_cert(p->node, p->peer_auth);
        }
        return e;
    }
}

static void
failure_log(enum group_id id, const char *why)
{
    switch (id) {
    case GROUP_CONFIG:
        log_line(LOG_LEVEL_ERROR, "settings: reload failed, %s; nothing changed", why);
        break;
    case GROUP_USERS:
        log_line(LOG_LEVEL_ERROR, "%s; keeping the previous users", why);
        break;
    case GROUP_POOLS:
        log_line(LOG_LEVEL_ERROR, "%s; keeping the previous pools", why);
        break;
    case GROUP_KEYS:
        log_line(LOG_LEVEL_ERROR, "%s; keeping the previous keys", why);
        break;
    case GROUP_TLS:
        log_line(LOG_LEVEL_ERROR, "tls: %s; keeping the previous certificates", why);
        break;
    default:
        log_line(LOG_LEVEL_ERROR, "cluster: %s; keeping the previous certificates", why);
    }
}

/* -- groups ------------------------------------------------------------------------------------ */

static bool
group_has_certificate(const struct group *g)
{
    return g->id == GROUP_TLS || g->id == GROUP_PEER;
}

static uint64_t
group_digest(const struct group *g)
{
    uint64_t parts[GROUP_FILES];

    for (size_t i = 0; i < GROUP_FILES; i++) {
        parts[i] = g->files[i].digest;
    }
    return hash_bytes(parts, sizeof parts);
}

static enum set_id
group_set(const struct group *g)
{
    return g->id == GROUP_KEYS ? SET_KEYS : SET_OTHERS;
}

static void
group_note_change(struct group *g)
{
    g->quiet = 0;
    g->load_at = QUIET_CHECKS;
    /* The node writes its key file too, so the content loaded last may be out of use. */
    g->loaded = g->id == GROUP_KEYS ? 0 : g->loaded;
}

static void
group_accept(struct group *g)
{
    g->loaded = group_digest(g);
    g->failed = g->held = 0;
    for (size_t i = 0; i < GROUP_FILES; i++) {
        watched_file_accept(&g->files[i]);
    }
}

static void
group_load(struct renewal *r, struct group *g, bool is_forced)
{
    struct err_detail d = { "" };
    err_t e = files_load(&r->parts, g->id, is_forced, &d);
    /* A certificate becomes valid later if the clock of its issuer is ahead. */
    bool may_pass = e == ERR_IO || e == ERR_NOMEM || group_has_certificate(g);

    if (!e) {
        group_accept(g);
        return;
    }
    if (is_forced || g->failed != group_digest(g)) {
        failure_log(g->id, d.text);
    }
    g->failed = group_digest(g);
    g->load_at = may_pass ? g->quiet + RETRY_CHECKS : UINT64_MAX;
}

/* Returns true if a file looks incomplete, and logs that once if it lasts. */
static bool
group_hold(struct group *g)
{
    uint64_t digest = group_digest(g);

    for (size_t i = 0; i < GROUP_FILES; i++) {
        const char *defect = watched_file_defect(&g->files[i], !group_has_certificate(g));

        if (defect == NULL) {
            continue;
        }
        if (g->quiet >= DEFECT_CHECKS && g->held != digest && g->failed != digest) {
            log_line(LOG_LEVEL_WARNING, "reload: %.150s %s; not loaded, complete it or send SIGHUP",
                     g->files[i].path, defect);
            g->held = digest;
        }
        return true;
    }
    return false;
}

static bool
group_is_due(const struct group *g)
{
    return group_digest(g) != g->loaded && g->quiet >= g->load_at;
}

/* -- the main thread --------------------------------------------------------------------------- */

/* Follows a reload of the configuration that has changed auth_file or pools_file. */
static void
paths_follow(struct renewal *r)
{
    const char *path = r->parts.node->settings->auth.auth_file;

    if (strcmp(path, r->users) != 0) {
        memcpy(r->users, path, sizeof r->users);
        watched_file_follow(r->groups[GROUP_USERS].files, r->users);
        group_load(r, &r->groups[GROUP_USERS], false);
        group_load(r, &r->groups[GROUP_TLS], true); /* new contexts wipe passwords from buffers */
    }
    path = r->parts.node->settings->cluster.pools_file;
    if (strcmp(path, r->pools) != 0) {
        memcpy(r->pools, path, sizeof r->pools);
        watched_file_follow(r->groups[GROUP_POOLS].files, settings_said(r->pools));
        group_load(r, &r->groups[GROUP_POOLS], false);
    }
}

/* A configuration may name pools with new users, so the two groups swap places.  They do not if the
 * file of the users is gone: the configuration then probably names another. */
static enum group_id
first_group(const struct renewal *r)
{
    return r->groups[GROUP_USERS].files->digest != 0 ? GROUP_USERS : GROUP_CONFIG;
}

static void
metric_update(struct renewal *r)
{
    r->not_loaded = keyring_file_wanted(peer_auth_keys(r->parts.peer_auth)) != NULL;
    for (const struct group *g = r->groups; g < r->groups + GROUPS; g++) {
        r->not_loaded += group_digest(g) != g->loaded && (g->failed != 0 || g->held != 0);
    }
    metric_set(&r->parts.node->shared, M_FILES_NOT_LOADED, r->not_loaded);
}

static void
group_load_changes(struct renewal *r, struct group *g)
{
    if (!group_is_due(g) || group_hold(g)) {
        return;
    }
    for (size_t i = 0; i < GROUP_FILES; i++) {
        if (watched_file_is_outdated(&g->files[i])) {
            return; /* a writer has begun, which the next check finds */
        }
    }
    group_load(r, g, false);
}

static void
group_load_all(struct renewal *r, struct group *g)
{
    if (g->id == GROUP_KEYS) { /* replaces the keys without a rotation */
        cluster_io_keys_reload(r->parts.gossip);
        gateway_io_keys_reload(r->parts.gateway);
    } else {
        group_load(r, g, true);
    }
}

bool
renewal_poll(struct renewal *r)
{
    if (r->sets[SET_KEYS].due == DUE_NOTHING && r->sets[SET_OTHERS].due == DUE_NOTHING) {
        return false;
    }
    (void)pthread_mutex_lock(&r->lock);
    const enum due due[SETS] = { atomic_exchange(&r->sets[SET_KEYS].due, DUE_NOTHING),
                                 atomic_exchange(&r->sets[SET_OTHERS].due, DUE_NOTHING) };
    unsigned first = first_group(r);

    for (unsigned i = 0; i < GROUPS; i++) {
        struct group *g = &r->groups[i <= first ? first - i : i];

        if (due[group_set(g)] == DUE_ALL) {
            group_load_all(r, g);
        } else if (due[group_set(g)] == DUE_CHANGES) {
            group_load_changes(r, g);
        }
    }
    paths_follow(r);
    if (due[SET_KEYS] != DUE_NOTHING) {
        cluster_io_keys_step(r->parts.gossip);
        gateway_io_keys_step(r->parts.gateway);
    }
    metric_update(r);
    (void)pthread_mutex_unlock(&r->lock);
    return due[SET_OTHERS] == DUE_ALL;
}

void
renewal_force(struct renewal *r)
{
    for (struct set *s = r->sets; s < r->sets + SETS; s++) {
        if (s->is_watched) {
            s->is_forced = true;
        } else {
            s->due = DUE_ALL;
        }
    }
    file_watch_wake(r->parts.files);
}

/* -- the watching threads ---------------------------------------------------------------------- */

/* Checks copies of the files, and gives up the lock meanwhile.  Returns false if another thread
 * has changed the originals, which voids the check. */
static bool
group_check_locked(struct renewal *r, struct group *g, bool is_forced)
{
    bool may_load = is_forced || group_digest(g) != g->loaded, has_changed = false;
    struct watched_file before[GROUP_FILES], after[GROUP_FILES];
    char path[SETTINGS_TEXT_MAX];

    memcpy(before, g->files, sizeof before);
    memcpy(after, g->files, sizeof after);
    if (after->path == r->users || after->path == r->pools) { /* paths_follow() changes these */
        after->path = memcpy(path, after->path, sizeof path);
    }
    (void)pthread_mutex_unlock(&r->lock);
    for (size_t i = 0; i < GROUP_FILES; i++) {
        has_changed |= watched_file_check(&after[i], r->inotify);
        if (may_load) {
            watched_file_probe(&after[i]);
        }
    }
    (void)pthread_mutex_lock(&r->lock);
    for (size_t i = 0; i < GROUP_FILES; i++) {
        if (before[i].changes != g->files[i].changes) {
            return false;
        }
    }
    after->path = before->path;
    memcpy(g->files, after, sizeof after);
    g->quiet++;
    if (has_changed) {
        group_note_change(g);
    }
    if (group_digest(g) == g->loaded) {
        group_accept(g);
    }
    return true;
}

static void
set_check(void *arg)
{
    struct set *s = arg;
    struct renewal *r = s->renewal;
    enum due due = atomic_exchange(&s->is_forced, false) ? DUE_ALL : DUE_NOTHING;
    bool has_changes = false;

    (void)pthread_mutex_lock(&r->lock);
    watched_file_read_events(r->files, GROUPS * GROUP_FILES, r->inotify);
    for (struct group *g = r->groups; g < r->groups + GROUPS; g++) {
        if (group_set(g) == s->id) {
            while (!group_check_locked(r, g, due == DUE_ALL)) {
            }
            has_changes = has_changes || group_is_due(g);
        }
    }
    if (due == DUE_NOTHING && (has_changes || r->not_loaded > 0)) {
        due = DUE_CHANGES;
    }
    if (due > s->due) {
        s->due = due;
    }
    (void)pthread_mutex_unlock(&r->lock);
    if (due != DUE_NOTHING) {
        loop_wake(r->parts.loop);
    }
}

/* -- life cycle -------------------------------------------------------------------------------- */

static int
inotify_open(void)
{
    int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);

    if (fd < 0) {
        log_line(
            LOG_LEVEL_WARNING,
            "reload: inotify is not available, %s; a file may be loaded while its writer pauses",
            strerror(errno));
    }
    return fd;
}

static void
group_watch(struct renewal *r, enum group_id id, const char *const paths[GROUP_FILES])
{
    struct group *g = &r->groups[id];

    *g = (struct group){ .id = id, .path = paths[0], .files = &r->files[id * GROUP_FILES] };
    for (size_t i = 0; i < GROUP_FILES && paths[0] != NULL; i++) {
        if (!r->has_files) {
            r->has_files = true;
            r->inotify = inotify_open();
        }
        watched_file_init(&g->files[i], paths[i], r->inotify);
    }
    group_accept(g);
}

struct renewal *
renewal_new(const struct settings *s)
{
    const struct settings_cluster *c = &s->cluster;
    const char *keys = settings_has_cluster(s) ? settings_said(c->cluster_keys) : NULL;
    /* A group without its first file is not in use. */
    const char *const paths[GROUPS][GROUP_FILES] = {
        [GROUP_CONFIG] = { settings_said(s->process.config) },
        [GROUP_USERS] = { auth_file_path(s) },
        [GROUP_POOLS] = { settings_said(c->pools_file) },
        [GROUP_KEYS] = { keys },
        [GROUP_TLS] = { settings_has_tls(s) ? s->tls.tls_cert : NULL, s->tls.tls_key,
                        s->tls.tls_ca },
        [GROUP_PEER] = { keys ? settings_said(c->peer_cert) : NULL, c->peer_key, c->peer_ca },
    };
    struct renewal *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return NULL;
    }
    r->inotify = -1;
    memcpy(r->users, s->auth.auth_file, sizeof r->users);
    memcpy(r->pools, c->pools_file, sizeof r->pools);
    (void)pthread_mutex_init(&r->lock, NULL);
    for (enum group_id id = 0; id < GROUPS; id++) {
        group_watch(r, id, paths[id]);
    }
    return r;
}

static bool
set_watch(struct renewal *r, enum set_id id)
{
    struct set *s = &r->sets[id];
    struct file_watch_row row = { .kind = FILE_WATCH_INPUT, .check = set_check, .arg = s };

    for (const struct group *g = r->groups; g < r->groups + GROUPS && row.path == NULL; g++) {
        row.path = group_set(g) == id ? g->path : NULL;
    }
    if (row.path == NULL && id == SET_OTHERS && r->has_files) {
        row.path = "/"; /* for the files that a later configuration names */
    }
    s->renewal = r;
    s->id = id;
    s->is_watched = row.path != NULL;
    return !s->is_watched || file_watch_add(r->parts.files, &row);
}

bool
renewal_start(struct renewal *r, const struct renewal_parts *parts)
{
    r->parts = *parts;
    input_file_limit_waits();
    pools_load_warn(parts->node);
    metric_update(r); /* a key rotation may be unfinished */
    return set_watch(r, SET_KEYS) && set_watch(r, SET_OTHERS);
}

void
renewal_free(struct renewal *r)
{
    if (r == NULL) {
        return;
    }
    if (r->inotify >= 0) {
        (void)close(r->inotify);
    }
    (void)pthread_mutex_destroy(&r->lock);
    free(r);
}
