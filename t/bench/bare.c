/*
 * bare.c - does the least that a proxy and its servers can do, to show what any hop costs.
 *
 * usage: bare LINK PORT                  a server that stores nothing: every get hits
 *        bare LINK PORT SERVER_PORT...   a proxy in front of such servers
 *
 * LINK is "plain", or for TLS between proxy and servers a PEM file with a certificate and its key.
 * Clients reach the proxy without TLS, and no certificate is verified. All ports are on 127.0.0.1.
 * It prints a line when it listens.
 *
 * It knows only "get KEY" and "set KEY FLAGS TTL BYTES". It does not order the replies of different
 * servers, so pipelined replies may arrive in another order. Writes and handshakes block.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

#define BUFFER_BYTES 65536u
#define VALUE_BYTES  300 /* as in deployed.py */
#define SERVERS_MAX  8u
#define PENDING_MAX  8192u
#define EVENTS_MAX   64
#define LITERAL(s)   (s), sizeof(s) - 1

struct buffer {
    size_t len;
    char bytes[BUFFER_BYTES];
};

struct peer {
    int fd;                /* -1 after a client has left */
    SSL *tls;              /* NULL: plain */
    struct server *server; /* NULL for a client */
    size_t unanswered;     /* a client that has left is freed when this is 0 */
    struct buffer in, out;
};

/* The proxy's link to a server, and the clients that wait for its replies, oldest first. */
struct server {
    struct peer *peer;
    struct peer *clients[PENDING_MAX];
    size_t first, count;
};

static struct server servers[SERVERS_MAX];
static size_t server_count; /* 0: this process is a server */
static SSL_CTX *tls_context;
static int epoll_fd;
static char hit[VALUE_BYTES + 32]; /* what follows the key in the reply to a get */
static size_t hit_len;

static void
require(bool is_true, const char *what)
{
    if (!is_true) {
        fprintf(stderr, "bare: cannot %s (last error: %s)\n", what, strerror(errno));
        exit(1);
    }
}

/* --- connections --- */

static void
watch(int fd, struct peer *peer)
{
    struct epoll_event event = { .events = EPOLLIN, .data.ptr = peer };

    require(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0, "watch a socket");
}

/* handshake is SSL_accept or SSL_connect, or NULL for a plain connection. */
static struct peer *
peer_new(int fd, int (*handshake)(SSL *))
{
    struct peer *peer = calloc(1, sizeof *peer);
    int on = 1;

    require(peer && setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "add a peer");
    peer->fd = fd;
    if (handshake) {
        peer->tls = SSL_new(tls_context);
        require(peer->tls && SSL_set_fd(peer->tls, fd) == 1 && handshake(peer->tls) == 1,
                "complete a TLS handshake");
    }
    watch(fd, peer);
    return peer;
}

static void
peer_free_if_done(struct peer *peer)
{
    if (peer->fd < 0 && peer->unanswered == 0) {
        SSL_free(peer->tls);
        free(peer);
    }
}

/* Returns false at the end of the connection. */
static bool
peer_receive(struct peer *peer)
{
    char *to = peer->in.bytes + peer->in.len;
    size_t room = BUFFER_BYTES - peer->in.len;
    ssize_t got = peer->tls ? SSL_read(peer->tls, to, (int)room) : recv(peer->fd, to, room, 0);

    if (got > 0) {
        peer->in.len += (size_t)got;
    }
    return got > 0;
}

/* Ignores errors: the next read finds that the connection has ended. */
static void
peer_send(const struct peer *peer, const char *bytes, size_t len)
{
    if (peer->tls) {
        (void)SSL_write(peer->tls, bytes, (int)len);
    } else if (peer->fd >= 0) {
        (void)send(peer->fd, bytes, len, 0);
    }
}

static void
peer_flush(struct peer *peer)
{
    if (peer->out.len > 0) {
        peer_send(peer, peer->out.bytes, peer->out.len);
        peer->out.len = 0;
    }
}

/* len is at most BUFFER_BYTES. */
static void
peer_queue(struct peer *peer, const char *bytes, size_t len)
{
    if (len > BUFFER_BYTES - peer->out.len) {
        peer_flush(peer);
    }
    memcpy(peer->out.bytes + peer->out.len, bytes, len);
    peer->out.len += len;
}

/* --- messages --- */

/* Returns the length of the first request or reply, or 0 if it is incomplete. */
static size_t
message_len(const char *bytes, size_t len)
{
    const char *newline = memchr(bytes, '\n', len);

    if (!newline) {
        return 0;
    }
    size_t total = (size_t)(newline + 1 - bytes);
    const char *space = memrchr(bytes, ' ', total);

    if (space && bytes[0] == 's') {
        total += strtoul(space, NULL, 10) + strlen("\r\n");
    } else if (space && bytes[0] == 'V') {
        total += strtoul(space, NULL, 10) + strlen("\r\nEND\r\n");
    }
    return total <= len ? total : 0;
}

