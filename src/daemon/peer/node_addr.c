#include "daemon/peer/node_addr.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static const uint8_t v4_prefix[12] = { [10] = 0xff, [11] = 0xff };

bool
node_addr_from_sockaddr(const struct sockaddr *sa, struct cluster_addr *ret)
{
    if (sa->sa_family == AF_INET) {
        struct sockaddr_in in;

        memcpy(&in, sa, sizeof in);
        memcpy(ret->ip, v4_prefix, sizeof v4_prefix);
        memcpy(ret->ip + 12, &in.sin_addr, 4);
        ret->port = ntohs(in.sin_port);
        return true;
    }
    if (sa->sa_family == AF_INET6) {
        struct sockaddr_in6 in6;

        memcpy(&in6, sa, sizeof in6);
        memcpy(ret->ip, &in6.sin6_addr, 16);
        ret->port = ntohs(in6.sin6_port);
        return true;
    }
    return false;
}

socklen_t
node_addr_sockaddr(const struct cluster_addr *a, struct sockaddr_storage *ret)
{
    memset(ret, 0, sizeof *ret);
    if (node_addr_is_v4(a)) {
        struct sockaddr_in *in = (struct sockaddr_in *)ret;

        in->sin_family = AF_INET;
        in->sin_port = htons(a->port);
        memcpy(&in->sin_addr, a->ip + 12, 4);
        return sizeof *in;
    }
    struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)ret;

    in6->sin6_family = AF_INET6;
    in6->sin6_port = htons(a->port);
    memcpy(&in6->sin6_addr, a->ip, 16);
    return sizeof *in6;
}

bool
node_addr_is_v4(const struct cluster_addr *a)
{
    return memcmp(a->ip, v4_prefix, sizeof v4_prefix) == 0;
}

bool
node_addr_is_any(const struct cluster_addr *a)
{
    static const uint8_t none[16];

    return memcmp(a->ip + (node_addr_is_v4(a) ? 12 : 0), none, node_addr_is_v4(a) ? 4 : 16) == 0;
}

bool
node_addr_is_loopback(const struct cluster_addr *a)
{
    static const uint8_t v6[16] = { [15] = 1 };

    return node_addr_is_v4(a) ? a->ip[12] == 127 : memcmp(a->ip, v6, sizeof v6) == 0;
}

const char *
node_addr_print_ip(const struct cluster_addr *a, char out[NODE_ADDR_TEXT_MAX])
{
    if (node_addr_is_v4(a)) {
        (void)inet_ntop(AF_INET, a->ip + 12, out, NODE_ADDR_TEXT_MAX);
    } else {
        (void)inet_ntop(AF_INET6, a->ip, out, NODE_ADDR_TEXT_MAX);
    }
    return out;
}

const char *
node_addr_print(const struct cluster_addr *a, char out[NODE_ADDR_TEXT_MAX])
{
    char ip[NODE_ADDR_TEXT_MAX];

    snprintf(out, NODE_ADDR_TEXT_MAX, node_addr_is_v4(a) ? "%.46s:%u" : "[%.46s]:%u",
             node_addr_print_ip(a, ip), a->port);
    return out;
}

bool
node_addr_parse_ip(const char *text, struct cluster_addr *ret)
{
    struct cluster_addr a = { .port = 0 };

    if (inet_pton(AF_INET, text, a.ip + 12) == 1) {
        memcpy(a.ip, v4_prefix, sizeof v4_prefix);
    } else if (inet_pton(AF_INET6, text, a.ip) != 1) {
        return false;
    }
    if (ret != NULL) {
        *ret = a;
    }
    return true;
}

bool
node_addr_towards(const struct cluster_addr *there, struct cluster_addr *ret)
{
    struct sockaddr_storage sa, own = { .ss_family = AF_UNSPEC };
    socklen_t len = node_addr_sockaddr(there, &sa), own_len = sizeof own;
    int fd = socket(sa.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct cluster_addr a;
    bool found;

    if (fd < 0) {
        return false;
    }
    found = connect(fd, (struct sockaddr *)&sa, len) == 0 &&
            getsockname(fd, (struct sockaddr *)&own, &own_len) == 0 &&
            node_addr_from_sockaddr((struct sockaddr *)&own, &a) && !node_addr_is_any(&a);
    (void)close(fd);
    if (found) {
        a.port = 0;
        *ret = a;
    }
    return found;
}

bool
node_addr_outward(struct cluster_addr *ret)
{
    /* Documentation addresses (RFC 5737, 3849) are unassigned, so they take the default route. */
    struct cluster_addr a;

    return (node_addr_parse_ip("203.0.113.1", &a) && (a.port = 9, node_addr_towards(&a, ret))) ||
           (node_addr_parse_ip("2001:db8::1", &a) && (a.port = 9, node_addr_towards(&a, ret)));
}
