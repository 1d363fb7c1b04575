#define _GNU_SOURCE /* pthread_timedjoin_np() */
#include "config.h"

#include "daemon/client/cyrus.h"

#ifdef MAGPIE_SASL

#include "base/clock.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/client/worker_threads.h"
#include "daemon/os/thread.h"
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include "node/core/node.h"

#include <pthread.h>
#include <sasl/sasl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <time.h>

#define CLOSE_SECONDS 1 /* wait for a pending lookup at shutdown */

/* The library's state of an unfinished exchange: exchange_step.state. */
struct context {
    LIST_ENTRY(context) link;
    sasl_conn_t *conn;
};

struct cyrus {
    LIST_HEAD(context_list, context) contexts; /* the SASL thread's alone */
    struct node           *node;
    struct worker_threads *workers;
    uint64_t               all; /* bit set of all workers */
    pthread_t              id;
    pthread_mutex_t        lock; /* protects the next two */
    bool                   stop;  /* from then on the thread touches neither node nor workers */
    bool                   woken; /* since the thread last checked the queues */
    pthread_cond_t         changed;
};

/* Logs only the library's errors and warnings; other levels may contain passwords. */
static int
on_log(void *context, int level, const char *text)
{
    (void)context;
    if (level == SASL_LOG_ERR || level == SASL_LOG_WARN) {
        log_line(level == SASL_LOG_ERR ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO, "sasl: %s", text);
    }
    return SASL_OK;
}

err_t
cyrus_init(struct err_detail *d)
{
    /* The ID determines the real type of each callback. */
    static const sasl_callback_t callbacks[] = {
        { SASL_CB_LOG, (int (*)(void))(void (*)(void))on_log, NULL },
        { SASL_CB_LIST_END, NULL, NULL },
    };
    int code = sasl_server_init(callbacks, "memcached");

    return code == SASL_OK ? ERR_OK
                           : err_set(d, ERR_IO, "sasl (-S): %s", sasl_errstring(code, NULL, NULL));
}

/* Returns NULL on failure.  The caller frees the result with sasl_dispose(). */
static sasl_conn_t *
conn_new(void)
{
    /* No login without a password, and no security layer: the protocol has none. */
    static const sasl_security_properties_t properties = { .security_flags = SASL_SEC_NOANONYMOUS };
    sasl_conn_t *conn = NULL;

    if (sasl_server_new("memcached", NULL, NULL, NULL, NULL, NULL, 0, &conn) != SASL_OK ||
        sasl_setprop(conn, SASL_SEC_PROPS, &properties) != SASL_OK) {
        sasl_dispose(&conn);
    }
    return conn;
}

void
cyrus_list_mechanisms(struct sasl_exchange_queue *q)
{
    sasl_conn_t *conn = conn_new();
    const char *list = NULL;
    unsigned len = 0;

    if (conn != NULL && sasl_listmech(conn, NULL, "", " ", "", &list, &len, NULL) == SASL_OK &&
        len < sizeof q->mechanisms) {
        const char *plain = strstr(list, "PLAIN ");

        /* The library's order depends on its plugin folder, and some clients take the first. */
        if (plain != NULL) {
            snprintf(q->mechanisms, sizeof q->mechanisms, "%.*s%s PLAIN", (int)(plain - list), list,
                     plain + strlen("PLAIN "));
        } else {
            memcpy(q->mechanisms, list, len + 1);
        }
    }
    sasl_dispose(&conn);
}

static bool
password_is_right(const struct auth_lookup_question *q)
{
    sasl_conn_t *conn = conn_new();
    bool right = conn != NULL && sasl_checkpass(conn, q->text, q->name_len, q->text + q->name_len,
                                                q->password_len) == SASL_OK;

    sasl_dispose(&conn);
    return right;
}

static int64_t
failed_logins(const struct cyrus *c)
{
    return SETTINGS_LIVE(c->node->settings->auth.failed_logins);
}

/* Checks one password, without the lock meanwhile.  Returns false if none is queued. */
static bool
question_serve_locked(struct cyrus *c)
{
    struct auth_lookup_question q;
    bool right;

    if (c->stop || !auth_lookup_next(auth_get_lookup(c->node->auth), &q)) {
        return false;
    }
    pthread_mutex_unlock(&c->lock);
    right = password_is_right(&q);
    pthread_mutex_lock(&c->lock);
    if (!c->stop) {
        auth_answer(c->node->auth, &q, right, failed_logins(c), clock_now());
        worker_threads_wake(c->workers, c->all);
    }
    explicit_bzero(&q, sizeof q);
    return true;
}

/* Returns NULL on failure. */
static struct context *
context_new(struct cyrus *c)
{
    struct context *x = calloc(1, sizeof *x);

    if (x == NULL || (x->conn = conn_new()) == NULL) {
        free(x);
        return NULL;
    }
    LIST_INSERT_HEAD(&c->contexts, x, link);
    return x;
}

static void
context_free(struct context *x)
{
    if (x != NULL) {
        LIST_REMOVE(x, link);
        sasl_dispose(&x->conn);
        free(x);
    }
}

