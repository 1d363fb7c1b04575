#include "sim_client.h"
#include "../engine/sim_clock.h"
#include "sim_protocol.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CONNECT_PATIENCE (1 * USEC_PER_SEC)
#define ANSWER_PATIENCE  (10 * USEC_PER_SEC)
#define OUT_MAX          (1u << 20)
#define QUIET_ONE_IN     16u /* requests */

static unsigned
pick(struct user *u, unsigned limit)
{
    return (unsigned)rng_below(&u->rng, limit);
}

/* -- the connection ---------------------------------------------------------------------------- */

static void
user_on_ready(void *arg)
{
    struct user *u = arg;
    usec_t late = u->config.is_slow ? (usec_t)pick(u, 20000) : 1;

    timer_hasten(u->world, &u->look, u->world->now + late);
}

static void
user_connect(struct user *u, const struct host *via)
{
    int port = via->weight == 0 ? SITE_PORT_GATEWAYS + (int)via->gateway_number : HOST_PORT_CLIENT;

    u->via = via;
    u->at = via->index;
    u->called = u->head_at = u->world->now;
    u->tcp = tcp_connect(u->paths, u->paths->count - 1, u->at, port, user_on_ready, u);
}

static void
user_call(struct user *u)
{
    if (u->config.gateways > 0 && (u->config.only_gateways || pick(u, 2) == 0)) {
        user_connect(u, &u->config.gateway[pick(u, u->config.gateways)]);
    } else {
        user_connect(u, u->config.host[pick(u, u->config.hosts)]);
    }
}

/* Closes the connection. Pending operations get an unknown outcome. */
static void
user_hang_up(struct user *u)
{
    while (u->count > 0) {
        struct ask *a = &u->ask[u->first];

        for (uint32_t i = 0; i < a->count; i++) {
            if (u->history->op[a->first + i].done == DONE_PENDING) {
                history_end(u->history, a->first + i, DONE_UNKNOWN);
            }
        }
        u->first = (u->first + 1) % USER_ASKS_MAX;
        u->count--;
    }
    u->out.len = u->in.len = 0;
    if (u->tcp) {
        if (pick(u, 2)) {
            tcp_reset(u->tcp);
        } else {
            tcp_close(u->tcp);
        }
        u->tcp = NULL;
    }
}

static void
user_send(struct user *u)
{
    while (u->out.len > 0) {
        struct iovec iov = { u->out.ptr, u->out.len };
        ssize_t n;

        if (pick(u, 8) == 0) {
            iov.iov_len = 1 + pick(u, (unsigned)u->out.len);
        }
        n = tcp_send(u->tcp, &iov, 1);
        if (n < 0) {
            return; /* the next read detects a reset */
        }
        buf_shift(&u->out, (size_t)n);
    }
}

/* -- requests ---------------------------------------------------------------------------------- */

static enum req_kind
kind_pick(struct user *u, unsigned key)
{
    static const enum req_kind reads[] = {
        REQ_GET, REQ_GET, REQ_GET, REQ_GETS, REQ_GAT, REQ_TOUCH
    };
    static const enum req_kind writes[][6] = {
        [KEY_REGISTER] = { REQ_SET, REQ_SET, REQ_ADD, REQ_REPLACE, REQ_CAS, REQ_DELETE },
        [KEY_COUNTER] = { REQ_SET, REQ_INCR, REQ_INCR, REQ_INCR, REQ_ADD, REQ_DELETE },
        [KEY_LIST] = { REQ_SET, REQ_APPEND, REQ_PREPEND, REQ_APPEND, REQ_ADD, REQ_DELETE },
    };

    enum req_kind kind;

    if (pick(u, 2)) {
        return reads[pick(u, 6)];
    }
    kind = writes[key_class(key)][pick(u, 6)];
    if (u->history->only_counts && key_class(key) == KEY_COUNTER) {
        return kind == REQ_ADD ? kind : REQ_INCR;
    }
    return kind == REQ_DELETE && !u->config.deletes ? REQ_SET : kind;
}

static struct operation
op_make(struct user *u, enum req_kind kind, unsigned key)
{
    struct operation o = { .kind = kind, .key = key, .user = u->index, .host = u->at,
                           .is_gated = u->via->weight == 0 };
    const struct known *k = &u->known[key == KEY_ALL ? 0 : key];

    if (kind == REQ_FLUSH) {
        return o;
    }
    if (kind == REQ_CAS && k->token == 0) {
        o.kind = REQ_GETS;
    } else if (kind == REQ_CAS) {
        o.token = k->token;
        o.expected = k->content;
    }
    if (kind == REQ_INCR) {
        o.delta = 1 + pick(u, 9);
    } else if (kind >= REQ_SET && kind != REQ_DELETE && key_class(key) == KEY_COUNTER) {
        o.delta = (uint64_t)rng_below(&u->rng, 1000) * COUNTER_STEP + COUNTER_BASE;
    }
    return o;
}

