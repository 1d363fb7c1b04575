#include "node/stats/watch.h"
#include "base/spin.h"
#include "encoding/namespace_text.h"
#include "encoding/tokenize.h"
#include "encoding/uri.h"
#include "node/core/tenant.h"
#include "node/core/worker.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "types/client_addr.h"
#include "types/limits.h"

#include <assert.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define LINE_ROOM    2048u /* bytes of any line: an encoded key and some numbers */
#define RAW_MAX      512u  /* bytes shown of a command, as in memcached */
#define SKIPPED_ROOM 32u   /* bytes of "skipped=N\n" */
#define LOCK_ROUNDS  1000u /* pauses after which a line is dropped rather than waited for */

struct watcher {
    struct watches *all;
    struct tenant  *tenant; /* or NULL; used under the lock */
    bool            is_log; /* watches_add_log() made it */
    unsigned        streams, worker;
    size_t          size;
    _Atomic uint64_t skipped;        /* dropped lines not reported yet; changed under the lock */
    _Atomic bool    hungry;          /* its worker found nothing to send and needs a wake-up */
    _Atomic bool    fed;             /* lines have arrived since */
    _Atomic uint64_t head, tail;     /* total bytes sent, and written (under the lock) */
    char            ring[];
};

struct watches {
    struct spin      lock; /* protects the list and writes to the ring buffers */
    struct store    *store;
    size_t           buffer;
    bool             hides_keys;
    struct slice     key_prefix;
    unsigned         count, logs; /* logs: those of count that are not clients */
    struct watcher  *watcher[WATCH_MAX + 1];
    _Atomic unsigned streams, shown_count; /* readable without the lock */
    _Atomic uint64_t ready;                /* workers to be woken */
    _Atomic uint64_t eviction_workers;     /* those with a watcher of evictions */
    _Atomic uint64_t gid;                  /* number of the last line */
};

bool
watch_word(struct slice word, unsigned *ret_streams)
{
    static const struct {
        const char *word;
        unsigned    streams;
    } words[] = {
        { "rawcmds", WATCH_RAWCMDS },       { "evictions", WATCH_EVICTIONS },
        { "fetchers", WATCH_FETCHERS },     { "mutations", WATCH_MUTATIONS },
        { "sysevents", WATCH_SYSEVENTS },   { "connevents", WATCH_CONNEVENTS },
        { "deletions", WATCH_DELETIONS },   { "members", WATCH_MEMBERS },
        { "proxyreqs", 0 },                 { "primaryevictions", WATCH_PRIMARY_EVICTIONS },
        { "proxyevents", 0 },               { "proxyuser", 0 },
    };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (slice_is(word, words[i].word)) {
            *ret_streams = words[i].streams;
            return true;
        }
    }
    return false;
}

/* -- the list ---------------------------------------------------------------------------------- */

struct watches *
watches_new(struct store *store, size_t buffer, bool hides_keys)
{
    struct watches *all = calloc(1, sizeof *all);

    assert(store && buffer > 0);
    if (all) {
        all->store = store;
        all->buffer = buffer;
        all->hides_keys = hides_keys;
    }
    return all;
}

void
watches_set_key_prefix(struct watches *all, struct slice prefix)
{
    all->key_prefix = prefix;
}

void
watches_free(struct watches *all)
{
    assert(!all || all->count == 0);
    free(all);
}

unsigned
watches_streams(const struct watches *all)
{
    return atomic_load_explicit(&all->streams, memory_order_relaxed);
}

unsigned
watches_count(const struct watches *all)
{
    return atomic_load_explicit(&all->shown_count, memory_order_relaxed);
}

bool
watches_want_evictions(const struct watches *all, unsigned worker)
{
    return (all->eviction_workers >> worker & 1) != 0;
}

uint64_t
watches_take_ready(struct watches *all)
{
    if (atomic_load_explicit(&all->ready, memory_order_relaxed) == 0) {
        return 0;
    }
    return atomic_exchange_explicit(&all->ready, 0, memory_order_acquire);
}

