#include "types/client_addr.h"

#include <assert.h>
#include <stdio.h>

void
conn_addr_print(const struct conn_addr *a, char *out, size_t size)
{
    static const char *const kind[] = {
        [CONN_TCP] = "tcp", [CONN_TCP6] = "tcp6", [CONN_UDP] = "udp", [CONN_UDP6] = "udp6",
    };
    char text[ADDR_TEXT_MAX];

    assert(a && out && size > 0);
    if (a->kind == CONN_NONE) {
        snprintf(out, size, "unknown");
    } else if (a->kind == CONN_UNIX) {
        snprintf(out, size, "unix:%s", a->path ? a->path : "");
    } else if (addr_is_v4(&a->addr) && (a->kind == CONN_TCP6 || a->kind == CONN_UDP6)) {
        snprintf(out, size, "%s:[::ffff:%s]:%u", kind[a->kind], addr_print_ip(&a->addr, text),
                 a->addr.port);
    } else {
        snprintf(out, size, "%s:%s", kind[a->kind], addr_print(&a->addr, text));
    }
}
