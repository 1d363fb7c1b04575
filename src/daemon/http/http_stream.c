#define _GNU_SOURCE /* POLLRDHUP */
#include "daemon/http/http_stream.h"
#include "daemon/http/http_backend.h"
#include "node/auth/auth.h"
#include "node/core/node.h"
#include "node/core/tenant.h"
#include "types/cluster.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#define NODES_MAX    64      /* watched at once; events of more are not shown */
#define LINE_BYTES   4096u   /* bytes; no watcher writes a longer line */
#define FAILURES_MAX 7       /* attempts to reach a node, in two minutes */
#define OUT_MAX      262144u /* bytes buffered before sending */

enum { POLL_STOP, POLL_CLIENT, POLL_NODES };

/* The watcher on one node.  The slot of a closed watcher can be reused. */
struct watched {
    struct text_client ask;
    struct buf rest;              /* incomplete line */
    char place[ADDR_TEXT_MAX];    /* empty: the local node */
    unsigned failures;            /* consecutive failed connection attempts */
    bool is_listed;               /* watch_others() has met it, so the slot is not free */
    usec_t again_at;              /* earliest retry */
};

struct http_stream {
    struct http_backend_user user; /* its tenant is owned */
    struct buf act_as;            /* tenant_write_act_as() at the start */
    const struct admin *admin;    /* not owned */
    bool is_anonymous;            /* it ends when logins are turned on */
    struct admin_events events;
    struct buf places; /* of the other nodes, see admin_events_addresses() */
    struct buf out;
    size_t sent; /* bytes of out */
    usec_t tick_at;
    bool missing; /* a node could not be reached, and is to be tried again */
    int client, stop;
    size_t nodes;
    struct watched node[NODES_MAX];
};

/* -- lines ------------------------------------------------------------------------------------- */

/* Converts complete lines to events.  Returns false if the watcher must be closed. */
static bool
take_lines(struct http_stream *s, struct watched *w)
{
    struct slice rest = slice_of(w->rest.ptr, w->rest.len);
    const char *end;

    while (rest.len > 0 && (end = memchr(rest.ptr, '\n', rest.len)) != NULL) {
        size_t len = (size_t)(end - rest.ptr);

        if (!admin_events_line(&s->events, slice_of(rest.ptr, len), w == s->node, &s->out)) {
            return false;
        }
        rest = slice_from(rest, len + 1);
    }
    buf_shift(&w->rest, w->rest.len - rest.len);
    return rest.len <= LINE_BYTES;
}

static bool
read_node(struct http_stream *s, struct watched *w)
{
    struct err_detail ignored;
    struct slice bytes;

    return text_client_some(&w->ask, OUT_MAX, &bytes, &ignored) == ERR_OK &&
           buf_add(&w->rest, bytes.ptr, bytes.len) && take_lines(s, w);
}

/* -- opening ----------------------------------------------------------------------------------- */

static void
watch_end(struct watched *w)
{
    text_client_close(&w->ask);
    buf_free(&w->rest);
}

/* Starts a watcher on the connection w->ask. */
static err_t
watch_begin(struct http_stream *s, struct watched *w, struct err_detail *d)
{
    const char *command = admin_events_command(&s->events, w == &s->node[0]);
    struct slice line;
    err_t e = text_client_send(&w->ask, slice_of(command, strlen(command)), d);

    if (!e) {
        e = text_client_line(&w->ask, &line, d);
    }
    if (!e && !slice_is(line, "OK")) {
        e = err_set(d, ERR_DENIED, "the node says: %.*s", (int)(line.len < 100 ? line.len : 100),
                    line.ptr);
    }
    /* Data buffered with that line would not wake poll(). */
    if (!e && text_client_has_more(&w->ask) && !read_node(s, w)) {
        e = err_set(d, ERR_IO, "the watcher ended at once");
    }
    if (e) {
        watch_end(w);
    }
    return e;
}

/* Returns the node's slot or a free one; NULL if all are in use. */
static struct watched *
watch_slot(struct http_stream *s, const char *place)
{
    struct watched *free_one = NULL;

    for (size_t i = 1; i < s->nodes; i++) {
        struct watched *w = &s->node[i];

        if (strcmp(w->place, place) == 0) {
            return w;
        }
        if (w->ask.link.fd < 0 && !w->is_listed) {
            free_one = w;
        }
    }
    if (s->nodes < NODES_MAX) {
        free_one = &s->node[s->nodes++];
        free_one->ask.link = channel_of(-1);
    }
    if (free_one != NULL) {
        snprintf(free_one->place, sizeof free_one->place, "%s", place);
        free_one->failures = 0;
        free_one->again_at = 0;
    }
    return free_one;
}

/* Starts the missing watchers.  That blocks the stream for up to one timeout, so retries back off
 * exponentially and end at FAILURES_MAX. */
static void
watch_missing(struct http_stream *s)
{
    struct member_request r[NODES_MAX];
    struct watched *due[NODES_MAX];
    size_t count = 0;

    for (struct watched *w = &s->node[1]; w < s->node + s->nodes; w++) {
        bool is_missing = w->is_listed && w->ask.link.fd < 0 && w->failures < FAILURES_MAX;

        if (is_missing && clock_now() >= w->again_at) {
            r[count] = (struct member_request){ .is_exclusive = true, .channel = &w->ask.link };
            memcpy(r[count].address, w->place, sizeof w->place);
            due[count++] = w;
        }
        s->missing = s->missing || is_missing;
        w->is_listed = false;
    }
    (void)http_backend_ask_members(&s->user, r, count);
    while (count > 0) {
        struct watched *w = due[--count];
        struct channel link = w->ask.link;

        if (link.fd >= 0) {
            (void)fcntl(link.fd, F_SETFL, 0); /* blocking */
            text_client_adopt(&w->ask, &link, w->place, MEMBER_REQUEST_TIMEOUT);
        }
        if (w->ask.link.fd >= 0 && !watch_begin(s, w, NULL)) {
            w->failures = 0;
        } else {
            w->again_at = clock_now() + (ADMIN_EVENTS_PACE << w->failures++);
        }
    }
}