/* Publishes the watched streams and the watcher count. */
static void
watches_publish_locked(struct watches *all)
{
    unsigned streams = 0;
    uint64_t workers = 0;

    for (unsigned i = 0; i < all->count; i++) {
        const struct watcher *w = all->watcher[i];

        streams |= w->streams;
        workers |= w->streams & WATCH_ANY_EVICTIONS ? UINT64_C(1) << w->worker : 0;
    }
    all->eviction_workers = workers;
    atomic_store_explicit(&all->streams, streams, memory_order_relaxed);
    atomic_store_explicit(&all->shown_count, all->count - all->logs, memory_order_relaxed);
    store_watch_events(all->store,
                       (streams & WATCH_ANY_EVICTIONS ? STORE_EVENT_EVICTED : 0u) |
                           (streams & WATCH_SYSEVENTS ? STORE_EVENT_MOVED : 0u) |
                           (streams & WATCH_SYSEVENTS ? STORE_EVENT_CRAWLED : 0u));
}

static struct watcher *
watcher_new(struct watches *all, unsigned streams, unsigned worker)
{
    struct watcher *w = calloc(1, sizeof *w + all->buffer);

    assert(worker < 64);
    if (w) {
        w->all = all;
        w->streams = streams;
        w->worker = worker;
        w->size = all->buffer;
    }
    return w;
}

/* Adds w to the list.  Returns false if it is full. */
static bool
watcher_enter(struct watcher *w)
{
    struct watches *all = w->all;
    bool room;

    spin_lock(&all->lock);
    room = w->is_log ? all->logs == 0 : all->count - all->logs < WATCH_MAX;
    if (room) {
        all->logs += w->is_log;
        all->watcher[all->count++] = w;
        watches_publish_locked(all);
    }
    spin_unlock(&all->lock);
    return room;
}

enum watch_added
watches_add(struct watches *all, unsigned streams, unsigned worker, struct tenant *tenant,
            struct watcher **ret)
{
    struct watcher *w = watcher_new(all, streams, worker);

    if (!w) {
        return WATCH_FAILED;
    }
    w->tenant = tenant;
    if (!watcher_enter(w)) {
        free(w);
        return WATCH_TOO_MANY;
    }
    *ret = w;
    return WATCH_ADDED;
}

struct watcher *
watches_add_log(struct watches *all, unsigned streams, unsigned worker)
{
    struct watcher *w = watcher_new(all, streams, worker);

    if (!w) {
        return NULL;
    }
    w->is_log = true;
    if (!watcher_enter(w)) {
        free(w);
        return NULL;
    }
    return w;
}

void
watcher_free(struct watcher *w)
{
    struct watches *all;
    unsigned i = 0;

    if (!w) {
        return;
    }
    all = w->all;
    spin_lock(&all->lock);
    while (all->watcher[i] != w) {
        i++;
        assert(i < all->count);
    }
    all->watcher[i] = all->watcher[--all->count];
    all->logs -= w->is_log;
    watches_publish_locked(all);
    spin_unlock(&all->lock);
    free(w);
}

/* -- the ring ---------------------------------------------------------------------------------- */

/* The bytes must fit.  The caller holds the lock. */
static void
ring_put(struct watcher *w, const char *bytes, size_t n)
{
    uint64_t tail = atomic_load_explicit(&w->tail, memory_order_relaxed);
    size_t at = (size_t)(tail % w->size);
    size_t first = n < w->size - at ? n : w->size - at;

    memcpy(w->ring + at, bytes, first);
    memcpy(w->ring, bytes + first, n - first);
    /* Either watcher_iov() sees these bytes, or this thread sees hungry set. */
    atomic_store_explicit(&w->tail, tail + n, memory_order_seq_cst);
}

static size_t
ring_room(const struct watcher *w)
{
    uint64_t used = atomic_load_explicit(&w->tail, memory_order_relaxed) -
                    atomic_load_explicit(&w->head, memory_order_acquire);

    return w->size - (size_t)used;
}

static void
skipped_report_locked(struct watcher *w)
{
    if (w->skipped > 0 && ring_room(w) >= SKIPPED_ROOM) {
        char text[SKIPPED_ROOM];
        int len = snprintf(text, sizeof text, "skipped=%llu\n", (unsigned long long)w->skipped);

        ring_put(w, text, (size_t)len);
        w->skipped = 0;
    }
}

/* Returns false if the line does not fit.  The caller holds the lock. */
static bool
watcher_put(struct watcher *w, const struct slice part[2])
{
    if (ring_room(w) < part[0].len + part[1].len + (w->skipped > 0 ? SKIPPED_ROOM : 0)) {
        w->skipped++;
        return false;
    }
    skipped_report_locked(w);
    ring_put(w, part[0].ptr, part[0].len);
    if (part[1].len > 0) {
        ring_put(w, part[1].ptr, part[1].len);
    }
    if (atomic_load_explicit(&w->hungry, memory_order_seq_cst)) {
        atomic_store_explicit(&w->hungry, false, memory_order_relaxed);
        atomic_store_explicit(&w->fed, true, memory_order_relaxed);
        atomic_fetch_or_explicit(&w->all->ready, UINT64_C(1) << w->worker, memory_order_release);
    }
    return true;
}

