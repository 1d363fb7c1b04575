#include "ctl/commands/takeover_sockets.h"
#include "ctl/cli/stat_query.h"
#include "net/sockaddr.h"
#include "net/tcp_diag.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool
takeover_sockets_address(int fd, bool of_peer, struct addr *ret)
{
    struct sockaddr_storage room = { 0 };
    struct sockaddr *sa = (struct sockaddr *)&room;
    socklen_t len = sizeof room;

    return (of_peer ? getpeername(fd, sa, &len) : getsockname(fd, sa, &len)) == 0 &&
           sockaddr_to_addr(sa, ret);
}

bool
takeover_sockets_is_local(const struct text_client *l)
{
    struct addr own, peer;

    return !takeover_sockets_address(l->link.fd, true, &peer) ||
           !takeover_sockets_address(l->link.fd, false, &own) || addr_is_loopback(&peer) ||
           addr_has_same_ip(&own, &peer);
}

bool
takeover_sockets_is_own(const struct addr *a)
{
    struct sockaddr_storage room;
    struct addr any_port = *a;

    any_port.port = 0;
    socklen_t len = sockaddr_of(&any_port, &room);
    int fd = socket(room.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool is_own = fd >= 0 && bind(fd, (struct sockaddr *)&room, len) == 0;

    if (fd >= 0) {
        close(fd);
    }
    return is_own;
}

/* Returns an address with port 0 unless the name is such as tcp6:[::1]:11211. */
static struct addr
address_of(struct slice name)
{
    char text[ADDR_TEXT_MAX];
    struct addr a;

    if (!slice_starts(slice_take(&name, ':'), SLICE("tcp")) || name.len == 0 ||
        name.len >= sizeof text) {
        return (struct addr){ .port = 0 };
    }
    snprintf(text, sizeof text, "%.*s", (int)name.len, name.ptr);
    return sockaddr_parse(text, &a) ? a : (struct addr){ .port = 0 };
}

/* The rows N:addr, N:listen_addr and N:state come in this order. A client on a Unix socket has no
 * address of its own. */
bool
takeover_sockets_next(struct slice *rows, struct takeover_socket *ret)
{
    struct slice name, value;

    *ret = (struct takeover_socket){ .name = "" };
    while (stat_rows_next(rows, &name, &value)) {
        (void)slice_take(&name, ':');
        if (slice_is(name, "addr") || slice_starts(value, SLICE("unix:"))) {
            *ret = (struct takeover_socket){ .addr = address_of(value) };
            snprintf(ret->name, sizeof ret->name, "%.*s", (int)value.len, value.ptr);
        } else if (slice_is(name, "listen_addr")) {
            ret->server = address_of(value);
        } else if (slice_is(name, "state") && strncmp(ret->name, "udp", 3) != 0) {
            ret->is_listener = slice_is(value, "conn_listening");
            ret->is_asking = slice_is(value, "conn_parse_cmd");
            return true;
        }
    }
    return false;
}

bool
takeover_sockets_is_spared(const struct takeover_socket *client)
{
    uid_t owner;

    return tcp_diag_owner(&client->addr, &client->server, &owner) &&
           (owner == 0 || owner == geteuid());
}

void
takeover_sockets_add(struct takeover_addresses *list, const struct addr *a)
{
    unsigned i = 0;

    while (i < list->count && memcmp(&list->addr[i], a, sizeof *a) != 0) {
        i++;
    }
    if (i == TAKEOVER_SOCKETS_MAX) {
        list->is_incomplete = true;
        return;
    }
    list->count += i == list->count;
    list->addr[i] = *a;
    list->sockets[i]++;
}

/* Finds the link by its address, or else, as behind NAT, by its state. Returns its position. */
static unsigned
link_find(struct slice rows, const struct addr *own, struct takeover_socket *ret)
{
    unsigned found = 0, position = 1;

    *ret = (struct takeover_socket){ .name = "" };
    for (struct takeover_socket one; takeover_sockets_next(&rows, &one); position++) {
        bool is_own = own->port != 0 && memcmp(&one.addr, own, sizeof *own) == 0;

        if (is_own || (found == 0 && one.is_asking)) {
            found = position;
            *ret = one;
        }
    }
    return found;
}

/* True if the kernel has the server's end of the connection, and no FIN has arrived there. */
static bool
is_established(const struct takeover_socket *client)
{
    uid_t owner;

    return tcp_diag_owner(&client->server, &client->addr, &owner);
}

/* is_visible: the kernel tells about the server's connections. The server may still list one that
 * its client has closed. */
static void
socket_count(const struct takeover_socket *one, uint16_t port, bool is_visible,
             struct takeover_sockets *sum)
{
    bool is_on_port =
        one->addr.port != 0 && (one->is_listener ? one->addr : one->server).port == port;

    if (one->is_listener) {
        if (is_on_port) {
            takeover_sockets_add(&sum->listening, &one->addr);
        }
    } else if (!is_on_port || (is_visible && takeover_sockets_is_spared(one))) {
        sum->staying++;
        memcpy(sum->staying_name, one->name, sizeof one->name);
    } else if (port != 0 && (!is_visible || is_established(one))) {
        takeover_sockets_add(&sum->used, &one->server);
        memcpy(sum->used_by, one->name, sizeof one->name);
    }
}

err_t
takeover_sockets_ask(struct text_client *l, struct takeover_sockets *ret, struct err_detail *d)
{
    struct buf list = { 0 };
    struct addr own = { .port = 0 };
    struct takeover_socket link, one;
    err_t e = stat_query_try(l, "stats conns", &list, d);
    struct slice rows = stat_query_of(&list);
    bool is_tcp = takeover_sockets_address(l->link.fd, false, &own);
    unsigned link_position = link_find(rows, &own, &link);

    *ret = (struct takeover_sockets){ .is_here = is_tcp && takeover_sockets_is_local(l) &&
                                                 memcmp(&link.addr, &own, sizeof own) == 0 };
    bool is_visible = ret->is_here && is_established(&link);

    for (unsigned position = 1; !e && takeover_sockets_next(&rows, &one); position++) {
        if (position != link_position) {
            socket_count(&one, link.server.port, is_visible, ret);
        }
    }
    buf_free(&list);
    return e;
}
