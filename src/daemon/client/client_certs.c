#include "daemon/client/client_certs.h"
#include "base/clock.h"
#include "base/log.h"
#include "daemon/os/input_file.h"
#include "daemon/os/startup_warnings.h"
#include "net/tls/ktls.h"
#include "node/core/node.h"
#include "settings/settings.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* One context per listener prefix.  They share nothing: a session established without a client
 * certificate must not resume where one is required. */
struct contexts {
    struct tls_context *by[LISTEN_ADDR_TLS_MUTUAL + 1];
};

/* Detects a replaced or modified file. */
struct stamp {
    uint64_t dev, ino;
    int64_t  sec, nsec; /* of the last change */
};

#define FILES 3

struct client_certs {
    struct node    *node;
    pthread_mutex_t reading; /* serializes reloads */
    struct stamp    read[FILES]; /* the loaded files; protected by reading */
    pthread_mutex_t lock; /* protects the contexts, which are replaced together */
    struct contexts now;
    bool            by_kernel; /* kernel TLS encrypts the output */
};

/* -- reading ----------------------------------------------------------------------------------- */

static void
contexts_free(struct contexts *c)
{
    for (size_t i = 0; i < sizeof c->by / sizeof *c->by; i++) {
        tls_context_free(c->by[i]);
    }
}

static enum tls_verify
verify_of(const struct settings_tls *s)
{
    /* Mode 3 differs from 2 only on renegotiation, which is not supported. */
    return s->tls_verify == 0   ? TLS_VERIFY_NONE
           : s->tls_verify == 1 ? TLS_VERIFY_SHOWN
                                : TLS_VERIFY_REQUIRE;
}

static err_t
contexts_make(const struct client_certs *owner, struct contexts *ret, struct err_detail *d)
{
    const struct settings_tls *s = &owner->node->settings->tls;
    struct tls_config config = {
        .serves = true,
        .cert = s->tls_cert,
        .key = settings_said(s->tls_key),
        .key_is_der = s->tls_key_format == SETTINGS_TLS_KEY_FORMAT_DER,
        .ca = settings_said(s->tls_ca),
        .open = input_file_open,
        .ciphers = settings_said(s->tls_ciphers),
        .only_13 = s->tls_min_version == 3,
        .caches = s->tls_session_cache,
        .by_kernel = owner->by_kernel,
        .only_data = owner->node->auth == NULL &&
                     owner->node->settings->admin.http_token[0] == '\0',
    };
    struct contexts c = { { NULL } };
    err_t e;

    config.verify = verify_of(s);
    e = tls_context_new(&config, &c.by[LISTEN_ADDR_TLS_UNSAID], d);
    config.verify = TLS_VERIFY_NONE;
    if (!e) {
        e = tls_context_new(&config, &c.by[LISTEN_ADDR_TLS_ON], d);
    }
    config.verify = TLS_VERIFY_REQUIRE;
    if (!e) {
        e = tls_context_new(&config, &c.by[LISTEN_ADDR_TLS_MUTUAL], d);
    }
    if (e) {
        contexts_free(&c);
        return e;
    }
    *ret = c;
    return ERR_OK;
}

/* Gets the current stamps.  That of a missing file matches no loaded file. */
static void
files_look(const struct settings_tls *s, struct stamp ret[FILES])
{
    const char *const name[FILES] = { s->tls_cert, s->tls_key, s->tls_ca };
    struct stat st;

    memset(ret, 0, FILES * sizeof *ret);
    for (unsigned i = 0; i < FILES; i++) {
        if (name[i][0] != '\0' && input_file_stat(name[i], &st) == 0) {
            ret[i] = (struct stamp){ st.st_dev, st.st_ino, st.st_ctim.tv_sec, st.st_ctim.tv_nsec };
        }
    }
}

/* Frees c if its certificate is outside its validity period. */
static err_t
contexts_check_life(struct contexts *c, const char *path, struct err_detail *d)
{
    struct cert_chain_entry life = tls_context_chain(c->by[LISTEN_ADDR_TLS_UNSAID], false).at[0];
    int64_t now = clock_wall() / USEC_PER_SEC;

    if (life.begins <= now && now <= life.ends) {
        return ERR_OK;
    }
    contexts_free(c);
    return err_set(d, ERR_INVALID, "certificate %.100s: %s", path,
                   now < life.begins ? "it is not valid yet" : "it has expired");
}

