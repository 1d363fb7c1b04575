/*
 * stats_member.c - answers "stats member ID [full] COMMANDS" with another member's statistics.
 *
 * The member applies the client's rights.  Without "full", the reply has no keys.
 *
 * The reply is deferred, so a client asks all members at once by pipelining.  SERVER_ERROR means
 * that the member has failed, and CLIENT_ERROR that it could not be asked.
 *
 * Tested in t/scenarios/member_queries.py and t/cluster/witness_logins.py.
 */
#include "base/num.h"
#include "cluster/view.h"
#include "encoding/stat_lists.h"
#include "encoding/tokenize.h"
#include "node/core/deferred.h"
#include "node/core/tenant.h"
#include "node/stats/stats.h"

/* Each replies with "STAT" rows and one more line, as daemon/peer/member_query.h requires. */
static const char *const allowed[] = {
    /* These change nothing, and are open to tenants.  stat_lists_join() removes their keys. */
    "stats",          "stats apps",  "stats cluster",      "stats compression", "stats history",
    "stats findings", "stats flash", "stats gateways",     "stats items",       "stats latency",
    "stats metrics",  "stats node",  "stats peers",        "stats persist",     "stats pools",
    "stats prefixes", "stats ring",  "stats settings all", "stats sizing",      "stats slabs",
    "stats regions",
};
static const char *const allowed_if_full[] = {
    "stats clients", "stats conns",     "stats extstore",   "stats hotkeys", "stats local",
    "stats sizes",   "stats settings",  "stats slow",       "stats totals",  "config sources",
    "stats reset",   "stats detail on", "stats detail off",
};

#define ALLOWED_COUNT (sizeof allowed / sizeof *allowed)

struct stats_member {
    struct deferred deferred;
    struct stats_member *next;
    struct worker *worker;
    _Atomic bool is_done;
    bool is_full;
    struct buf commands, act_as;
    struct member_request request;
};

/* Returns a bit of its own for an allowed command, and else 0. */
static uint64_t
command_bit(struct slice command, bool is_full)
{
    const struct slice history = SLICE("stats history ");
    uint64_t since;

    if (slice_starts(command, history) && num_parse_u64(slice_from(command, history.len), &since)) {
        command.len = history.len - 1;
    }
    for (size_t i = 0; i < ALLOWED_COUNT; i++) {
        if (slice_is(command, allowed[i])) {
            return UINT64_C(1) << i;
        }
    }
    for (size_t i = 0; is_full && i < sizeof allowed_if_full / sizeof *allowed_if_full; i++) {
        if (slice_is(command, allowed_if_full[i])) {
            return UINT64_C(1) << (ALLOWED_COUNT + i);
        }
    }
    return 0;
}

/* Each command may occur once, which bounds the reply. */
static bool
commands_are_allowed(struct slice commands, bool is_full)
{
    uint64_t seen = 0;
    uint64_t before;

    do {
        before = seen;
        seen |= command_bit(stat_lists_next(&commands), is_full);
    } while (seen != before && commands.len > 0);
    return seen != before;
}

/* Any thread. */
static void
wait_on_done(void *arg)
{
    struct stats_member *m = arg;
    const struct worker *w = m->worker;

    m->is_done = true; /* the worker may now free m */
    w->node->members.wake(w->node->members.arg, w->index);
}

static enum reply_code
wait_begin(struct client *d, const struct addr *to, struct slice commands, bool is_full)
{
    struct worker *w = d->worker;
    struct stats_member *m = deferred_new(d, DEFERRED_MEMBER, NULL, sizeof *m);

    if (!m) {
        return RPL_NO_MEMORY_STATS;
    }
    *m = (struct stats_member){ m->deferred, w->member_waits, w, .request.done = wait_on_done };
    m->is_full = is_full;
    m->request.arg = w->member_waits = m;
    d->expect = d->expect > 0 ? d->expect : CLIENT_EXPECT_NEW; /* room for all members at once */
    (void)addr_print(to, m->request.address);
    if (buf_add(&m->commands, commands.ptr, commands.len) &&
        stat_lists_write(commands, &m->request.lines) &&
        tenant_write_act_as(tenant_follow(d->tenant), &m->act_as)) {
        m->request.act_as = slice_of(m->act_as.ptr, m->act_as.len);
        w->node->members.post(w->node->members.arg, &m->request);
    } else {
        m->request.error = err_set(&m->request.why, ERR_INUSE, "out of memory");
        wait_on_done(m);
    }
    return RPL_NOTHING;
}

enum reply_code
stats_member_run(struct client *d, struct slice args)
{
    const struct view *v = d->worker->view;
    struct stats_sink s;

    (void)token_next(&args);
    struct slice id = token_next(&args);

    args = slice_from(args, args.len > 0 && args.ptr[0] == ' ');
    bool is_full = slice_starts(args, SLICE(MEMBER_REQUEST_FULL));

    args = slice_from(args, is_full ? strlen(MEMBER_REQUEST_FULL) : 0);
    /* The cluster port may admit a connection without a key, which must not get this node's. */
    if (!v || !d->worker->node->members.post || d->is_datagram || d->accepts >= SESSION_TRUSTED) {
        return RPL_ERROR;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        if (i != v->self && slice_is(id, stats_hex(&s, v->node[i].info.id))) {
            return commands_are_allowed(args, is_full)
                       ? wait_begin(d, &v->node[i].info.addr, args, is_full)
                       : RPL_BAD_FORMAT;
        }
    }
    return RPL_CLUSTER_UNKNOWN;
}

static void
wait_reply(const struct stats_member *m)
{
    const struct member_request *r = &m->request;
    enum stat_lists_hide hide = m->is_full ? STAT_LISTS_HIDE_NOTHING : STAT_LISTS_HIDE_KEYS;
    struct deferred_text text = { .value = slice_of(r->replies.ptr, r->replies.len) };
    struct buf rows = { 0 };

    hide = m->worker->node->settings->admin.dump_enabled ? hide : STAT_LISTS_HIDE_ALL;
    if (r->error) {
        text.head = r->error == ERR_DENIED || r->error == ERR_INUSE ? SLICE("CLIENT_ERROR ")
                                                                    : SLICE("SERVER_ERROR ");
        text.value = slice_of(r->why.text, strlen(r->why.text));
    } else {
        err_t e = stat_lists_join(slice_of(m->commands.ptr, m->commands.len), &text.value, hide,
                                  m->worker->key_prefix, &rows);

        text.head = e == ERR_NOMEM ? SLICE("CLIENT_ERROR ") : slice_of(rows.ptr, rows.len);
        text.value = e == ERR_NOMEM ? SLICE("out of memory") : text.value;
        text.value = e ? text.value : SLICE("END");
    }
    text.tail = SLICE("\r\n");
    deferred_send(m->deferred.client, &m->deferred.target, &text);
    buf_free(&rows);
}

void
stats_member_poll(struct worker *w)
{
    for (struct stats_member **at = &w->member_waits, *m; (m = *at) != NULL;) {
        if (!m->is_done) {
            at = &m->next;
            continue;
        }
        *at = m->next;
        if (m->deferred.client) {
            wait_reply(m);
        }
        buf_free(&m->commands);
        buf_free(&m->act_as);
        buf_free(&m->request.lines);
        buf_free(&m->request.replies);
        deferred_free(w, &m->deferred);
    }
}
