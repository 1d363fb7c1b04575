#include "types/client_addr.h"

#include <assert.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* The longest run of zero groups, two at least, which is written "::".  *len 0: none. */
static unsigned
zero_run(const uint16_t group[8], unsigned *len)
{
    unsigned best = 0;

    *len = 0;
    for (unsigned i = 0; i < 8;) {
        unsigned n = 0;

        while (i + n < 8 && group[i + n] == 0) {
            n++;
        }
        if (n > 1 && n > *len) {
            best = i;
            *len = n;
        }
        i += n > 0 ? n : 1;
    }
    return best;
}

/* Formats an IPv6 address by RFC 5952. inet_ntop() would need the socket library. */
static void
ip6_print(const uint8_t ip[16], char *out, size_t size)
{
    uint16_t group[8];
    unsigned run, run_len;
    size_t at = 0;

    for (unsigned i = 0; i < 8; i++) {
        group[i] = (uint16_t)(ip[2 * i] << 8 | ip[2 * i + 1]);
    }
    run = zero_run(group, &run_len);
    assert(size >= 40);
    for (unsigned i = 0; i < 8; i++) {
        if (run_len > 0 && i == run) {
            at += (size_t)snprintf(out + at, size - at, "::");
            i += run_len - 1;
            continue;
        }
        at += (size_t)snprintf(out + at, size - at, "%s%x",
                               i > 0 && out[at - 1] != ':' ? ":" : "", group[i]);
    }
}

void
conn_ip_print(const struct conn_addr *a, char *out)
{
    const uint8_t *ip = a->u.ip;

    assert(a->kind >= CONN_TCP && a->kind <= CONN_UDP6);
    if (a->kind == CONN_TCP6 || a->kind == CONN_UDP6) {
        ip6_print(ip, out, CONN_IP_TEXT);
    } else {
        snprintf(out, CONN_IP_TEXT, "%u.%u.%u.%u", ip[0], ip[1], ip[2], ip[3]);
    }
}

void
conn_addr_print(const struct conn_addr *a, char *out, size_t size)
{
    static const char *const kind[] = {
        [CONN_TCP] = "tcp", [CONN_TCP6] = "tcp6", [CONN_UDP] = "udp", [CONN_UDP6] = "udp6",
    };
    char ip[CONN_IP_TEXT];

    assert(a && out && size > 0);
    switch (a->kind) {
    case CONN_NONE:
        snprintf(out, size, "unknown");
        break;
    case CONN_TCP:
    case CONN_UDP:
        conn_ip_print(a, ip);
        snprintf(out, size, "%s:%s:%u", kind[a->kind], ip, a->port);
        break;
    case CONN_TCP6:
    case CONN_UDP6:
        conn_ip_print(a, ip);
        snprintf(out, size, "%s:[%s]:%u", kind[a->kind], ip, a->port);
        break;
    case CONN_UNIX:
        snprintf(out, size, "unix:%s", a->u.path ? a->u.path : "");
        break;
    }
}