/* Returns the length of the key, which follows "get " or "set ". */
static size_t
key_len(const char *request, size_t len)
{
    size_t end = 4;

    while (end < len && request[end] > ' ') {
        end++;
    }
    return end - 4;
}

static void
request_answer(struct peer *client, const char *request, size_t len)
{
    if (request[0] == 'g') {
        peer_queue(client, LITERAL("VALUE "));
        peer_queue(client, request + 4, key_len(request, len));
        peer_queue(client, hit, hit_len);
    } else {
        peer_queue(client, LITERAL("STORED\r\n"));
    }
}

static void
request_forward(struct peer *client, const char *request, size_t len)
{
    size_t sum = 0;

    for (size_t i = key_len(request, len); i > 0; i--) {
        sum += (unsigned char)request[3 + i];
    }
    struct server *server = &servers[sum % server_count];

    require(server->count < PENDING_MAX, "queue so many requests");
    server->clients[(server->first + server->count++) % PENDING_MAX] = client;
    client->unanswered++;
    peer_queue(server->peer, request, len);
}

static void
reply_forward(struct server *server, const char *reply, size_t len)
{
    require(server->count > 0, "match a reply to a request");
    struct peer *client = server->clients[server->first];

    server->first = (server->first + 1) % PENDING_MAX;
    server->count--;
    peer_send(client, reply, len);
    client->unanswered--;
    peer_free_if_done(client);
}

static void
messages_handle(struct peer *peer)
{
    const char *at = peer->in.bytes;
    size_t len;

    while ((len = message_len(at, peer->in.len)) > 0) {
        if (peer->server) {
            reply_forward(peer->server, at, len);
        } else if (server_count > 0) {
            request_forward(peer, at, len);
        } else {
            request_answer(peer, at, len);
        }
        at += len;
        peer->in.len -= len;
    }
    memmove(peer->in.bytes, at, peer->in.len);
}

static void
peer_serve(struct peer *peer)
{
    /* epoll does not report the records that OpenSSL has read ahead. */
    do {
        if (!peer_receive(peer)) {
            require(!peer->server, "read from a server");
            close(peer->fd);
            peer->fd = -1;
            peer_free_if_done(peer);
            return;
        }
        messages_handle(peer);
    } while (peer->tls && SSL_has_pending(peer->tls));
    if (!peer->server) {
        peer_flush(peer);
    }
}

/* --- the process --- */

static void
tls_init(const char *path)
{
    tls_context = SSL_CTX_new(TLS_method());
    require(tls_context && SSL_CTX_use_certificate_chain_file(tls_context, path) == 1 &&
                SSL_CTX_use_PrivateKey_file(tls_context, path, SSL_FILETYPE_PEM) == 1 &&
                SSL_CTX_set_ciphersuites(tls_context, "TLS_AES_128_GCM_SHA256") == 1,
            "set up TLS");
    SSL_CTX_set_num_tickets(tls_context, 0); /* a ticket would block the proxy's first read */
    SSL_CTX_set_read_ahead(tls_context, 1);  /* one system call for a record, instead of two */
}

/* Returns a socket that listens on the port, or is connected to it. */
static int
socket_open(const char *port, bool is_listener)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    require(fd >= 0, "create a socket");
    if (is_listener) {
        require(bind(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
                    listen(fd, SOMAXCONN) == 0,
                "listen");
    } else {
        require(connect(fd, (struct sockaddr *)&address, sizeof address) == 0, "reach a server");
    }
    return fd;
}

/* Handles the sockets that are ready. Their requests for one server share a system call. */
static void
events_handle(int listener)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(epoll_fd, events, EVENTS_MAX, -1);

    for (int i = 0; i < count; i++) {
        if (events[i].data.ptr) {
            peer_serve(events[i].data.ptr);
        } else {
            peer_new(accept(listener, NULL, NULL),
                     tls_context && server_count == 0 ? SSL_accept : NULL);
        }
    }
    for (size_t i = 0; i < server_count; i++) {
        peer_flush(servers[i].peer);
    }
}

int
main(int argc, char **argv)
{
    if (argc < 3 || (size_t)argc > 3 + SERVERS_MAX) {
        fputs("usage: bare plain|PEM_FILE PORT [SERVER_PORT...]\n", stderr);
        return 2;
    }
    (void)prctl(PR_SET_PDEATHSIG, (unsigned long)SIGTERM);
    (void)signal(SIGPIPE, SIG_IGN);
    if (strcmp(argv[1], "plain") != 0) {
        tls_init(argv[1]);
    }
    hit_len =
        (size_t)snprintf(hit, sizeof hit, " 0 %d\r\n%*s\r\nEND\r\n", VALUE_BYTES, VALUE_BYTES, "");
    epoll_fd = epoll_create1(0);
    for (int i = 3; i < argc; i++) {
        struct server *server = &servers[server_count++];

        server->peer = peer_new(socket_open(argv[i], false), tls_context ? SSL_connect : NULL);
        server->peer->server = server;
    }
    int listener = socket_open(argv[2], true);

    watch(listener, NULL);
    puts("ready");
    fflush(stdout);
    for (;;) {
        events_handle(listener);
    }
}