/* Watches the other nodes that are reachable.  Returns false if out of memory or if the member
 * list is unavailable. */
static bool
watch_others(struct http_stream *s)
{
    for (size_t i = 1; i < s->nodes && s->events.joined; i++) {
        s->node[i].failures = 0; /* it may be the node that joined */
        s->node[i].again_at = 0;
    }
    s->events.joined = false;
    s->missing = false;
    if (!admin_events_addresses(&s->events, &s->places)) {
        return false;
    }
    for (size_t at = 0; at < s->places.len; at += strlen(s->places.ptr + at) + 1) {
        struct watched *w = watch_slot(s, s->places.ptr + at);

        if (w != NULL) {
            w->is_listed = true;
        }
    }
    watch_missing(s);
    return true;
}

/* True if the user is gone, or other names limit it now: a watcher keeps those of its start. */
static bool
rights_have_changed(struct http_stream *s)
{
    struct tenant *t = s->user.tenant;

    if (t == NULL) {
        return false;
    }
    struct buf now = { 0 };
    bool is_same = !auth_has_removed(t->node->auth, t->login) &&
                   tenant_write_act_as(tenant_follow(t), &now) &&
                   slice_eq(slice_of(now.ptr, now.len), slice_of(s->act_as.ptr, s->act_as.len));

    buf_free(&now);
    return !is_same;
}

err_t
http_stream_open(const struct admin *a, const struct admin_response *response,
                 const struct http_backend_user *user, int client, int stop,
                 struct http_stream **ret, struct err_detail *d)
{
    struct http_stream *s = calloc(1, sizeof *s);
    const struct tenant *t = user->tenant;
    err_t e;

    if (s == NULL ||
        (t != NULL && (s->user.tenant = tenant_new(t->node, t->login, t->forced)) == NULL) ||
        !tenant_write_act_as(tenant_follow(s->user.tenant), &s->act_as)) {
        http_stream_close(s);
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    s->user.backend = user->backend;
    s->admin = a;
    s->is_anonymous = !a->logins && a->token[0] == '\0';
    s->client = client;
    s->stop = stop;
    admin_events_init(&s->events, a, response);
    s->nodes = 1;
    e = http_backend_open(&s->user, &s->node[0].ask, d);
    e = e ? e : watch_begin(s, &s->node[0], d);
    if (!e && (!watch_others(s) || !buf_printf(&s->out, "retry: 2000\n\n"))) {
        e = err_set(d, ERR_NOMEM, "cannot list the other nodes");
    }
    if (e) {
        http_stream_close(s);
        return e;
    }
    *ret = s;
    return ERR_OK;
}

void
http_stream_close(struct http_stream *s)
{
    if (s == NULL) {
        return;
    }
    for (size_t i = 0; i < s->nodes; i++) {
        watch_end(&s->node[i]);
    }
    buf_free(&s->act_as);
    buf_free(&s->places);
    buf_free(&s->out);
    free(s->user.tenant);
    free(s);
}

/* -- reading ----------------------------------------------------------------------------------- */

/* True if TLS has buffered input, which poll() does not report. */
static bool
has_more(const struct watched *w)
{
    return w->ask.link.fd >= 0 && text_client_has_more(&w->ask);
}

/* Waits for lines, or until the next tick; false: the stream is over. */
static bool
wait_for_more(struct http_stream *s)
{
    struct pollfd poller[POLL_NODES + NODES_MAX];
    usec_t now = clock_now();
    int timeout = (int)((s->tick_at - now) / USEC_PER_MSEC) + 1;

    if (now >= s->tick_at) {
        s->tick_at = now + ADMIN_EVENTS_PACE;
        return ((!s->events.joined && !s->missing) || watch_others(s)) &&
               admin_events_tick(&s->events, &s->out);
    }
    poller[POLL_STOP] = (struct pollfd){ .fd = s->stop, .events = POLLIN };
    poller[POLL_CLIENT] = (struct pollfd){ .fd = s->client, .events = POLLRDHUP };
    for (size_t i = 0; i < s->nodes; i++) {
        poller[POLL_NODES + i] = (struct pollfd){ .fd = s->node[i].ask.link.fd, .events = POLLIN };
        timeout = has_more(&s->node[i]) ? 0 : timeout;
    }
    if (poll(poller, POLL_NODES + s->nodes, timeout) < 0) {
        return true;
    }
    if (poller[POLL_STOP].revents != 0 || poller[POLL_CLIENT].revents != 0) {
        return false;
    }
    for (size_t i = 0; i < s->nodes; i++) {
        struct watched *w = &s->node[i];

        if ((poller[POLL_NODES + i].revents != 0 || has_more(w)) && !read_node(s, w)) {
            watch_end(w);
            s->missing = true;
        }
    }
    return s->node[0].ask.link.fd >= 0;
}

size_t
http_stream_read(struct http_stream *s, char *out, size_t max)
{
    size_t len;

    if (s->sent == s->out.len) {
        s->sent = s->out.len = 0;
    }
    while (s->out.len == 0) {
        if (!wait_for_more(s) || (s->is_anonymous && s->admin->logins) || rights_have_changed(s)) {
            return 0;
        }
    }
    len = s->out.len - s->sent < max ? s->out.len - s->sent : max;
    memcpy(out, s->out.ptr + s->sent, len);
    s->sent += len;
    return len;
}
