#include "cache_aside.h"
#include "base/num.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ZIPF_EXPONENT 0.9
#define BATCH_KEYS    50u
#define REPLY_WAIT    (10 * USEC_PER_SEC)
#define READ_BYTES    65536u

void
cache_aside_init(struct cache_aside *c, unsigned keys, uint64_t seed)
{
    double sum = 0;

    *c = (struct cache_aside){ .keys = keys, .up_to = sim_alloc(keys * sizeof *c->up_to) };
    rng_init(&c->rng, seed ^ UINT64_C(0x7a697066));
    for (unsigned i = 0; i < keys; i++) {
        sum += pow(i + 1, -ZIPF_EXPONENT);
        c->up_to[i] = sum;
    }
    for (unsigned i = 0; i < keys; i++) {
        c->up_to[i] /= sum;
    }
    for (unsigned i = 0; i < CACHE_ASIDE_VALUE; i++) {
        c->value[i] = (char)rng_below(&c->rng, 256);
    }
}

void
cache_aside_fini(struct cache_aside *c)
{
    if (c->tcp) {
        tcp_reset(c->tcp);
    }
    buf_free(&c->in);
    buf_free(&c->out);
    free(c->up_to);
}

struct slice
cache_aside_key(char prefix, unsigned number, char room[static CACHE_ASIDE_KEY])
{
    char digits[32];
    size_t len = num_print_u64(digits, number);

    room[0] = prefix;
    memcpy(room + 1, digits, len);
    return slice_of(room, 1 + len);
}

double
cache_aside_share(const struct cache_aside *c, unsigned rank)
{
    return c->up_to[rank] - (rank > 0 ? c->up_to[rank - 1] : 0);
}

/* -- the connection ---------------------------------------------------------------------------- */

static void
on_ready(void *arg)
{
    struct cache_aside *c = arg;

    for (ssize_t n = 1; n > 0 && tcp_is_open(c->tcp);) {
        sim_need(buf_reserve(&c->in, READ_BYTES));
        n = tcp_recv(c->tcp, c->in.ptr + c->in.len, READ_BYTES);
        c->in.len += n > 0 ? (size_t)n : 0;
        c->bytes_read += n > 0 ? (size_t)n : 0;
    }
    for (ssize_t n = 1; n > 0 && tcp_is_open(c->tcp) && c->out.len > 0;) {
        n = tcp_send(c->tcp, &(struct iovec){ c->out.ptr, c->out.len }, 1);
        buf_shift(&c->out, n > 0 ? (size_t)n : 0);
    }
}

void
cache_aside_connect(struct cache_aside *c, struct host *h)
{
    if (c->tcp) {
        tcp_close(c->tcp);
    }
    c->host = h;
    c->in.len = c->out.len = 0;
    c->tcp = tcp_connect(h->paths, h->paths->count - 1, h->index, HOST_PORT_CLIENT, on_ready, c);
}

/* Runs the simulation until the input has that many bytes. */
static void
input_await(struct cache_aside *c, size_t bytes)
{
    struct sim_clock *world = c->host->world;

    for (usec_t until = world->now + REPLY_WAIT; c->in.len < bytes;) {
        if (!sim_clock_step(world, until)) {
            sim_fail(world, "node %u does not reply to a get", c->host->index);
        }
    }
}

/* Returns whether the input at *at goes on with this text, and if so skips it. */
static bool
input_skip(struct cache_aside *c, size_t *at, const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        input_await(c, *at + i + 1);
        if (c->in.ptr[*at + i] != text[i]) {
            return false;
        }
    }
    *at += len;
    return true;
}

/* -- requests ---------------------------------------------------------------------------------- */

/* Returns whether the reply at *at is a hit of this key, and if so skips it. */
static bool
reply_skip_hit(struct cache_aside *c, size_t *at, struct slice key)
{
    char head[64];
    int len = snprintf(head, sizeof head, "VALUE %.*s 0 %u\r\n", (int)key.len, key.ptr,
                       CACHE_ASIDE_VALUE);

    if (!input_skip(c, at, head, (size_t)len)) {
        return false;
    }
    *at += CACHE_ASIDE_VALUE + 2;
    return true;
}

static void
batch_run(struct cache_aside *c, char prefix, const unsigned *number, unsigned count)
{
    char room[CACHE_ASIDE_KEY];
    size_t at = 0;

    sim_need(buf_add(&c->out, "get", 3));
    for (unsigned i = 0; i < count; i++) {
        struct slice key = cache_aside_key(prefix, number[i], room);

        sim_need(buf_add(&c->out, " ", 1) && buf_add(&c->out, key.ptr, key.len));
    }
    sim_need(buf_add(&c->out, "\r\n", 2));
    on_ready(c);
    for (unsigned i = 0; i < count; i++) {
        struct slice key = cache_aside_key(prefix, number[i], room);

        if (!reply_skip_hit(c, &at, key)) {
            sim_need(buf_printf(&c->out, "set %.*s 0 0 %u noreply\r\n", (int)key.len, key.ptr,
                                CACHE_ASIDE_VALUE) &&
                     buf_add(&c->out, c->value, CACHE_ASIDE_VALUE) && buf_add(&c->out, "\r\n", 2));
        }
    }
    if (!input_skip(c, &at, "END\r\n", 5)) {
        sim_fail(c->host->world, "node %u sends an unexpected reply to a get", c->host->index);
    }
    buf_shift(&c->in, at);
    on_ready(c);
}

static unsigned
rank_draw(struct cache_aside *c)
{
    double share = rng_unit(&c->rng);
    unsigned low = 0, high = c->keys - 1;

    while (low < high) {
        unsigned middle = (low + high) / 2;

        if (c->up_to[middle] < share) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void
cache_aside_run(struct cache_aside *c, unsigned gets, unsigned per_second)
{
    struct sim_clock *world = c->host->world;

    for (unsigned sent = 0; sent < gets; sent += BATCH_KEYS) {
        usec_t next = world->now + BATCH_KEYS * USEC_PER_SEC / per_second;
        unsigned rank[BATCH_KEYS];

        for (unsigned i = 0; i < BATCH_KEYS; i++) {
            rank[i] = rank_draw(c);
        }
        batch_run(c, 'z', rank, BATCH_KEYS);
        while (world->now < next && sim_clock_step(world, next)) {
        }
    }
}

void
cache_aside_read_each(struct cache_aside *c, char prefix, unsigned first, unsigned count)
{
    for (unsigned next = first; next < first + count;) {
        unsigned number[BATCH_KEYS], n = 0;

        while (n < BATCH_KEYS && next < first + count) {
            number[n++] = next++;
        }
        batch_run(c, prefix, number, n);
    }
}
