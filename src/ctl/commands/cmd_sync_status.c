/*
 * cmd_sync_status.c - checks that all replicas are in sync, as a rolling restart requires.
 *
 * Tested in t/system/ctl.py and t/cluster/operators.py.
 */
#include "ctl/cli/copies_text.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "types/cluster.h"
#include "types/sync_fault.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define ASK_EVERY (250 * USEC_PER_MSEC)
#define WAIT_MAX  86400 /* seconds */

#define WORD_MAX 24 /* bytes of an id, or of a word such as "syncing", with its NUL */

/* A node as another one sees it. */
struct member {
    char id[WORD_MAX], state[WORD_MAX], place[WORD_MAX], since[WORD_MAX];
    char client[CLUSTER_NAME_MAX], name[CLUSTER_NAME_MAX];
    enum sync_fault link, fault; /* the other node's link to it, and its own report */
    bool            lacks_writes;
    enum copies_text_keys keys;
};

/* One node's reply to "stats cluster". */
struct answer {
    char     cluster[WORD_MAX], self[WORD_MAX], phase[WORD_MAX], digest[WORD_MAX];
    char     in_sync[WORD_MAX], ready[WORD_MAX], copying[WORD_MAX];
    char     replicas[WORD_MAX], records[WORD_MAX], bytes[WORD_MAX];
    char     skew[WORD_MAX], skew_peer[WORD_MAX], refusals[WORD_MAX];
    char     pending[WORD_MAX], majority[WORD_MAX], quorum[WORD_MAX];
    char     surviving[WORD_MAX];
    struct member *member;
    size_t   members;
};

struct round {
    struct text_client *link;   /* to the server that the user named */
    const struct connector *members; /* connects to the other nodes */
    struct buf          report; /* "STAT name client problem" for each node that is not in sync */
    struct answer       first;  /* that server's reply */
    size_t              replaced; /* dead members without a ring entry */
    enum copies_text_keys keys;   /* by all members that have answered */
};

/* -- parsing ----------------------------------------------------------------------------------- */

static void
word_copy(char *out, size_t size, struct slice word)
{
    snprintf(out, size, "%.*s", (int)word.len, word.ptr);
}

/* Parses a row "ID:name value". Returns false if out of memory. */
static bool
member_take(struct answer *a, struct slice id, struct slice name, struct slice value)
{
    struct member *m = a->members > 0 ? &a->member[a->members - 1] : NULL;

    if (!m || !slice_is(id, m->id)) {
        m = realloc(a->member, (a->members + 1) * sizeof *m);
        if (!m) {
            return false;
        }
        a->member = m;
        m = &a->member[a->members++];
        *m = (struct member){ .keys = COPIES_TEXT_UNKNOWN };
        word_copy(m->id, sizeof m->id, id);
    }
    if (slice_is(name, "client")) {
        word_copy(m->client, sizeof m->client, value);
        word_copy(m->name, sizeof m->name, value); /* older nodes send no name */
    } else if (slice_is(name, "name")) {
        word_copy(m->name, sizeof m->name, value);
    } else if (slice_is(name, "state")) {
        word_copy(m->state, sizeof m->state, value);
    } else if (slice_is(name, "place")) {
        word_copy(m->place, sizeof m->place, value);
    } else if (slice_is(name, "since")) {
        word_copy(m->since, sizeof m->since, value);
    } else if (slice_is(name, "link")) {
        m->link = sync_fault_parse(value);
    } else if (slice_is(name, "sync")) {
        m->fault = sync_fault_parse(value);
    } else if (slice_is(name, "lacks_writes")) {
        m->lacks_writes = slice_is(value, "yes");
    } else if (slice_is(name, "partial_copies")) {
        m->keys = copies_text_parse(value);
    }
    return true;
}

