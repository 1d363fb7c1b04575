#include "ctl/commands/demo_ports.h"
#include "base/num.h"
#include "ctl/cli/spawn.h"

#define HTTP_DEFAULT 8080
#define PORT_LOWEST  1024 /* that needs no privilege */

/* Returns the length of "HOST:" in "[HOST:]PORT". */
static int
host_length(const char *address)
{
    const char *colon = strrchr(address, ':');

    return colon ? (int)(colon + 1 - address) : 0;
}

/* Returns 0 if the address does not end in a port. */
static unsigned
port_parse(const char *address)
{
    const char *text = address + host_length(address);
    uint32_t port;

    return num_parse_u32(slice_of(text, strlen(text)), &port) && port <= UINT16_MAX ? port : 0;
}

static bool
http_is_on(const struct demo_ports *p, unsigned index)
{
    return !p->is_http_default || spawn_port_is_free((uint16_t)(port_parse(p->http) + index));
}

void
demo_ports_init(struct demo_ports *p, int argc, char **argv)
{
    uint16_t http = HTTP_DEFAULT;

    while (http < UINT16_MAX && !spawn_port_is_free(http)) {
        http++;
    }
    *p = (struct demo_ports){ .http = p->free_http, .is_http_default = true };
    snprintf(p->free_http, sizeof p->free_http, "127.0.0.1:%u", http);
    for (int i = 0; i < argc; i++) {
        struct slice name = slice_of(argv[i], strcspn(argv[i], "="));
        const char *next = i + 1 < argc ? argv[i + 1] : "";
        const char *value = name.ptr[name.len] == '=' ? name.ptr + name.len + 1 : next;

        if (slice_is(name, "--http")) {
            p->http = value;
            p->is_http_default = false;
        } else if (slice_is(name, "--resp-port") || slice_is(name, "--resp_port")) {
            p->resp = value;
        }
    }
}

static void
option_write(char *out, size_t size, const char *name, const char *first, unsigned index)
{
    unsigned port = port_parse(first);

    if (port != 0) {
        snprintf(out, size, "--%s=%.*s%u", name, host_length(first), first, port + index);
    } else {
        snprintf(out, size, "--%s=%s", name, first);
    }
}

void
demo_ports_write(const struct demo_ports *p, unsigned index, struct demo_ports_options *ret)
{
    option_write(ret->http, sizeof ret->http, "http", http_is_on(p, index) ? p->http : "no", index);
    ret->resp[0] = '\0';
    if (p->resp) {
        option_write(ret->resp, sizeof ret->resp, "resp-port", p->resp, index);
    }
}

/* Returns 0 if there is no free port. */
static uint16_t
port_find_below(unsigned port, unsigned except)
{
    while (port-- > PORT_LOWEST) {
        if (port != except && spawn_port_is_free((uint16_t)port)) {
            return (uint16_t)port;
        }
    }
    return 0;
}

void
demo_ports_choose_gateway(const struct demo_ports *p, uint16_t first_port, uint16_t *ret_port,
                          uint16_t *ret_resp_port)
{
    *ret_port = port_find_below(first_port, 0);
    *ret_resp_port = port_find_below(p->resp ? port_parse(p->resp) : 0, *ret_port);
}

void
demo_ports_print(const struct demo_ports *p, unsigned node_count)
{
    unsigned resp = p->resp ? port_parse(p->resp) : 0, http = port_parse(p->http);

    if (http != 0 && (host_length(p->http) == 0 || p->http[0] == '*')) {
        printf("Dashboard: http://127.0.0.1:%u\n", http);
    } else if (http != 0) {
        printf("Dashboard: http://%s\n", p->http);
    }
    if (resp != 0) {
        printf("Redis ports: %u to %u\n", resp, resp + node_count - 1);
    }
}
