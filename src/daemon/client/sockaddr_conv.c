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