/* Parses a row without its "STAT ". Returns false if out of memory. */
static bool
row_take(struct answer *a, struct slice row)
{
    const struct {
        const char *name;
        char       *out;
    } field[] = {
        { "cluster", a->cluster }, { "self", a->self },       { "phase", a->phase },
        { "in_sync", a->in_sync }, { "ready", a->ready },     { "copying", a->copying },
        { "replicas", a->replicas }, { "ring_digest", a->digest },
        { "copied_records", a->records }, { "copied_bytes", a->bytes },
        { "clock_skew", a->skew }, { "clock_peer", a->skew_peer },
        { "clock_refusals", a->refusals },
        { "epoch_pending", a->pending }, { "majority", a->majority }, { "quorum", a->quorum },
        { "surviving_hits", a->surviving },
    };
    const char *blank = memchr(row.ptr, ' ', row.len);
    struct slice name = slice_of(row.ptr, blank ? (size_t)(blank - row.ptr) : row.len);
    struct slice value = slice_from(row, name.len + (blank != NULL));
    const char *colon = memchr(name.ptr, ':', name.len);

    if (colon) {
        struct slice id = slice_of(name.ptr, (size_t)(colon - name.ptr));

        return member_take(a, id, slice_from(name, id.len + 1), value);
    }
    for (size_t i = 0; i < sizeof field / sizeof *field; i++) {
        if (slice_is(name, field[i].name)) {
            word_copy(field[i].out, WORD_MAX, value);
        }
    }
    return true;
}

static err_t
answer_read(struct text_client *l, struct answer *ret, struct err_detail *d)
{
    struct slice line;
    err_t e = text_client_send(l, SLICE("stats cluster\r\n"), d);

    e = e ? e : text_client_text(l, &line, d);
    while (!e && line.len > 5 && memcmp(line.ptr, "STAT ", 5) == 0) {
        if (!row_take(ret, slice_from(line, 5))) {
            return err_set(d, ERR_NOMEM, "out of memory for the answer");
        }
        e = text_client_text(l, &line, d);
    }
    if (!e && (!slice_is(line, "END") || ret->in_sync[0] == '\0')) {
        return err_set(d, ERR_DENIED, "%s is not in a cluster", l->address);
    }
    return e;
}

static bool
says(const char *word, const char *what)
{
    return strcmp(word, what) == 0;
}

/* -- checking all nodes ------------------------------------------------------------------------ */

/* Returns the name of a member, or the id if it is unknown. */
static const char *
member_name(const struct answer *a, const char *id)
{
    for (size_t i = 0; i < a->members; i++) {
        if (says(a->member[i].id, id)) {
            return a->member[i].name;
        }
    }
    return id;
}

/* Describes the problem that a node reports about itself; empty if there is none. */
static void
answer_judge(const struct answer *a, const struct answer *first, char *out, size_t size)
{
    bool behind = a->skew[0] == '-', refusals = says(a->refusals, "yes");

    out[0] = '\0';
    if (a->skew[0] != '\0' && !says(a->skew, "0")) {
        snprintf(out, size, "has a clock %s s %s %s%s", a->skew + behind,
                 behind ? "behind" : "ahead of", member_name(a, a->skew_peer),
                 refusals ? "; replicas are missing" : "");
    } else if (refusals) {
        snprintf(out, size, "lacks replicas that it refused because of clock skew");
    } else if (says(a->pending, "yes") && says(a->majority, "no")) {
        snprintf(out, size, "reaches no majority of the voters and refuses quorum keys");
    } else if (says(a->copying, "yes")) {
        snprintf(out, size, "is resyncing, %s records and %s bytes so far",
                 a->records, a->bytes);
    } else if (!says(a->ready, "yes")) {
        snprintf(out, size, "is not ready (%s)", a->phase);
    } else if (!says(a->digest, first->digest)) {
        snprintf(out, size, "has a different ring than %s", member_name(first, first->self));
    } else if (says(a->pending, "yes")) {
        snprintf(out, size, "waits until the voters agree on the ring of quorum keys");
    }
}

/* Reports the links of m that fail, and the nodes that lack its writes, from its answer. Returns
 * false if out of memory. */
static bool
member_report_links(struct round *r, const struct member *m, const struct answer *a)
{
    bool ok = true;

    for (size_t i = 0; i < a->members; i++) {
        const struct member *peer = &a->member[i];
        const char *phrase[] = { sync_fault_phrase(peer->link),
                                 peer->lacks_writes ? sync_fault_phrase(SYNC_FAULT_WRITES) : NULL };

        for (size_t k = 0; k < sizeof phrase / sizeof *phrase; k++) {
            ok = ok && (!phrase[k] || buf_printf(&r->report, "STAT %s %s %s %s\r\n", m->name,
                                                 m->client, phrase[k], peer->name));
        }
    }
    return ok;
}

