#include "ctl/cli/member_poll.h"
#include "ctl/cli/stat_query.h"
#include "encoding/stat_rows.h"
#include "types/member_request.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define THREADS_MAX 64                          /* and as many connections */
#define SHUT        "SERVER_ERROR this witness" /* starts the reply WITNESS_SHUT */
#define BAD_FORMAT  "CLIENT_ERROR bad command line format"

struct run {
    const struct member_poll *poll;
    atomic_size_t next; /* index of the first member that no thread has taken */
};

static const char *
commands_of(const struct member_poll *p, const struct member_reply *r)
{
    return p->choose ? p->choose(&r->member) : p->commands;
}

/* Sends the commands to the member itself. */
static err_t
commands_ask(const struct member_poll *p, struct text_client *l, struct member_reply *r)
{
    struct slice rest = slice_of(commands_of(p, r), strlen(commands_of(p, r)));
    err_t e = ERR_OK;

    for (struct slice one; !e && (one = stat_lists_next(&rest)).len > 0;) {
        size_t before = r->first.len;
        char line[256];

        snprintf(line, sizeof line, "%.*s", (int)one.len, one.ptr);
        e = stat_lists_write_heading(one, &r->first) ? stat_query_ask(l, line, &r->first, &r->why)
                                                     : err_set(&r->why, ERR_NOMEM, "out of memory");
        r->first.len = e ? before : r->first.len;
        e = before > 0 && (e == ERR_UNKNOWN || e == ERR_DENIED) ? ERR_OK : e;
    }
    r->first.len = e ? 0 : r->first.len;
    return e;
}

/* True if a member is alive, but the server is a node that has no direct link to it. */
static bool
member_is_cut_off(const struct member_poll *p, const struct listed_member *m)
{
    struct slice link = member_list_value(m, "link");

    return slice_is(link, "relayed") || (slice_is(link, "down") && slice_is(m->state, "alive") &&
                                         !slice_is(stat_rows_find(p->cluster, "gateway"), "yes"));
}

static bool
server_asks(const struct member_poll *p, const struct member_reply *r)
{
    if (p->ask || r->is_self || r->is_skipped || r->is_refused) {
        return false;
    }
    /* A member that is dead for the server may be on the other side of a split. */
    if (member_is_cut_off(p, &r->member) || (p->is_full && member_list_is_down(&r->member))) {
        return false;
    }
    /* A witness has no keys that a gateway could leave out. */
    if (p->server_filters && !member_list_is_witness(&r->member)) {
        return false;
    }
    return stat_rows_says(p->cluster, "asks_members", "yes");
}

/* Finds out whether the server is a gateway that gives other rights or other keys than a node. */
static err_t
server_check_filter(const struct member_poll *p, bool counts_prefix, bool *ret,
                    struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = stat_rows_says(p->cluster, "gateway", "yes")
                  ? stat_query_ask(p->link, "stats settings all", &rows, d)
                  : ERR_OK;
    bool has_prefix = stat_rows_find(stat_query_of(&rows), "key_prefix").len > 0;
    bool has_tenant = stat_rows_find(stat_query_of(&rows), "tenant").len > 0;

    *ret = !e && (has_tenant || (has_prefix && counts_prefix));
    buf_free(&rows);
    return e;
}

