#include "bench/load/load_conn.h"
#include "base/log.h"
#include "base/num.h"
#include "bench/workload/trace.h"
#include "types/limits.h"
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define PORT         11211
#define RX_BYTES     (256u << 10)
#define OUT_MAX      (1u << 20) /* unsent bytes at which no request is added */
#define DIAL_TIMEOUT (5 * USEC_PER_SEC)

static_assert(RX_BYTES > 2 * CLIENT_PROTO_LINE_MAX,
              "what is kept of an answer leaves room for more");

/* -- errors ------------------------------------------------------------------------------------ */

static void
pool_complain(struct load_conn_pool *p, const char *what, struct slice about)
{
    if (p->result->complaint[0] == '\0') {
        char quoted[LOG_QUOTE_MAX];

        snprintf(p->result->complaint, sizeof p->result->complaint, "%s: %s", what,
                 log_quote(about, quoted));
    }
}

static void
pool_count_wrong(struct load_conn_pool *p, const char *what, struct slice about)
{
    result_count(&p->result->wrong, 1);
    pool_complain(p, what, about);
}

static err_t
pool_fail(struct load_conn_pool *p, const char *what)
{
    return err_set(p->detail, ERR_IO, "%s: %s: %s", p->plan->place, what, strerror(errno));
}

/* -- memory ----------------------------------------------------------------------------------- */

err_t
load_conn_pool_init(struct load_conn_pool *p, unsigned count)
{
    const struct load_options *plan = p->plan;
    bool ok;

    p->count = count;
    p->conns = calloc(count, sizeof *p->conns);
    p->names = calloc(plan->multi, sizeof *p->names);
    p->name_room = calloc(plan->multi, KEYSPACE_NAME_MAX);
    p->rx = malloc(RX_BYTES);
    ok = p->conns && p->names && p->name_room && p->rx;
    for (unsigned i = 0; p->conns && i < count; i++) {
        p->conns[i].link = channel_of(-1);
        ok = ok && !pipeline_init(&p->conns[i].line, plan->depth, plan->multi, plan->set_on_miss,
                                  plan->trace);
    }
    return ok ? ERR_OK : err_set(p->detail, ERR_NOMEM, "out of memory for %u connections", count);
}

void
load_conn_pool_fini(struct load_conn_pool *p)
{
    for (unsigned i = 0; p->conns && i < p->count; i++) {
        channel_close(&p->conns[i].link);
        buf_free(&p->conns[i].out);
        buf_free(&p->conns[i].rest);
        pipeline_fini(&p->conns[i].line);
    }
    free(p->conns);
    free(p->names);
    free(p->name_room);
    free(p->rx);
}

err_t
load_conn_open(struct load_conn_pool *p, struct load_conn *c)
{
    struct epoll_event ev = { .events = EPOLLIN, .data.ptr = c };
    err_t e = connector_connect(p->way, p->plan->place, PORT, DIAL_TIMEOUT, &c->link, p->detail);

    if (!e && (fcntl(c->link.fd, F_SETFL, O_NONBLOCK) != 0 ||
               epoll_ctl(p->epoll, EPOLL_CTL_ADD, c->link.fd, &ev) != 0)) {
        e = pool_fail(p, "a connection");
    }
    return e;
}

/* -- requests --------------------------------------------------------------------------------- */

bool
load_conn_has_room(const struct load_conn_pool *p, const struct load_conn *c)
{
    return c->line.used < p->plan->depth && c->out.len - c->sent < OUT_MAX;
}

/* The result is valid until out or the slot changes. */
static struct slice
slot_name(const struct load_conn_pool *p, const struct slot *s, uint64_t id, char *out)
{
    if (s->item.name) {
        return slice_of(s->item.name, s->item.name_len);
    }
    return s->counter || s->verb == VERB_INCR ? keyspace_counter_name(p->keys, id, out)
                                              : keyspace_name(p->keys, id, out);
}

