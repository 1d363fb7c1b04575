#include "config.h"

#include "daemon/cluster/seeds.h"
#include "base/log.h"
#include "base/panic.h"
#include "base/rng.h"
#include "daemon/os/thread.h"
#include "settings/settings.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SEEDS_RETRY_MIN   USEC_PER_SEC          /* after a failure; doubles up to the interval */
#define SEEDS_GRACE       (200 * USEC_PER_MSEC) /* a new entry may delay the others */
#define SEEDS_ENTRIES_MAX SEEDS_MAX             /* names and files */
#define SEEDS_THREADS_MAX 64                    /* concurrent lookups */
#define SEEDS_IDLE        (3600 * USEC_PER_SEC) /* sleep while nothing is due */

/* A name or a file.  Its lookup thread reads only seeds and text without the lock. */
struct entry {
    struct seeds             *seeds;
    struct seed_lookup_result found; /* a failed lookup keeps the previous one */
    struct err_detail         why;   /* of the last lookup; empty if that succeeded */
    usec_t                    listed_at, due_at, retry;
    bool                      is_listed; /* by the list, or by an entry that is listed */
    bool                      is_running, is_done; /* done: looked up at least once */
    char                      text[];
};

struct seeds {
    char            *folder;   /* working directory at startup, or NULL */
    uint16_t         port;
    usec_t           interval;
    void           (*changed)(void *arg);
    void            *arg;
    pthread_mutex_t  lock;     /* protects the fields below */
    pthread_cond_t   woken;    /* the scheduler thread sleeps here */
    pthread_cond_t   done;     /* seeds_wait() here */
    char             list[SETTINGS_TEXT_MAX];
    struct seed_lookup_result root; /* of list */
    struct entry    *entry[SEEDS_ENTRIES_MAX];
    size_t           entry_count;
    struct rng       rng;
    struct err_detail told;    /* the failure that was logged last */
    bool             stop;
    bool             news;
    unsigned         running;  /* lookup threads */
    unsigned         owners;   /* reference count: the caller and each thread */
    bool             is_done;  /* each entry was looked up once */
    unsigned         unresolved;
    struct addr addr[SEEDS_MAX];
    size_t           count;
    struct addr      first;    /* see seeds_put_first(); zero: none */
};

static void
entry_free(struct entry *e)
{
    buf_free(&e->found.names);
    free(e);
}

