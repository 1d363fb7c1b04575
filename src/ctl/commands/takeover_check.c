#define _GNU_SOURCE /* memmem() */
#include "ctl/commands/takeover_check.h"
#include "ctl/cli/copy_target.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/takeover_sockets.h"

#include <string.h>
#include <unistd.h>

static err_t
node_add(const struct member_reply *r, struct takeover_nodes *sum, struct err_detail *d)
{
    uint64_t clock = stat_query_number(stat_query_of(&r->first), "version_clock");
    uint64_t life = stat_query_number(stat_query_of(&r->first), "tombstone_seconds");
    uint64_t limit = stat_query_number(stat_query_of(&r->first), "limit_maxbytes");
    uint64_t bytes = stat_query_number(stat_query_of(&r->first), "bytes");

    if (r->error) {
        return err_set(d, ERR_IO, "cannot ask the node %.60s: %.170s", r->name, r->why.text);
    }
    if (life == 0) {
        return err_set(d, ERR_DENIED, "the node %.60s must be upgraded to 0.5.0 first", r->name);
    }
    sum->clock = clock < sum->clock ? clock : sum->clock;
    sum->tombstone_life = life < sum->tombstone_life ? life : sum->tombstone_life;
    sum->free_bytes += limit > bytes ? limit - bytes : 0;
    return ERR_OK;
}

err_t
takeover_check_nodes(struct subcommand_call *c, struct takeover_nodes *ret, struct err_detail *d)
{
    struct member_poll poll = { &c->link, &c->members, c->link.timeout,
                                .skips = member_poll_is_idle, .commands = "stats node,stats" };
    struct buf cluster = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    *ret = (struct takeover_nodes){ .clock = UINT64_MAX, .tombstone_life = UINT64_MAX };
    poll.cluster = stat_query_of(&cluster);
    if (!e && cluster.len == 0) {
        e = err_set(
            d, ERR_DENIED,
            "%s is not in a Magpie cluster, and remembers no deletes; name a gateway with -s",
            c->link.address);
    }
    e = e ? e : member_poll_run(&poll, d);
    e = e ? e : member_poll_check_asked(&poll, d);
    for (size_t i = 0; !e && i < poll.count; i++) {
        e = poll.reply[i].is_skipped ? ERR_OK : node_add(&poll.reply[i], ret, d);
    }
    member_poll_fini(&poll);
    buf_free(&cluster);
    return e;
}

/* All old servers may be 127.0.0.1:11211, and each has further addresses. So a server on this
 * machine is named after the machine, and after its own settings. */
static void
source_name(const struct text_client *l, struct slice settings, struct takeover_mark *m)
{
    struct slice listen = stat_rows_find(settings, "inter");
    char host[128] = "", text[ADDR_TEXT_MAX];
    struct addr peer;

    (void)gethostname(host, sizeof host - 1);
    if (!takeover_sockets_address(l->link.fd, true, &peer)) {
        snprintf(m->server, sizeof m->server, "%s/%.150s", host, l->address);
    } else if (takeover_sockets_is_local(l)) {
        listen = slice_is(listen, "NULL") ? SLICE("*") : listen;
        snprintf(m->server, sizeof m->server, "%s:%u/%.*s", host, peer.port,
                 (int)(listen.len < 100 ? listen.len : 100), listen.len > 0 ? listen.ptr : "");
    } else {
        snprintf(m->server, sizeof m->server, "%s", addr_print(&peer, text));
    }
    for (char *blank; (blank = strpbrk(m->server, " \r\n")) != NULL;) {
        *blank = '_';
    }
}

/* The copies would outlive such a flush. memcached's clock starts a minute before its uptime. */
static bool
flush_is_pending(struct slice rows)
{
    return stat_query_number(rows, "oldest") > stat_query_number(rows, "uptime") + 60;
}

/* A restore gives each old server the keys of all, and those that it does not own grow outdated. */
static err_t
source_mark_refuse(struct text_client *l, const struct takeover_mark *m, struct err_detail *d)
{
    struct slice line;
    err_t e = server_request_line(l, &line, d, "mg %s", m->key);

    if (e || !slice_is(line, "HD")) {
        return e;
    }
    return err_set(d, ERR_DENIED,
                   "%s was filled from a cluster, and may have outdated keys of other servers; "
                   "restart it empty, or delete its key %.60s if it is the only server",
                   l->address, m->key);
}

err_t
takeover_check_source(struct text_client *l, struct takeover_mark *m, struct err_detail *d)
{
    struct buf settings = { 0 }, cluster = { 0 };
    err_t e = stat_query_ask(l, "stats settings", &settings, d);

    e = e ? e : cmd_cluster_rows(l, &cluster, d);
    if (!e && cluster.len > 0) {
        e = err_set(d, ERR_DENIED, "%s is a Magpie node or gateway; name the old server",
                    l->address);
    }
    source_name(l, stat_query_of(&settings), m);
    buf_free(&settings);
    buf_free(&cluster);
    return e;
}

