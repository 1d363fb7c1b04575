#include "drive.h"
#include "compress_now.h"
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include "node/node_setup.h"
#include "node/session/worker_turn.h"
#include "node/wal/wal_buffer.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SPANS 64

static void
drive_need(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "drive: %s\n", what);
        abort();
    }
}

static void
node_make(struct drive_node *n, const char *const *options, usec_t now)
{
    static const struct process_info facts = { .event_library = "none" };
    struct err_detail d = { "" };

    n->now = now;
    n->dictionary = 0;
    settings_defaults(&n->settings);
    for (; options && *options; options++) {
        char name[64];
        const char *value = strchr(*options, '=');

        drive_need(value && value - *options < (long)sizeof name, *options);
        memcpy(name, *options, (size_t)(value - *options));
        name[value - *options] = '\0';
        drive_need(settings_set(&n->settings, name, value + 1, &d) == ERR_OK, d.text);
    }
    n->node = node_new(&n->settings, &facts, n->now, &d);
    drive_need(n->node, d.text);
}

static void
node_start(struct drive_node *n)
{
    n->worker = node_add_worker(n->node);
    drive_need(n->worker, "no worker");
    worker_turn(n->worker, n->now);
}

void
drive_node_init(struct drive_node *n, const char *const *options)
{
    node_make(n, options, DRIVE_START);
    node_start(n);
}

void
drive_node_init_prepared(struct drive_node *n, const char *const *options, usec_t now,
                         void (*prepare)(void *arg), void *arg)
{
    node_make(n, options, now);
    prepare(arg);
    node_start(n);
}

void
drive_node_init_log(struct drive_node *n, const char *const *options, bool always)
{
    node_make(n, options, DRIVE_START);
    n->node->wal = wal_buffer_new(&(struct wal_buffer_config){
        .store = n->node->store, .queues = 2 });
    n->node->config.awaits_fsync = always;
    drive_need(n->node->wal, "no write-ahead log");
    node_start(n);
}

void
drive_node_init_auth(struct drive_node *n, const char *const *options, const char *users)
{
    static const uint8_t secret[AUTH_SECRET_BYTES] = { 1 };
    struct auth_lookup *test = users ? NULL : auth_lookup_new();
    struct err_detail d = { "" };
    struct auth_loaded got;

    node_make(n, options, DRIVE_START);
    n->node->auth = auth_new(secret, &test);
    drive_need(n->node->auth, "no logins");
    if (users) {
        drive_need(!auth_load(n->node->auth, slice_of(users, strlen(users)), &got, &d), d.text);
    }
    node_start(n);
}

void
drive_node_pack(struct drive_node *n, bool compresses)
{
    struct store_ctx *c = n->worker->ctx;
    char room[TEXT_VALUE_ROOM];
    struct store_record r = { .key = SLICE("packed"),
                              .value = text_value(TEXT_JSON, 1, room),
                              .version = store_version_at(c->store, n->now) };

    drive_need(store_merge(c, &r) == STORE_MERGED, "no item");
    if (compresses && zstd_block_is_available()) {
        c->store->config.assert_intact = true;
        n->dictionary = compress_now_dictionary(c, 0);
        drive_need(compress_now_key(c, n->dictionary, r.key), "nothing is compressed");
    }
}

void
drive_node_fini(struct drive_node *n)
{
    node_free(n->node);
}

int64_t
drive_metric(struct drive_node *n, enum metric id)
{
    struct metrics_sum sum;

    node_metrics(n->node, &sum);
    return sum.value[id];
}

void
drive_init(struct drive *d, struct drive_node *n, enum session_accepts accepts)
{
    *d = (struct drive){ .node = n, .session = session_new(n->worker, accepts, NULL) };
    drive_need(d->session, "no session");
}

void
drive_fini(struct drive *d)
{
    session_free(d->session);
    buf_free(&d->got);
    d->session = NULL;
}

/* Lets the client read up to n bytes; returns how many there were. */
static size_t
drive_send(struct drive *d, size_t n)
{
    size_t sent = 0;

    while (sent < n) {
        struct iovec iov[SPANS];
        int count = session_tx(d->session, iov, SPANS);
        size_t now = 0;

        for (int i = 0; i < count && sent + now < n; i++) {
            size_t part = iov[i].iov_len < n - sent - now ? iov[i].iov_len : n - sent - now;

            drive_need(iov[i].iov_len > 0, "an empty span to send");
            drive_need(buf_add(&d->got, iov[i].iov_base, part), "out of memory");
            now += part;
        }
        if (count == 0) {
            break;
        }
        session_tx_done(d->session, now);
        sent += now;
    }
    return sent;
}

size_t
drive_turn(struct drive *d, const char *in, size_t len, size_t read_max, size_t send_max)
{
    size_t used = 0, sent, dirty;

    if (!d->session) {
        return 0;
    }
    if (session_has_work(d->session)) {
        session_resume(d->session, d->node->now);
    } else {
        struct iovec room = session_rx_space(d->session);

        used = room.iov_len < len ? room.iov_len : len;
        used = used < read_max ? used : read_max;
        if (used > 0) {
            memcpy(room.iov_base, in, used);
            session_rx(d->session, used, d->node->now);
        }
    }
    if (d->node->dictionary != 0) {
        compress_now_all(d->node->worker->ctx, d->node->dictionary);
    }
    sent = drive_send(d, send_max);
    dirty = d->node->worker->tx_used + sent;
    d->broken = !session_park(d->session) || d->broken;
    /* Another connection may run now. Poison the worker's buffers to expose any later use. */
    memset(d->node->worker->rx, 0xa5,
           used + 4096 < WORKER_RX_BYTES ? used + 4096 : WORKER_RX_BYTES);
    memset(d->node->worker->tx, 0x5a, dirty < WORKER_TX_BYTES ? dirty : WORKER_TX_BYTES);
    if (session_is_over(d->session) || d->broken) {
        session_free(d->session);
        d->session = NULL;
    }
    return used;
}

void
drive_say(struct drive *d, const char *in, size_t len, size_t cut)
{
    size_t at = 0, before = DRIVE_ALL; /* no length that the answers can have */
    struct iovec one;

    while (d->session &&
           (at < len || session_has_work(d->session) || session_tx(d->session, &one, 1) > 0)) {
        bool had_work = session_has_work(d->session);
        size_t used = drive_turn(d, in + at, len - at, cut, DRIVE_ALL);

        at += used;
        drive_need(used > 0 || had_work || d->got.len != before || !d->session,
                   "a turn that gets nowhere");
        before = d->got.len;
    }
}
