#include "background.h"
#include "base/num.h"
#include "cluster/view.h"
#include "store/store.h"
#include <string.h>

#define TICK_EVERY   (100 * USEC_PER_MSEC)
#define TICKS_A_SEC  10u
#define FILLER_BYTES 3000u
#define BACKLOG_MAX  (64u << 10) /* a node with more unsent bytes gets no new keys */

static void
line_close(struct background_line *l)
{
    if (l->tcp) {
        tcp_reset(l->tcp);
    }
    buf_free(&l->out);
    *l = (struct background_line){ 0 };
}

static void
line_on_ready(void *arg)
{
    struct background_line *l = arg;
    char errors[4096];
    ssize_t n = 0;

    while (tcp_is_open(l->tcp) && tcp_recv(l->tcp, errors, sizeof errors) > 0) {
    }
    while (tcp_is_open(l->tcp) && l->out.len > 0 && n >= 0) {
        n = tcp_send(l->tcp, &(struct iovec){ l->out.ptr, l->out.len }, 1);
        buf_shift(&l->out, n > 0 ? (size_t)n : 0);
    }
}

/* Connects if necessary. Returns true if the node takes keys now. */
static bool
line_open(struct background_line *l, struct host *h)
{
    if (l->tcp && (!h->running || l->run != h->runs || tcp_is_reset(l->tcp))) {
        line_close(l);
    }
    if (!host_is_able(h) || l->out.len > BACKLOG_MAX) {
        return false;
    }
    if (!l->tcp) {
        l->run = h->runs;
        l->tcp = tcp_connect(h->paths, h->paths->count - 1, h->index, HOST_PORT_CLIENT,
                             line_on_ready, l);
    }
    return atomic_load(&h->node->view) || !h->settings.cluster.join[0];
}

static void
line_add_set(struct background_line *l, struct slice key, unsigned ttl)
{
    char expiring[] = " 0 T 1 noreply\r\nx\r\n";

    sim_need(buf_add(&l->out, "set ", 4) && buf_add(&l->out, key.ptr, key.len));
    if (ttl > 0) {
        *strchr(expiring, 'T') = (char)('0' + ttl);
        sim_need(buf_add(&l->out, expiring, sizeof expiring - 1));
        return;
    }
    sim_need(buf_printf(&l->out, " 0 0 %u noreply\r\n", FILLER_BYTES) &&
             buf_reserve(&l->out, FILLER_BYTES));
    memset(l->out.ptr + l->out.len, 'x', FILLER_BYTES);
    l->out.len += FILLER_BYTES;
    sim_need(buf_add(&l->out, "\r\n", 2));
}

/* Writes one new key through a node that takes itself for its primary, if there is one. */
static void
key_write(struct background *b, const bool *is_open, bool expires)
{
    char text[32] = BACKGROUND_PREFIX;
    struct slice key = slice_of(text, 1 + num_print_u64(text + 1, b->written++));
    uint64_t hash = store_hash(key), random = rng_next(&b->rng) >> 8;

    for (unsigned n = 0; n < b->hosts; n++) {
        unsigned i = (unsigned)((random + n) % b->hosts);
        const struct view *v = is_open[i] ? atomic_load(&b->host[i]->node->view) : NULL;

        if (is_open[i] && (!v || view_primary(v, key, hash) == v->self)) {
            line_add_set(&b->line[i], key, expires ? 1 + (unsigned)(random >> 32) % 3 : 0);
            return;
        }
    }
}

static void
batch_write(struct background *b, unsigned expiring, unsigned filling)
{
    struct sim_clock *world = b->host[0]->world;
    bool is_open[SITES_MAX];

    for (unsigned i = 0; i < b->hosts; i++) {
        is_open[i] = line_open(&b->line[i], b->host[i]);
    }
    for (unsigned n = 0; n < expiring + filling; n++) {
        key_write(b, is_open, n < expiring);
    }
    for (unsigned i = 0; i < b->hosts; i++) {
        if (is_open[i]) {
            line_on_ready(&b->line[i]);
        }
    }
    timer_set(world, &b->tick, world->now + TICK_EVERY);
}

static void
background_on_tick(void *arg)
{
    struct background *b = arg;

    batch_write(b, b->expiring / TICKS_A_SEC, b->filling / TICKS_A_SEC);
}

void
background_start(struct background *b, size_t fill_bytes)
{
    rng_init(&b->rng, b->host[0]->world->seed ^ UINT64_C(0x6261636b));
    timer_init(&b->tick, background_on_tick, b);
    if (b->expiring + b->filling > 0) {
        batch_write(b, 0, b->filling > 0 ? (unsigned)(fill_bytes * b->hosts / FILLER_BYTES) : 0);
    }
}

void
background_stop(struct background *b)
{
    timer_stop(b->host[0]->world, &b->tick);
    for (unsigned i = 0; i < b->hosts; i++) {
        line_close(&b->line[i]);
    }
}
