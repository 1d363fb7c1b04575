#define _GNU_SOURCE /* pthread_setname_np() */
#include "config.h"

#include "daemon/cluster/seeds.h"
#include "base/log.h"
#include "base/panic.h"
#include "base/rng.h"
#include "daemon/os/thread.h"
#include "daemon/peer/node_addr.h"
#include "net/listen_addr.h"
#include "settings/settings.h"

#include <arpa/nameser.h>
#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <pthread.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define SEEDS_RETRY_MIN  USEC_PER_SEC /* after a failure; doubles up to the interval */

#define SEEDS_LINES_MAX  1024         /* of a file */
#define SEEDS_SRV_MAX    64           /* targets of a name */
#define SEEDS_ANSWER_MAX 16384        /* bytes of an answer of the resolver */

/* Addresses being gathered. */
struct gathering {
    struct cluster_addr addr[SEEDS_MAX];
    size_t              count;
    const char         *folder;  /* base of relative paths; not owned */
    uint16_t            port;    /* default port */
    unsigned            failed;  /* entries */
    struct err_detail   why;     /* last failure */
};

struct seeds {
    char             list[SETTINGS_TEXT_MAX]; /* under lock */
    char            *folder;   /* working directory at startup, or NULL */
    uint16_t         port;
    usec_t           interval;
    bool             repeats;  /* the list has names or files */
    void           (*changed)(void *arg);
    void            *arg;
    pthread_t        id;
    pthread_mutex_t  lock;     /* protects the fields below */
    pthread_cond_t   woken;    /* the thread sleeps here */
    pthread_cond_t   done;     /* seeds_wait() here */
    bool             stop;
    bool             refresh;
    bool             news;
    unsigned         owners;   /* reference count: main thread and resolver thread */
    unsigned         rounds;   /* done so far */
    bool             resolved; /* the last round has found every entry of the list */
    struct cluster_addr addr[SEEDS_MAX];
    size_t           count;
};

/* -- one entry --------------------------------------------------------------------------------- */

static void
gather_addr(struct gathering *g, const struct cluster_addr *a)
{
    for (size_t i = 0; i < g->count; i++) {
        if (memcmp(&g->addr[i], a, sizeof *a) == 0) {
            return;
        }
    }
    if (g->count < SEEDS_MAX) {
        g->addr[g->count++] = *a;
    }
}

/* Every address of a host. */
static err_t
gather_spec(struct gathering *g, const struct listen_addr_spec *spec, struct err_detail *d)
{
    struct addrinfo *found = NULL;
    err_t e = listen_addr_resolve(spec, g->port, AF_UNSPEC, &found, d);

    if (e) {
        return e;
    }
    for (const struct addrinfo *ai = found; ai != NULL; ai = ai->ai_next) {
        struct cluster_addr a;

        if (node_addr_from_sockaddr(ai->ai_addr, &a)) {
            gather_addr(g, &a);
        }
    }
    freeaddrinfo(found);
    return ERR_OK;
}

static err_t
gather_host(struct gathering *g, const char *entry, struct err_detail *d)
{
    struct listen_addr_spec spec;
    const char *rest;
    err_t e = listen_addr_parse(entry, &spec, &rest, d);

    if (!e && (rest != NULL || spec.host[0] == '\0' || spec.port == 0)) {
        e = err_set(d, ERR_INVALID, "\"%.100s\" is not a single address", entry);
    }
    return e ? e : gather_spec(g, &spec, d);
}

/* Resolves the targets of an SRV response. */
static err_t
gather_targets(struct gathering *g, const char *name, const unsigned char *answer, int len,
               struct err_detail *d)
{
    ns_msg msg;
    err_t e = ERR_OK;
    int count;

    if (ns_initparse(answer, len, &msg) < 0) {
        return err_set(d, ERR_CORRUPT, "srv:%.100s: malformed DNS response", name);
    }
    count = ns_msg_count(msg, ns_s_an);
    for (int i = 0; i < count && i < SEEDS_SRV_MAX; i++) {
        struct listen_addr_spec spec = { .port = 0 };
        ns_rr rr;

        /* priority, weight, port, target */
        if (ns_parserr(&msg, ns_s_an, i, &rr) < 0 || ns_rr_type(rr) != ns_t_srv ||
            ns_rr_rdlen(rr) < 7 ||
            dn_expand(ns_msg_base(msg), ns_msg_end(msg), ns_rr_rdata(rr) + 6, spec.host,
                      sizeof spec.host) < 0) {
            continue;
        }
        spec.port = (int)ns_get16(ns_rr_rdata(rr) + 4);
        if (spec.host[0] != '\0' && spec.port != 0) {
            err_t bad = gather_spec(g, &spec, d);

            e = bad ? bad : e;
        }
    }
    return e;
}

