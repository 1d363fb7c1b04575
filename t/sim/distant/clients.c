#include "clients.h"
#include <stdio.h>
#include <stdlib.h>

#define LONGEST       3000u
#define REPLY_MAX     SECONDS(20)
#define FLOOD_VALUE   6000u
#define FLOOD_BYTES   (2u << 20) /* for each node */
#define FLOOD_DELETES 1500u

struct request {
    unsigned number; /* of its call; 0: the checker does not know it */
    struct machine *door;
    struct tcp_end *tcp;
    struct buf in, out;
    size_t sent;
    struct timer look, give_up;
};

static bool is_changing[GLOBE_REGIONS][KEYS];
static unsigned waiting;

/* Half of a value compresses. Returns its length. */
static size_t
value_make(unsigned number, char ret[static LONGEST])
{
    size_t len = number % 4 == 0 ? 500 + number * 97 % (LONGEST - 500) : 10 + number % 50;

    for (size_t i = 0, x = number; i < len; i++) {
        x = i < len / 2 ? x * 1103515245 + 12345 : x;
        ret[i] = (char)('a' + (x >> 16) % 26);
    }
    return len;
}

/* -- requests ---------------------------------------------------------------------------------- */

static void
request_free(struct request *q)
{
    const struct call *c = checker_call(q->number);

    if (q->number != 0 && c->verb != CALL_GET && c->verb != CALL_FLUSH) {
        is_changing[c->region->index][c->key] = false;
    }
    tcp_reset(q->tcp);
    timer_stop(&globe.world, &q->look);
    timer_stop(&globe.world, &q->give_up);
    buf_free(&q->in);
    buf_free(&q->out);
    free(q);
    waiting--;
}

static void
request_fail(void *arg)
{
    struct request *q = arg;

    if (q->number != 0) {
        checker_fail(q->number, slice_of(q->in.ptr, q->in.len));
    }
    request_free(q);
}

/* The input ends with a NUL, and has a whole line. Returns false if a value is incomplete. */
static bool
reply_take(struct request *q)
{
    const char *line = q->in.ptr, *body = strchr(line, '\n') + 1;
    const char *flags = strncmp(line, "VA ", 3) == 0 ? strchr(line, 'f') : NULL;
    unsigned value = flags != NULL ? (unsigned)atoi(flags + 1) : 0;
    char wanted[LONGEST];

    if (flags != NULL && strlen(body) < (size_t)atoi(line + 3) + 2) {
        return false;
    }
    if (flags != NULL && (value_make(value, wanted) != strlen(body) - 2 ||
                          memcmp(body, wanted, strlen(body) - 2) != 0)) {
        sim_fail(&globe.world, "call %u gets wrong bytes for value %u", q->number, value);
    }
    if (strstr(line, "ERROR") != NULL && flags == NULL) {
        request_fail(q);
        return true;
    }
    if (q->number != 0) {
        checker_end(q->number, value, q->door);
    }
    request_free(q);
    return true;
}

static void
request_look(void *arg)
{
    struct request *q = arg;
    struct iovec rest = { q->out.ptr + q->sent, q->out.len - q->sent };
    ssize_t n = tcp_is_open(q->tcp) && rest.iov_len > 0 ? tcp_send(q->tcp, &rest, 1) : 0;

    q->sent += n > 0 ? (size_t)n : 0;
    while (tcp_has_news(q->tcp)) {
        sim_need(buf_reserve(&q->in, LONGEST + 1));
        if ((n = tcp_recv(q->tcp, q->in.ptr + q->in.len, LONGEST)) <= 0) {
            request_fail(q);
            return;
        }
        q->in.len += (size_t)n;
        q->in.ptr[q->in.len] = '\0';
        if (strchr(q->in.ptr, '\n') != NULL && reply_take(q)) {
            return;
        }
    }
}

static void
on_ready(void *arg)
{
    struct request *q = arg;

    timer_hasten(&globe.world, &q->look, globe.world.now);
}

/* Returns NULL if no node of the region takes clients. The caller appends to `out`. */
static struct request *
request_new(struct region *r, bool needs_node, int port)
{
    struct machine *door = region_any_node(r);
    struct request *q = door != NULL ? sim_alloc(sizeof *q) : NULL;
    bool is_by_gateway = r->has_gateway && !needs_node && globe_random(2) == 0;

    if (q != NULL) {
        q->door = door;
        q->tcp = tcp_connect(&r->paths, SITE_CLIENTS,
                             is_by_gateway ? SITE_GATEWAY : door->host.index, port, on_ready, q);
        timer_init(&q->look, request_look, q);
        timer_init(&q->give_up, request_fail, q);
        timer_set(&globe.world, &q->give_up, globe.world.now + REPLY_MAX);
        waiting++;
    }
    return q;
}