static void
seeds_free(struct seeds *s)
{
    for (size_t i = 0; i < s->entry_count; i++) {
        entry_free(s->entry[i]);
    }
    buf_free(&s->root.names);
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

/* Starts a detached thread that holds a reference.  The caller holds the lock. */
static bool
seeds_spawn(struct seeds *s, void *(*run)(void *arg), void *arg)
{
    pthread_t id;

    if (!thread_start(&id, run, arg)) {
        return false;
    }
    (void)pthread_detach(id);
    s->owners++;
    return true;
}

/* -- lookups ----------------------------------------------------------------------------------- */

/* Stores the outcome of a lookup, and schedules the next.  The caller holds the lock. */
static void
entry_finish(struct entry *e, struct seed_lookup_result *found, const struct err_detail *why)
{
    struct seeds *s = e->seeds;
    usec_t sleep = s->interval * (usec_t)(80 + rng_below(&s->rng, 41)) / 100;
    bool failed = why->text[0] != '\0';

    if (!failed || found->count > 0 || found->names.len > 0) {
        buf_free(&e->found.names);
        e->found = *found;
    } else {
        buf_free(&found->names);
    }
    if (failed && e->retry < sleep) {
        sleep = e->retry;
        e->retry *= 2;
    } else if (!failed) {
        e->retry = SEEDS_RETRY_MIN;
    }
    e->why = *why;
    e->due_at = clock_now() + sleep;
    e->is_done = true;
}

static void *
entry_main(void *arg)
{
    struct entry *e = arg;
    struct seeds *s = e->seeds;
    struct seed_lookup_result found = { .count = 0 };
    struct err_detail why = { "" };

    thread_begin("mp-lookup");
    if (!seed_lookup_entry(e->text, s->port, s->folder, &found, &why)) {
        why.text[0] = '\0';
    }
    pthread_mutex_lock(&s->lock);
    entry_finish(e, &found, &why);
    e->is_running = false;
    s->running--;
    pthread_cond_signal(&s->woken);
    seeds_release(s);
    panic_thread_stop();
    return NULL;
}

static void
entry_start(struct seeds *s, struct entry *e)
{
    e->is_running = seeds_spawn(s, entry_main, e);
    s->running += e->is_running;
    if (!e->is_running) {
        entry_finish(e, &(struct seed_lookup_result){ .count = 0 },
                     &(struct err_detail){ "cannot start a thread" });
    }
}

/* -- the scheduler thread, which holds the lock while it is awake ------------------------------ */

/* Returns the entry with this text, which may be new.  Returns NULL if there is no room. */
static struct entry *
entry_find(struct seeds *s, const char *text, usec_t now)
{
    size_t size = strlen(text) + 1;
    struct entry *e;

    for (size_t i = 0; i < s->entry_count; i++) {
        if (strcmp(s->entry[i]->text, text) == 0) {
            return s->entry[i];
        }
    }
    e = s->entry_count < SEEDS_ENTRIES_MAX ? calloc(1, sizeof *e + size) : NULL;
    if (e != NULL) {
        e->seeds = s;
        e->listed_at = e->due_at = now;
        e->retry = SEEDS_RETRY_MIN;
        memcpy(e->text, text, size);
        s->entry[s->entry_count++] = e;
    }
    return e;
}

/* Gathers the addresses of the list and of all entries that it leads to, and drops the others. */
static void
entries_gather(struct seeds *s, struct seed_lookup_result *all, usec_t now)
{
    const struct seed_lookup_result *todo[SEEDS_ENTRIES_MAX + 1] = { &s->root };
    size_t todo_count = 1, kept = 0;

    for (size_t i = 0; i < s->entry_count; i++) {
        s->entry[i]->is_listed = false;
    }
    for (size_t i = 0; i < todo_count; i++) {
        const struct buf *names = &todo[i]->names;

        for (size_t j = 0; j < todo[i]->count; j++) {
            seed_lookup_add(all, &todo[i]->addr[j]);
        }
        for (size_t at = 0; at < names->len; at += strlen(names->ptr + at) + 1) {
            struct entry *e = entry_find(s, names->ptr + at, now);

            if (e != NULL && !e->is_listed) {
                e->is_listed = true;
                todo[todo_count++] = &e->found;
            }
        }
    }
    for (size_t i = 0; i < s->entry_count; i++) {
        if (s->entry[i]->is_listed || s->entry[i]->is_running) {
            s->entry[kept++] = s->entry[i];
        } else {
            entry_free(s->entry[i]);
        }
    }
    s->entry_count = kept;
}

/* Starts the lookups that are due.  Returns when the next one is due. */
static usec_t
entries_start(struct seeds *s, usec_t now)
{
    usec_t next = now + SEEDS_IDLE;

    /* New entries go first: slow ones must not keep every thread by retrying. */
    for (int pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < s->entry_count && s->running < SEEDS_THREADS_MAX; i++) {
            struct entry *e = s->entry[i];

            if (!e->is_running && e->due_at <= now && (pass == 1 || !e->is_done)) {
                entry_start(s, e);
            }
            if (!e->is_running && e->due_at > now && e->due_at < next) {
                next = e->due_at;
            }
        }
    }
    return next;
}

/* The listed entries, summed up. */
struct progress {
    unsigned            pending, failed;
    usec_t              publish_at; /* when the newest pending entry has had its grace period */
    const struct entry *first_failed;
};

