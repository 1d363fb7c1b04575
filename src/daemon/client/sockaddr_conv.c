#include "daemon/client/sockaddr_conv.h"
#include "net/sockaddr.h"

struct conn_addr
sockaddr_conv_of(const struct sockaddr_storage *sa)
{
    struct conn_addr a = { .kind = CONN_NONE };

    if (sockaddr_to_addr((const struct sockaddr *)sa, &a.addr)) {
        a.kind = sa->ss_family == AF_INET ? CONN_TCP : CONN_TCP6;
    }
    return a;
}

struct conn_addr
sockaddr_conv_local(int fd)
{
    struct sockaddr_storage sa = { .ss_family = AF_UNSPEC };

    (void)getsockname(fd, (struct sockaddr *)&sa, &(socklen_t){ sizeof sa });
    return sockaddr_conv_of(&sa);
}