int
watcher_iov(struct watcher *w, struct iovec *iov, int max)
{
    uint64_t head = atomic_load_explicit(&w->head, memory_order_relaxed);
    uint64_t used = atomic_load_explicit(&w->tail, memory_order_acquire) - head;
    size_t at = (size_t)(head % w->size);
    size_t first;

    assert(max > 0 && used <= w->size);
    if (used == 0) {
        atomic_store_explicit(&w->hungry, true, memory_order_seq_cst);
        /* Check again: a line may have arrived before hungry was set. */
        used = atomic_load_explicit(&w->tail, memory_order_seq_cst) - head;
        if (used == 0) {
            return 0;
        }
    }
    first = used < w->size - at ? (size_t)used : w->size - at;
    iov[0] = (struct iovec){ .iov_base = w->ring + at, .iov_len = first };
    if (first == used || max == 1) {
        return 1;
    }
    iov[1] = (struct iovec){ .iov_base = w->ring, .iov_len = (size_t)used - first };
    return 2;
}

void
watcher_done(struct watcher *w, size_t n)
{
    uint64_t head = atomic_load_explicit(&w->head, memory_order_relaxed);

    assert(n <= atomic_load_explicit(&w->tail, memory_order_relaxed) - head);
    atomic_store_explicit(&w->head, head + n, memory_order_release);
    /* A watcher that has caught up learns of its gap now: another line may never come. */
    if (w->skipped > 0 && ring_room(w) == w->size) {
        spin_lock(&w->all->lock);
        skipped_report_locked(w);
        spin_unlock(&w->all->lock);
    }
}

bool
watcher_is_fed(struct watcher *w)
{
    return atomic_load_explicit(&w->fed, memory_order_relaxed) &&
           atomic_exchange_explicit(&w->fed, false, memory_order_relaxed);
}

/* -- lines ------------------------------------------------------------------------------------- */

/* Returns false if the lock stays contended. */
static bool
lock_soon(struct spin *lock)
{
    for (unsigned round = 0; round < LOCK_ROUNDS; round++) {
        if (spin_try(lock)) {
            return true;
        }
        spin_pause(0); /* never yields the CPU */
    }
    return false;
}

/* Takes the key from the text, because a gateway has only that of its nodes' lines. */
static bool
watcher_may_see_locked(struct watcher *w, unsigned stream, struct slice line)
{
    const struct tenant *tenant = tenant_follow(w->tenant);

    if (!tenant || (stream & WATCH_FOR_TENANTS) == 0) {
        return !tenant;
    }
    for (struct slice word; (word = token_next(&line)).len > 0;) {
        if (word.len > 4 && memcmp(word.ptr, "key=", 4) == 0) {
            word = slice_from(word, 4);
            return !slice_is(word, WATCH_HIDDEN_KEY) && tenant_reads_encoded(tenant, word);
        }
    }
    return true;
}

/* Sends a line to the watchers of the stream in a set of workers. */
static void
line_put(const struct watch_from *f, unsigned stream, uint64_t workers, const char *line, size_t n)
{
    struct watches *all = f->all;
    struct slice prefix = stream == WATCH_RAWCMDS ? SLICE("") : all->key_prefix, part[2];
    int64_t sent = 0, skipped = 0;

    if (!namespace_text_split(prefix, slice_of(line, n), part)) {
        return;
    }
    if (!lock_soon(&all->lock)) {
        metric_add(f->metrics, M_LOG_DROPPED, 1);
        return;
    }
    for (unsigned i = 0; i < all->count; i++) {
        if ((all->watcher[i]->streams & stream) && (workers >> all->watcher[i]->worker & 1) &&
            watcher_may_see_locked(all->watcher[i], stream, slice_of(line, n))) {
            bool put = watcher_put(all->watcher[i], part);

            sent += put;
            skipped += !put;
        }
    }
    spin_unlock(&all->lock);
    metric_add(f->metrics, M_LOG_WRITTEN, 1);
    metric_add(f->metrics, M_LOG_SENT, sent);
    metric_add(f->metrics, M_LOG_SKIPPED, skipped);
}

