#define _GNU_SOURCE
#include "stage.h"
#include "cluster/view.h"
#include "rules.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CLIENT_SITE STAGE_NODES_MAX
#define KEY_TRIES   100000u
#define READ_BYTES  16384u
#define FILL_BATCH  32u
#define LAST_REPLY  "MN\r\n"

struct stage_call {
    struct sim_clock *world;
    struct tcp_end *tcp; /* NULL: the call has ended */
    struct buf out, in;
    struct timer look;
};

static char *
text_copy(struct slice text)
{
    char *copy = sim_alloc(text.len + 1);

    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    return copy;
}

static struct slice
text_slice(const char *text)
{
    return slice_of(text, strlen(text));
}

/* -- the cluster ------------------------------------------------------------------------------- */

static void
on_event(void *arg, struct host *h)
{
    (void)arg, (void)h;
}

static void
on_end(void *arg, struct host *h, bool in_peace)
{
    (void)arg, (void)h, (void)in_peace;
}

void
stage_prepare(struct stage *s, unsigned seeds, const char *options)
{
    static const struct host_ops ops = { .ring = on_event,
                                         .end = on_end,
                                         .saved = on_event,
                                         .started = on_event,
                                         .loaded = on_event,
                                         .closed = on_event,
                                         .discards = on_event };
    const char **o = s->options;
    char *rest = text_copy(text_slice(options));

    *o++ = "join=unused.invalid"; /* seeds are given as addresses */
    *o++ = "memory_limit=4m";
    *o++ = "peer_error=error";
    *o++ = "write_levels=a:=all,q:=quorum";
    while ((*o++ = strsep(&rest, " ")) != NULL) {
        sim_need(o < s->options + sizeof s->options / sizeof *s->options);
    }
    sim_network_init(&s->paths, &s->world, CLIENT_SITE + 1);
    for (unsigned i = 0; i < STAGE_NODES_MAX; i++) {
        struct host *h = &s->host[i];

        host_init(h, &s->world, &s->paths, i, &ops);
        h->options = s->options;
        h->seeds = seeds;
        h->weight = 1;
        h->has_disk = strstr(options, "data_dir=") != NULL;
    }
}

void
stage_start(struct stage *s, unsigned nodes, const char *options)
{
    stage_prepare(s, nodes, options);
    stage_start_prepared(s, nodes);
}

void
stage_start_prepared(struct stage *s, unsigned nodes)
{
    enum rule off = rule_off;

    rule_off = RULES;
    for (unsigned i = 0; i < nodes; i++) {
        host_start(&s->host[i]);
        stage_run(s, 20 * USEC_PER_MSEC);
    }
    stage_await_sync(s);
    rule_off = off;
    memset(rule_acts, 0, sizeof rule_acts);
}

void
stage_cut(struct stage *s, unsigned a, unsigned b, bool on)
{
    s->paths.path[a][b].blocks = s->paths.path[b][a].blocks = on;
}

void
stage_isolate(struct stage *s, unsigned node, bool on)
{
    for (unsigned i = 0; i < STAGE_NODES_MAX; i++) {
        stage_cut(s, node, i, on && i != node);
    }
}

void
stage_cut_tcp(struct stage *s, unsigned a, unsigned b, bool on)
{
    s->paths.path[a][b].no_tcp = s->paths.path[b][a].no_tcp = on;
}

const struct view *
stage_view(const struct stage *s, unsigned at)
{
    stage_need(s, s->host[at].running, "the node that is asked for its view runs");
    return atomic_load(&s->host[at].node->view);
}

const struct view_node *
stage_member(const struct stage *s, unsigned at, unsigned node)
{
    static const struct view_node unknown = { .state = MEMBER_LEFT };
    const struct view *v = stage_view(s, at);
    uint16_t i = v ? view_find(v, host_id(node)) : VIEW_NO_NODE;

    return i != VIEW_NO_NODE ? &v->node[i] : &unknown;
}

/* Returns the node at that index of a view, or STAGE_NODES_MAX. */
static unsigned
node_at(const struct view *v, uint16_t index)
{
    unsigned node = 0;

    while (node < STAGE_NODES_MAX &&
           (index == VIEW_NO_NODE || v->node[index].info.id != host_id(node))) {
        node++;
    }
    return node;
}

