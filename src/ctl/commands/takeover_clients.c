#include "ctl/commands/takeover_clients.h"
#include "ctl/cli/copy_pace.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/takeover_sockets.h"
#include "net/tcp_diag.h"

#include <stdio.h>

#define POLLS       10
#define POLL_PERIOD (NSEC_PER_SEC / 10)

err_t
takeover_clients_close(struct text_client *old, struct err_detail *d)
{
    struct buf list = { 0 };
    struct takeover_socket one;
    struct addr peer;
    err_t e = text_client_reopen(old, d);

    if (e || !takeover_sockets_is_local(old) ||
        !takeover_sockets_address(old->link.fd, true, &peer)) {
        return e;
    }
    e = stat_query_ask(old, "stats conns", &list, d);
    for (struct slice rows = stat_query_of(&list); !e && takeover_sockets_next(&rows, &one);) {
        /* The port keeps a server from naming the connections of other programs. */
        if (one.server.port == peer.port && !takeover_sockets_is_spared(&one)) {
            tcp_diag_close(&one.server, &one.addr);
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
    for (struct takeover_socket one; takeover_sockets_next(&rows, &one);
         has_seen_own |= one.is_asking) {
        if (!one.is_listener && (has_seen_own || !one.is_asking)) {
            ret->count++;
            snprintf(ret->example, sizeof ret->example, "%s", one.name);
        }
    }
}

err_t
takeover_clients_find(struct text_client *old, struct takeover_clients *ret, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = text_client_reopen(old, d);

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
