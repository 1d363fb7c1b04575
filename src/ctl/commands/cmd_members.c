/*
 * cmd_members.c - changes the members of a cluster: drain, join, forget and remove-node.
 *
 * Tested in t/system/ctl.py, t/cluster/operators.py and t/scenarios/mistakes.py.
 */
#include "ctl/cli/interrupt.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "encoding/member_list.h"
#include "types/cluster.h"

#include <stdio.h>
#include <unistd.h>

#define JOIN_DELAY 5U /* seconds */

err_t
cmd_members_drain(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    (void)ret;
    return cmd_cluster_explain(server_request_tell(c, d, "cluster drain"), d);
}

/* Gives a user at a terminal time to cancel. A question would stop the scripts that run there. */
static err_t
join_warn(struct subcommand_call *c, struct err_detail *d)
{
    if (!isatty(STDERR_FILENO)) {
        return ERR_OK;
    }
    fprintf(stderr,
            "magpiectl: if %s is in another cluster, the two merge. An earlier flush or deletion\n"
            "by prefix in either can then remove the older keys of both. Ctrl-C cancels; "
            "waiting %u s.\n",
            c->argv[0], JOIN_DELAY);
    (void)sleep(JOIN_DELAY);
    return interrupt_came() ? err_set(d, ERR_DENIED, "cancelled") : text_client_reopen(&c->link, d);
}

err_t
cmd_members_join(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    err_t e = server_request_check(c->argv[0], "a place", d);

    (void)ret;
    e = e ? e : join_warn(c, d);
    e = e ? e : server_request_tell(c, d, "cluster join %s", c->argv[0]);
    return cmd_cluster_explain(e, d);
}

err_t
cmd_members_forget(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    err_t e = server_request_check(c->argv[0], "a node's name", d);

    (void)ret;
    e = e ? e : server_request_tell(c, d, "cluster forget %s", c->argv[0]);
    return cmd_cluster_explain(e, d);
}

/* Finds a member by name, client address or ID. Prefers a live one, because a dead one may have had
 * the same address. */
static bool
member_find(struct slice rows, const char *wanted, struct listed_member *ret)
{
    struct listed_member m;
    bool found = false;

    while (member_list_next(&rows, &m)) {
        if (member_list_is_called(&m, slice_of(wanted, strlen(wanted))) &&
            (!found || slice_is(m.state, "alive"))) {
            *ret = m;
            found = true;
        }
    }
    return found;
}

/* Has the server pass the drain on.  Returns refusal, and leaves *d, if the server cannot. */
static err_t
witness_drain(struct text_client *l, struct slice id, err_t refusal, struct err_detail *d)
{
    struct buf rows = { 0 };
    char line[64];

    snprintf(line, sizeof line, "cluster drain-witness %.*s", (int)id.len, id.ptr);
    bool has_ticket = !stat_query_ask(l, line, &rows, NULL);
    uint64_t ticket = stat_query_number(stat_query_of(&rows), "ticket");

    rows.len = 0;
    err_t e = has_ticket ? cmd_config_live_outcome(l, ticket, &rows, d) : refusal;
    struct slice rest = stat_query_of(&rows);
    struct slice name;
    struct slice answer;

    if (!e && stat_rows_next(&rest, &name, &answer) && !slice_is(answer, "OK")) {
        e = err_set(d, ERR_DENIED, "the witness refuses: %.*s", (int)answer.len, answer.ptr);
    }
    buf_free(&rows);
    return e;
}

/* rows: those of "stats cluster". */
static err_t
member_remove(struct subcommand_call *c, struct slice rows, const char *name, struct err_detail *d)
{
    struct listed_member m = { 0 };
    struct subcommand_call other = *c;
    char place[CLUSTER_NAME_MAX];
    err_t e;

    if (!member_find(rows, name, &m)) {
        return err_set(d, ERR_DENIED, "no node is called %.80s; \"nodes\" lists them", name);
    }
    if (member_list_is_down(&m)) {
        return server_request_tell(c, d, "cluster forget %.*s", (int)m.id.len, m.id.ptr);
    }
    if (slice_eq(m.id, stat_rows_find(rows, "self"))) {
        return server_request_tell(c, d, "cluster drain");
    }
    snprintf(place, sizeof place, "%.*s", (int)m.client.len, m.client.ptr);
    e = text_client_open(&other.link, &c->members, place, c->link.timeout, d);
    e = e ? e : server_request_tell(&other, d, "cluster drain");
    text_client_close(&other.link);
    /* A witness without auth_file refuses all clients. */
    return e && member_list_is_witness(&m) ? witness_drain(&c->link, m.id, e, d) : e;
}

err_t
cmd_members_remove(struct subcommand_call *c, const char *name, struct err_detail *d)
{
    struct buf cluster = { 0 };
    err_t e = text_client_reopen(&c->link, d);

    e = e ? e : cmd_cluster_rows(&c->link, &cluster, d);
    if (!e) {
        e = cluster.len > 0 ? member_remove(c, stat_query_of(&cluster), name, d)
                            : cmd_cluster_refuse(d);
    }
    buf_free(&cluster);
    return e;
}