unsigned
stage_primary(const struct stage *s, unsigned at, const char *key)
{
    const struct view *v = stage_view(s, at);

    return node_at(v, view_primary(v, text_slice(key), store_hash(text_slice(key))));
}

const char *
stage_key(struct stage *s, unsigned at, const char *prefix, const char *owners)
{
    const struct view *v = stage_view(s, at);

    for (unsigned tries = 0; tries < KEY_TRIES; tries++) {
        char room[64], has[VIEW_REPLICAS_MAX + 1] = "";
        uint16_t index[VIEW_REPLICAS_MAX];

        snprintf(room, sizeof room, "%sk%u", prefix, s->keys_made++);
        struct slice key = text_slice(room);

        for (unsigned i = view_replicas(v, key, store_hash(key), index); i-- > 0;) {
            has[i] = (char)('0' + node_at(v, index[i]));
        }
        if (strncmp(has, owners, strlen(owners)) == 0) {
            return text_copy(key);
        }
    }
    sim_fail(&s->world, "no key has the owners %s", owners);
}

/* -- time -------------------------------------------------------------------------------------- */

void
stage_run(struct stage *s, usec_t time)
{
    for (usec_t until = s->world.now + time; sim_clock_step(&s->world, until);) {
    }
}

void
stage_need(const struct stage *s, bool holds, const char *what)
{
    if (!holds) {
        sim_fail(&s->world, "the scenario needs this, but it does not happen: %s", what);
    }
}

static bool
node_is_in_sync(struct stage *s, unsigned node)
{
    for (unsigned i = 0; i < STAGE_NODES_MAX; i++) {
        if (s->host[i].running && stage_member(s, node, i)->state != MEMBER_ALIVE) {
            return false;
        }
    }
    return strstr(stage_reply(s, stage_send(s, node, "stats cluster")), "settled yes") != NULL;
}

void
stage_await_sync(struct stage *s)
{
    usec_t until = s->world.now + STAGE_WAIT_MAX;

    for (unsigned node = 0; node < STAGE_NODES_MAX;) {
        stage_need(s, s->world.now < until, "all nodes say \"in sync\"");
        stage_run(s, node == 0 ? 200 * USEC_PER_MSEC : 0);
        node = !s->host[node].running || node_is_in_sync(s, node) ? node + 1 : 0;
    }
}

/* -- clients ----------------------------------------------------------------------------------- */

static void
call_on_look(void *arg)
{
    struct stage_call *c = arg;
    const size_t last = strlen(LAST_REPLY);
    ssize_t n = 1;

    while (tcp_is_open(c->tcp) && c->out.len > 0 && n > 0) {
        n = tcp_send(c->tcp, &(struct iovec){ c->out.ptr, c->out.len }, 1);
        buf_shift(&c->out, n > 0 ? (size_t)n : 0);
    }
    while (c->tcp && tcp_has_news(c->tcp)) {
        sim_need(buf_reserve(&c->in, READ_BYTES));
        n = tcp_recv(c->tcp, c->in.ptr + c->in.len, READ_BYTES);
        c->in.len += n > 0 ? (size_t)n : 0;
        bool is_whole =
            c->in.len >= last && memcmp(c->in.ptr + c->in.len - last, LAST_REPLY, last) == 0;

        if (n <= 0 || is_whole) {
            c->in.len -= is_whole ? last : 0;
            tcp_reset(c->tcp);
            c->tcp = NULL;
            timer_stop(c->world, &c->look);
        }
    }
}

static void
call_on_ready(void *arg)
{
    struct stage_call *c = arg;

    timer_hasten(c->world, &c->look, c->world->now + 1);
}

struct stage_call *
stage_send(struct stage *s, unsigned node, const char *format, ...)
{
    struct stage_call *c = sim_alloc(sizeof *c);
    char *text;
    va_list args;

    va_start(args, format);
    sim_need(vasprintf(&text, format, args) >= 0);
    va_end(args);
    *c = (struct stage_call){ .world = &s->world };
    sim_need(buf_printf(&c->out, "%s\r\nmn\r\n", text));
    sim_trace(&s->world, "client at %u: %.*s", node, (int)strcspn(text, "\r"), text);
    free(text);
    timer_init(&c->look, call_on_look, c);
    c->tcp = tcp_connect(&s->paths, CLIENT_SITE, node, HOST_PORT_CLIENT, call_on_ready, c);
    return c;
}

