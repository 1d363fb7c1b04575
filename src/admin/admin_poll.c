/*
 * admin_poll.c - asks all members for statistics at the same time.
 *
 * Tested in t/unit/admin/admin_cluster.c and t/scenarios/member_queries.py.
 */
#include "admin/admin_handler.h"

#include <stdio.h>
#include <stdlib.h>

struct listed_member
admin_poll_self(const struct call *c, struct slice cluster)
{
    struct slice id = stat_rows_find(cluster, "self");
    struct listed_member self = member_list_find(cluster, id);

    if (id.len > 0 && self.id.len > 0) { /* a gateway is no member */
        return self;
    }
    return (struct listed_member){ .id = id.len > 0 ? id : SLICE("0"),
                                   .client = slice_of(c->admin->client, strlen(c->admin->client)),
                                   .name = slice_of(c->admin->name, strlen(c->admin->name)) };
}

/* Converts the outcome of a request, and frees its buffers. */
static void
reply_fill(const struct call *c, struct admin_reply *r, struct member_request *q)
{
    bool hides = !r->is_self && c->admin->hides_keys;
    struct slice rest = slice_of(q->replies.ptr, q->replies.len);
    err_t e = q->error ? q->error
                       : stat_lists_join(r->commands, &rest,
                                         hides ? STAT_LISTS_HIDE_ALL : STAT_LISTS_HIDE_NOTHING,
                                         r->is_self ? SLICE("") : c->admin->key_prefix, &r->rows);

    if (e == ERR_DENIED && !q->error) {
        r->status = admin_status_of_reply(rest, &r->why);
    } else if (e) {
        r->status = admin_status_of_error(e);
        err_set(&r->why, e, "%s", q->error ? q->why.text : "out of memory");
        r->rows.len = 0;
    }
    buf_free(&q->lines);
    buf_free(&q->replies);
}

static void
self_ask(const struct call *c, struct admin_reply *r)
{
    const struct admin_backend *backend = admin_backend_of(c);
    struct member_request q = { .error = ERR_OK };

    for (struct slice rest = r->commands; rest.len > 0 && !q.error;) {
        struct slice part[] = { stat_lists_next(&rest), SLICE("\r\n") };

        q.error = backend->ask(backend->arg, part, 2, &q.replies, &q.why);
    }
    reply_fill(c, r, &q);
}

/* Answers for a member, or returns true with a request for it. */
static bool
reply_begin(const struct call *c, const struct admin_poll *p, struct admin_reply *r,
            struct member_request *q)
{
    const char *commands = p->choose ? p->choose(&r->member) : p->commands;
    struct slice address = member_list_value(&r->member, "cluster");
    const char *why = NULL;

    r->commands = slice_of(commands, strlen(commands));
    r->is_skipped = !r->is_self && !p->only && member_list_is_down(&r->member);
    if (r->is_self) {
        self_ask(c, r);
        return false;
    }
    if (r->is_skipped || address.len >= sizeof q->address) {
        why = r->is_skipped ? "the node is dead" : "the node's address is too long";
    } else if (!stat_lists_write(r->commands, &q->lines)) {
        buf_free(&q->lines);
        why = "out of memory";
    }
    snprintf(q->address, sizeof q->address, "%.*s", (int)address.len, address.ptr);
    r->status = why ? admin_status_of_error(err_set(&r->why, ERR_IO, "%s", why)) : 0;
    return !why;
}

bool
admin_poll_run(struct call *c, struct slice cluster, struct admin_poll *p)
{
    const struct admin_backend *backend = admin_backend_of(c);
    const struct listed_member self = admin_poll_self(c, cluster);
    const bool is_one = p->only || !stat_rows_says(cluster, "cluster", "yes");
    struct listed_member m = p->only ? *p->only : self;
    size_t count = is_one;
    size_t sent = 0;

    for (struct slice rest = cluster; !is_one && member_list_next(&rest, &m);) {
        count++;
    }
    struct member_request *request = calloc(count + 1, sizeof *request);

    p->reply = request ? calloc(count + 1, sizeof *p->reply) : NULL;
    while (p->reply && p->count < count && (is_one || member_list_next(&cluster, &m))) {
        p->reply[p->count] = (struct admin_reply){ m, .is_self = slice_eq(m.id, self.id) };
        sent += reply_begin(c, p, &p->reply[p->count++], &request[sent]);
    }
    bool ok = p->reply && (sent == 0 || backend->ask_members(backend->arg, request, sent));

    for (size_t i = 0, k = 0; p->reply && k < sent; i++) {
        if (!p->reply[i].is_self && p->reply[i].status == 0) {
            reply_fill(c, &p->reply[i], &request[k++]);
        }
    }
    free(request);
    if (!ok) {
        admin_refuse(c->response, 503, "too many requests wait for other nodes, or out of memory");
    }
    return ok;
}

void
admin_poll_fini(struct admin_poll *p)
{
    while (p->count > 0) {
        buf_free(&p->reply[--p->count].rows);
    }
    free(p->reply);
}