static struct slice
slot_value(const struct load_conn_pool *p, const struct slot *s, uint64_t id)
{
    if (s->counter) {
        return SLICE("0");
    }
    if (s->item.name && !p->plan->verify && s->item.size <= NUM_PRINT_MAX) {
        return slice_of("11111111111111111111", s->item.size); /* a trace may increment it */
    }
    return s->item.name ? keyspace_value_of(p->keys, id, s->item.size)
                        : keyspace_value(p->keys, id);
}

/* TTLs above 30 days are sent as Unix time. */
static uint32_t
exptime_of(uint32_t ttl)
{
    return ttl <= EXPTIME_REL_MAX ? ttl : (uint32_t)(clock_now() / USEC_PER_SEC) + ttl;
}

static bool
slot_write(struct load_conn_pool *p, struct load_conn *c, struct slot *s)
{
    enum client_proto d = p->plan->dialect;
    uint64_t id = pipeline_id(&c->line, s, 0);
    struct slice name = slot_name(p, s, id, p->name_room);

    switch (s->verb) {
    case VERB_SET:
        return client_proto_write_set(d, &c->out, name,
                                      s->counter ? 0 : keyspace_flags(p->keys, id),
                                      exptime_of(s->ttl), slot_value(p, s, id));
    case VERB_DELETE:
        return client_proto_write_delete(d, &c->out, name);
    case VERB_INCR:
        s->floor = p->counters ? incr_check_send(p->counters, id) : 0;
        return client_proto_write_incr(d, &c->out, name);
    case VERB_GET:
    case VERBS:
        break;
    }
    p->names[0] = name;
    for (unsigned i = 1; i < s->count; i++) {
        p->names[i] = slot_name(p, s, pipeline_id(&c->line, s, i),
                                p->name_room + (size_t)i * KEYSPACE_NAME_MAX);
    }
    return client_proto_write_get(d, &c->out, p->names, s->count);
}

err_t
load_conn_push(struct load_conn_pool *p, struct load_conn *c, struct slot *s)
{
    if (!slot_write(p, c, s)) {
        return err_set(p->detail, ERR_NOMEM, "out of memory for requests");
    }
    pipeline_push(&c->line);
    p->busy++;
    return ERR_OK;
}

/* Reports a closed connection. Quotes the server's error if no request has succeeded. */
static err_t
conn_lost(struct load_conn_pool *p, struct load_conn *c, const char *how)
{
    ssize_t n;

    if (c->heard) {
        return err_set(p->detail, ERR_IO, "%s: the server closed a connection%s", p->plan->place,
                       how);
    }
    n = channel_recv(&c->link, p->rx, RX_BYTES);
    if (n > 0) {
        pool_complain(p, "an error", slice_of(p->rx, (size_t)n));
    }
    if (p->result->complaint[0] != '\0') {
        return err_set(p->detail, ERR_IO, "%s: the server closed a connection; before that %s",
                       p->plan->place, p->result->complaint);
    }
    return err_set(p->detail, ERR_IO,
                   "%s: the server closed a connection without a reply%s; check that it allows %u "
                   "connections and this protocol", p->plan->place, how,
                   p->plan->connections + p->plan->idle);
}

static err_t
conn_fail(struct load_conn_pool *p, struct load_conn *c, const char *what)
{
    char room[TLS_ERROR_TEXT];

    if (errno == EPIPE || errno == ECONNRESET) {
        return conn_lost(p, c, errno == EPIPE ? "" : " (reset)");
    }
    return err_set(p->detail, ERR_IO, "%s: %s: %s", p->plan->place, what,
                   channel_error(&c->link, room));
}

