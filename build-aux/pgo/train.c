/*
 * train.c - runs the workloads that "configure --enable-pgo" optimizes for.
 *
 * Each workload runs on a single server, through a plain and an encrypted gateway, and on a node
 * that forwards. Every run counts the same (lockstep.h), so the build is reproducible. Code that
 * no workload reaches is compiled as it would be without a profile.
 */
#define _GNU_SOURCE /* memmem() */
#include "config.h"

#include "base/buf.h"
#include "base/rng.h"
#include "lockstep.h"
#include "rig.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* These are in gcov.h, which clang-tidy does not have. */
void __gcov_reset(void);
void __gcov_dump(void);

#define CLIENTS    12
#define FDS_MAX    1024
#define STEP       200 /* usec between two rounds */
#define HOT_KEYS   2000
#define ALL_KEYS   400000
#define DOCUMENTS  8000
#define MULTI_KEYS 20
#define SMALL      300 /* bytes */
#define DOCUMENT   4000
#define LARGE      20000
#define BINARY_GET 0x00
#define BINARY_SET 0x01

static struct rng rng;

static void
say(struct buf *out, const char *format, unsigned key)
{
    const char *at = strchr(format, '#');

    lockstep_need(buf_printf(out, "%.*sapp:item:%u%s", (int)(at - format), format, key, at + 1),
                  "out of memory");
}

/* Appends a value that compresses as JSON does, and the end of its line. */
static void
say_value(struct buf *out, size_t bytes)
{
    size_t end = out->len + bytes;

    while (out->len < end) {
        lockstep_need(buf_printf(out, "{\"id\":%u,\"plan\":\"basic\",\"roles\":[\"reader\"]},",
                                 (unsigned)rng_next(&rng)),
                      "out of memory");
    }
    out->len = end;
    lockstep_need(buf_add(out, "\r\n", 2), "out of memory");
}

static unsigned
key_among(unsigned count)
{
    return (unsigned)(rng_next(&rng) % count);
}

static void
say_set(struct buf *out, unsigned key, size_t bytes)
{
    say(out, key % 2 == 0 ? "set # 0 0 " : "set # 0 3600 ", key);
    lockstep_need(buf_printf(out, "%zu\r\n", bytes), "out of memory");
    say_value(out, bytes);
}

static void
ask_get(struct buf *out)
{
    say(out, "get #\r\n", key_among(HOT_KEYS + HOT_KEYS / 10));
}

static void
ask_set(struct buf *out)
{
    say_set(out, key_among(HOT_KEYS), key_among(4) == 0 ? 32 + key_among(SMALL) : SMALL);
}

static void
ask_set_any(struct buf *out)
{
    say_set(out, key_among(ALL_KEYS), SMALL + key_among(2 * SMALL));
}

static void
ask_set_document(struct buf *out)
{
    say_set(out, 2 * ALL_KEYS + key_among(DOCUMENTS), DOCUMENT);
}

static void
say_multiget(struct buf *out, unsigned first, unsigned keys)
{
    say(out, "get #", first + key_among(keys));
    for (unsigned i = 2; i < MULTI_KEYS; i++) {
        say(out, " #", first + key_among(keys));
    }
    say(out, " #\r\n", first + key_among(keys));
}

static void
ask_multiget(struct buf *out)
{
    say_multiget(out, 0, HOT_KEYS);
}

static void
ask_documents(struct buf *out)
{
    say_multiget(out, 2 * ALL_KEYS, DOCUMENTS);
}

static void
ask_large(struct buf *out)
{
    if (key_among(4) == 0) {
        say_set(out, ALL_KEYS + key_among(CLIENTS), key_among(2) == 0 ? LARGE : LARGE / 5);
    } else {
        say(out, "get #\r\n", ALL_KEYS + key_among(CLIENTS));
    }
}

static void
ask_other(struct buf *out)
{
    static const char *const lines[] = {
        "mg # v f t\r\n",          "mg # v c k O1\r\n", "ms #:n 1 T60\r\n7\r\n", "gets #\r\n",
        "add #:n 0 60 1\r\n1\r\n", "incr #:n 1\r\n",    "touch # 3600\r\n",      "gat 3600 #\r\n",
        "delete #:n\r\n",          "mg # v\r\n",
    };

    say(out, lines[key_among(sizeof lines / sizeof *lines)], key_among(HOT_KEYS / 10));
}

static void
ask_binary(struct buf *out)
{
    bool is_set = key_among(4) == 0;
    unsigned char head[32] = { 0x80, is_set ? BINARY_SET : BINARY_GET, [4] = is_set ? 8 : 0 };
    size_t start = out->len, key_at = start + 24 + head[4];

    lockstep_need(buf_add(out, head, key_at - start), "out of memory");
    say(out, "#", key_among(HOT_KEYS));
    out->ptr[start + 3] = (char)(out->len - key_at);
    if (is_set) {
        say_value(out, SMALL / 3);
    }
    out->ptr[start + 11] = (char)(out->len - start - 24);
}

