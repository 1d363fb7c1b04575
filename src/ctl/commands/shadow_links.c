#define _GNU_SOURCE /* memmem() */
#include "ctl/commands/shadow_links.h"
#include "ctl/cli/stat_query.h"
#include "net/socket.h"
#include "proto/binary.h"
#include "proto/capture.h"
#include "proto/login_request.h"
#include <errno.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

#define QUEUE_MAX       (4u << 20)  /* bytes for one connection */
#define QUEUES_MAX      (64u << 20) /* bytes for all */
#define RECONNECT_DELAY (USEC_PER_SEC / 10)
#define EVENTS_MAX      1024
#define OPCODE_QUIT     0x07

static void
link_close(struct shadow_links *all, struct shadow_link *l, bool has_failed)
{
    if (has_failed) {
        all->failed_count++;
        all->failed_at = clock_now();
    }
    if (l->state == SHADOW_ENDING) {
        all->ending_count--;
    } else {
        *l->slot = NULL;
    }
    all->open_count--;
    all->queued_bytes -= l->out.len;
    all->unsent_bytes += l->out.len;
    channel_close(&l->channel);
    buf_free(&l->out);
    l->state = SHADOW_CLOSED;
}

/* Events are edge-triggered. Modifying the registration causes the one that sends the bytes. */
static bool
link_queue(struct shadow_links *all, struct shadow_link *l, struct slice bytes)
{
    struct epoll_event event = { .events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = l };
    bool will_send = l->out.len > 0 || !epoll_ctl(all->epoll, EPOLL_CTL_MOD, l->channel.fd, &event);

    if (!will_send || !buf_add(&l->out, bytes.ptr, bytes.len)) {
        return false;
    }
    all->queued_bytes += bytes.len;
    return true;
}

/* net/connect.h does not fit: it has no Unix sockets, and the SYN must already have our TTL. */
static bool
link_connect(struct shadow_links *all, struct shadow_link *l)
{
    const struct connector *way = all->tls;
    int fd = l->channel.fd, ttl = CAPTURE_OWN_TTL;

    /* Each fails for the other address families. */
    (void)setsockopt(fd, IPPROTO_IP, IP_TTL, &ttl, sizeof ttl);
    (void)setsockopt(fd, IPPROTO_IPV6, IPV6_UNICAST_HOPS, &ttl, sizeof ttl);
    if (way) {
        l->channel.tls = tls_new(way->tls, fd);
        if (!l->channel.tls || !tls_expect(l->channel.tls, way->name ? way->name : way->alias)) {
            return false;
        }
    }
    if (connect(fd, (struct sockaddr *)&all->target, all->target_len) < 0 && errno != EINPROGRESS) {
        return false;
    }
    return epoll_ctl(all->epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){ .data.ptr = l }) == 0;
}

/* Sets *slot unless it fails. */
static void
link_open(struct shadow_links *all, void **slot, enum shadow_protocol protocol)
{
    int fd = socket(all->target.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0 || fd >= SHADOW_LINKS_MAX) {
        (void)socket_fail(fd, NULL, "socket()"); /* closes it */
        all->failed_count++;
        all->failed_at = clock_now();
        return;
    }
    struct shadow_link *l = &all->link[fd];

    *l = (struct shadow_link){ .state = SHADOW_OPEN, .channel = channel_of(fd), .slot = slot };
    *slot = l;
    all->open_count++;
    if (!link_connect(all, l) || !link_queue(all, l, stat_query_of(&all->login[protocol]))) {
        link_close(all, l, true);
    }
}

/* Receives and sends until the socket would block. */
static void
link_serve(struct shadow_links *all, struct shadow_link *l)
{
    char replies[1 << 16];
    ssize_t n;

    while ((n = channel_recv(&l->channel, replies, sizeof replies)) > 0) {
        if (l == all->probe && memmem(replies, (size_t)n, "HD\r\n", 4)) {
            all->has_probe_hit = true; /* if a reply is split, the next probe finds it */
        }
    }
    if (n == 0 || errno != EAGAIN) {
        bool has_quit = n == 0 && l->state == SHADOW_ENDING && l->out.len == 0;

        link_close(all, l, !has_quit);
        return;
    }
    while (l->out.len > 0 &&
           (n = channel_send(&l->channel, &(struct iovec){ l->out.ptr, l->out.len }, 1)) > 0) {
        buf_shift(&l->out, (size_t)n);
        all->queued_bytes -= (size_t)n;
    }
    if ((n < 0 && errno != EAGAIN) || channel_flush(&l->channel) < 0) {
        link_close(all, l, true);
    } else if (l->out.len == 0) {
        buf_free(&l->out);
    }
}