static err_t
conn_watch(struct load_conn_pool *p, struct load_conn *c, bool out)
{
    struct epoll_event ev = { .events = EPOLLIN | (out ? EPOLLOUT : 0u), .data.ptr = c };

    if (out == c->waits_out) {
        return ERR_OK;
    }
    c->waits_out = out;
    return epoll_ctl(p->epoll, EPOLL_CTL_MOD, c->link.fd, &ev) == 0 ? ERR_OK
                                                                    : pool_fail(p, "epoll");
}

err_t
load_conn_send(struct load_conn_pool *p, struct load_conn *c)
{
    int left;

    while (c->sent < c->out.len) {
        struct iovec iov = { c->out.ptr + c->sent, c->out.len - c->sent };
        ssize_t n = channel_send(&c->link, &iov, 1);

        if (n < 0) {
            return errno == EAGAIN || errno == EINTR ? conn_watch(p, c, true)
                                                     : conn_fail(p, c, "send()");
        }
        c->sent += (size_t)n;
    }
    c->out.len = c->sent = 0;
    left = channel_flush(&c->link);
    return left < 0 ? conn_fail(p, c, "send()") : conn_watch(p, c, left == 0);
}

/* -- replies ----------------------------------------------------------------------------------- */

/* Stores the key that a request did not find. */
static err_t
slot_fill(struct load_conn_pool *p, struct load_conn *c, const struct slot *s, unsigned i)
{
    struct slot *set = pipeline_new(&c->line, VERB_SET, p->now);

    pipeline_add(&c->line, set, pipeline_id(&c->line, s, i));
    set->counter = s->verb == VERB_INCR;
    set->ttl = s->ttl;
    if (s->item.name) {
        pipeline_describe(set, slice_of(s->item.name, s->item.name_len), s->item.size);
    }
    result_count(&p->result->filled, 1);
    return load_conn_push(p, c, set);
}

/* Treats the unanswered keys before end as misses. */
static err_t
slot_miss(struct load_conn_pool *p, struct load_conn *c, struct slot *s, unsigned end)
{
    err_t e = ERR_OK;

    while (s->next < end && !e) {
        unsigned i = s->next++;

        e = s->fills && !s->failed ? slot_fill(p, c, s, i) : ERR_OK;
    }
    return e;
}

static void
conn_drop(struct load_conn_pool *p, struct load_conn *c)
{
    pipeline_drop(&c->line);
    p->busy--;
}

/* Retries a miss: in trace order, the key would already have been stored. */
static err_t
slot_repeat(struct load_conn_pool *p, struct load_conn *c, const struct slot *s)
{
    uint64_t id = pipeline_id(&c->line, s, 0);
    struct slot *again;

    conn_drop(p, c);
    again = pipeline_new(&c->line, s->verb, s->start);
    pipeline_add(&c->line, again, id);
    pipeline_describe(again, slice_of(s->item.name, s->item.name_len), s->item.size);
    again->ttl = s->ttl;
    again->late = s->late;
    again->fills = true;
    return load_conn_push(p, c, again);
}

/* Completes the oldest request. */
static err_t
slot_finish(struct load_conn_pool *p, struct load_conn *c)
{
    struct slot *s = pipeline_oldest(&c->line);
    struct load_result *r = p->result;
    unsigned found = s->verb == VERB_SET ? 1 : s->hits;
    err_t e;

    if (s->item.name && s->fills && !s->failed && found == 0 &&
        pipeline_stores(&c->line, pipeline_id(&c->line, s, 0))) {
        return slot_repeat(p, c, s);
    }
    e = found < s->count ? slot_miss(p, c, s, s->count) : ERR_OK;
    result_count(&r->requests, 1);
    result_count(&r->keys[s->verb], s->count);
    result_count(&r->found[s->verb], found);
    if (s->late && s->verb == VERB_GET) {
        result_count(&r->late_gets, 1);
        result_count(&r->late_hits, s->hits);
    }
    hist_record(&r->latency[s->verb], (uint64_t)(p->now - s->start));
    conn_drop(p, c);
    return e;
}

