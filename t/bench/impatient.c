/*
 * impatient.c - offers requests at fixed rates, with clients that give up and try once more.
 *
 * usage: impatient PORT[,PORT...] CONNECTIONS DEPTH TIMEOUT_MS KEYS BYTES RATE:SECONDS...
 *
 * Half of the requests are sets. The connections are spread over the ports of loopback, and so are
 * the keys. A request that finds all connections full is dropped, as by an application without a
 * free thread. A timeout closes the connection. Each second, the program prints the hits and the
 * stored values that came in time.
 */
#include "base/buf.h"
#include "base/clock.h"
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define PORTS_MAX 8u
#define POOL_MIN  48u
#define TICK_USEC 2000u

struct request {
    usec_t began;
    bool is_retry;
};

struct connection {
    int fd; /* 0: closed */
    unsigned shard, first, open;
    struct request *request;
    struct buf in, out;
};

static struct connection *all;
static unsigned port[PORTS_MAX], ports, count, depth, keys, bytes, retries, hits, stored;
static usec_t timeout;
static char *value;
static int poller;

static void
need(bool ok)
{
    if (!ok) {
        perror("impatient");
        exit(1);
    }
}

static void
connection_open(struct connection *c)
{
    struct sockaddr_in to = { .sin_family = AF_INET,
                              .sin_port = htons((uint16_t)port[c->shard]),
                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    struct epoll_event events = { .events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = c };

    c->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    need(c->fd > 0 && setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) == 0);
    need(connect(c->fd, (struct sockaddr *)&to, sizeof to) == 0 || errno == EINPROGRESS);
    need(epoll_ctl(poller, EPOLL_CTL_ADD, c->fd, &events) == 0);
}

static void
connection_close(struct connection *c)
{
    for (unsigned i = 0; i < c->open; i++) {
        retries += !c->request[(c->first + i) % depth].is_retry;
    }
    (void)close(c->fd);
    c->fd = 0;
    c->in.len = c->out.len = c->open = 0;
}

static void
replies_count(struct connection *c)
{
    size_t at = 0;

    for (const char *end; c->open > 0 && (end = memchr(c->in.ptr + at, '\n', c->in.len - at));) {
        bool is_hit = c->in.ptr[at] == 'V';
        size_t next = (size_t)(end + 1 - c->in.ptr) + (is_hit ? bytes + strlen("\r\nEND\r\n") : 0);

        if (next > c->in.len) {
            break;
        }
        if (clock_now() - c->request[c->first].began <= timeout) {
            hits += is_hit;
            stored += memcmp(c->in.ptr + at, "ST", 2) == 0;
        }
        c->first = (c->first + 1) % depth;
        c->open--;
        at = next;
    }
    buf_shift(&c->in, at);
}

static void
connection_read(struct connection *c)
{
    static char room[1 << 16];
    ssize_t n;

    while ((n = read(c->fd, room, sizeof room)) > 0) {
        need(buf_add(&c->in, room, (size_t)n));
        replies_count(c);
    }
    if (n == 0 || errno != EAGAIN) {
        connection_close(c);
    }
}

/* Returns NULL if all connections are full. Like a pool, it adds some only when it needs them. */
static struct connection *
connection_find(void)
{
    static unsigned next, used = POOL_MIN;

    used = used < count ? used : count;
    for (unsigned tries = 0; tries < used; tries++) {
        struct connection *c = &all[next++ % used];

        if (c->open < depth) {
            return c;
        }
    }
    next = used;
    used += POOL_MIN;
    return next < count ? &all[next++] : NULL;
}

/* Returns false if all connections are full. */
static bool
request_add(usec_t now, bool is_retry)
{
    struct connection *c = connection_find();

    if (c == NULL) {
        return false;
    }
    unsigned key = (unsigned)random() % (keys / ports) * ports + c->shard;

    if (c->fd == 0) {
        connection_open(c);
    }
    need(random() % 2 ? buf_printf(&c->out, "get k%u\r\n", key)
                      : buf_printf(&c->out, "set k%u 0 0 %u\r\n", key, bytes) &&
                            buf_add(&c->out, value, bytes) && buf_add(&c->out, "\r\n", 2));
    c->request[(c->first + c->open++) % depth] = (struct request){ now, is_retry };
    return true;
}

static void
tick(usec_t now, unsigned long requests)
{
    static struct epoll_event ready[4096];

    for (int n = epoll_wait(poller, ready, 4096, 0); n-- > 0;) {
        if (ready[n].events != EPOLLOUT) {
            connection_read(ready[n].data.ptr);
        }
    }
    for (; retries > 0 && request_add(now, true); retries--) {
    }
    for (retries = 0; requests > 0 && request_add(now, false); requests--) {
    }
    for (struct connection *c = all; c < all + count; c++) {
        if (c->open > 0 && now - c->request[c->first].began > timeout) {
            connection_close(c);
        } else if (c->out.len > 0) {
            ssize_t n = send(c->fd, c->out.ptr, c->out.len, MSG_NOSIGNAL);

            buf_shift(&c->out, n > 0 ? (size_t)n : 0);
        }
    }
}

static void
second_run(usec_t from, unsigned long rate)
{
    unsigned long offered = 0;

    hits = stored = 0;
    for (usec_t now; (now = clock_now()) < from + USEC_PER_SEC; usleep(TICK_USEC)) {
        unsigned long due = rate * (unsigned long)(now - from) / USEC_PER_SEC;

        tick(now, due - offered);
        offered = due;
    }
    tick(clock_now(), rate - offered);
    printf("%u %u\n", hits, stored);
}

static unsigned
number(const char *text)
{
    return (unsigned)strtoul(text, NULL, 10);
}

int
main(int argc, char **argv)
{
    for (char *word = argc > 7 ? strtok(argv[1], ",") : NULL; word && ports < PORTS_MAX;
         word = strtok(NULL, ",")) {
        port[ports++] = number(word);
    }
    if (ports == 0 || (count = number(argv[2])) == 0 || (depth = number(argv[3])) == 0 ||
        (keys = number(argv[5])) < ports) {
        fputs("usage: impatient PORTS CONNECTIONS DEPTH TIMEOUT_MS KEYS BYTES RATE:SECONDS...\n",
              stderr);
        return 2;
    }
    timeout = number(argv[4]) * USEC_PER_MSEC;
    bytes = number(argv[6]);
    need((value = calloc(1, bytes + 1)) && (all = calloc(count, sizeof *all)));
    need((poller = epoll_create1(0)) >= 0);
    for (unsigned i = 0; i < count; i++) {
        all[i].shard = i % ports;
        need((all[i].request = calloc(depth, sizeof(struct request))) != NULL);
    }
    usec_t from = clock_now();

    for (int i = 7; i < argc && strchr(argv[i], ':'); i++) {
        for (unsigned left = number(strchr(argv[i], ':') + 1); left > 0; left--) {
            second_run(from, number(argv[i]));
            from += USEC_PER_SEC;
        }
    }
    return 0;
}