/* Emits a formatted line with the "ts=... gid=..." prefix and a newline. */
PRINTF(3, 4)
static void
line_printf(const struct watch_from *f, unsigned stream, const char *fmt, ...)
{
    char line[LINE_ROOM];
    uint64_t gid = atomic_fetch_add_explicit(&f->all->gid, 1, memory_order_relaxed) + 1;
    usec_t wall = store_wall(f->all->store, f->now);
    int n, m;
    va_list ap;

    /* The microseconds have no leading zeros; existing parsers expect that. */
    n = snprintf(line, sizeof line, "ts=%lld.%d gid=%llu ", (long long)(wall / USEC_PER_SEC),
                 (int)(wall % USEC_PER_SEC), (unsigned long long)gid);
    va_start(ap, fmt);
    m = vsnprintf(line + n, sizeof line - (size_t)n, fmt, ap);
    va_end(ap);
    assert(n > 0 && m >= 0 && (size_t)(n + m) < sizeof line - 1);
    line[n + m] = '\n';
    line_put(f, stream, UINT64_MAX, line, (size_t)(n + m) + 1);
}

/* URI-encodes a key; out has KEY_TEXT bytes. */
#define KEY_TEXT (URI_TEXT_MAX(KEY_MAX) + 1)

static const char *
key_text(struct slice key, char *out)
{
    assert(key.len <= KEY_MAX);
    out[uri_encode(key, out)] = '\0';
    return out;
}

/* The same for the key of an item. */
static const char *
key_shown(const struct watch_from *f, struct slice key, char *out)
{
    return f->all->hides_keys ? WATCH_HIDDEN_KEY : key_text(key, out);
}

void
watch_raw(const struct watch_from *f, int fd, struct slice line)
{
    char text[RAW_MAX + 1];
    size_t n = 0;

    if (line.len > 0 && line.ptr[line.len - 1] == '\r') {
        line.len--;
    }
    if (f->all->hides_keys) { /* only the command remains */
        line = slice_before(line, ' ');
    }
    /* Clients must not inject escape sequences into the watcher's terminal. */
    for (; n < line.len && n < RAW_MAX; n++) {
        unsigned char byte = (unsigned char)line.ptr[n];
        bool control = byte < ' ' || (byte >= 0x7f && byte < 0xa0);

        text[n] = control ? '?' : line.ptr[n];
    }
    text[n] = '\0';
    line_printf(f, WATCH_RAWCMDS, "<%d %s", fd, text);
}

void
watch_fetch(const struct watch_from *f, struct slice key, enum watch_found found,
            unsigned class_id, int fd, uint32_t value_len)
{
    static const char *const word[] = { "not_found", "found", "flushed", "expired" };
    char text[KEY_TEXT];

    line_printf(f, WATCH_FETCHERS, "type=item_get key=%s status=%s clsid=%u cfd=%d size=%u",
                key_shown(f, key, text), word[found], class_id, fd, value_len);
}

void
watch_store(const struct watch_from *f, struct slice key, const char *status, const char *command,
            uint32_t ttl, unsigned class_id, int fd, uint32_t value_len)
{
    char text[KEY_TEXT];

    line_printf(f, WATCH_MUTATIONS,
                "type=item_store key=%s status=%s cmd=%s ttl=%u clsid=%u cfd=%d size=%u",
                key_shown(f, key, text), status, command, ttl, class_id, fd, value_len);
}

void
watch_delete(const struct watch_from *f, struct slice key, const char *command, unsigned class_id,
             uint32_t value_len)
{
    char text[KEY_TEXT];

    line_printf(f, WATCH_DELETIONS, "type=deleted key=%s cmd=%s clsid=%u size=%u",
                key_shown(f, key, text), command, class_id, value_len);
}

/* "rip=... rport=... transport=..." */
static void
peer_text(const struct conn_addr *peer, char *out, size_t size)
{
    const char *transport = peer->kind == CONN_UDP || peer->kind == CONN_UDP6 ? "udp" : "tcp";
    char ip[ADDR_TEXT_MAX];

    if (peer->kind == CONN_UNIX || peer->kind == CONN_NONE) {
        snprintf(out, size, "rip=unix rport=0 transport=local");
        return;
    }
    addr_print_ip(&peer->addr, ip);
    snprintf(out, size, "rip=%s rport=%u transport=%s", ip, peer->addr.port, transport);
}

void
watch_connected(const struct watch_from *f, const struct conn_addr *peer, int fd)
{
    char text[128];

    peer_text(peer, text, sizeof text);
    line_printf(f, WATCH_CONNEVENTS, "type=conn_new %s cfd=%d", text, fd);
}

