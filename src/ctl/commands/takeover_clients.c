#include "ctl/commands/takeover_clients.h"
#include "ctl/cli/copy_target.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/takeover_check.h"
#include "net/sockaddr.h"
#include "net/tcp_diag.h"

#include <string.h>
#include <unistd.h>

#define POLLS       10
#define POLL_PERIOD (NSEC_PER_SEC / 10)

/* Addresses are such as tcp:127.0.0.1:40000 or unix:/run/memcached.sock. */
struct listed {
    char client[80], server[80];
    bool is_asking; /* it runs a command, as the one that has asked for the list does */
};

/* Takes the next client from "stats conns", which has the rows N:addr, N:listen_addr and N:state
 * in this order. A client on a Unix socket has no address of its own. */
static bool
listed_next(struct slice *rows, struct listed *ret)
{
    struct slice name, value;

    *ret = (struct listed){ .client = "" };
    while (stat_rows_next(rows, &name, &value)) {
        (void)slice_take(&name, ':');
        if (slice_is(name, "addr") || slice_starts(value, SLICE("unix:"))) {
            snprintf(ret->client, sizeof ret->client, "%.*s", (int)value.len, value.ptr);
        } else if (slice_is(name, "listen_addr")) {
            snprintf(ret->server, sizeof ret->server, "%.*s", (int)value.len, value.ptr);
        } else if (slice_is(name, "state") && !slice_is(value, "conn_listening") &&
                   strncmp(ret->client, "udp", 3) != 0) {
            ret->is_asking = slice_is(value, "conn_parse_cmd");
            return true;
        }
    }
    return false;
}

static bool
address_parse(const char *name, struct addr *ret)
{
    const char *colon = strchr(name, ':');

    return colon && strncmp(name, "tcp", 3) == 0 && sockaddr_parse(colon + 1, ret);
}

err_t
takeover_clients_close(struct text_client *old, struct err_detail *d)
{
    struct buf list = { 0 };
    struct addr peer, client, server;
    struct listed one;
    uid_t owner;
    err_t e = copy_target_greet(old, d);

    if (e || !takeover_check_is_local(old) || !takeover_check_address(old->link.fd, true, &peer)) {
        return e;
    }
    e = stat_query_ask(old, "stats conns", &list, d);
    for (struct slice rows = stat_query_of(&list); !e && listed_next(&rows, &one);) {
        /* The port keeps a server from naming the connections of other programs. */
        if (address_parse(one.client, &client) && address_parse(one.server, &server) &&
            server.port == peer.port &&
            !(tcp_diag_owner(&client, &server, &owner) && (owner == 0 || owner == geteuid()))) {
            tcp_diag_close(&server, &client);
        }
    }
    buf_free(&list);
    return e;
}

static void
clients_count(struct slice rows, struct takeover_clients *ret)
{
    bool has_seen_own = false;

    ret->count = 0;
    for (struct listed one; listed_next(&rows, &one); has_seen_own |= one.is_asking) {
        if (has_seen_own || !one.is_asking) {
            ret->count++;
            snprintf(ret->example, sizeof ret->example, "%s", one.client);
        }
    }
}

err_t
takeover_clients_find(struct text_client *old, struct takeover_clients *ret, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = copy_target_greet(old, d);

    *ret = (struct takeover_clients){ 0 };
    for (unsigned polls = 0; !e && (polls == 0 || ret->count > 0) && polls < POLLS; polls++) {
        copy_pace_sleep(polls > 0 ? POLL_PERIOD : 0);
        rows.len = 0;
        e = stat_query_ask(old, "stats conns", &rows, d);
        clients_count(stat_query_of(&rows), ret);
    }
    buf_free(&rows);
    return e;
}