/* Returns which keys have their copies on a node, from its own answer on the link l. An older
 * release does not say, but it has all of them unless it has evicted. */
static enum copies_text_keys
answer_keys(const struct answer *a, struct text_client *l)
{
    struct buf rows = { 0 };
    bool has_all;

    for (size_t i = 0; i < a->members; i++) {
        if (says(a->member[i].id, a->self) && a->member[i].keys != COPIES_TEXT_UNKNOWN) {
            return a->member[i].keys;
        }
    }
    /* Unlike "stats", this counter is not affected by "stats reset". */
    has_all = !stat_query_ask(l, "stats metrics", &rows, NULL) &&
              slice_is(stat_rows_find(stat_query_of(&rows), "evictions_total"), "0");
    buf_free(&rows);
    return has_all ? COPIES_TEXT_ALL : COPIES_TEXT_UNKNOWN;
}

/* Queries a member and reports it if it is not in sync. Returns false if out of memory. */
static bool
member_ask(struct round *r, const struct member *m, bool *all)
{
    struct answer own = { .cluster = "" };
    const struct answer *a = &own;
    struct text_client l = { 0 };
    struct err_detail d = { .text = "" };
    char why[sizeof d.text + 20] = "";
    bool ok;

    if (says(m->id, r->first.self)) {
        a = &r->first;
    } else if (says(m->state, "dead") || says(m->state, "left")) {
        snprintf(why, sizeof why, "is %s", says(m->state, "dead") ? "dead" : "stopped");
    } else if (text_client_open(&l, r->members, m->client, r->link->timeout, &d) ||
               answer_read(&l, &own, &d)) {
        snprintf(why, sizeof why, "cannot be queried: %s", d.text);
    }
    if (why[0] == '\0') {
        enum copies_text_keys keys = answer_keys(a, a == &own ? &l : r->link);

        r->keys = keys > r->keys ? keys : r->keys;
        answer_judge(a, &r->first, why, sizeof why);
        *all = *all && says(a->in_sync, "all");
    }
    *all = *all && why[0] == '\0';
    ok = why[0] == '\0' || buf_printf(&r->report, "STAT %s %s %s\r\n", m->name, m->client, why);
    ok = ok && member_report_links(r, m, a);
    text_client_close(&l);
    free(own.member);
    return ok;
}

/* Reports a dead member without a ring entry. Returns false if out of memory. */
static bool
member_report_replaced(struct round *r, const struct member *m)
{
    char since[WORD_MAX];

    r->replaced++;
    text_table_seconds(strtod(m->since, NULL), since, sizeof since);
    return buf_printf(&r->report,
                      "STAT %s %s is dead for %s and not in the ring; start it or forget it\r\n",
                      m->name, m->client, since);
}

/* Names the busy nodes, for a round that has found no clearer cause. Returns false if out of
 * memory. */
static bool
round_report_busy(struct round *r)
{
    bool ok = true;

    for (size_t i = 0; ok && i < r->first.members; i++) {
        const struct member *m = &r->first.member[i];

        ok = m->fault != SYNC_FAULT_BUSY ||
             buf_printf(&r->report, "STAT %s %s compares records or waits for other nodes\r\n",
                        m->name, m->client);
    }
    return ok;
}

/* Queries each member once. *ret_all: true if no replica is missing, even with dead members. */
static err_t
round_run(struct round *r, bool *ret_all, struct err_detail *d)
{
    err_t e = text_client_reopen(r->link, d);

    free(r->first.member);
    r->first = (struct answer){ .cluster = "" };
    r->report.len = 0;
    r->replaced = 0;
    r->keys = COPIES_TEXT_ALL;
    *ret_all = true;
    e = e ? e : answer_read(r->link, &r->first, d);
    for (size_t i = 0; !e && i < r->first.members; i++) {
        const struct member *m = &r->first.member[i];
        bool replaced = says(m->state, "dead") && says(m->place, "-");

        if (!(replaced ? member_report_replaced(r, m) : member_ask(r, m, ret_all))) {
            return err_set(d, ERR_NOMEM, "out of memory for the report");
        }
    }
    if (!e && !*ret_all && r->report.len == 0 && !round_report_busy(r)) {
        return err_set(d, ERR_NOMEM, "out of memory for the report");
    }
    return e;
}