static struct progress
entries_progress(const struct seeds *s)
{
    struct progress p = { .pending = 0 };

    for (size_t i = 0; i < s->entry_count; i++) {
        const struct entry *e = s->entry[i];

        if (e->is_listed && !e->is_done) {
            p.pending++;
            p.publish_at = e->listed_at + SEEDS_GRACE; /* entries are in the order of listed_at */
        } else if (e->is_listed && e->why.text[0] != '\0' && p.failed++ == 0) {
            p.first_failed = e;
        }
    }
    return p;
}

/* Logs when lookups start to fail, fail for a new reason, or recover. */
static void
failures_log(struct seeds *s, const struct progress *p, usec_t now)
{
    const struct entry *e = p->first_failed;

    if (e != NULL && strcmp(e->why.text, s->told.text) != 0) {
        log_line(LOG_LEVEL_WARNING, "seeds: %s (%u entries failed); retrying in %.1fs", e->why.text,
                 p->failed, (double)(e->due_at > now ? e->due_at - now : 0) / (double)USEC_PER_SEC);
        s->told = e->why;
    } else if (s->unresolved == 0 && s->told.text[0] != '\0') {
        log_line(LOG_LEVEL_INFO, "seeds: all names resolve again, %zu addresses", s->count);
        s->told.text[0] = '\0';
    }
}

static int
addr_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct addr));
}

/* Returns the first listed address, or zero. The depth is limited, since a file may name itself. */
static struct addr
first_find(struct seeds *s)
{
    const struct seed_lookup_result *r = &s->root;
    bool is_ordered = true;
    struct addr first = { .port = 0 };

    for (unsigned depth = 0; r->begins_with_name; depth++) {
        const struct entry *e = r->names.len > 0 ? entry_find(s, r->names.ptr, clock_now()) : NULL;

        if (e == NULL || depth == SEEDS_ENTRIES_MAX || strncmp(e->text, "srv:", 4) == 0) {
            return first;
        }
        is_ordered = strncmp(e->text, "file:", 5) == 0;
        r = &e->found;
    }
    for (size_t i = 0; i < r->count && (i == 0 || !is_ordered); i++) {
        const struct addr *a = &r->addr[i];
        int by_family = addr_is_v4(&first) - addr_is_v4(a);

        first = i == 0 || (by_family != 0 ? by_family : addr_order(a, &first)) < 0 ? *a : first;
    }
    return first;
}

static void
seeds_publish(struct seeds *s, struct seed_lookup_result *all, const struct progress *p)
{
    unsigned before = s->unresolved;
    struct addr first = first_find(s);
    bool differs;

    qsort(all->addr, all->count, sizeof *all->addr, addr_order);
    differs = all->count != s->count || addr_order(&first, &s->first) != 0 ||
              memcmp(all->addr, s->addr, all->count * sizeof *all->addr) != 0;
    memcpy(s->addr, all->addr, all->count * sizeof *all->addr);
    s->count = all->count;
    s->first = first;
    s->news = s->news || differs;
    s->unresolved = p->pending + p->failed;
    s->is_done = p->pending == 0;
    if (differs || s->unresolved != before) {
        s->changed(s->arg);
    }
    pthread_cond_broadcast(&s->done);
}

static void *
seeds_main(void *arg)
{
    struct seeds *s = arg;

    thread_begin("mp-seeds");
    pthread_mutex_lock(&s->lock);
    while (!s->stop) {
        struct seed_lookup_result all = { .count = 0 };
        usec_t now = clock_now(), next;
        struct progress p;

        entries_gather(s, &all, now);
        next = entries_start(s, now);
        p = entries_progress(s);
        if (p.publish_at <= now) {
            seeds_publish(s, &all, &p);
            failures_log(s, &p, now);
        } else if (p.publish_at < next) {
            next = p.publish_at;
        }
        thread_cond_wait(&s->woken, &s->lock, next - now);
    }
    seeds_release(s);
    panic_thread_stop();
    return NULL;
}

/* -- main -------------------------------------------------------------------------------------- */