static uint32_t
op_begin(struct user *u, enum req_kind kind, unsigned key)
{
    struct operation o = op_make(u, kind, key);
    uint32_t number = history_begin(u->history, &o);
    uint32_t wanted_len = pick(u, 100);

    if (u->config.large > 0 && pick(u, 12) == 0) {
        wanted_len = pick(u, u->config.large);
    }
    u->history->op[number].host_started = u->config.host[u->at]->up_at;
    u->history->op[number].is_plain = o.kind == REQ_GET || u->speaks == USER_BINARY;
    u->history->op[number].is_numbered = u->speaks != USER_TEXT;
    u->history->op[number].length = value_length(&o, number, wanted_len);
    u->asked++;
    return number;
}

static struct ask *
ask_put(struct user *u, enum ask_form form, uint32_t first, uint32_t count)
{
    struct ask *a = &u->ask[(u->first + u->count) % USER_ASKS_MAX];

    assert(u->count < USER_ASKS_MAX);
    if (u->count++ == 0) {
        u->head_at = u->world->now;
    }
    *a = (struct ask){ .form = form, .first = first, .count = count };
    return a;
}

static void
user_ask_many(struct user *u)
{
    unsigned count = 1 + pick(u, u->config.keys < 20 ? u->config.keys : 20);
    unsigned key = pick(u, u->config.keys);
    enum ask_form form = u->speaks == USER_TEXT ? ASK_MULTI : ASK_MULTI_QUIET;
    uint32_t first = u->history->count;

    for (unsigned i = 0; i < count; i++) {
        (void)op_begin(u, REQ_GET, (key + i) % u->config.keys);
    }
    sim_protocol_write(u->speaks, u->history, ask_put(u, form, first, count), &u->out);
}

/* Reads a quiet key, or changes one: it is deleted, or gets a value that mostly expires soon. */
static void
user_ask_quiet(struct user *u)
{
    struct rng *r = &u->quiet_rng;
    unsigned key = u->config.keys + (unsigned)rng_below(r, u->config.quiet_keys);
    enum req_kind kind = key % 4 != 0 ? REQ_GET : rng_below(r, 2) ? REQ_SET : REQ_DELETE;
    uint32_t number = op_begin(u, kind, key);

    u->history->op[number].ttl = kind == REQ_SET ? (unsigned)rng_below(r, 4) : 0;
    sim_protocol_write(u->speaks, u->history, ask_put(u, ASK_ONE, number, 1), &u->out);
}

static void
user_ask(struct user *u)
{
    unsigned key = pick(u, u->config.keys);
    uint32_t number;

    if (u->config.quiet_keys > 0 && rng_below(&u->quiet_rng, QUIET_ONE_IN) == 0) {
        user_ask_quiet(u);
        return;
    }
    if (pick(u, 8) == 0) {
        user_ask_many(u);
        return;
    }
    if (u->config.prefixes && u->speaks != USER_BINARY && pick(u, 200) == 0) {
        number = op_begin(u, REQ_FLUSH, KEY_ALL);
        u->history->op[number].prefix = 1 + pick(u, u->config.keys + u->config.quiet_keys);
    } else if (u->config.flushes && !u->config.prefixes && pick(u, 300) == 0) {
        number = op_begin(u, REQ_FLUSH, KEY_ALL);
    } else {
        number = op_begin(u, kind_pick(u, key), key);
    }
    if (u->speaks == USER_TEXT && pick(u, 20) == 0 &&
        sim_protocol_is_silent(&u->history->op[number])) {
        sim_protocol_write_silent(u->history, number, &u->out);
        history_end(u->history, number, DONE_UNKNOWN);
        return;
    }
    sim_protocol_write(u->speaks, u->history, ask_put(u, ASK_ONE, number, 1), &u->out);
}

uint32_t
user_ask_through(struct user *u, const struct host *via, enum req_kind kind, unsigned key)
{
    user_hang_up(u);
    user_call(u);
    if (u->via != via) {
        tcp_reset(u->tcp);
        user_connect(u, via);
    }
    return user_ask_next(u, kind, key);
}

uint32_t
user_ask_now(struct user *u, unsigned host, enum req_kind kind, unsigned key)
{
    return user_ask_through(u, u->config.host[host], kind, key);
}

uint32_t
user_ask_next(struct user *u, enum req_kind kind, unsigned key)
{
    uint32_t number = op_begin(u, kind, key);

    sim_protocol_write(u->speaks, u->history, ask_put(u, ASK_ONE, number, 1), &u->out);
    return number;
}

/* True if it sends no requests to its node now. */
static bool
user_is_silent(const struct user *u)
{
    const struct silence *s = &u->config.silence;
    usec_t at = u->world->now - u->began;

    return at >= s->from && at < s->until && (s->hosts >> u->at & 1) != 0;
}