/* Returns the length of the response, or -1 with an h_errno in *ret_error. */
static int
srv_query(const char *name, unsigned char answer[SEEDS_ANSWER_MAX], int *ret_error)
{
    int len;
#if HAVE_DECL_RES_NINIT
    struct __res_state state;

    memset(&state, 0, sizeof state);
    if (res_ninit(&state) < 0) {
        *ret_error = NO_RECOVERY;
        return -1;
    }
    len = res_nsearch(&state, name, ns_c_in, ns_t_srv, answer, SEEDS_ANSWER_MAX);
    *ret_error = state.res_h_errno;
    res_nclose(&state);
#else
    /* musl's resolver keeps no state.  It ignores search domains here. */
    len = res_search(name, ns_c_in, ns_t_srv, answer, SEEDS_ANSWER_MAX);
    *ret_error = h_errno;
#endif
    return len < SEEDS_ANSWER_MAX ? len : SEEDS_ANSWER_MAX;
}

static err_t
gather_srv(struct gathering *g, const char *name, struct err_detail *d)
{
    unsigned char *answer = malloc(SEEDS_ANSWER_MAX);
    err_t e;
    int len, error;

    if (answer == NULL) {
        return err_set(d, ERR_NOMEM, "srv:%.100s: out of memory", name);
    }
    len = srv_query(name, answer, &error);
    e = len < 0 ? err_set(d, ERR_UNKNOWN, "srv:%.100s: %s", name, hstrerror(error))
                : gather_targets(g, name, answer, len, d);
    free(answer);
    return e;
}

/* -- lists ------------------------------------------------------------------------------------- */

/* The text without blanks and, in a file, its comment. */
static char *
entry_trim(char *text, bool comments)
{
    char *end = comments ? text + strcspn(text, "#") : text + strlen(text);

    while (end > text && strchr(" \t\r\n", end[-1]) != NULL) {
        end--;
    }
    *end = '\0';
    return text + strspn(text, " \t");
}

static void
gather_note(struct gathering *g, err_t e, const struct err_detail *why)
{
    if (e) {
        g->failed++;
        g->why = *why;
    }
}

static void
gather_file(struct gathering *g, const char *path)
{
    struct err_detail why = { "" };
    char line[512], whole[PATH_MAX];
    bool relative = path[0] != '/' && g->folder != NULL;
    FILE *in;
    int lines = 0;

    (void)snprintf(whole, sizeof whole, "%s%s%s", relative ? g->folder : "", relative ? "/" : "",
                   path);
    in = fopen(whole, "re");
    if (in == NULL) {
        gather_note(g, err_set(&why, ERR_IO, "file:%.150s: %s", path, strerror(errno)), &why);
        return;
    }
    while (lines++ < SEEDS_LINES_MAX && fgets(line, sizeof line, in) != NULL) {
        const char *entry = entry_trim(line, true);
        err_t e = ERR_OK;

        if (strncmp(entry, "srv:", 4) == 0) {
            e = gather_srv(g, entry + 4, &why);
        } else if (*entry != '\0') {
            e = gather_host(g, entry, &why);
        }
        gather_note(g, e, &why);
    }
    fclose(in);
}

/* Resolves all entries.  Modifies list. */
static void
gather_list(struct gathering *g, char *list)
{
    char *rest = list, *part;

    while ((part = strsep(&rest, ",;")) != NULL) {
        const char *entry = entry_trim(part, false);
        struct err_detail why = { "" };
        err_t e = ERR_OK;

        if (strncmp(entry, "file:", 5) == 0) {
            gather_file(g, entry + 5);
        } else if (strncmp(entry, "srv:", 4) == 0) {
            e = gather_srv(g, entry + 4, &why);
        } else if (*entry != '\0') {
            e = gather_host(g, entry, &why);
        }
        gather_note(g, e, &why);
    }
}