void
watch_closed(const struct watch_from *f, const struct conn_addr *peer, const char *reason, int fd)
{
    char text[128];

    peer_text(peer, text, sizeof text);
    line_printf(f, WATCH_CONNEVENTS, "type=conn_close %s reason=%s cfd=%d", text, reason, fd);
}

void
watch_failed(const struct watch_from *f, int fd, const char *message)
{
    line_printf(f, WATCH_CONNEVENTS, "type=connerr fd=%d msg=%.200s", fd, message);
}

void
watch_tls_failed(const struct watch_from *f, int fd, const char *message)
{
    line_printf(f, WATCH_CONNEVENTS, "type=conntlserr fd=%d msg=%.200s", fd, message);
}

void
watch_member(const struct watch_from *f, const char *event, const struct member_info *m)
{
    char client[CLUSTER_NAME_MAX], name[CLUSTER_NAME_MAX], client_text[KEY_TEXT], text[KEY_TEXT];

    (void)cluster_name_print(m->host, m->client_port, client);
    (void)cluster_member_name(m, name);
    line_printf(f, WATCH_SYSEVENTS | WATCH_MEMBERS,
                "type=member event=%s node=%016llx client=%s name=%s", event,
                (unsigned long long)m->id, key_text(slice_of(client, strlen(client)), client_text),
                key_text(slice_of(name, strlen(name)), text));
}

void
watch_ring_state(const struct watch_from *f, const char *place, const struct member_info *m)
{
    char name[CLUSTER_NAME_MAX], text[KEY_TEXT];

    (void)cluster_member_name(m, name);
    line_printf(f, WATCH_SYSEVENTS | WATCH_MEMBERS, "type=ring node=%016llx place=%s name=%s",
                (unsigned long long)m->id, place, key_text(slice_of(name, strlen(name)), text));
}

/* -- store events ------------------------------------------------------------------------------ */

static void
event_publish(const struct watch_from *f, const struct store_event *e, bool is_primary)
{
    char text[KEY_TEXT];

    switch (e->kind) {
    case STORE_EVENT_EVICTED:
        line_printf(f, is_primary ? WATCH_ANY_EVICTIONS : WATCH_EVICTIONS,
                    "type=eviction key=%s fetch=%s ttl=%lld la=%u clsid=%u size=%u",
                    key_shown(f, slice_of(e->key, e->key_len), text), e->fetched ? "yes" : "no",
                    (long long)e->ttl, e->idle, e->class_id, e->value_len);
        break;
    case STORE_EVENT_MOVED:
        line_printf(f, WATCH_SYSEVENTS, "type=slab_move src=%u dst=%u state=%s", e->class_id,
                    e->to_class, e->ok ? "ok" : "fail");
        break;
    case STORE_EVENT_CRAWLED:
        /* Magpie has one list per class and no low mark, so those fields are constant. */
        line_printf(f, WATCH_SYSEVENTS,
                    "type=lru_crawler crawler=%u lru=all low_mark=0 next_reclaims=0 since_run=0 "
                    "next_run=0 elapsed=%u examined=%llu reclaimed=%llu",
                    e->class_id, e->elapsed, (unsigned long long)e->examined,
                    (unsigned long long)e->reclaimed);
        break;
    }
}

void
watch_store_events(const struct watch_from *f, struct store_ctx *ctx,
                   bool (*is_primary)(void *arg, struct slice key), void *arg)
{
    struct store_event e;

    while (store_take_event(ctx, &e)) {
        event_publish(f, &e,
                      e.kind == STORE_EVENT_EVICTED && is_primary(arg, slice_of(e.key, e.key_len)));
    }
    metric_add(f->metrics, M_LOG_DROPPED, (int64_t)store_lost_events(ctx));
}

void
watch_relay_eviction(const struct watch_from *f, unsigned worker, struct slice line)
{
    line_put(f, WATCH_ANY_EVICTIONS, UINT64_C(1) << worker, line.ptr, line.len);
}

void
watch_refresh(struct worker *w)
{
    bool detail = SETTINGS_LIVE(w->node->settings->admin.detail_enabled);

    w->observed = (watches_streams(w->node->watches) & ~(unsigned)WATCH_ASIDE) |
                  (detail ? WORKER_DETAIL : 0);
    w->names = SETTINGS_LIVE(w->node->settings->log.slow_log) != 0;
    if (__builtin_expect(atomic_load_explicit(&w->node->recovering, memory_order_relaxed), 0)) {
        w->observed |= WORKER_RECOVERING;
    }
}