enum read_if { READ_ALWAYS, READ_IF_CHANGED, READ_IF_CHANGED_AND_CURRENT };

static err_t
certs_read(struct client_certs *c, enum read_if when, struct err_detail *d)
{
    struct contexts fresh, old = { { NULL } };
    struct stamp look[FILES];
    err_t e = ERR_OK;

    (void)pthread_mutex_lock(&c->reading);
    files_look(&c->node->settings->tls, look);
    if (when == READ_ALWAYS || memcmp(look, c->read, sizeof look) != 0) {
        e = contexts_make(c, &fresh, d);
        if (!e && when == READ_IF_CHANGED_AND_CURRENT) {
            e = contexts_check_life(&fresh, c->node->settings->tls.tls_cert, d);
        }
        if (!e) {
            struct cert_chain chain = tls_context_chain(
                fresh.by[LISTEN_ADDR_TLS_MUTUAL], settings_asks_certificates(c->node->settings));

            startup_warnings_of_certificate("tls_cert",
                                            node_set_chain(c->node, NODE_CHAIN_TLS, &chain));
            memcpy(c->read, look, sizeof look);
            (void)pthread_mutex_lock(&c->lock);
            old = c->now;
            c->now = fresh;
            (void)pthread_mutex_unlock(&c->lock);
        }
    }
    if (!e) {
        atomic_store_explicit(&c->node->certs.read_at, clock_now(), memory_order_relaxed);
    }
    (void)pthread_mutex_unlock(&c->reading);
    contexts_free(&old);
    return e;
}

/* Skips unchanged files: any client may request this, and a reload takes milliseconds and
 * invalidates resumable sessions. */
static err_t
certs_refresh(void *arg, struct err_detail *d)
{
    input_file_limit_waits(); /* a worker runs this */
    return certs_read(arg, READ_IF_CHANGED, d);
}

err_t
client_certs_reload(struct client_certs *c, bool is_forced, struct err_detail *d)
{
    err_t e;

    if (c == NULL) {
        return ERR_OK;
    }
    e = certs_read(c, is_forced ? READ_ALWAYS : READ_IF_CHANGED_AND_CURRENT, d);
    if (!e) {
        log_line(LOG_LEVEL_INFO, "tls: certificates reloaded; new connections use them");
    }
    return e;
}

/* -- opening ----------------------------------------------------------------------------------- */

err_t
client_certs_open(struct node *n, struct client_certs **ret, struct err_detail *d)
{
    struct client_certs *c;
    err_t e;

    *ret = NULL;
    if (!settings_has_tls(n->settings)) {
        return ERR_OK;
    }
    c = calloc(1, sizeof *c);
    if (c == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for certificates");
    }
    c->node = n;
    (void)pthread_mutex_init(&c->reading, NULL);
    (void)pthread_mutex_init(&c->lock, NULL);
    c->by_kernel = n->settings->tls.tls_kernel && ktls_is_there();
    if (n->settings->tls.tls_kernel && !c->by_kernel) {
        log_line(LOG_LEVEL_WARNING,
                 "tls_kernel: kernel module \"tls\" not available; encrypting in user space");
    }
    e = certs_read(c, READ_ALWAYS, d);
    if (e) {
        client_certs_close(c);
        return e;
    }
    n->certs.arg = c;
    n->certs.refresh = certs_refresh;
    *ret = c;
    return ERR_OK;
}

void
client_certs_close(struct client_certs *c)
{
    if (c == NULL) {
        return;
    }
    contexts_free(&c->now);
    (void)pthread_mutex_destroy(&c->reading);
    (void)pthread_mutex_destroy(&c->lock);
    free(c);
}

struct tls_context *
client_certs_context(struct client_certs *c, enum listen_addr_tls prefix)
{
    struct tls_context *found;

    (void)pthread_mutex_lock(&c->lock);
    assert(c->now.by[prefix] != NULL);
    found = tls_context_share(c->now.by[prefix]);
    (void)pthread_mutex_unlock(&c->lock);
    return found;
}