/* Finds a value's key in the request. Keys are answered in order. */
static bool
slot_find(struct load_conn_pool *p, struct load_conn *c, const struct slot *s,
          const struct answer *a, unsigned *ret)
{
    char room[KEYSPACE_NAME_MAX];

    for (unsigned i = s->next; i < s->count; i++) {
        if (!a->has_key || slice_eq(a->key, slot_name(p, s, pipeline_id(&c->line, s, i), room))) {
            *ret = i;
            return true;
        }
    }
    return false;
}

/* Verifies a value's length and flags, and sets the expected bytes. */
static void
conn_expect(struct load_conn_pool *p, struct load_conn *c, const struct slot *s,
            const struct answer *a, uint64_t id)
{
    char room[KEYSPACE_NAME_MAX];
    struct slice name = slot_name(p, s, id, room), want;

    want = !s->item.name                    ? keyspace_value(p->keys, id)
           : a->value_len <= TRACE_VALUE_MAX ? keyspace_value_of(p->keys, id, a->value_len)
                                             : (struct slice){ NULL, 0 };
    if (want.len != a->value_len) {
        pool_count_wrong(p, "wrong length", name);
    } else if (a->flags != keyspace_flags(p->keys, id)) {
        pool_count_wrong(p, "wrong flags", name);
    } else {
        c->id = id;
        c->expected = want.ptr;
    }
}

/* Handles the header of a value. */
static err_t
conn_value(struct load_conn_pool *p, struct load_conn *c, struct slot *s, const struct answer *a)
{
    unsigned i;
    err_t e;

    c->in_value = true;
    c->value_left = a->value_len;
    c->tail_left = a->tail;
    c->ends = a->ends;
    c->expected = NULL;
    c->value_wrong = false;
    s->hits++;
    if (!p->plan->verify && !s->fills) {
        return ERR_OK;
    }
    if (!slot_find(p, c, s, a, &i)) {
        pool_count_wrong(p, "a key that was not requested", a->key);
        return ERR_OK;
    }
    e = slot_miss(p, c, s, i);
    s->next = i + 1;
    if (p->plan->verify) {
        conn_expect(p, c, s, a, pipeline_id(&c->line, s, i));
    }
    return e;
}

/* Consumes value bytes from *in. *ret_whole: true if the value is complete. */
static err_t
conn_value_more(struct load_conn_pool *p, struct load_conn *c, struct slice *in, bool *ret_whole)
{
    size_t n = c->value_left < in->len ? c->value_left : in->len;

    if (c->expected) {
        if (memcmp(in->ptr, c->expected, n) != 0 && !c->value_wrong) {
            char room[KEYSPACE_NAME_MAX];

            c->value_wrong = true;
            pool_count_wrong(p, "wrong bytes",
                             slot_name(p, pipeline_oldest(&c->line), c->id, room));
        }
        c->expected += n;
    }
    c->value_left -= (uint32_t)n;
    *in = slice_from(*in, n);
    n = c->tail_left < in->len ? c->tail_left : in->len;
    if (p->plan->verify && memcmp(in->ptr, &"\r\n"[2 - c->tail_left], n) != 0) {
        pool_count_wrong(p, "no line end after a value", slice_of(in->ptr, n));
    }
    c->tail_left -= (uint32_t)n;
    *in = slice_from(*in, n);
    *ret_whole = c->value_left == 0 && c->tail_left == 0;
    if (!*ret_whole) {
        return ERR_OK;
    }
    c->in_value = false;
    return c->ends ? slot_finish(p, c) : ERR_OK;
}

/* True if this kind of reply is valid for the request. */
static bool
slot_allows(const struct slot *s, enum answer_kind kind)
{
    switch (kind) {
    case ANSWER_VALUE:
        return s->verb == VERB_GET && s->hits < s->count;
    case ANSWER_NUMBER:
        return s->verb == VERB_INCR;
    case ANSWER_DONE:
        return s->verb == VERB_SET || s->verb == VERB_DELETE;
    case ANSWER_MISS:
        return s->verb != VERB_SET;
    case ANSWER_END:
        return s->verb == VERB_GET;
    case ANSWER_ERROR:
        break;
    }
    return true;
}

