#include "ctl/commands/takeover_check.h"
#include "ctl/cli/copy_target.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "net/sockaddr.h"

#include <string.h>
#include <unistd.h>

static err_t
node_add(const struct member_reply *r, struct takeover_nodes *sum, struct err_detail *d)
{
    uint64_t clock = stat_query_number(stat_query_of(&r->first), "version_clock");
    uint64_t life = stat_query_number(stat_query_of(&r->first), "tombstone_seconds");

    if (r->error) {
        return err_set(d, ERR_IO, "cannot ask the node %.60s: %.170s", r->name, r->why.text);
    }
    if (life == 0) {
        return err_set(d, ERR_DENIED, "the node %.60s must be upgraded to 0.5.0 first", r->name);
    }
    sum->clock = clock < sum->clock ? clock : sum->clock;
    sum->tombstone_life = life < sum->tombstone_life ? life : sum->tombstone_life;
    return ERR_OK;
}

err_t
takeover_check_nodes(struct subcommand_call *c, struct takeover_nodes *ret, struct err_detail *d)
{
    struct member_poll poll = { &c->link, &c->members, c->link.timeout,
                                .skips = member_poll_is_idle, .commands = "stats node" };
    struct buf cluster = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    *ret = (struct takeover_nodes){ UINT64_MAX, UINT64_MAX };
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

/* All old servers may be 127.0.0.1:11211, so a local one is named after its machine. */
static void
source_name(const struct text_client *l, struct takeover_mark *m)
{
    struct sockaddr_storage peer = { 0 };
    socklen_t len = sizeof peer;
    char host[128] = "", text[ADDR_TEXT_MAX];
    struct addr addr;

    (void)gethostname(host, sizeof host - 1);
    if (getpeername(l->link.fd, (struct sockaddr *)&peer, &len) != 0 ||
        !sockaddr_to_addr((struct sockaddr *)&peer, &addr)) {
        snprintf(m->server, sizeof m->server, "%s:%.150s", host, l->address);
    } else if (addr_is_loopback(&addr)) {
        snprintf(m->server, sizeof m->server, "%s/%s", host, addr_print(&addr, text));
    } else {
        snprintf(m->server, sizeof m->server, "%s", addr_print(&addr, text));
    }
    for (char *blank; (blank = strpbrk(m->server, " \r\n")) != NULL;) {
        *blank = '_';
    }
}

err_t
takeover_check_source(struct text_client *l, struct takeover_mark *m, struct err_detail *d)
{
    struct buf rows = { 0 }, cluster = { 0 };
    err_t e = copy_target_greet(l, d);

    e = e ? e : stat_query_ask(l, "stats settings", &rows, d);
    e = e ? e : cmd_cluster_rows(l, &cluster, d);
    if (!e && cluster.len > 0) {
        e = err_set(d, ERR_DENIED, "%s is a Magpie node or gateway; name the old server",
                    l->address);
    } else if (!e && (slice_is(stat_rows_find(stat_query_of(&rows), "dump_enabled"), "no") ||
                      slice_is(stat_rows_find(stat_query_of(&rows), "lru_crawler"), "no"))) {
        e = err_set(d, ERR_DENIED, "%s does not list its keys: it has -X or no_lru_crawler",
                    l->address);
    }
    source_name(l, m);
    buf_free(&rows);
    buf_free(&cluster);
    return e;
}

/* A count of items would include flushed ones, and those of other tenants. */
static err_t
target_has_keys(struct subcommand_call *c, bool *ret, struct err_detail *d)
{
    const char *prefix = c->prefix ? c->prefix : "";
    struct keylist list = { .prefix = slice_of(prefix, strlen(prefix)),
                            .is_paged = true,
                            .takes_long = true };
    struct keylist_key key;
    err_t e = keylist_ask(&list, &c->link, d);

    e = e ? e : keylist_receive(&list, &c->link, &key, ret, d);
    return e ? e : text_client_reopen(&c->link, d);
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
                       "back, the cluster's values are outdated: flush it first",
                       m->server);
    }
    if (!e && !c->move && m->stage != TAKEOVER_MOVED) {
        return err_set(d, ERR_INVALID, "takeover needs --move COMMAND, which moves the clients");
    }
    e = e || m->stage != TAKEOVER_NO_KEY ? e : target_has_keys(c, &has_keys, d);
    return e || !has_keys ? e
                          : err_set(d, ERR_DENIED,
                                    "the cluster has keys that may be outdated, as after a trial; "
                                    "flush it first; if moved clients already use it, then also "
                                    "run: magpiectl set %.60s ''",
                                    m->key);
}