/* Validates the list without resolving it.  *ret_repeats is true if its addresses may change. */
static err_t
list_check(const char *list, bool *ret_repeats, struct err_detail *d)
{
    char text[SETTINGS_TEXT_MAX], *rest = text, *part;

    if (strlen(list) >= sizeof text) {
        return err_set(d, ERR_RANGE, "join: too long");
    }
    strcpy(text, list);
    *ret_repeats = false;
    while ((part = strsep(&rest, ",;")) != NULL) {
        const char *entry = entry_trim(part, false), *behind;
        struct err_detail why = { "" };
        struct listen_addr_spec spec;

        if (strcmp(entry, "file:") == 0 || strcmp(entry, "srv:") == 0) {
            return err_set(d, ERR_INVALID, "join: a name is missing after \"%s\"", entry);
        }
        if (strncmp(entry, "file:", 5) == 0 || strncmp(entry, "srv:", 4) == 0) {
            *ret_repeats = true;
        } else if (*entry != '\0') {
            if (listen_addr_parse(entry, &spec, &behind, &why)) {
                return err_set(d, ERR_INVALID, "join: \"%.100s\": %.120s", entry, why.text);
            }
            if (behind != NULL || spec.host[0] == '\0' || spec.port == 0) {
                return err_set(d, ERR_INVALID, "join: \"%.100s\" is not a single address", entry);
            }
            *ret_repeats = *ret_repeats || !node_addr_parse_ip(spec.host, NULL);
        }
    }
    return ERR_OK;
}

/* -- the thread -------------------------------------------------------------------------------- */

static int
addr_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct cluster_addr));
}

/* Publishes the addresses.  The caller holds the lock. */
static void
seeds_publish(struct seeds *s, struct gathering *g)
{
    /* After a failed lookup the previous addresses may still be valid. */
    for (size_t i = 0; g->failed > 0 && i < s->count; i++) {
        gather_addr(g, &s->addr[i]);
    }
    qsort(g->addr, g->count, sizeof *g->addr, addr_order);
    if (g->count != s->count || memcmp(g->addr, s->addr, g->count * sizeof *g->addr) != 0) {
        memcpy(s->addr, g->addr, g->count * sizeof *g->addr);
        s->count = g->count;
        s->news = true;
        if (!s->stop) {
            s->changed(s->arg);
        }
    }
    s->resolved = g->failed == 0 && !s->refresh;
    s->rounds++;
    pthread_cond_broadcast(&s->done);
}

/* Sleeps until the timeout or a request.  The caller holds the lock. */
static void
seeds_sleep(struct seeds *s, usec_t time)
{
    struct timespec until;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (time_t)(time / USEC_PER_SEC);
    until.tv_nsec += (long)(time % USEC_PER_SEC) * 1000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    while (!s->stop && !s->refresh) {
        if (pthread_cond_timedwait(&s->woken, &s->lock, &until) == ETIMEDOUT) {
            return;
        }
    }
}

/* Logs when lookups start to fail, fail for a new reason, or recover. */
static void
failures_log(const struct gathering *g, struct err_detail *told, usec_t again)
{
    if (g->failed > 0 && strcmp(g->why.text, told->text) != 0) {
        log_line(LOG_LEVEL_WARNING, "seeds: %s (%u entries failed); retrying in %.1fs",
                 g->why.text, g->failed, (double)again / (double)USEC_PER_SEC);
    } else if (g->failed == 0 && told->text[0] != '\0') {
        log_line(LOG_LEVEL_INFO, "seeds: all names resolve again, %zu addresses", g->count);
    }
    *told = g->failed > 0 ? g->why : (struct err_detail){ "" };
}

static void
seeds_free(struct seeds *s)
{
    pthread_cond_destroy(&s->woken);
    pthread_cond_destroy(&s->done);
    pthread_mutex_destroy(&s->lock);
    free(s->folder);
    free(s);
}

/* Unlocks and drops a reference; the last one frees s. */
static void
seeds_release(struct seeds *s)
{
    bool last = --s->owners == 0;

    pthread_mutex_unlock(&s->lock);
    if (last) {
        seeds_free(s);
    }
}