/* Handles one reply to the oldest request. A value may follow. */
static err_t
conn_answer(struct load_conn_pool *p, struct load_conn *c, const struct answer *a)
{
    struct slot *s = pipeline_oldest(&c->line);

    if (a->kind == ANSWER_VALUE) {
        return conn_value(p, c, s, a);
    }
    if (a->kind == ANSWER_ERROR) {
        s->failed = true;
        result_count(&p->result->errors, 1);
        pool_complain(p, "an error", a->text);
    }
    s->hits += a->kind == ANSWER_NUMBER || a->kind == ANSWER_DONE;
    if (a->kind == ANSWER_NUMBER && p->counters) {
        uint64_t id = pipeline_id(&c->line, s, 0);
        const char *wrong = incr_check_answer(p->counters, id, s->floor, a->number);
        char room[KEYSPACE_NAME_MAX];

        if (wrong) {
            pool_count_wrong(p, wrong, slot_name(p, s, id, room));
        }
    }
    return a->ends ? slot_finish(p, c) : ERR_OK;
}

/* Parses received bytes. Leaves an incomplete reply in *in. */
static err_t
conn_read(struct load_conn_pool *p, struct load_conn *c, struct slice *in)
{
    for (;;) {
        const struct slot *s;
        enum client_proto_result result;
        char quoted[LOG_QUOTE_MAX];
        struct answer a;
        bool whole = true;
        size_t used = 0;
        err_t e = c->in_value ? conn_value_more(p, c, in, &whole) : ERR_OK;

        if (e || !whole || in->len == 0) {
            return e;
        }
        s = pipeline_oldest(&c->line);
        result = c->line.used == 0 ? CLIENT_PROTO_LOST
                              : client_proto_read(p->plan->dialect, s->verb, s->count > 1, *in, &a,
                                                  &used);
        if (result == CLIENT_PROTO_MORE) {
            return ERR_OK;
        }
        if (result == CLIENT_PROTO_LOST || !slot_allows(s, a.kind)) {
            return err_set(p->detail, ERR_CORRUPT, "%s: unexpected answer: %s", p->plan->place,
                           log_quote(*in, quoted));
        }
        e = conn_answer(p, c, &a);
        if (e) {
            return e;
        }
        c->heard = c->heard || a.kind != ANSWER_ERROR;
        *in = slice_from(*in, used);
    }
}

static err_t
conn_receive_once(struct load_conn_pool *p, struct load_conn *c)
{
    size_t kept = c->rest.len;
    struct slice in;
    ssize_t n;
    err_t e;

    assert(kept < RX_BYTES);
    if (kept > 0) {
        memcpy(p->rx, c->rest.ptr, kept);
    }
    n = channel_recv(&c->link, p->rx + kept, RX_BYTES - kept);
    if (n < 0) {
        return errno == EAGAIN || errno == EINTR ? ERR_OK : conn_fail(p, c, "recv()");
    }
    if (n == 0) {
        return conn_lost(p, c, "");
    }
    p->now = p->answered = clock_nsec();
    in = slice_of(p->rx, kept + (size_t)n);
    e = conn_read(p, c, &in);
    if (e) {
        return e;
    }
    c->rest.len = 0;
    return in.len == 0 || buf_add(&c->rest, in.ptr, in.len)
               ? ERR_OK
               : err_set(p->detail, ERR_NOMEM, "out of memory for answers");
}

err_t
load_conn_receive(struct load_conn_pool *p, struct load_conn *c)
{
    err_t e;

    do {
        e = conn_receive_once(p, c);
    } while (!e && channel_has_more(&c->link));
    return e;
}