err_t
takeover_check_items(struct text_client *l, const struct takeover_mark *m, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = copy_target_greet(l, d);

    if (e == ERR_DENIED) {
        return err_set(d, e, "%s has no meta commands; a memcached before 1.6 needs --no-copy",
                       l->address);
    }
    e = e ? e : stat_query_ask(l, "stats settings", &rows, d);
    e = e ? e : stat_query_ask(l, "stats", &rows, d);
    struct slice all = stat_query_of(&rows);

    if (!e &&
        (stat_rows_says(all, "dump_enabled", "no") || stat_rows_says(all, "lru_crawler", "no"))) {
        e = err_set(d, ERR_DENIED,
                    "%s does not list its keys: it has -X or no_lru_crawler, and needs --no-copy",
                    l->address);
    } else if (!e && flush_is_pending(all)) {
        e = err_set(d, ERR_DENIED, "%s has a delayed flush_all; wait until it is due", l->address);
    }
    buf_free(&rows);
    return e ? e : source_mark_refuse(l, m, d);
}

/* True if no other machine can connect. With a Unix socket, memcached opens no port. */
static bool
listens_on_loopback(const struct buf *settings)
{
    struct slice rows = stat_query_of(settings), listen = stat_rows_find(rows, "inter");
    bool is_loopback = listen.len > 0;

    if (slice_is(listen, "NULL")) {
        return !stat_rows_says(rows, "domain_socket", "NULL");
    }
    while (is_loopback && listen.len > 0) {
        struct slice one = slice_take(&listen, ',');

        is_loopback = slice_starts(one, SLICE("127.")) || slice_starts(one, SLICE("localhost")) ||
                      slice_starts(one, SLICE("[::1]")) || slice_is(one, "::1");
    }
    return is_loopback;
}

/* True for memcached's default, too. */
static bool
listens_everywhere(const struct buf *settings)
{
    struct slice rows = stat_query_of(settings);

    return slice_is_listed(stat_rows_find(rows, "inter"), "NULL * 0.0.0.0", ' ') &&
           stat_rows_says(rows, "domain_socket", "NULL");
}

err_t
takeover_check_gateway(struct subcommand_call *c, struct text_client *old, struct err_detail *d)
{
    struct buf rows = { 0 }, pools = { 0 }, theirs = { 0 };
    err_t e = stat_query_ask(&c->link, "stats cluster", &rows, d);

    e = e ? e : stat_query_try(&c->link, "stats settings", &rows, d);
    e = e ? e : stat_query_try(&c->link, "stats pools", &pools, d);
    e = e ? e : stat_query_ask(old, "stats settings", &theirs, d);
    bool has_teams = pools.len > 0 && memmem(pools.ptr, pools.len, "users=", strlen("users="));

    if (!e && has_teams && !c->prefix &&
        !slice_is(stat_rows_find(stat_query_of(&rows), "gateway"), "yes")) {
        e = err_set(d, ERR_DENIED,
                    "%s is a node of a cluster with teams; name the team's gateway with -s, or "
                    "the keys' prefix with --prefix",
                    c->link.address);
    } else if (!e && listens_on_loopback(&rows) && listens_everywhere(&theirs)) {
        e = err_set(d, ERR_DENIED,
                    "%s listens only on loopback, so clients on other machines would be refused; "
                    "change its setting listen",
                    c->link.address);
    } else if (!e && listens_on_loopback(&theirs) && listens_everywhere(&rows) &&
               takeover_sockets_is_local(&c->link)) {
        e = err_set(d, ERR_DENIED,
                    "%s listens on all addresses, so other machines could read what the old server "
                    "keeps to this one; give it \"listen = 127.0.0.1\", or all of the old server's "
                    "addresses",
                    c->link.address);
    }
    buf_free(&rows);
    buf_free(&pools);
    buf_free(&theirs);
    return e;
}

err_t
takeover_check_target(struct subcommand_call *c, struct takeover_mark *m, struct err_detail *d)
{
    bool resumes = (c->given & SUBCOMMAND_RESUME) != 0, has_keys = false;
    err_t e = takeover_mark_read(m, &c->link, d);

    if (!e && resumes && (m->stage < TAKEOVER_BEGUN || m->version == 0)) {
        return err_set(d, ERR_DENIED,
                       "the cluster has no record of a takeover of %.100s; if its clients have "
                       "moved, do not start again: the keys that are left only miss",
                       m->server);
    }
    if (!e && !resumes && m->stage >= TAKEOVER_BEGUN) {
        return err_set(d, ERR_DENIED,
                       "a takeover of %.100s has begun before; --resume continues it; after a way "
                       "back, first end all sessions with: magpiectl -s %.60s flush",
                       m->server, c->link.address);
    }
    if (!e && !c->move && m->stage != TAKEOVER_MOVED && (c->given & SUBCOMMAND_CHECK) == 0) {
        return err_set(d, ERR_INVALID, "takeover needs --move COMMAND, which moves the clients");
    }
    if (!e && m->stage == TAKEOVER_NO_KEY) {
        const char *prefix = c->prefix ? c->prefix : "";
        struct keylist list = { .prefix = slice_of(prefix, strlen(prefix)), .is_paged = true };

        e = keylist_has_keys(&list, &c->link, &has_keys, d);
        e = e ? e : text_client_reopen(&c->link, d);
    }
    return e || !has_keys
               ? e
               : err_set(d, ERR_DENIED,
                         "the cluster has keys that may be outdated, as after a trial; stop "
                         "shadow, and run \"magpiectl -s %.40s flush\"; if moved clients use "
                         "it, then also \"magpiectl -s %.40s set %.40s ''\"",
                         c->link.address, c->link.address, m->key);
}
