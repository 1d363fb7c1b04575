#include "ctl/commands/watch_all.h"
#include "base/hash.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/screen.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define LOOK_MS      50 /* between the checks of the flags */
#define LIST_EVERY   USEC_PER_SEC
#define LIST_TIMEOUT USEC_PER_SEC
#define NEWS_KEPT    256u
#define NEWS_SPREAD  (10 * USEC_PER_SEC) /* within which all nodes report a member's change */

enum source_state { SOURCE_IDLE, SOURCE_OPENING, SOURCE_READING, SOURCE_ENDED };

/* One server. Its thread owns it while it opens or reads. */
struct source {
    struct source *next;
    struct merge *merge;
    char name[MEMBER_POLL_NAME_MAX], address[MEMBER_POLL_NAME_MAX];
    bool is_gateway;        /* the one that the user has named */
    bool has_gap;           /* the user has been warned */
    _Atomic bool is_listed; /* as a live member */
    _Atomic enum source_state state;
    pthread_t thread;
    err_t error;
    struct err_detail why;
};

/* A printed event of the cluster, which each node reports. */
struct news {
    uint64_t hash;
    const struct source *from;
    usec_t at;
};

struct merge {
    const struct watch_all_job *job;
    struct source *sources;
    const struct source *asked; /* for the member list */
    struct text_client list_link;
    _Atomic bool is_over, has_news, has_begun;
    pthread_mutex_t lock; /* for the output and the rest */
    uint32_t left;
    struct buf line;
    struct news news[NEWS_KEPT];
    unsigned news_count;
};

err_t
watch_all_subscribe(struct text_client *l, const char *logs, struct err_detail *d)
{
    struct slice line;
    err_t e = server_request_line(l, &line, d, "watch %s", logs);

    return e || slice_is(line, "OK") ? e : server_request_refuse(l, line, d);
}

/* -- lines ------------------------------------------------------------------------------------- */

/* True unless another node has just reported the same. */
static bool
news_is_new_locked(struct merge *m, const struct source *from, struct slice text)
{
    struct news n = { hash_bytes(text.ptr, text.len), from, clock_now() };

    for (const struct news *old = m->news; old < m->news + NEWS_KEPT; old++) {
        if (old->hash == n.hash && old->from != from && n.at - old->at < NEWS_SPREAD) {
            return false;
        }
    }
    m->news[m->news_count++ % NEWS_KEPT] = n;
    m->has_news = true;
    return true;
}

static bool
line_is_wanted_locked(struct merge *m, const struct source *from, struct slice line)
{
    struct slice type = server_request_word(line, 2);

    if (!slice_is(type, "type=member") && !slice_is(type, "type=ring")) {
        return true;
    }
    return !from->is_gateway &&
           news_is_new_locked(m, from, slice_from(line, (size_t)(type.ptr - line.ptr))) &&
           (strstr(m->job->logs, "sysevents") || strstr(m->job->logs, "members"));
}

static err_t
line_take(struct source *s, struct slice line)
{
    struct merge *m = s->merge;
    err_t e = ERR_OK;

    pthread_mutex_lock(&m->lock);
    if (!m->is_over && line_is_wanted_locked(m, s, line)) {
        m->line.len = 0;
        e = buf_printf(&m->line, "%.*s server=%s", (int)line.len, line.ptr, s->name)
                ? m->job->print(m->job->call, stat_query_of(&m->line), &s->why)
                : err_set(&s->why, ERR_NOMEM, "out of memory for a line");
        m->left -= m->left < UINT32_MAX;
        if (m->left == 0 || ferror(stdout)) {
            m->is_over = true;
        }
    }
    pthread_mutex_unlock(&m->lock);
    return e;
}

/* -- sources ----------------------------------------------------------------------------------- */

static const struct connector *
source_connector(const struct source *s)
{
    return s->is_gateway ? s->merge->job->call->link.way : &s->merge->job->call->members;
}

