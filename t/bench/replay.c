/*
 * replay.c - replays a trace from stdin and prints the hit ratio in per cent.
 *
 * usage: replay store MIB [FACTOR]    a store in this process, in virtual time; repeatable
 *        replay server PORT           a server on loopback, in real time
 *
 * A line is "seconds,key,size,op,ttl".  The operations:
 *
 *   get     reads the key and stores it after a miss
 *   read    only reads it
 *   set, delete, flush
 *   limit   sets the memory limit to `size` MiB
 *   start   discards the hits and misses counted so far
 */
#include "store/store.h"
#include "store/store_admin.h"
#include "store/store_replication.h"
#include "store/store_sizing.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define START       (INT64_C(1750000000) * USEC_PER_SEC)
#define TICK_BUDGET 1000 /* as the maintenance thread */
#define TICK_USEC   300  /* about one busy tick and the pause after it */
#define BATCH       32   /* reads in flight to a server */
#define VALUE_BYTES (1 << 20)

enum op { GET, READ, SET, DELETE, FLUSH, LIMIT, COUNT_FROM_HERE, OPS };
static const char *const op_names[OPS] = { "get",   "read",  "set",  "delete",
                                           "flush", "limit", "start" };

struct request {
    usec_t at;
    char key[64];
    unsigned size, ttl;
    enum op op;
};

static uint64_t reads, hits;
static struct metrics worker_row, maintenance_row;

static _Noreturn void
fail(const char *why)
{
    fprintf(stderr, "replay: %s\n", why);
    exit(EXIT_FAILURE);
}

/* Returns false at the end of the trace. */
static bool
request_next(struct request *r)
{
    char line[160], *rest = line, *field[5];

    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    for (int i = 0; i < 5; i++) {
        field[i] = strsep(&rest, ",");
        if (field[i] == NULL || strlen(field[i]) >= sizeof r->key) {
            fail("a line is not seconds,key,size,op,ttl");
        }
    }
    r->at = (usec_t)(strtod(field[0], NULL) * USEC_PER_SEC);
    memcpy(r->key, field[1], strlen(field[1]) + 1);
    r->size = (unsigned)strtoul(field[2], NULL, 10);
    r->ttl = (unsigned)strtoul(field[4], NULL, 10);
    for (r->op = GET; r->op < OPS && strcmp(field[3], op_names[r->op]) != 0; r->op++) {
    }
    if (r->op == OPS || r->size > VALUE_BYTES) {
        fail("unknown operation, or value too large");
    }
    return true;
}

/* -- a store ----------------------------------------------------------------------------------- */

static void
local_write(struct store_ctx *c, const struct request *r, struct slice key)
{
    struct store_spec spec = { .key = key, .value_len = r->size,
                               .expires = store_expiry(c, r->ttl) };
    struct item *it = r->op == DELETE ? NULL : store_alloc(c, &spec);
    struct store_txn t;

    store_lock(c, key, store_hash(key), &t);
    if (it != NULL) {
        (void)store_publish(&t, &it);
    } else {
        store_note_absent(&t, false);
        store_remove(&t);
    }
    store_unlock(&t);
}

static void
local_request(struct store_ctx *c, const struct request *r)
{
    struct slice key = slice_of(r->key, strlen(r->key));
    struct store_hit hit;

    if (r->op == GET || r->op == READ) {
        bool found = store_get(c, key, store_hash(key), STORE_NO_VALUE, &hit) == STORE_HIT;
        reads++;
        hits += found;
        metric_add(&worker_row, found ? M_GET_HITS : M_GET_MISSES, 1);
        if (!found && r->op == GET) {
            local_write(c, r, key);
        }
    } else if (r->op == SET || r->op == DELETE) {
        local_write(c, r, key);
    } else if (r->op == FLUSH) {
        store_flush(c, 0);
    } else if (r->op == LIMIT) {
        (void)store_set_limit(store_of(c), (size_t)r->size << 20);
    } else {
        reads = hits = 0;
        store_reset_stats(store_of(c));
    }
}

static void
local_replay(size_t limit, double factor)
{
    const struct store_config config = {
        .memory_limit = limit, .item_size_max = VALUE_BYTES, .evict = true, .start = START,
        .factor = factor, .page_size = factor > 0 ? 1 << 20 : 0, .chunk_min = 48,
        .tuning = { .moves = true, .crawler = true },
    };
    struct err_detail d = { "" };
    struct store *s = store_new(&config, &d);
    struct store_ctx *worker = s != NULL ? store_ctx_new(s, &worker_row) : NULL;
    struct store_ctx *maintenance = worker != NULL ? store_ctx_new(s, &maintenance_row) : NULL;
    usec_t due = 0;

    if (maintenance == NULL) {
        fail("out of memory");
    }
    for (struct request r; request_next(&r);) {
        while (due <= r.at) {
            store_turn(maintenance, START + due);
            due += store_tick(maintenance, TICK_BUDGET) + TICK_USEC;
        }
        store_turn(worker, START + r.at);
        local_request(worker, &r);
        if (store_is_asked(s) && due > r.at + TICK_USEC) {
            due = r.at + TICK_USEC;
        }
    }
    store_ctx_free(maintenance);
    store_ctx_free(worker);
    store_free(s);
}