/* Reads the reply to one "stats member".  Fails only if the link does. */
static err_t
server_read(const struct member_poll *p, struct member_reply *r, struct err_detail *d)
{
    const size_t word = sizeof "SERVER_ERROR";
    struct slice line;
    err_t e = text_client_text(p->link, &line, d);

    r->when = clock_now();
    if (e) {
        return e;
    }
    if (line.len > 5 && memcmp(line.ptr, "STAT ", 5) == 0) {
        text_client_unread(p->link, line);
        return stat_query_read(p->link, "stats member", &r->first, d);
    }
    /* These say nothing about the member.  0.5.0 knows no full replies. */
    bool is_declined = slice_starts(line, SLICE(SHUT)) || slice_starts(line, SLICE(BAD_FORMAT));
    bool may_answer_later = p->is_full && p->timeout > MEMBER_REQUEST_TIMEOUT &&
                            slice_starts(line, SLICE("SERVER_ERROR"));

    if (is_declined || may_answer_later) {
        r->is_refused = true;
    } else if (line.len <= word && p->is_full) {
        r->error = err_set(&r->why, ERR_UNKNOWN, "%s does not support \"%s\"", r->client,
                           commands_of(p, r));
    } else if (line.len <= word) {
        r->error = err_set(&r->why, ERR_UNKNOWN, "%s runs an older release", r->name);
    } else {
        r->error = err_set(&r->why, ERR_IO, "%.*s", (int)(line.len - word), line.ptr + word);
        r->is_refused = memcmp(line.ptr, "SERVER_ERROR ", word) != 0;
    }
    return ERR_OK;
}

static err_t
server_fetch(const struct member_poll *p, struct err_detail *d)
{
    struct buf lines = { 0 };
    err_t e = ERR_OK;

    for (const struct member_reply *r = p->reply; !e && r < p->reply + p->count; r++) {
        if (server_asks(p, r) &&
            !buf_printf(&lines, "stats member %.*s %s%s\r\n", (int)r->member.id.len,
                        r->member.id.ptr, p->is_full ? MEMBER_REQUEST_FULL : "",
                        commands_of(p, r))) {
            e = err_set(d, ERR_NOMEM, "out of memory");
        }
    }
    connector_limit(&p->link->link, p->link->timeout += MEMBER_REQUEST_TIMEOUT);
    e = e || lines.len == 0 ? e : text_client_send(p->link, stat_query_of(&lines), d);
    for (struct member_reply *r = p->reply; !e && r < p->reply + p->count; r++) {
        e = server_asks(p, r) ? server_read(p, r, d) : ERR_OK;
    }
    connector_limit(&p->link->link, p->link->timeout -= MEMBER_REQUEST_TIMEOUT);
    if (e) {
        (void)!text_client_reopen(p->link, NULL); /* later commands must not get these replies */
    }
    buf_free(&lines);
    return e;
}

/* Leaves the members to their client ports if the server fails. */
static void
server_fetch_full(struct member_poll *p)
{
    struct err_detail ignored;

    if (!server_check_filter(p, true, &p->server_filters, &ignored) && !server_fetch(p, &ignored)) {
        return;
    }
    (void)!text_client_reopen(p->link, NULL);
    for (struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        r->is_refused = true;
        r->first.len = 0;
        r->why.text[0] = '\0';
    }
}

static void
reply_fetch(const struct member_poll *p, struct member_reply *r)
{
    struct text_client own = { 0 }, *l = r->is_self ? p->link : &own;
    const struct err_detail refusal = r->why;

    if (!r->is_self) {
        r->error = text_client_open(&own, p->connector, r->client, p->timeout, &r->why);
    }
    r->error = r->error ? r->error : p->ask ? p->ask(p, l, r) : commands_ask(p, l, r);
    r->is_direct = true;
    r->why = r->is_refused && refusal.text[0] != '\0' ? refusal : r->why;
    r->when = clock_now();
    text_client_close(&own);
}

static void *
run_work(void *arg)
{
    struct run *run = arg;

    for (size_t i; (i = atomic_fetch_add(&run->next, 1)) < run->poll->count;) {
        if (!run->poll->reply[i].is_skipped && !server_asks(run->poll, &run->poll->reply[i])) {
            reply_fetch(run->poll, &run->poll->reply[i]);
        }
    }
    return NULL;
}