/* The log "members" tells at once of a new node. A gateway adds only what the nodes do not see. */
static err_t
source_open(struct source *s, struct text_client *l)
{
    const struct watch_all_job *job = s->merge->job;
    err_t e =
        text_client_open(l, source_connector(s), s->address, job->call->link.timeout, &s->why);
    char logs[600];

    if (s->is_gateway) {
        snprintf(logs, sizeof logs, "members%s%s", strstr(job->logs, "rawcmds") ? " rawcmds" : "",
                 strstr(job->logs, "connevents") ? " connevents" : "");
    } else {
        snprintf(logs, sizeof logs, "members %s", job->logs);
    }
    const char *evictions = strstr(logs, " evictions");

    if (!e && evictions) { /* releases up to 0.3.0 refuse, and then also show those of replicas */
        struct slice reply;

        e = server_request_line(l, &reply, &s->why, "watch %.*s primary%s", (int)(evictions - logs),
                                logs, evictions + 1);
        if (!e && slice_is(reply, "OK")) {
            return ERR_OK;
        }
    }
    return e ? e : watch_all_subscribe(l, logs, &s->why);
}

static err_t
source_read(struct source *s, struct text_client *l)
{
    err_t e = ERR_OK;

    while (!e && !s->merge->is_over) {
        struct pollfd input = { .fd = l->link.fd, .events = POLLIN };
        struct slice line;

        if (text_client_has_more(l) || poll(&input, 1, LOOK_MS) > 0) {
            e = text_client_text(l, &line, &s->why);
            e = e ? e : line_take(s, line);
        } else if (!s->is_listed) {
            e = err_set(&s->why, ERR_IO, "it is no live member");
        }
        if (!text_client_has_more(l)) {
            fflush(stdout);
        }
    }
    return e;
}

static void *
source_run(void *arg)
{
    struct source *s = arg;
    struct text_client l = { 0 };

    s->error = source_open(s, &l);
    if (!s->error) {
        if (s->has_gap) {
            fprintf(stderr, "magpiectl: watching %s again\n", s->name);
        }
        s->has_gap = false;
        s->state = SOURCE_READING;
        if (!s->is_gateway) {
            s->merge->has_begun = true;
        }
        s->error = source_read(s, &l);
    }
    text_client_close(&l);
    s->state = SOURCE_ENDED;
    return NULL;
}

/* Finds or adds a source. Returns NULL if out of memory. */
static struct source *
source_of(struct merge *m, struct slice name, struct slice address)
{
    struct source *s = m->sources;

    while (s && !(slice_is(name, s->name) && slice_is(address, s->address))) {
        s = s->next;
    }
    if (s) {
        return s;
    }
    s = calloc(1, sizeof *s);
    if (s) {
        snprintf(s->name, sizeof s->name, "%.*s", (int)name.len, name.ptr);
        snprintf(s->address, sizeof s->address, "%.*s", (int)address.len, address.ptr);
        s->merge = m;
        s->next = m->sources;
        m->sources = s;
    }
    return s;
}

static bool
source_is_in(const struct source *s, struct slice cluster)
{
    struct listed_member m;

    while (member_list_next(&cluster, &m)) {
        if (slice_is(m.name, s->name) && slice_is(m.client, s->address) &&
            !member_list_is_down(&m)) {
            return true;
        }
    }
    return false;
}

/* Starts a thread for each live member that has none. */
static err_t
sources_follow(struct merge *m, struct slice cluster, struct err_detail *d)
{
    struct listed_member member;

    for (struct slice rest = cluster; member_list_next(&rest, &member);) {
        if (!member_list_is_down(&member) && member.name.len < MEMBER_POLL_NAME_MAX &&
            member.client.len < MEMBER_POLL_NAME_MAX && !source_of(m, member.name, member.client)) {
            return err_set(d, ERR_NOMEM, "out of memory for the nodes");
        }
    }
    for (struct source *s = m->sources; s; s = s->next) {
        s->is_listed = s->is_gateway || source_is_in(s, cluster);
        if (s->is_listed && s->state == SOURCE_IDLE) {
            s->state = SOURCE_OPENING;
            if (pthread_create(&s->thread, NULL, source_run, s) != 0) {
                s->state = SOURCE_IDLE;
                return err_set(d, ERR_NOMEM, "cannot start a thread for %s", s->name);
            }
        }
    }
    return ERR_OK;
}