static void
call_send(struct call c)
{
    if (key_name(c.key)[0] == 'q' && c.region->nodes == 1) {
        return; /* it has no quorum */
    }
    struct request *q =
        request_new(c.region, c.verb == CALL_FLUSH, c.is_tenant ? PORT_TENANT : HOST_PORT_CLIENT);
    const char *key = key_name(c.key);
    char value[LONGEST];

    if (q == NULL) {
        return;
    }
    q->number = checker_begin(c);
    is_changing[c.region->index][c.key] |= c.verb != CALL_GET && c.verb != CALL_FLUSH;
    int len = c.verb == CALL_SET ? (int)value_make(q->number, value) : 0;

    sim_need(c.verb == CALL_SET      ? buf_printf(&q->out, "ms %s %d F%u T%d\r\n%.*s\r\n", key, len,
                                                  q->number, c.ttl, len, value)
             : c.verb == CALL_GET    ? buf_printf(&q->out, "mg %s f v\r\n", key)
             : c.verb == CALL_TOUCH  ? buf_printf(&q->out, "mg %s f v T%d\r\n", key, c.ttl)
             : c.verb == CALL_DELETE ? buf_printf(&q->out, "md %s\r\n", key)
             : c.prefix[0] != '\0'   ? buf_printf(&q->out, "delete_prefix %s\r\n", c.prefix)
                                     : buf_printf(&q->out, "flush_all %d\r\n", c.ttl));
}

/* -- applications ------------------------------------------------------------------------------ */

void
clients_act(struct region *r)
{
    static const char pools[] = "wwwaaaxdddlq";
    static const int ttls[] = { -1, 1, 2, 2, 1000 };
    static unsigned last; /* regions often use a key at the same time */
    char pool = pools[globe_random(sizeof pools - 1)];
    unsigned key = (unsigned)(strchr(KEY_POOLS, pool) - KEY_POOLS) * POOL_KEYS;
    unsigned dice = globe_random(100);
    struct call c = { .region = r, .key = globe_random(4) ? key + globe_random(POOL_KEYS) : last };

    last = c.key;
    pool = key_name(c.key)[0];
    if (dice < 20 || is_changing[r->index][c.key]) {
        c.verb = CALL_GET;
    } else if (dice < 72) {
        c.verb = CALL_SET;
        c.ttl = dice < 24 ? 2 : 0;
    } else if (dice < 80 && pool != 'd') {
        c.verb = CALL_TOUCH;
        c.ttl = ttls[globe_random(sizeof ttls / sizeof *ttls)];
    } else {
        c.verb = CALL_DELETE;
    }
    call_send(c);
}

void
clients_flush(struct region *r)
{
    static const struct call flushes[] = {
        { .prefix = "w:1" },
        { .prefix = "d:2" },
        { .prefix = "d" },
        { .prefix = "a" },
        { .prefix = "a:3" },
        { .prefix = "a:0", .is_tenant = true },
        { .prefix = "", .is_tenant = true },
        { .prefix = "" },
        /* The last two travel by a comparison. */
        { .prefix = "a:3", .is_tenant = true },
        { .prefix = "", .ttl = 2 },
    };
    static usec_t next_at; /* a flush replaces a delayed one */
    unsigned count = sizeof flushes / sizeof *flushes - (globe.kind != GLOBE_WILD ? 2 : 0);
    struct call c = flushes[globe_random(count)];

    if (globe.world.now >= next_at) {
        next_at = globe.world.now + (c.ttl != 0 ? SECONDS(5) + globe.skew : 0);
        sim_trace(&globe.world, "r%u: flush of '%s', tenant %d, delay %d", r->index, c.prefix,
                  c.is_tenant, c.ttl);
        c.verb = CALL_FLUSH;
        c.region = r;
        call_send(c);
    }
}

void
clients_flood(struct region *r)
{
    static unsigned serial;
    struct request *q = request_new(r, false, HOST_PORT_CLIENT);
    unsigned sets = r->is_full ? r->nodes * FLOOD_BYTES / FLOOD_VALUE * (1 + globe_random(2)) : 0;
    char value[FLOOD_VALUE];

    sim_trace(&globe.world, "r%u: flood", r->index);
    for (unsigned i = 0; i < FLOOD_VALUE; i++) {
        value[i] = (char)(i < FLOOD_VALUE * 3 / 4 ? globe_random(256) : 0);
    }
    for (unsigned i = 0; q != NULL && i < sets; i++) {
        unsigned len = i % 3 == 0 ? 30 + i * 37 % LONGEST : FLOOD_VALUE;

        sim_need(buf_printf(&q->out, "set f%u 0 0 %u noreply\r\n", serial++, len) &&
                 buf_add(&q->out, value, len) && buf_add(&q->out, "\r\n", 2));
    }
    for (unsigned i = 0; q != NULL && i < FLOOD_DELETES; i++) {
        sim_need(buf_printf(&q->out, "delete l:f%u noreply\r\n", serial++));
    }
    sim_need(q == NULL || buf_printf(&q->out, "mn\r\n"));
}

static void
calls_send(struct region *r, enum call_verb verb, const char *pools)
{
    for (unsigned key = 0; key < KEYS; key++) {
        if (strchr(pools, key_name(key)[0]) != NULL) {
            call_send((struct call){ .verb = verb, .region = r, .key = key });
        }
    }
}

static void
replies_await(void)
{
    while (waiting > 0) {
        globe_run(MSEC(10));
    }
}

void
clients_change_all(struct region *r, enum call_verb verb, const char *pools)
{
    replies_await(); /* a region has at most one change of a key under way */
    calls_send(r, verb, pools);
    replies_await();
}

void
clients_audit(const char *pools)
{
    EACH_REGION (r) {
        calls_send(r, CALL_GET, pools);
    }
    replies_await();
}
