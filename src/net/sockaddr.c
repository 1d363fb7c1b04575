#include "net/sockaddr.h"
#include "base/num.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool
sockaddr_to_addr(const struct sockaddr *sa, struct addr *ret)
{
    if (sa->sa_family == AF_INET) {
        struct sockaddr_in in;

        memcpy(&in, sa, sizeof in);
        *ret = (struct addr){ .ip = { ADDR_V4(0, 0, 0, 0) }, .port = ntohs(in.sin_port) };
        memcpy(ret->ip + ADDR_V4_AT, &in.sin_addr, 4);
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
sockaddr_of(const struct addr *a, struct sockaddr_storage *ret)
{
    memset(ret, 0, sizeof *ret);
    if (addr_is_v4(a)) {
        struct sockaddr_in *in = (struct sockaddr_in *)ret;

        in->sin_family = AF_INET;
        in->sin_port = htons(a->port);
        memcpy(&in->sin_addr, a->ip + ADDR_V4_AT, 4);
        return sizeof *in;
    }
    struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)ret;

    in6->sin6_family = AF_INET6;
    in6->sin6_port = htons(a->port);
    memcpy(&in6->sin6_addr, a->ip, 16);
    return sizeof *in6;
}

bool
sockaddr_parse_ip(const char *text, struct addr *ret)
{
    struct addr a = { .ip = { ADDR_V4(0, 0, 0, 0) } };

    if (inet_pton(AF_INET, text, a.ip + ADDR_V4_AT) != 1 && inet_pton(AF_INET6, text, a.ip) != 1) {
        return false;
    }
    if (ret != NULL) {
        *ret = a;
    }
    return true;
}

bool
sockaddr_parse(const char *text, struct addr *ret)
{
    char ip[ADDR_TEXT_MAX], digits[8];
    uint64_t port;
    int end = 0;

    if ((sscanf(text, "[%55[^]]]:%7[0-9]%n", ip, digits, &end) != 2 &&
         sscanf(text, "%55[^:]:%7[0-9]%n", ip, digits, &end) != 2) ||
        text[end] != '\0' || !num_parse_u64(slice_of(digits, strlen(digits)), &port) ||
        port > UINT16_MAX || !sockaddr_parse_ip(ip, ret)) {
        return false;
    }
    ret->port = (uint16_t)port;
    return true;
}

bool
sockaddr_towards(const struct addr *there, struct addr *ret)
{
    struct sockaddr_storage sa, own = { .ss_family = AF_UNSPEC };
    socklen_t len = sockaddr_of(there, &sa), own_len = sizeof own;
    int fd = socket(sa.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct addr a;
    bool found;

    if (fd < 0) {
        return false;
    }
    found = connect(fd, (struct sockaddr *)&sa, len) == 0 &&
            getsockname(fd, (struct sockaddr *)&own, &own_len) == 0 &&
            sockaddr_to_addr((struct sockaddr *)&own, &a) && !addr_is_any(&a);
    (void)close(fd);
    if (found) {
        a.port = 0;
        *ret = a;
    }
    return found;
}

bool
sockaddr_outward(struct addr *ret)
{
    /* Documentation addresses (RFC 5737, 3849) are unassigned, so they take the default route. */
    struct addr a;

    return (sockaddr_parse_ip("203.0.113.1", &a) && (a.port = 9, sockaddr_towards(&a, ret))) ||
           (sockaddr_parse_ip("2001:db8::1", &a) && (a.port = 9, sockaddr_towards(&a, ret)));
}
