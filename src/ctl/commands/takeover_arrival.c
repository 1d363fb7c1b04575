#include "ctl/commands/takeover_arrival.h"
#include "ctl/cli/copy_run.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/takeover_move.h"

#include <string.h>
#include <sys/fsuid.h>
#include <unistd.h>

#define WATCH_TIME   (NSEC_PER_SEC / 4)
#define WAIT_SECONDS 10
#define POLL_PERIOD  (NSEC_PER_SEC / 100)
#define PROBE_USER   65534 /* any user but root, which a move spares */

/* What the probes meet after the move. */
struct probes {
    unsigned moved;             /* addresses that lead to the gateway */
    const struct addr *silent;  /* one at which no server answers any more */
    const struct addr *unmoved; /* one that clients use, and that leads to another server */
    const struct addr *open;    /* one that does so, although the move has to cover it */
};

static err_t
traffic_ask(struct text_client *l, struct takeover_traffic *ret, struct err_detail *d)
{
    struct buf list = { 0 };
    err_t e = stat_query_ask(l, "stats", &list, d);
    struct slice rows = stat_query_of(&list);

    *ret = (struct takeover_traffic){
        .pid = stat_query_number(rows, "pid"),
        .commands = stat_query_number(rows, "cmd_get") + copy_run_writes(rows),
        .connections = stat_query_number(rows, "total_connections"),
        .uptime = stat_query_number(rows, "uptime"),
    };
    buf_free(&list);
    return e;
}

/* Returns the process id of the server that an ordinary user reaches there, or 0. A firewall
 * judges a socket by the file system user that has created it. */
static uint64_t
probe(const struct takeover_arrival *a, const struct addr *address)
{
    struct connector way = connector_for_members(a->old->way, a->old->address);
    struct text_client link = { .address = NULL };
    struct takeover_traffic found = { 0 };
    struct err_detail ignored;
    char text[ADDR_TEXT_MAX];

    (void)setfsuid(PROBE_USER);
    err_t e = text_client_open(&link, &way, addr_print(address, text), a->old->timeout, &ignored);

    (void)setfsuid(geteuid());
    e = e ? e : traffic_ask(&link, &found, &ignored);
    text_client_close(&link);
    return e ? 0 : found.pid;
}

/* Only root can connect as another user, and only local addresses are safe to take from a list. */
static void
probes_choose(struct takeover_arrival *a)
{
    struct takeover_addresses all = a->sockets->used;
    const struct takeover_addresses *listening = &a->sockets->listening;
    struct addr named;

    if (!a->sockets->is_here || geteuid() != 0) {
        return;
    }
    if (takeover_sockets_address(a->old->link.fd, true, &named)) {
        takeover_sockets_add(&all, &named);
    }
    for (unsigned i = 0; i < listening->count; i++) {
        if (!addr_is_any(&listening->addr[i])) {
            takeover_sockets_add(&all, &listening->addr[i]);
        }
    }
    for (const struct addr *one = all.addr; one < all.addr + all.count; one++) {
        if (takeover_sockets_is_own(one) && (a->is_resumed || probe(a, one) != 0)) {
            takeover_sockets_add(&a->probed, one);
        }
    }
}

err_t
takeover_arrival_begin(struct takeover_arrival *a, struct err_detail *d)
{
    struct takeover_traffic old, later, gateway;
    err_t e = traffic_ask(a->old, &old, d);

    e = e ? e : traffic_ask(&a->call->link, &gateway, d);
    if (e) {
        return e;
    }
    probes_choose(a);
    copy_pace_sleep(WATCH_TIME);
    e = traffic_ask(a->old, &later, d);
    e = e ? e : traffic_ask(&a->call->link, &a->gateway, d);
    a->was_busy = !e && later.commands != old.commands;
    a->is_shared = !e && a->gateway.commands != gateway.commands;
    return e;
}

err_t
takeover_arrival_mark(struct takeover_arrival *a, struct err_detail *d)
{
    return traffic_ask(&a->call->link, &a->gateway, d);
}

static bool
is_used(const struct takeover_arrival *a, const struct addr *address)
{
    const struct takeover_addresses *used = &a->sockets->used;

    for (unsigned i = 0; i < used->count; i++) {
        if (memcmp(&used->addr[i], address, sizeof *address) == 0) {
            return true;
        }
    }
    return a->is_resumed && !addr_is_loopback(address);
}

/* A command of the operator's own may only switch a load balancer, and leave loopback alone. */
static bool
move_covers(const struct takeover_arrival *a, const struct addr *address)
{
    return !addr_is_loopback(address) || takeover_move_uses_rules(a->call->move);
}