bool
cmd_sync_status_check(struct text_client *l, size_t nodes)
{
    struct round r = { .link = l, .members = l->way };
    bool all = false;
    err_t e = round_run(&r, &all, NULL);

    all = !e && all && r.first.members - r.replaced == nodes;
    free(r.first.member);
    buf_free(&r.report);
    return all;
}

/* -- the subcommand ---------------------------------------------------------------------------- */

/* Takes the next row of the report. */
static bool
report_next(struct slice *rest, struct slice *ret_name, struct slice *ret_client,
            struct slice *ret_problem)
{
    if (!stat_rows_next(rest, ret_name, ret_problem)) {
        return false;
    }
    *ret_client = server_request_word(*ret_problem, 0);
    *ret_problem = slice_from(*ret_problem, ret_client->len + 1);
    return true;
}

/* Returns the value as in "stats cluster". A cluster that is not in sync may lack any copy. */
static struct slice
partial_copies_of(const struct round *r, bool all)
{
    if (!all || r->keys == COPIES_TEXT_UNKNOWN) {
        return SLICE("-");
    }
    return r->keys == COPIES_TEXT_HOT ? SLICE("yes") : SLICE("no");
}

/* Prints the line of a cluster that is in sync. It has the share of hits only if keys may lack
 * copies. */
static void
round_print_in_sync(const struct round *r)
{
    const struct answer *a = &r->first;
    char text[COPIES_TEXT_MAX];

    printf("in sync: %zu nodes, %s", a->members,
           copies_text_keys(r->keys, strtoul(a->replicas, NULL, 10), a->members, text));
    if (r->keys != COPIES_TEXT_ALL &&
        copies_text_survival(slice_of(a->surviving, strlen(a->surviving)), text)) {
        printf("; %s a node", text);
    }
    putchar('\n');
}

/* Prints the report as JSON. */
static err_t
round_say(const struct round *r, bool all, struct err_detail *d)
{
    static const struct text_table_column columns[] = {
        { .name = "name" }, { .name = "client" }, { .name = "problem" },
    };
    struct text_table t = TABLE(columns);
    struct slice rest = stat_query_of(&r->report), name, client, problem;
    struct output s;
    err_t e;

    while (report_next(&rest, &name, &client, &problem)) {
        text_table_add(&t, name);
        text_table_add(&t, client);
        text_table_add(&t, problem);
    }
    output_begin(&s);
    output_flag(&s, "in_sync", all);
    output_number(&s, "nodes", (int64_t)r->first.members);
    output_stat(&s, "replicas", slice_of(r->first.replicas, strlen(r->first.replicas)));
    output_stat(&s, "partial_copies", partial_copies_of(r, all));
    output_stat(&s, "surviving_hits", slice_of(r->first.surviving, strlen(r->first.surviving)));
    output_table(&s, "problems", &t);
    e = output_end(&s, d);
    text_table_free(&t);
    return e;
}

err_t
cmd_sync_status_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const struct timespec pause = { .tv_nsec = ASK_EVERY * 1000 };
    struct round r = { .link = &c->link, .members = &c->members };
    uint32_t wait;
    usec_t until;
    bool all = false;
    err_t e = server_request_number(c->wait, "wait", 0, WAIT_MAX, 0, &wait, d);

    if (e) {
        return e;
    }
    until = clock_now() + wait * USEC_PER_SEC;
    for (;;) {
        e = round_run(&r, &all, d);
        all = all && r.replaced == 0;
        if ((!e && all) || (e && e != ERR_IO && e != ERR_TIMEOUT) ||
            clock_now() >= until || interrupt_came()) {
            break;
        }
        nanosleep(&pause, NULL);
    }
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        e = round_say(&r, all, d);
    } else if (!e && all) {
        round_print_in_sync(&r);
        if (says(r.first.quorum, "refused")) {
            fputs("magpiectl: warning: quorum keys are refused; see \"magpiectl status\"\n",
                  stderr);
        }
    } else if (!e) {
        struct slice rest = stat_query_of(&r.report), name, client, problem;

        while (report_next(&rest, &name, &client, &problem)) {
            printf("%.*s %.*s\n", (int)name.len, name.ptr, (int)problem.len, problem.ptr);
        }
        puts("not in sync");
    }
    *ret = all ? SUBCOMMAND_OK : SUBCOMMAND_NO;
    free(r.first.member);
    buf_free(&r.report);
    return e;
}