/* The linker keeps functions in the order of their first use. An unpipelined get comes first,
 * because at light load its code is not in the processor's caches. */
static const struct workload {
    void (*ask)(struct buf *out);
    unsigned rounds, clients, depth;
} workloads[] = {
    { ask_get, 20000, 1, 1 },         { ask_get, 500, CLIENTS, 1 }, { ask_get, 100, 4, 32 },
    { ask_set, 4000, 1, 1 },          { ask_set, 300, CLIENTS, 1 }, { ask_set, 50, 4, 32 },
    { ask_multiget, 500, 2, 1 },      { ask_other, 3000, 1, 1 },    { ask_other, 50, 4, 16 },
    { ask_large, 400, 2, 1 },         { ask_binary, 1500, 1, 1 },   { ask_binary, 50, 4, 16 },
    { ask_set_any, 400, 4, 32 }, /* fills the memory, so that values are compressed and evicted */
    { ask_set_document, 1000, 4, 4 }, { ask_documents, 500, 2, 1 },
};

/* Reads all replies. A failed command would train the wrong code. */
static void
replies_read(int fd)
{
    static char room[1 << 18];
    size_t total = 0;

    for (ssize_t n; (n = recv(fd, room, sizeof room, 0)) > 0; total += (size_t)n) {
        lockstep_need(memmem(room, (size_t)n, "ERROR", 5) == NULL, "a command has failed");
    }
    lockstep_need(total > 0, "a command got no reply");
}

static void
workload_run(const struct workload *w, struct rig_server *s)
{
    struct buf out = { 0 };
    int fd[CLIENTS];

    for (unsigned i = 0; i < w->clients; i++) {
        fd[i] = rig_connect(s);
    }
    for (unsigned round = 0; round < w->rounds; round++) {
        for (unsigned i = 0; i < w->clients; i++, out.len = 0) {
            for (unsigned k = 0; k < w->depth; k++) {
                w->ask(&out);
            }
            lockstep_need(send(fd[i], out.ptr, out.len, 0) == (ssize_t)out.len, "send() failed");
        }
        rig_run(STEP);
        for (unsigned i = 0; i < w->clients; i++) {
            replies_read(fd[i]);
        }
        if (round % 25 == 0 && w->depth > 1) {
            rig_run(USEC_PER_SEC / 10);
            rig_maintain();
        }
    }
    for (unsigned i = 0; i < w->clients; i++) {
        (void)close(fd[i]);
    }
    buf_free(&out);
}

/* Exits unless the server's statistic is above 0. */
static void
need_counted(struct rig_server *s, const char *question, const char *statistic)
{
    static char reply[1 << 16];
    int fd = rig_connect(s);

    lockstep_need(send(fd, question, strlen(question), 0) > 0, "send() failed");
    rig_run(STEP);
    ssize_t n = recv(fd, reply, sizeof reply - 1, 0);

    reply[n > 0 ? n : 0] = '\0';
    const char *at = strstr(reply, statistic);

    if (at == NULL || strtoull(at + strlen(statistic), NULL, 10) == 0) {
        fprintf(stderr, "train: the statistic%sis 0 in:\n%s", statistic, reply);
        exit(EXIT_FAILURE);
    }
    (void)close(fd);
}

/* Exits if the workloads no longer reach the code that they are meant to train. */
static void
need_trained(struct rig_server *s)
{
    need_counted(s, "stats\r\n", " get_hits ");
    need_counted(s, "stats\r\n", " evictions ");
#ifdef MAGPIE_ZSTD
    need_counted(s, "stats compression\r\n", " decompressions ");
#endif
}

static void
train(void)
{
    static const struct workload fill = { ask_set, 200, 1, 32 };

    for (int fd = STDERR_FILENO + 1; fd < FDS_MAX; fd++) {
        (void)close(fd); /* those of make would shift the numbers of the sockets */
    }
    rng_init(&rng, 1);
    struct rig_cluster plain = rig_cluster(false), encrypted = rig_cluster(true);
    struct rig_server *single = rig_single();
    struct rig_server *targets[] = { plain.gateway, encrypted.gateway, single, plain.node[0] };
    const size_t target_count = sizeof targets / sizeof(struct rig_server *);

    for (int i = 0; i < 10; i++) {
        rig_run(USEC_PER_SEC / 10); /* the links connect */
    }
    for (size_t i = 0; i < target_count; i++) {
        workload_run(&fill, targets[i]);
    }
    __gcov_reset();
    for (size_t k = 0; k < sizeof workloads / sizeof *workloads; k++) {
        for (size_t i = 0; i < target_count; i++) {
            workload_run(&workloads[k], targets[i]);
        }
    }
    __gcov_dump();
    need_trained(single);
    need_trained(plain.node[0]);
    need_trained(encrypted.node[0]);
}

int
main(void)
{
    lockstep_main(train);
    return EXIT_FAILURE;
}
