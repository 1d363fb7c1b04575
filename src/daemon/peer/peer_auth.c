#include "daemon/peer/peer_auth.h"
#include "base/log.h"
#include "crypto/hmac.h"
#include "daemon/os/input_file.h"
#include "daemon/peer/keyring_file.h"
#include "settings/settings.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static_assert(TLS_TENANT_MAX == KEYRING_TENANT_MAX, "a handshake carries any name");

/* One for each side of a connection. */
struct contexts {
    struct tls_context *call, *answer;
};

struct peer_auth {
    const struct settings_cluster *settings;
    struct keyring_file *keys;
    pthread_mutex_t      lock; /* protects the contexts, which are replaced together */
    struct contexts      contexts;
    struct contexts      either; /* with peer_cert: for cluster_encrypt=key */
    _Atomic bool         is_demanded;
};

/* -- contexts ---------------------------------------------------------------------------------- */

static void
contexts_free(struct contexts *c)
{
    tls_context_free(c->call);
    tls_context_free(c->answer);
}

/* Runs both sides of a handshake.  Returns the side that failed, or NULL. */
static struct tls *
run_handshake(struct tls *caller, struct tls *called)
{
    while (!tls_is_up(caller) || !tls_is_up(called)) {
        if (tls_handshake(called) != 1 && errno != EAGAIN) {
            return called;
        }
        if (tls_handshake(caller) != 1 && errno != EAGAIN) {
            return caller;
        }
    }
    return NULL;
}

/* Tests the contexts against each other.  A bad certificate is then reported on the node that
 * has it, not as "handshake failure" on all others. */
static err_t
contexts_try(const struct contexts *c, struct err_detail *d)
{
    char why[TLS_ERROR_TEXT];
    struct tls *caller = NULL, *called = NULL, *angry;
    err_t e = ERR_OK;
    int end[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, end) < 0) {
        return err_set(d, ERR_IO, "socketpair(): %s", strerror(errno));
    }
    caller = tls_new(c->call, end[0]);
    called = tls_new(c->answer, end[1]);
    if (caller == NULL || called == NULL) {
        e = err_set(d, ERR_NOMEM, "out of memory for TLS");
    } else {
        angry = run_handshake(caller, called);
        if (angry != NULL) {
            e = err_set(d, ERR_INVALID, "peer_cert: other nodes would refuse it: %s",
                        tls_error(angry, why));
        }
    }
    tls_free(caller);
    tls_free(called);
    (void)close(end[0]);
    (void)close(end[1]);
    return e;
}

static err_t
contexts_make(const struct peer_auth *t, bool has_keys, struct contexts *ret, struct err_detail *d)
{
    const struct settings_cluster *s = t->settings;
    struct tls_config config = { .only_13 = true, .fast_groups = true, .open = input_file_open };
    struct contexts c = { NULL, NULL };
    err_t e;

    if (s->peer_cert[0] != '\0') {
        config.cert = s->peer_cert;
        config.key = settings_said(s->peer_key);
        config.ca = s->peer_ca;
        config.verify = TLS_VERIFY_REQUIRE;
        config.name = s->peer_name[0] != '\0' ? s->peer_name : s->cluster_name;
    }
    if (has_keys) {
        config.keys = (struct tls_keys){ .find = keyring_file_find,
                                         .first = keyring_file_first,
                                         .arg = t->keys };
    }
    e = tls_context_new(&config, &c.call, d);
    if (!e) {
        config.serves = true;
        e = tls_context_new(&config, &c.answer, d);
    }
    if (!e && (!tls_tenant_enable(c.call, keyring_file_tenant(t->keys)) ||
               !tls_tenant_enable(c.answer, ""))) {
        e = err_set(d, ERR_NOMEM, "out of memory for TLS");
    }
    if (!e) {
        e = contexts_try(&c, d);
    }
    if (e) {
        contexts_free(&c);
        return e;
    }
    *ret = c;
    return ERR_OK;
}