/* The calling thread works too, so a thread that cannot start only costs time. */
static void
replies_fetch(const struct member_poll *p)
{
    struct run run = { .poll = p };
    pthread_t thread[THREADS_MAX - 1];
    size_t started = 0;

    while (started + 1 < p->count && started + 1 < THREADS_MAX &&
           pthread_create(&thread[started], NULL, run_work, &run) == 0) {
        started++;
    }
    run_work(&run);
    while (started > 0) {
        pthread_join(thread[--started], NULL);
    }
}

static struct member_reply *
reply_add(struct member_poll *p, const struct listed_member *m)
{
    struct member_reply *r = &p->reply[p->count++];

    r->member = *m;
    snprintf(r->name, sizeof r->name, "%.*s", (int)m->name.len, m->name.ptr);
    snprintf(r->client, sizeof r->client, "%.*s", (int)m->client.len, m->client.ptr);
    return r;
}

static err_t
run_alone(struct member_poll *p, struct err_detail *d)
{
    struct slice address = slice_of(p->link->address, strlen(p->link->address));
    struct listed_member m = { SLICE("0"), address, address, SLICE("alive"), SLICE("") };
    struct member_reply *r = reply_add(p, &m);

    r->is_self = true;
    reply_fetch(p, r);
    return r->error ? err_set(d, r->error, "%s", r->why.text) : ERR_OK;
}

bool
member_poll_is_idle(const struct member_reply *r)
{
    return !slice_is(member_list_value(&r->member, "acts"), "yes") ||
           member_list_is_down(&r->member) || member_list_is_witness(&r->member);
}

bool
member_poll_is_down(const struct member_reply *r)
{
    return !r->is_self && member_list_is_down(&r->member);
}

bool
member_poll_is_shut(const struct member_reply *r)
{
    return r->error && member_list_is_witness(&r->member) && strstr(r->why.text, SHUT) != NULL;
}

err_t
member_poll_run(struct member_poll *p, struct err_detail *d)
{
    struct slice rest = p->cluster, self = stat_rows_find(p->cluster, "self");
    struct listed_member m;
    bool has_self = false;
    size_t count = 0;

    while (member_list_next(&rest, &m)) {
        count++;
    }
    p->reply = calloc(count + 1, sizeof *p->reply);
    if (!p->reply) {
        return err_set(d, ERR_NOMEM, "out of memory for the answers");
    }
    if (p->cluster.len == 0) {
        return run_alone(p, d);
    }
    for (rest = p->cluster; member_list_next(&rest, &m);) {
        struct member_reply *r = reply_add(p, &m);

        /* Only one thread may use the link, even if the list repeats an id. */
        r->is_self = !has_self && slice_eq(m.id, self);
        has_self = has_self || r->is_self;
        r->is_skipped = p->skips(r);
    }
    err_t e = ERR_OK;

    if (p->is_full) {
        server_fetch_full(p);
    } else if (!p->ask) {
        e = server_fetch(p, d);
    }
    if (!e) {
        replies_fetch(p);
    }
    return e;
}

err_t
member_poll_run_for_keys(struct member_poll *p, struct err_detail *d)
{
    err_t e = server_check_filter(p, !p->ignores_key_prefix, &p->is_of_gateway, d);

    p->cluster = p->is_of_gateway ? SLICE("") : p->cluster;
    return e ? e : member_poll_run(p, d);
}

err_t
member_poll_check_asked(const struct member_poll *p, struct err_detail *d)
{
    struct slice problem = stat_rows_find(p->cluster, "problem");

    for (size_t i = 0; i < p->count; i++) {
        if (!p->reply[i].is_skipped) {
            return ERR_OK;
        }
    }
    problem = problem.len > 0 ? problem : SLICE("it knows no node that serves");
    return err_set(d, ERR_IO, "%s: %.*s", p->link->address, (int)problem.len, problem.ptr);
}

void
member_poll_fini(struct member_poll *p)
{
    for (size_t i = 0; i < p->count; i++) {
        buf_free(&p->reply[i].first);
    }
    free(p->reply);
    p->reply = NULL;
    p->count = 0;
}
