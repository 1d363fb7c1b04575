#define _GNU_SOURCE /* TCP_ESTABLISHED */
#include "net/tcp_diag.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>

/* Returns true if the kernel replies with a socket. It has replied when send() returns. */
static bool
kernel_ask(uint16_t type, uint8_t family, const struct inet_diag_sockid *id,
           struct inet_diag_msg *ret)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = { { .nlmsg_len = sizeof request, .nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST },
                  { .sdiag_family = family, .sdiag_protocol = IPPROTO_TCP, .id = *id } };
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } reply = { 0 };
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);

    if (fd < 0) {
        return false;
    }
    bool ok = send(fd, &request, sizeof request, 0) > 0 &&
              recv(fd, &reply, sizeof reply, 0) == (ssize_t)sizeof reply;

    close(fd);
    *ret = reply.body;
    return ok && reply.head.nlmsg_type == SOCK_DIAG_BY_FAMILY;
}

/* The kernel offers the port's listener if the connection is gone, so the state counts. */
static bool
socket_find(const struct addr *local, const struct addr *peer, struct inet_diag_msg *ret)
{
    unsigned first = addr_is_v4(local) ? ADDR_V4_AT : 0;
    struct inet_diag_sockid id = { .idiag_sport = htons(local->port),
                                   .idiag_dport = htons(peer->port),
                                   .idiag_cookie = { INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE } };

    memcpy(id.idiag_src, local->ip + first, sizeof local->ip - first);
    memcpy(id.idiag_dst, peer->ip + first, sizeof peer->ip - first);
    return kernel_ask(SOCK_DIAG_BY_FAMILY, first ? AF_INET : AF_INET6, &id, ret) &&
           ret->idiag_state == TCP_ESTABLISHED;
}

bool
tcp_diag_owner(const struct addr *local, const struct addr *peer, uid_t *ret)
{
    struct inet_diag_msg found = { 0 };
    bool is_found = socket_find(local, peer, &found);

    *ret = found.idiag_uid;
    return is_found;
}

/* The id has the socket's cookie, so no other socket can take its place meanwhile. */
void
tcp_diag_close(const struct addr *local, const struct addr *peer)
{
    struct inet_diag_msg found, ignored;

    if (socket_find(local, peer, &found)) {
        (void)kernel_ask(SOCK_DESTROY, found.idiag_family, &found.id, &ignored);
    }
}