/* Replaces all contexts, or none. */
static err_t
contexts_load(struct peer_auth *t, struct err_detail *d)
{
    bool has_cert = t->settings->peer_cert[0] != '\0';
    struct contexts usual = { NULL, NULL }, either = { NULL, NULL };
    err_t e = contexts_make(t, !has_cert, &usual, d);

    if (!e && has_cert) {
        e = contexts_make(t, true, &either, d);
    }
    if (e) {
        contexts_free(&usual);
        return e;
    }
    (void)pthread_mutex_lock(&t->lock);
    contexts_free(&t->contexts);
    contexts_free(&t->either);
    t->contexts = usual;
    t->either = either;
    (void)pthread_mutex_unlock(&t->lock);
    return ERR_OK;
}

/* -- opening ----------------------------------------------------------------------------------- */

err_t
peer_auth_open(const struct settings *settings, struct peer_auth **ret, struct err_detail *d)
{
    const struct settings_cluster *s = &settings->cluster;
    struct peer_auth *t = NULL;
    err_t e;

    *ret = NULL;
    if (s->cluster_keys[0] == '\0') {
        return ERR_OK;
    }
    t = calloc(1, sizeof *t);
    if (t == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the cluster's keys");
    }
    t->settings = s;
    (void)pthread_mutex_init(&t->lock, NULL);
    e = keyring_file_open(s->cluster_keys, s->cluster_name, &t->keys, d);
    if (!e) {
        e = contexts_load(t, d);
    }
    if (e) {
        peer_auth_close(t);
        return e;
    }
    *ret = t;
    return ERR_OK;
}

void
peer_auth_close(struct peer_auth *t)
{
    if (t == NULL) {
        return;
    }
    contexts_free(&t->contexts);
    contexts_free(&t->either);
    keyring_file_close(t->keys);
    (void)pthread_mutex_destroy(&t->lock);
    free(t);
}

struct cert_chain
peer_auth_chain(const struct peer_auth *t)
{
    return t != NULL ? tls_context_chain(t->contexts.answer, true) : (struct cert_chain){ 0 };
}

struct keyring_file *
peer_auth_keys(const struct peer_auth *t)
{
    return t != NULL ? t->keys : NULL;
}

err_t
peer_auth_reload(struct peer_auth *t, struct err_detail *d)
{
    err_t e;

    if (t == NULL || t->settings->peer_cert[0] == '\0') {
        return ERR_OK;
    }
    e = contexts_load(t, d);
    if (e) {
        return e;
    }
    log_line(LOG_LEVEL_INFO, "cluster: peer certificates reloaded; new connections use them");
    return ERR_OK;
}

/* -- connections ------------------------------------------------------------------------------- */

bool
peer_auth_admits(const struct peer_auth *t, const struct tls *tls)
{
    if (t == NULL || !settings_refuse_plain(t->settings)) {
        return true;
    }
    return tls != NULL && (t->settings->peer_cert[0] == '\0' || !tls_is_resumed(tls) ||
                           SETTINGS_LIVE(t->settings->cluster_encrypt) == SETTINGS_ENCRYPT_KEY);
}

bool
peer_auth_sends_plain(const struct peer_auth *t)
{
    return t == NULL || (SETTINGS_LIVE(t->settings->cluster_encrypt) == SETTINGS_ENCRYPT_ACCEPT &&
                         keyring_file_tenant(t->keys)[0] == '\0');
}

void
peer_auth_note_demand(struct peer_auth *t)
{
    atomic_store(&t->is_demanded, true);
}

bool
peer_auth_take_demand(struct peer_auth *t)
{
    return t != NULL && atomic_exchange(&t->is_demanded, false);
}

/* Starts TLS with one of the contexts, which a reload may replace concurrently. */
static struct tls *
peer_auth_begin(struct peer_auth *t, bool calls, int fd)
{
    const struct contexts *pair;
    struct tls_context *c;
    struct tls *tls;

    assert(t != NULL);
    (void)pthread_mutex_lock(&t->lock);
    pair = t->either.call != NULL &&
                   SETTINGS_LIVE(t->settings->cluster_encrypt) == SETTINGS_ENCRYPT_KEY
               ? &t->either
               : &t->contexts;
    c = tls_context_share(calls ? pair->call : pair->answer);
    (void)pthread_mutex_unlock(&t->lock);
    tls = tls_new(c, fd);
    tls_context_free(c);
    return tls;
}

struct tls *
peer_auth_call(struct peer_auth *t, int fd)
{
    return peer_auth_begin(t, true, fd);
}

struct tls *
peer_auth_answer(struct peer_auth *t, int fd)
{
    return peer_auth_begin(t, false, fd);
}