/* -- a server ---------------------------------------------------------------------------------- */

struct remote {
    FILE *in, *out;
    struct request pending[BATCH];
    unsigned count;
};

static void
remote_set(struct remote *m, const struct request *r)
{
    static char value[VALUE_BYTES];

    fprintf(m->out, "set %s 0 %u %u noreply\r\n", r->key, r->ttl, r->size);
    (void)fwrite(value, 1, r->size, m->out);
    fputs("\r\n", m->out);
}

/* True if an earlier get of the batch has stored the key that this read missed. */
static bool
remote_has_stored(const struct remote *m, const bool *found, unsigned read)
{
    for (unsigned i = 0; i < read; i++) {
        if (!found[i] && m->pending[i].op == GET &&
            strcmp(m->pending[i].key, m->pending[read].key) == 0) {
            return true;
        }
    }
    return false;
}

/* Waits for the replies to all pending reads.  Skips the errors of refused writes. */
static void
remote_drain(struct remote *m)
{
    char line[200] = "";
    bool found[BATCH] = { false };

    fputs("mn\r\n", m->out);
    fflush(m->out);
    while (strncmp(line, "MN", 2) != 0) {
        if (fgets(line, sizeof line, m->in) == NULL) {
            fail("the server closed the connection");
        }
        if (strncmp(line, "HD O", 4) == 0) {
            found[strtoul(line + 4, NULL, 10) % BATCH] = true;
        }
    }
    for (unsigned i = 0; i < m->count; i++) {
        reads++;
        hits += found[i];
        if (!found[i] && remote_has_stored(m, found, i)) {
            hits++; /* as for a client that waits for each reply */
            fprintf(m->out, "mg %s\r\n", m->pending[i].key);
        } else if (!found[i] && m->pending[i].op == GET) {
            remote_set(m, &m->pending[i]);
        }
    }
    m->count = 0;
}

static void
remote_request(struct remote *m, const struct request *r)
{
    if (r->op == GET || r->op == READ) {
        fprintf(m->out, "mg %s O%u\r\n", r->key, m->count);
        m->pending[m->count++] = *r;
        if (m->count == BATCH) {
            remote_drain(m);
        }
    } else if (r->op == SET) {
        remote_set(m, r);
    } else if (r->op == DELETE) {
        fprintf(m->out, "delete %s noreply\r\n", r->key);
    } else if (r->op == FLUSH) {
        fputs("flush_all noreply\r\n", m->out);
    } else if (r->op == LIMIT) {
        fprintf(m->out, "cache_memlimit %u noreply\r\n", r->size);
    } else {
        remote_drain(m);
        reads = hits = 0;
    }
}

static void
remote_replay(uint16_t port)
{
    const struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons(port),
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;

    if (fd < 0 || connect(fd, (const struct sockaddr *)&to, sizeof to) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) {
        fail("cannot connect");
    }
    struct remote m = { .in = fdopen(fd, "r"), .out = fdopen(dup(fd), "w") };
    usec_t began = clock_now();

    if (m.in == NULL || m.out == NULL) {
        fail("out of memory");
    }
    for (struct request r; request_next(&r);) {
        usec_t early = began + r.at - clock_now();
        if (early > 2 * USEC_PER_MSEC) {
            remote_drain(&m);
            usleep((useconds_t)early);
        }
        remote_request(&m, &r);
    }
    remote_drain(&m);
    fclose(m.out);
    fclose(m.in);
}

int
main(int argc, char **argv)
{
    if ((argc == 3 || argc == 4) && strcmp(argv[1], "store") == 0) {
        local_replay(strtoul(argv[2], NULL, 10) << 20, argc == 4 ? strtod(argv[3], NULL) : 0);
    } else if (argc == 3 && strcmp(argv[1], "server") == 0) {
        remote_replay((uint16_t)strtoul(argv[2], NULL, 10));
    } else {
        fail("usage: replay store MIB [FACTOR] | replay server PORT");
    }
    printf("%.2f\n", reads > 0 ? 100.0 * (double)hits / (double)reads : 0);
    return EXIT_SUCCESS;
}