/* Makes the list of two parts.  The caller holds the lock. */
static err_t
list_set(struct seeds *s, const char *kept, const char *more, struct err_detail *d)
{
    struct seed_lookup_result root = { .count = 0 };
    char list[sizeof s->list];
    int len = snprintf(list, sizeof list, "%s%s%s", kept, kept[0] != '\0' ? "," : "", more);
    err_t e = (size_t)len < sizeof list ? seed_lookup_list(list, s->port, &root, d)
                                        : err_set(d, ERR_RANGE, "join: too many addresses");

    if (e) {
        buf_free(&root.names);
        return e;
    }
    memcpy(s->list, list, (size_t)len + 1);
    buf_free(&s->root.names);
    s->root = root;
    s->unresolved = SEEDS_ENTRIES_MAX; /* not known yet */
    return ERR_OK;
}

static void
seeds_init(struct seeds *s, const struct seeds_config *config)
{
    s->port = config->port;
    s->interval = config->interval;
    s->changed = config->changed;
    s->arg = config->arg;
    s->owners = 1;
    s->folder = getcwd(NULL, 0);
    rng_init(&s->rng, (uint64_t)clock_nsec());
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
    pthread_mutex_lock(&s->lock);
    e = list_set(s, "", config->list, d);
    if (!e && !seeds_spawn(s, seeds_main, s)) {
        e = err_set(d, ERR_NOMEM, "cannot start the resolver thread");
    }
    pthread_mutex_unlock(&s->lock);
    if (e) {
        seeds_free(s);
        return e;
    }
    *ret = s;
    return ERR_OK;
}

void
seeds_wait(struct seeds *s, usec_t timeout)
{
    usec_t until = clock_now() + timeout;

    pthread_mutex_lock(&s->lock);
    while (!s->is_done && clock_now() < until) {
        thread_cond_wait(&s->done, &s->lock, until - clock_now());
    }
    pthread_mutex_unlock(&s->lock);
}

size_t
seeds_get(struct seeds *s, struct addr ret[SEEDS_MAX], bool *ret_news)
{
    size_t count;

    pthread_mutex_lock(&s->lock);
    count = s->count;
    memcpy(ret, s->addr, count * sizeof *ret);
    if (ret_news != NULL) {
        *ret_news = s->news;
        s->news = false;
    }
    pthread_mutex_unlock(&s->lock);
    return count;
}

void
seeds_put_first(struct seeds *s, struct addr *addr, size_t count)
{
    pthread_mutex_lock(&s->lock);
    for (size_t i = 1; i < count; i++) {
        if (addr_order(&addr[i], &s->first) == 0) {
            addr[i] = addr[0];
            addr[0] = s->first;
        }
    }
    pthread_mutex_unlock(&s->lock);
}

bool
seeds_have_port(struct seeds *s, uint16_t port)
{
    bool has = false;

    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; i < s->count; i++) {
        has = has || s->addr[i].port == port;
    }
    pthread_mutex_unlock(&s->lock);
    return has;
}

unsigned
seeds_unresolved(struct seeds *s)
{
    unsigned count;

    pthread_mutex_lock(&s->lock);
    count = s->unresolved;
    pthread_mutex_unlock(&s->lock);
    return count;
}

err_t
seeds_add(struct seeds *s, const char *list, struct err_detail *d)
{
    err_t e;

    pthread_mutex_lock(&s->lock);
    e = list_set(s, s->list, list, d);
    pthread_mutex_unlock(&s->lock);
    seeds_refresh(s);
    return e;
}

err_t
seeds_set(struct seeds *s, const char *list, struct err_detail *d)
{
    pthread_mutex_lock(&s->lock);
    err_t e = list_set(s, "", list, d);
    pthread_mutex_unlock(&s->lock);
    seeds_refresh(s);
    return e;
}

void
seeds_refresh(struct seeds *s)
{
    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; i < s->entry_count; i++) {
        s->entry[i]->due_at = 0;
    }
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