/* Sets the step's result.  Returns the user's name, if known; valid while the step's state is. */
static struct slice
step_run(struct cyrus *c, struct sasl_exchange_step *step)
{
    struct context *x = step->state;
    const char *challenge = NULL;
    const void *name = NULL;
    unsigned len = 0;
    int code = SASL_NOMEM;

    if (x != NULL) {
        code = sasl_server_step(x->conn, step->data, (unsigned)step->len, &challenge, &len);
    } else if ((step->state = x = context_new(c)) != NULL) {
        code = sasl_server_start(x->conn, step->mechanism, step->len > 0 ? step->data : NULL,
                                 (unsigned)step->len, &challenge, &len);
    }
    step->result = code == SASL_OK ? SASL_EXCHANGE_OK : SASL_EXCHANGE_FAILED;
    if (code == SASL_CONTINUE && len <= SASL_EXCHANGE_DATA_MAX) {
        step->result = SASL_EXCHANGE_MORE;
        step->len = len;
        if (len > 0) {
            memcpy(step->data, challenge, len);
        }
    }
    if (x == NULL || sasl_getprop(x->conn, SASL_AUTHUSER, &name) != SASL_OK) {
        name = "";
    }
    if (code == SASL_OK) {
        step->len = strnlen(name, SASL_EXCHANGE_DATA_MAX);
        memcpy(step->data, name, step->len);
    }
    return slice_of(name, strlen(name));
}

/* Runs one step of an exchange, without the lock meanwhile.  Returns false if none is queued. */
static bool
step_serve_locked(struct cyrus *c)
{
    struct sasl_exchange_queue *q =
        c->stop ? NULL : auth_lookup_exchanges(auth_get_lookup(c->node->auth));
    struct sasl_exchange_step step;

    if (q == NULL || !sasl_exchange_next(q, &step)) {
        return false;
    }
    step.result = SASL_EXCHANGE_FAILED;
    if (!step.is_abandoned) {
        struct slice name;

        pthread_mutex_unlock(&c->lock);
        name = step_run(c, &step);
        pthread_mutex_lock(&c->lock);
        if (!c->stop) {
            auth_limit_step(c->node->auth, &step, name, failed_logins(c), clock_now());
        }
    }
    if (step.result != SASL_EXCHANGE_MORE) {
        context_free(step.state);
        step.state = NULL;
    }
    if (!c->stop) {
        sasl_exchange_answer(q, &step);
        worker_threads_wake(c->workers, c->all);
    }
    explicit_bzero(&step, sizeof step);
    return true;
}

static void *
cyrus_main(void *arg)
{
    struct cyrus *c = arg;

    thread_begin("mp-sasl");
    pthread_mutex_lock(&c->lock);
    while (!c->stop) {
        bool served;

        c->woken = false;
        served = question_serve_locked(c);
        served |= step_serve_locked(c);
        while (!served && !c->stop && !c->woken) {
            pthread_cond_wait(&c->changed, &c->lock);
        }
    }
    pthread_mutex_unlock(&c->lock);
    for (struct context *x = LIST_FIRST(&c->contexts), *next; x != NULL; x = next) {
        next = LIST_NEXT(x, link);
        context_free(x);
    }
    panic_thread_stop();
    return NULL;
}

err_t
cyrus_start(struct node *n, struct worker_threads *workers, struct cyrus **ret,
            struct err_detail *d)
{
    struct cyrus *c = calloc(1, sizeof *c);

    if (c == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the SASL thread");
    }
    c->node = n;
    c->workers = workers;
    c->all = UINT64_MAX >> (64 - n->worker_count);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->changed, NULL);
    if (!thread_start(&c->id, cyrus_main, c)) {
        free(c);
        return err_set(d, ERR_NOMEM, "cannot start the SASL thread");
    }
    *ret = c;
    return ERR_OK;
}

static void
cyrus_tell(struct cyrus *c, bool stop)
{
    pthread_mutex_lock(&c->lock);
    c->woken = true;
    c->stop = stop;
    pthread_cond_signal(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

void
cyrus_wake(struct cyrus *c)
{
    if (c != NULL) {
        cyrus_tell(c, false);
    }
}

void
cyrus_stop(struct cyrus *c)
{
    if (c != NULL) {
        cyrus_tell(c, true);
    }
}

void
cyrus_close(struct cyrus *c)
{
    struct timespec until;

    if (c == NULL) {
        return;
    }
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += CLOSE_SECONDS;
    if (pthread_timedjoin_np(c->id, NULL, &until) != 0) {
        log_line(LOG_LEVEL_WARNING,
                 "sasl: library did not respond for %d s; exiting without waiting for it",
                 CLOSE_SECONDS);
        return; /* the thread still uses c */
    }
    pthread_cond_destroy(&c->changed);
    pthread_mutex_destroy(&c->lock);
    free(c);
    sasl_done();
}

#else

err_t
cyrus_init(struct err_detail *d)
{
    return err_set(d, ERR_DENIED, "sasl (-S): no password file, and Cyrus SASL is not built in; "
                   "set auth_file (-Y) or MEMCACHED_SASL_PWDB");
}

void
cyrus_list_mechanisms(struct sasl_exchange_queue *q)
{
    (void)q;
}

err_t
cyrus_start(struct node *n, struct worker_threads *workers, struct cyrus **ret,
            struct err_detail *d)
{
    (void)n;
    (void)workers;
    (void)ret;
    return cyrus_init(d);
}

void
cyrus_wake(struct cyrus *c)
{
    (void)c;
}

void
cyrus_stop(struct cyrus *c)
{
    (void)c;
}

void
cyrus_close(struct cyrus *c)
{
    (void)c;
}

#endif