static bool
is_proof_due(const struct peer_auth *t, const struct tls *tls)
{
    return t != NULL && tls != NULL && t->settings->peer_cert[0] != '\0' && !tls_is_resumed(tls);
}

/* Computes one side's proof of the key id for this connection. */
static bool
proof_make(const struct peer_auth *t, const struct tls *tls, bool ours, uint64_t id,
           uint8_t ret[HMAC_BYTES])
{
    unsigned char key[KEYRING_KEY], secret[TLS_KEY];
    bool made =
        keyring_file_find(t->keys, id, tls_tenant(tls), key) && tls_secret(tls, ours, secret);

    if (made) {
        hmac_bytes(slice_of(key, sizeof key), slice_of(secret, sizeof secret), ret);
    }
    explicit_bzero(key, sizeof key);
    explicit_bzero(secret, sizeof secret);
    return made;
}

void
peer_auth_add_proof(const struct peer_auth *t, struct tls *tls, char hello[PEER_HELLO])
{
    char *out = hello + PEER_HELLO - PEER_PROOF;
    unsigned char key[KEYRING_KEY];
    uint8_t proof[HMAC_BYTES];
    uint64_t id;

    if (!is_proof_due(t, tls)) {
        return;
    }
    id = tls_key(tls);
    if (id == 0) {
        (void)keyring_file_first(t->keys, &id, key);
        explicit_bzero(key, sizeof key);
    }
    if (proof_make(t, tls, true, id, proof)) {
        memcpy(out, &id, sizeof id);
        memcpy(out + sizeof id, proof, PEER_PROOF - sizeof id);
    }
}

static bool
proof_check(const struct peer_auth *t, struct tls *tls, const char hello[PEER_HELLO])
{
    const char *in = hello + PEER_HELLO - PEER_PROOF;
    uint8_t due[HMAC_BYTES], proof[HMAC_BYTES];
    uint64_t id;

    if (!is_proof_due(t, tls)) {
        return true;
    }
    memcpy(&id, in, sizeof id);
    if (!proof_make(t, tls, false, id, due)) {
        return false;
    }
    memcpy(proof, due, sizeof proof); /* only half of the HMAC is transmitted */
    memcpy(proof, in + sizeof id, PEER_PROOF - sizeof id);
    if (!hmac_same(due, proof)) {
        return false;
    }
    tls_add_key(tls, id);
    return true;
}

enum peer_verdict
peer_auth_judge(const struct peer_auth *t, struct tls *tls, const struct peer_hello *self,
                const struct peer_hello *hello, const char bytes[PEER_HELLO])
{
    if (!proof_check(t, tls, bytes)) {
        return PEER_KEY;
    }
    if (hello->label != self->label) {
        return PEER_LABEL;
    }
    if (hello->from == self->from) {
        return PEER_SELF;
    }
    if (hello->version_max < self->version_min || hello->version_min > self->version_max) {
        return PEER_VERSION;
    }
    return PEER_WELCOME;
}

const char *
peer_auth_error_text(const struct peer_auth *t, const struct tls *tls, int error,
                     char out[PEER_AUTH_TEXT])
{
    char why[TLS_ERROR_TEXT];

    if (error == ETIMEDOUT) {
        return "did not complete the TLS handshake";
    }
    if (error != EPROTO) { /* a peer without TLS may just close */
        return "closed the connection during the TLS handshake (check its cluster_keys)";
    }
    if (t->settings->peer_cert[0] == '\0' && tls_peer_is_unverified(tls)) {
        return "uses a certificate, but this node has no peer_cert; or it is a port for clients";
    }
    if (t->settings->peer_cert[0] == '\0' && keyring_file_tenant(t->keys)[0] != '\0') {
        return "refuses this tenant's keys (cluster_keys): after a missed rotation, make them anew "
               "with \"magpiectl keys tenant\"; else check cluster_name and that it runs 0.5.0 or "
               "later";
    }
    if (t->settings->peer_cert[0] == '\0') {
        return "has none of this node's keys (cluster_keys), or another cluster_name";
    }
    snprintf(out, PEER_AUTH_TEXT, "failed the TLS handshake: %.96s (peer_cert, peer_ca, peer_name)",
             tls_error(tls, why));
    return out;
}