static struct probes
probes_run(const struct takeover_arrival *a)
{
    struct probes found = { 0 };

    for (const struct addr *one = a->probed.addr; one < a->probed.addr + a->probed.count; one++) {
        uint64_t pid = probe(a, one);

        if (pid == 0) {
            found.silent = one;
        } else if (pid == a->gateway.pid) {
            found.moved++;
        } else if (is_used(a, one)) {
            found.unmoved = one;
        } else if (move_covers(a, one)) {
            found.open = one;
        }
    }
    return found;
}

/* The commands of a shared gateway prove nothing, so its new connections count. */
static err_t
gateway_poll(struct takeover_arrival *a, const struct probes *probes, struct err_detail *d)
{
    struct takeover_traffic now;
    err_t e = traffic_ask(&a->call->link, &now, d);

    a->has_arrived = !e && now.commands != a->gateway.commands &&
                     (!a->is_shared || now.connections > a->gateway.connections + probes->moved);
    return e;
}

static err_t
absence_report(const struct takeover_arrival *a, const struct probes *probes, struct err_detail *d)
{
    char text[ADDR_TEXT_MAX];

    if (probes->silent) {
        return err_set(d, ERR_DENIED, "since the move, clients get no answer at %s",
                       addr_print(probes->silent, text));
    }
    if (probes->unmoved && probes->moved > 0) {
        return err_set(d, ERR_DENIED, "the move has left out the clients at %s",
                       addr_print(probes->unmoved, text));
    }
    if (probes->open && a->sockets->used.count == 0) {
        return err_set(d, ERR_DENIED,
                       "%s still leads to the old server, and no client has reached the gateway in "
                       "%d s",
                       addr_print(probes->open, text), WAIT_SECONDS);
    }
    return err_set(
        d, ERR_DENIED, "the old server had clients%s%s, but none has reached the gateway in %d s",
        a->sockets->used.count > 0 ? ", such as from " : "", a->sockets->used_by, WAIT_SECONDS);
}

/* Returns how long to watch for clients that connect for each request, and are in no list. */
static usec_t
pause_of(const struct takeover_traffic *old)
{
    uint64_t seconds = old->commands > 0 ? 2 * old->uptime / old->commands : 0;

    return (usec_t)(seconds < WAIT_SECONDS ? seconds : WAIT_SECONDS) * USEC_PER_SEC;
}

err_t
takeover_arrival_await(struct takeover_arrival *a, struct err_detail *d)
{
    struct takeover_traffic old, later;
    err_t e = traffic_ask(a->old, &old, d);
    struct probes probes = probes_run(a);
    bool has_missed =
        probes.open != NULL && (old.commands > 0 || takeover_move_uses_rules(a->call->move));
    bool had_clients = a->sockets->used.count > 0 || probes.silent != NULL || has_missed;
    bool needs_commands = a->was_busy || (had_clients && probes.moved == 0);
    usec_t end = clock_now() + (needs_commands ? WAIT_SECONDS * USEC_PER_SEC : pause_of(&old));

    a->probes_moved = probes.moved;
    a->is_blocked = probes.moved == 0 && probes.silent != NULL;
    e = e ? e : gateway_poll(a, &probes, d);
    if (!e && probes.moved > 0 && (probes.silent || probes.unmoved)) {
        return absence_report(a, &probes, d);
    }
    while (!e && (needs_commands || probes.moved == 0) && !a->has_arrived) {
        e = traffic_ask(a->old, &later, d);
        if (e || later.commands != old.commands) {
            return e;
        }
        if (clock_now() >= end) {
            return needs_commands ? absence_report(a, &probes, d) : ERR_OK;
        }
        copy_pace_sleep(POLL_PERIOD);
        e = gateway_poll(a, &probes, d);
    }
    return e;
}

err_t
takeover_arrival_confirm(const struct takeover_arrival *a, uint64_t old_pid, struct err_detail *d)
{
    struct takeover_sockets sockets;
    struct takeover_arrival now = { .old = a->old, .sockets = &sockets, .is_resumed = true };
    char text[ADDR_TEXT_MAX];
    err_t e = takeover_sockets_ask(a->old, &sockets, d);

    if (e) {
        return e;
    }
    probes_choose(&now);
    for (unsigned i = 0; i < now.probed.count; i++) {
        if (probe(&now, &now.probed.addr[i]) == old_pid) {
            return err_set(d, ERR_DENIED,
                           "%s leads to the old server again, as after a restart of the firewall, "
                           "so clients can read outdated values; run the command of --move "
                           "yourself, and then add --resume",
                           addr_print(&now.probed.addr[i], text));
        }
    }
    return ERR_OK;
}

const char *
takeover_arrival_word(const struct takeover_arrival *a)
{
    return a->has_arrived ? "clients" : a->probes_moved > 0 ? "probes" : "nothing";
}

const char *
takeover_arrival_advice(const struct takeover_arrival *a)
{
    if (a->has_arrived) {
        return "";
    }
    return a->probes_moved > 0 ? " from this machine; no client has sent a command yet"
                               : "; check that the move leads a client to the gateway";
}