void
shadow_links_serve(struct shadow_links *all)
{
    struct epoll_event event[EVENTS_MAX];
    int count = epoll_wait(all->epoll, event, EVENTS_MAX, 0);
    usec_t now = clock_now();

    for (int i = 0; i < count; i++) {
        if (event[i].data.ptr != all->probe) {
            all->active_at = now;
        }
        link_serve(all, event[i].data.ptr);
    }
}

enum shadow_protocol
shadow_links_protocol(struct slice command)
{
    return (uint8_t)command.ptr[0] == BINARY_REQUEST ? SHADOW_BINARY : SHADOW_TEXT;
}

bool
shadow_links_send(struct shadow_links *all, void **slot, struct slice command, bool may_skip)
{
    if (may_skip && all->queued_bytes >= QUEUES_MAX) {
        return false;
    }
    if (!*slot && clock_now() - all->failed_at > RECONNECT_DELAY) {
        link_open(all, slot, shadow_links_protocol(command));
    }
    struct shadow_link *l = *slot;

    return l && !(may_skip && l->out.len >= QUEUE_MAX) && link_queue(all, l, command);
}

void
shadow_links_end(struct shadow_links *all, void **slot, enum shadow_protocol protocol)
{
    static const uint8_t binary[BINARY_HEADER] = { BINARY_REQUEST, OPCODE_QUIT };
    struct slice quit =
        protocol == SHADOW_TEXT ? SLICE("quit\r\n") : slice_of(binary, sizeof binary);
    struct shadow_link *l = *slot;

    if (l && link_queue(all, l, quit)) {
        *slot = NULL;
        l->state = SHADOW_ENDING;
        all->ending_count++;
    } else if (l) {
        link_close(all, l, true);
    }
}

/* Copies the request of login_request_text(), and makes the binary one from its value. */
static bool
logins_write(struct shadow_links *all, struct slice text)
{
    const char *user = strchr(text.ptr, '\n') + 1, *password = strchr(user, ' ') + 1;
    const char *end = text.ptr + text.len - strlen("\r\n");
    struct slice welcome;

    return buf_add(&all->login[SHADOW_TEXT], text.ptr, text.len) &&
           login_request_binary(&all->login[SHADOW_BINARY], slice_of(user, strcspn(user, " ")),
                                slice_of(password, (size_t)(end - password)), &welcome);
}

err_t
shadow_links_open(struct shadow_links *all, const struct subcommand_call *c, bool logs_in,
                  struct err_detail *d)
{
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < SHADOW_LINKS_MAX) {
        files.rlim_cur = files.rlim_max < SHADOW_LINKS_MAX ? files.rlim_max : SHADOW_LINKS_MAX;
        (void)setrlimit(RLIMIT_NOFILE, &files); /* a low limit shows as failed connections */
    }
    all->tls = c->link.link.tls ? &c->members : NULL;
    all->target_len = sizeof all->target;
    all->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (all->epoll < 0 ||
        getpeername(c->link.link.fd, (struct sockaddr *)&all->target, &all->target_len) < 0) {
        return socket_fail(-1, d, "cannot prepare the connections");
    }
    if (logs_in && !logins_write(all, stat_query_of(&c->members.hello))) {
        return err_set(d, ERR_NOMEM, "out of memory for a login");
    }
    return ERR_OK;
}

void
shadow_links_close(struct shadow_links *all)
{
    for (struct shadow_link *l = all->link; all->open_count > 0; l++) {
        if (l->state != SHADOW_CLOSED) {
            link_close(all, l, false);
        }
    }
    buf_free(&all->login[SHADOW_TEXT]);
    buf_free(&all->login[SHADOW_BINARY]);
    if (all->epoll > 0) {
        close(all->epoll);
        all->epoll = -1;
    }
}