/* Warns of the sources that have ended. Fails if all nodes have, and none has ever worked. */
static err_t
sources_reap(struct merge *m, struct err_detail *d)
{
    const struct source *failed = NULL;
    bool has_hope = false;

    for (struct source *s = m->sources; s; s = s->next) {
        enum source_state state = s->state;

        has_hope |= !s->is_gateway && (state == SOURCE_OPENING || state == SOURCE_READING);
        failed = state == SOURCE_ENDED && s->error ? s : failed;
        if (state == SOURCE_ENDED && m->has_begun) {
            pthread_join(s->thread, NULL);
            s->state = SOURCE_IDLE;
            if (s->error && !s->has_gap) {
                fprintf(stderr, "magpiectl: warning: no events of %s: %s\n", s->name, s->why.text);
            }
            s->has_gap = true;
        }
    }
    if (has_hope || m->has_begun) {
        return ERR_OK;
    }
    return failed ? err_set(d, failed->error, "%s", failed->why.text)
                  : err_set(d, ERR_IO, "%s knows no live node", m->job->call->link.address);
}

/* Reads the member list again. After a failure, the next call asks another server. */
static err_t
sources_refresh(struct merge *m, struct err_detail *d)
{
    struct buf cluster = { 0 };
    err_t e = ERR_OK;

    if (m->list_link.link.fd <= 0) {
        m->asked = m->asked && m->asked->next ? m->asked->next : m->sources;
        e = text_client_open(&m->list_link, source_connector(m->asked), m->asked->address,
                             LIST_TIMEOUT, NULL);
    }
    e = e ? e : cmd_cluster_rows(&m->list_link, &cluster, NULL);
    struct slice rows = stat_query_of(&cluster);

    /* A node that starts or is cut off has too short a list. */
    if (e || !slice_is(stat_rows_find(rows, "ready"), "yes") ||
        slice_is(stat_rows_find(rows, "majority"), "no")) {
        text_client_close(&m->list_link);
        e = ERR_OK;
    } else {
        e = sources_follow(m, rows, d);
    }
    buf_free(&cluster);
    return e;
}

/* -- the whole --------------------------------------------------------------------------------- */

static err_t
merge_begin(struct merge *m, struct slice cluster, struct err_detail *d)
{
    struct text_client *entry = &m->job->call->link;
    struct slice address = slice_of(entry->address, strlen(entry->address));
    err_t e = watch_all_subscribe(entry, "members", d); /* its refusal holds for --all too */

    text_client_close(entry);
    if (!e && slice_is(stat_rows_find(cluster, "gateway"), "yes")) {
        struct source *s = source_of(m, address, address);

        if (!s) {
            return err_set(d, ERR_NOMEM, "out of memory for the nodes");
        }
        s->is_gateway = true;
    }
    return e ? e : sources_follow(m, cluster, d);
}

static void
merge_fini(struct merge *m)
{
    m->is_over = true;
    text_client_close(&m->list_link);
    for (const struct source *s = m->sources; s; s = s->next) {
        if (s->state != SOURCE_IDLE) {
            pthread_join(s->thread, NULL);
        }
    }
    while (m->sources) {
        struct source *s = m->sources;

        m->sources = s->next;
        free(s);
    }
    buf_free(&m->line);
}

err_t
watch_all_run(const struct watch_all_job *job, struct slice cluster, struct err_detail *d)
{
    struct merge m = { .job = job, .left = job->count, .lock = PTHREAD_MUTEX_INITIALIZER };
    usec_t listed_at = clock_now();
    err_t e = merge_begin(&m, cluster, d);
    struct screen live;

    screen_begin(&live);
    while (!e && screen_wait(&live, -1, LOOK_MS * USEC_PER_MSEC) != SCREEN_QUIT && !m.is_over &&
           !interrupt_came()) {
        e = sources_reap(&m, d);
        if (!e && m.sources &&
            (atomic_exchange(&m.has_news, false) || clock_now() - listed_at >= LIST_EVERY)) {
            e = sources_refresh(&m, d);
            listed_at = clock_now();
        }
    }
    screen_end(&live);
    merge_fini(&m);
    return e;
}
