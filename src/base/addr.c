#include "base/addr.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

static const struct addr any_v4 = { .ip = { ADDR_V4(0, 0, 0, 0) } };
static const struct addr any_v6;

bool
addr_is_v4(const struct addr *a)
{
    return memcmp(a->ip, any_v4.ip, ADDR_V4_AT) == 0;
}

bool
addr_has_same_ip(const struct addr *a, const struct addr *b)
{
    return memcmp(a->ip, b->ip, sizeof a->ip) == 0;
}

bool
addr_is_any(const struct addr *a)
{
    return addr_has_same_ip(a, &any_v4) || addr_has_same_ip(a, &any_v6);
}

bool
addr_is_loopback(const struct addr *a)
{
    static const struct addr loopback_v6 = { .ip = { [15] = 1 } };

    return addr_is_v4(a) ? a->ip[ADDR_V4_AT] == 127 : addr_has_same_ip(a, &loopback_v6);
}

struct addr
addr_network(const struct addr *a, unsigned v4_bytes, unsigned v6_bytes)
{
    struct addr network = { .port = 0 };

    assert(v4_bytes <= 4 && v6_bytes <= sizeof a->ip);
    memcpy(network.ip, a->ip, addr_is_v4(a) ? ADDR_V4_AT + v4_bytes : v6_bytes);
    return network;
}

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
        at += (size_t)snprintf(out + at, size - at, "%s%x", i > 0 && out[at - 1] != ':' ? ":" : "",
                               group[i]);
    }
}

const char *
addr_print_ip(const struct addr *a, char out[ADDR_TEXT_MAX])
{
    const uint8_t *v4 = a->ip + ADDR_V4_AT;

    if (addr_is_v4(a)) {
        snprintf(out, ADDR_TEXT_MAX, "%u.%u.%u.%u", v4[0], v4[1], v4[2], v4[3]);
    } else {
        ip6_print(a->ip, out, ADDR_TEXT_MAX);
    }
    return out;
}

const char *
addr_print(const struct addr *a, char out[ADDR_TEXT_MAX])
{
    char ip[ADDR_TEXT_MAX];

    snprintf(out, ADDR_TEXT_MAX, addr_is_v4(a) ? "%.46s:%u" : "[%.46s]:%u", addr_print_ip(a, ip),
             a->port);
    return out;
}