static void
user_on_tick(void *arg)
{
    struct user *u = arg;
    usec_t now = u->world->now;

    if (u->stopped && u->count == 0) {
        return;
    }
    timer_set(u->world, &u->tick,
              now + 1 + (usec_t)rng_below(&u->rng, 2 * (uint64_t)u->config.think));
    if (!u->tcp) {
        user_call(u);
    } else if (!tcp_is_open(u->tcp)) {
        if (now - u->called > CONNECT_PATIENCE) {
            user_hang_up(u);
        }
    } else if (u->count > 0 && now - u->head_at > ANSWER_PATIENCE) {
        user_hang_up(u);
    } else if (u->stopped || user_is_silent(u)) {
        user_send(u);
    } else if (u->config.hangs_up && pick(u, 150) == 0) {
        user_hang_up(u);
    } else {
        unsigned burst = 1 + pick(u, u->config.depth);
        double most = u->config.rate * (double)(now - u->began) / 1e6 + 10;

        while (burst-- > 0 && u->count < u->config.depth && u->out.len < OUT_MAX &&
               (double)u->asked < most) {
            user_ask(u);
        }
        user_send(u);
    }
}

/* -- replies ----------------------------------------------------------------------------------- */

static void
user_hear(struct user *u)
{
    struct sim_protocol s = { .history = u->history,
                        .world = u->world,
                        .user = u->index,
                        .strict = u->config.is_strict,
                        .known = u->known };

    while (u->count > 0) {
        struct ask *a = &u->ask[u->first];
        bool over;
        size_t used = sim_protocol_read(&s, u->speaks, a, slice_of(u->in.ptr, u->in.len), &over);

        buf_shift(&u->in, used);
        if (!over) {
            break;
        }
        sim_trace(u->world, "client %u: reply to %u at node %u", u->index, a->first, u->at);
        u->first = (u->first + 1) % USER_ASKS_MAX;
        u->count--;
        u->head_at = u->world->now;
    }
    u->errors += s.errors;
    if (u->count == 0 && u->in.len > 0) {
        sim_fail(u->world, "client %u: unsolicited reply from node %u: %.*s", u->index, u->at,
                 (int)(u->in.len < 200 ? u->in.len : 200), u->in.ptr);
    }
}

static void
user_on_look(void *arg)
{
    struct user *u = arg;
    char room[16384];
    size_t most = u->config.is_slow ? 1 + pick(u, 200) : sizeof room;
    ssize_t n;

    if (!u->tcp) {
        return;
    }
    n = tcp_is_open(u->tcp) || tcp_is_reset(u->tcp) ? tcp_recv(u->tcp, room, most) : TCP_AGAIN;
    if (n == 0 || n == TCP_RESET) {
        user_hang_up(u);
        return;
    }
    if (n > 0) {
        sim_need(buf_add(&u->in, room, (size_t)n));
        user_hear(u);
        user_on_ready(u);
    }
    if (tcp_is_open(u->tcp)) {
        user_send(u);
    }
}

/* -- life cycle -------------------------------------------------------------------------------- */

void
user_init(struct user *u, struct sim_clock *w, struct sim_network *p, struct history *h,
          unsigned index, const struct user_config *config)
{
    *u = (struct user){ .world = w, .paths = p, .history = h, .index = index, .config = *config };
    rng_init(&u->rng, w->seed ^ (index + 1) * UINT64_C(0x75736572));
    u->speaks = (enum user_speaks)pick(u, USER_SPEAKS);
    rng_init(&u->quiet_rng, w->seed ^ (index + 1) * UINT64_C(0x7175696574));
    u->known = sim_alloc((config->keys + config->quiet_keys) * sizeof *u->known);
    timer_init(&u->tick, user_on_tick, u);
    timer_init(&u->look, user_on_look, u);
}

void
user_fini(struct user *u)
{
    user_hang_up(u);
    timer_stop(u->world, &u->tick);
    timer_stop(u->world, &u->look);
    buf_free(&u->in);
    buf_free(&u->out);
    free(u->known);
}

void
user_start(struct user *u)
{
    u->began = u->world->now;
    timer_set(u->world, &u->tick, u->world->now + (usec_t)pick(u, 50000));
}

void
user_stop(struct user *u)
{
    u->stopped = true;
}

void
user_leave(struct user *u)
{
    u->stopped = true;
    user_hang_up(u);
}

usec_t
user_waits_since(const struct user *u)
{
    const struct host *h = u->via;
    usec_t since = u->head_at;

    if (!u->tcp || !tcp_is_open(u->tcp) || u->count == 0 || tcp_readable(u->tcp) > 0 ||
        u->config.is_slow || u->out.len > 0 || !host_is_able(h) || h->started_at >= u->called) {
        return 0;
    }
    return h->able_at > since ? h->able_at : since;
}