static void *
seeds_main(void *arg)
{
    struct seeds *s = arg;
    struct err_detail told = { "" };
    usec_t retry = SEEDS_RETRY_MIN;
    struct rng rng;

    (void)pthread_setname_np(pthread_self(), "mp-seeds");
    panic_thread_start();
    rng_init(&rng, (uint64_t)clock_nsec());
    pthread_mutex_lock(&s->lock);
    while (!s->stop) {
        struct gathering g = { .folder = s->folder, .port = s->port };
        usec_t sleep = s->interval * (usec_t)(80 + rng_below(&rng, 41)) / 100;
        char list[SETTINGS_TEXT_MAX];

        s->refresh = false;
        strcpy(list, s->list);
        pthread_mutex_unlock(&s->lock);
        gather_list(&g, list);
        if (g.failed > 0 && retry < sleep) {
            sleep = retry;
            retry *= 2;
        } else if (g.failed == 0) {
            retry = SEEDS_RETRY_MIN;
        }
        failures_log(&g, &told, sleep);
        pthread_mutex_lock(&s->lock);
        seeds_publish(s, &g);
        seeds_sleep(s, s->repeats || g.failed > 0 ? sleep : 365 * 86400 * USEC_PER_SEC);
    }
    seeds_release(s);
    panic_thread_stop();
    return NULL;
}

/* -- main -------------------------------------------------------------------------------------- */

static void
seeds_init(struct seeds *s, const struct seeds_config *config)
{
    s->port = config->port;
    s->interval = config->interval;
    s->changed = config->changed;
    s->arg = config->arg;
    s->owners = 1;
    pthread_mutex_init(&s->lock, NULL);
    thread_cond_init(&s->woken);
    thread_cond_init(&s->done);
}

err_t
seeds_start(const struct seeds_config *config, struct seeds **ret, struct err_detail *d)
{
    struct seeds *s = calloc(1, sizeof *s);
    err_t e;

    assert(config->interval > 0 && config->port != 0);
    if (s == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the seeds");
    }
    seeds_init(s, config);
    e = list_check(config->list, &s->repeats, d);
    if (e) {
        seeds_free(s);
        return e;
    }
    strcpy(s->list, config->list);
    s->folder = getcwd(NULL, 0);
    s->owners = 2;
    if (!thread_start(&s->id, seeds_main, s)) {
        seeds_free(s);
        return err_set(d, ERR_NOMEM, "cannot start the resolver thread");
    }
    (void)pthread_detach(s->id);
    *ret = s;
    return ERR_OK;
}

void
seeds_wait(struct seeds *s, usec_t timeout)
{
    struct timespec until;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (time_t)(timeout / USEC_PER_SEC);
    until.tv_nsec += (long)(timeout % USEC_PER_SEC) * 1000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&s->lock);
    while (s->rounds == 0) {
        if (pthread_cond_timedwait(&s->done, &s->lock, &until) == ETIMEDOUT) {
            break;
        }
    }
    pthread_mutex_unlock(&s->lock);
}

size_t
seeds_get(struct seeds *s, struct cluster_addr ret[SEEDS_MAX], bool *ret_news)
{
    size_t count;

    pthread_mutex_lock(&s->lock);
    count = s->count;
    memcpy(ret, s->addr, count * sizeof *ret);
    *ret_news = s->news;
    s->news = false;
    pthread_mutex_unlock(&s->lock);
    return count;
}

bool
seeds_are_resolved(struct seeds *s)
{
    bool resolved;

    pthread_mutex_lock(&s->lock);
    resolved = s->resolved;
    pthread_mutex_unlock(&s->lock);
    return resolved;
}

err_t
seeds_add(struct seeds *s, const char *list, struct err_detail *d)
{
    bool repeats;
    err_t e = list_check(list, &repeats, d);
    size_t used;

    if (e) {
        return e;
    }
    pthread_mutex_lock(&s->lock);
    used = strlen(s->list);
    if (used + 1 + strlen(list) >= sizeof s->list) {
        e = err_set(d, ERR_RANGE, "join: too many addresses");
    } else {
        (void)snprintf(s->list + used, sizeof s->list - used, ",%s", list);
        s->repeats = s->repeats || repeats;
        s->resolved = false;
        s->refresh = true;
        pthread_cond_signal(&s->woken);
    }
    pthread_mutex_unlock(&s->lock);
    return e;
}

void
seeds_refresh(struct seeds *s)
{
    if (!s->repeats) {
        return;
    }
    pthread_mutex_lock(&s->lock);
    s->refresh = true;
    pthread_cond_signal(&s->woken);
    pthread_mutex_unlock(&s->lock);
}

void
seeds_stop(struct seeds *s)
{
    if (s == NULL) {
        return;
    }
    pthread_mutex_lock(&s->lock);
    s->stop = true;
    pthread_cond_signal(&s->woken);
    seeds_release(s);
}