const char *
stage_reply(struct stage *s, struct stage_call *call)
{
    STAGE_UNTIL(s, call->tcp == NULL);
    sim_need(buf_add(&call->in, "", 1));
    sim_trace(&s->world, "client gets: %.*s", (int)strcspn(call->in.ptr, "\r"), call->in.ptr);
    return call->in.ptr;
}

void
stage_write(struct stage *s, unsigned node, const char *key, const char *value)
{
    const char *reply =
        stage_reply(s, value ? stage_send(s, node, "ms %s %zu\r\n%s", key, strlen(value), value)
                             : stage_send(s, node, "md %s", key));

    if (strcmp(reply, "HD\r\n") != 0) {
        sim_fail(&s->world, "node %u does not acknowledge a write of %s: %s", node, key, reply);
    }
}

void
stage_fill(struct stage *s, unsigned node, const char *prefix, unsigned count, unsigned bytes)
{
    while (count > 0) {
        struct buf batch = { 0 };

        for (unsigned i = 0; i < FILL_BATCH && count > 0; i++, count--) {
            sim_need(buf_printf(&batch, "ms %sf%u %u q\r\n%0*u\r\n", prefix, s->keys_made++, bytes,
                                (int)bytes, 0u));
        }
        (void)stage_reply(s, stage_send(s, node, "%.*s", (int)batch.len - 2, batch.ptr));
        buf_free(&batch);
    }
}

const char *
stage_read(struct stage *s, unsigned node, const char *key)
{
    const char *reply = stage_reply(s, stage_send(s, node, "mg %s v", key));

    if (strcmp(reply, "EN\r\n") == 0) {
        return NULL;
    }
    if (strncmp(reply, "VA ", 3) != 0) {
        sim_fail(&s->world, "node %u fails a read of %s: %s", node, key, reply);
    }
    return text_copy(slice_of(strchr(reply, '\n') + 1, strtoul(reply + 3, NULL, 10)));
}

static void
record_take(void *ret, const struct store_record *r)
{
    if (!r->tombstone) {
        *(const char **)ret = r->value.ptr ? text_copy(r->value) : "a large value";
    }
}

const char *
stage_stored(const struct stage *s, unsigned node, const char *key)
{
    const char *value = NULL;

    stage_need(s, s->host[node].running, "a running node, to read its store");
    store_show(s->host[node].upkeep_ctx, store_hash(text_slice(key)), STORE_ANY, record_take,
               (void *)&value);
    return value;
}

/* -- checks ------------------------------------------------------------------------------------ */

static void
value_check(const struct stage *s, const char *what, unsigned node, const char *key,
            const char *const pair[2])
{
    const char *is = pair[0] ? pair[0] : "nothing", *right = pair[1] ? pair[1] : "nothing";

    if (strcmp(is, right) != 0) {
        printf("at %.3f s, node %u %s %.40s for %s, and not %.40s\n", (double)s->world.now / 1e6,
               node, what, is, key, right);
        fflush(stdout);
        _Exit(STAGE_HARMED);
    }
}

void
stage_expect(struct stage *s, unsigned node, const char *key, const char *value)
{
    value_check(s, "returns", node, key, (const char *[]){ stage_read(s, node, key), value });
}

void
stage_expect_or_miss(struct stage *s, unsigned node, const char *key, const char *value)
{
    const char *is = stage_read(s, node, key);

    value_check(s, "returns", node, key, (const char *[]){ is ? is : value, value });
}

void
stage_expect_copies(const struct stage *s, const char *key, const char *value)
{
    struct slice name = text_slice(key);

    for (unsigned i = 0; i < STAGE_NODES_MAX; i++) {
        if (s->host[i].running && view_holds(stage_view(s, i), name, store_hash(name))) {
            value_check(s, "stores", i, key, (const char *[]){ stage_stored(s, i, key), value });
        }
    }
}
