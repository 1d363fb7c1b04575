/*
 * cmd_config_live.c - shows, compares and changes the settings of running nodes: `magpiectl config
 * get`, `diff` and `set`.
 *
 * Tested in t/system/live_settings.py and t/cluster/settings.py.
 */
#define _GNU_SOURCE /* strverscmp() */
#include "ctl/cli/interrupt.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "settings/settings.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define PLACE_MAX 300 /* bytes of HOST:PORT, or of a name */
#define ASK_EVERY (20 * USEC_PER_MSEC)

struct member {
    char              name[PLACE_MAX], client[PLACE_MAX];
    struct buf        values, sources; /* rows; a node of 0.1.0 has no sources */
    struct err_detail why;             /* empty if it answered */
};

struct members {
    struct member *one;
    size_t         count;
    struct buf     cluster; /* rows of "stats cluster"; empty without --all */
};

/* -- asking ------------------------------------------------------------------------------------ */

static void
members_free(struct members *m)
{
    for (size_t i = 0; i < m->count; i++) {
        buf_free(&m->one[i].values);
        buf_free(&m->one[i].sources);
    }
    free(m->one);
    buf_free(&m->cluster);
}

/* Returns NULL if out of memory. */
static struct member *
members_add(struct members *m, struct slice name, struct slice client)
{
    struct member *grown = realloc(m->one, (m->count + 1) * sizeof *grown);

    if (!grown) {
        return NULL;
    }
    m->one = grown;
    grown += m->count++;
    *grown = (struct member){ .name = "" };
    snprintf(grown->name, sizeof grown->name, "%.*s", (int)name.len, name.ptr);
    snprintf(grown->client, sizeof grown->client, "%.*s", (int)client.len, client.ptr);
    return grown;
}

static err_t
member_ask(struct member *one, struct text_client *l, struct err_detail *d)
{
    err_t e = stat_query_ask(l, "stats settings all", &one->values, d);

    if (!e && stat_rows_find(stat_query_of(&one->values), "memory_limit").len == 0) {
        e = err_set(d, ERR_DENIED, "%s is not a Magpie node", l->address);
    }
    if (!e && (e = stat_query_ask(l, "config sources", &one->sources, d)) == ERR_UNKNOWN) {
        e = err_set(d, ERR_OK, "%s", "");
    }
    one->values.len = e ? 0 : one->values.len;
    return e;
}

static int
member_compare(const void *a, const void *b)
{
    return strverscmp(((const struct member *)a)->name, ((const struct member *)b)->name);
}

/* Asks the call's server, or with --all every member of its cluster. */
static err_t
members_ask(struct subcommand_call *c, struct members *m, struct err_detail *d)
{
    struct slice place = slice_of(c->link.address, strlen(c->link.address)), rows, rest, id, client;
    err_t e = (c->given & SUBCOMMAND_ALL) != 0 ? cmd_cluster_rows(&c->link, &m->cluster, d)
                                               : ERR_OK;
    struct member *one;

    if (!e && m->cluster.len == 0) {
        one = members_add(m, place, place);
        return one ? member_ask(one, &c->link, d) : err_set(d, ERR_NOMEM, "out of memory");
    }
    rest = rows = stat_query_of(&m->cluster);
    if (!e && slice_is(stat_rows_find(rows, "phase"), "joining")) {
        return err_set(d, ERR_DENIED,
                       "the node has not joined its cluster yet, use --all on another node");
    }
    while (!e && stat_query_member(&rest, &id, &client)) {
        struct slice state = stat_rows_find_of(rows, id, "state");
        struct text_client l = { 0 };

        one = members_add(m, stat_query_name(rows, id, client), client);
        if (!one) {
            e = err_set(d, ERR_NOMEM, "out of memory");
        } else if (slice_is(state, "left")) {
            err_set(&one->why, ERR_OK, "it is stopped");
        } else if (slice_is(state, "dead") && slice_is(stat_rows_find_of(rows, id, "place"), "-")) {
            err_set(&one->why, ERR_OK, "it is dead"); /* its successor may have its address */
        } else if (!text_client_open(&l, &c->members, one->client, c->link.timeout, &one->why)) {
            (void)member_ask(one, &l, &one->why);
        }
        text_client_close(&l);
    }
    if (m->count > 0) {
        qsort(m->one, m->count, sizeof *m->one, member_compare);
    }
    return e;
}

/* Finds a member's value, also under the setting's former name.  False if it has none. */
static bool
member_value(const struct member *one, const struct setting *row, struct slice *ret)
{
    struct slice rest = stat_query_of(&one->values), name;
    const char *alias = settings_alias(row);

    while (stat_rows_next(&rest, &name, ret)) {
        if (slice_is(name, row->name) || (alias && slice_is(name, alias))) {
            return true;
        }
    }
    return false;
}

static struct slice
member_source(const struct member *one, const struct setting *row)
{
    struct slice source = stat_rows_find(stat_query_of(&one->sources), row->name);

    return source.len > 0 ? source : SLICE("-");
}

/* -- selecting --------------------------------------------------------------------------------- */

/* True if the members disagree, except in what tells one node from another. */
static bool
row_differs(const struct members *m, const struct setting *row)
{
    static const bool is_own[SETTINGS] = {
        [SETTING_node_id] = true,  [SETTING_host] = true,         [SETTING_listen] = true,
        [SETTING_port] = true,     [SETTING_udp_port] = true,     [SETTING_resp_port] = true,
        [SETTING_http] = true,     [SETTING_cluster_port] = true, [SETTING_unix_socket] = true,
        [SETTING_join] = true,     [SETTING_cluster] = true,      [SETTING_zone] = true,
        [SETTING_config] = true,   [SETTING_data_dir] = true,     [SETTING_memory_file] = true,
        [SETTING_pid_file] = true, [SETTING_log_file] = true,
    };
    struct slice first = { 0 }, value;
    bool has_first = false;

    for (size_t i = 0; !is_own[settings_id(row)] && i < m->count; i++) {
        if (!member_value(&m->one[i], row, &value)) {
            continue;
        }
        if (has_first && !slice_eq(first, value)) {
            return true;
        }
        first = value;
        has_first = true;
    }
    return false;
}

static bool
row_is_changed(const struct member *one, const struct setting *row)
{
    struct slice value;

    return member_value(one, row, &value) && !slice_is(value, row->def) &&
           !slice_is(member_source(one, row), "default");
}

/* Marks the setting that word names, up to an equals sign. */
static err_t
rows_mark(const char *word, bool wanted[SETTINGS], struct err_detail *d)
{
    char name[80];
    const struct setting *row;

    snprintf(name, sizeof name, "%.*s", (int)strcspn(word, "="), word);
    row = settings_find(name);
    if (!row) {
        (void)settings_hint_unknown(name, d);
        return ERR_INVALID;
    }
    wanted[settings_id(row)] = true;
    return ERR_OK;
}

/* -- printing ---------------------------------------------------------------------------------- */

/* Prints a line for each wanted setting and member.  Reports the members that did not answer. */
static err_t
rows_print(const struct subcommand_call *c, const struct members *m, const bool wanted[SETTINGS],
           enum subcommand_exit *ret, struct err_detail *d)
{
    const struct text_table_column columns[] = {
        { .title = "SETTING", .name = "name" },
        { .title = m->cluster.len > 0 ? "NODE" : NULL, .name = "node" },
        { .title = "VALUE", .name = "value" },
        { .title = "SOURCE", .name = "source" },
        { .title = "CHANGE", .name = "change", .spare = 1 },
    };
    struct text_table t = TABLE(columns);
    struct slice value;
    struct output s;
    err_t e = ERR_OK;

    for (const struct setting *row = setting_table; row < setting_table + SETTINGS; row++) {
        for (size_t i = 0; wanted[settings_id(row)] && i < m->count; i++) {
            if (member_value(&m->one[i], row, &value)) {
                bool is_live = row->when == SETTING_WHEN_LIVE && m->one[i].sources.len > 0;

                text_table_addf(&t, "%s", row->name);
                text_table_addf(&t, "%s", m->one[i].name);
                text_table_add(&t, value);
                text_table_add(&t, member_source(&m->one[i], row));
                text_table_addf(&t, "%s", is_live ? "at once" : "restart");
            }
        }
    }
    if ((c->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        output_table(&s, "settings", &t);
        e = output_end(&s, d);
    } else if (t.cells > 0 || t.failed) {
        e = output_list(&t, d);
    }
    text_table_free(&t);
    for (size_t i = 0; i < m->count; i++) {
        if (m->one[i].why.text[0] != '\0') {
            fflush(stdout);
            fprintf(stderr, "magpiectl: %s: %s\n", m->one[i].name, m->one[i].why.text);
            *ret = SUBCOMMAND_FAILED;
        }
    }
    return e;
}

/* -- get and diff ------------------------------------------------------------------------------ */

err_t
cmd_config_live_get(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct members m = { .count = 0 };
    bool wanted[SETTINGS];
    err_t e = ERR_OK;

    memset(wanted, c->argc == 1, sizeof wanted);
    for (int i = 1; !e && i < c->argc; i++) {
        e = rows_mark(c->argv[i], wanted, d);
    }
    e = e ? e : text_client_reopen(&c->link, d);
    e = e ? e : members_ask(c, &m, d);
    e = e ? e : rows_print(c, &m, wanted, ret, d);
    members_free(&m);
    return e;
}

err_t
cmd_config_live_diff(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    bool among_nodes = (c->given & SUBCOMMAND_ALL) != 0, wanted[SETTINGS], any = false;
    struct members m = { .count = 0 };
    err_t e = c->argc > 1 ? err_set(d, ERR_INVALID, "config diff takes no setting")
                          : text_client_reopen(&c->link, d);

    e = e ? e : members_ask(c, &m, d);
    for (size_t i = 0; !e && i < SETTINGS; i++) {
        wanted[i] = among_nodes ? row_differs(&m, &setting_table[i])
                                : row_is_changed(m.one, &setting_table[i]);
        any |= wanted[i];
    }
    *ret = any && among_nodes ? SUBCOMMAND_NO : SUBCOMMAND_OK;
    e = e ? e : rows_print(c, &m, wanted, ret, d);
    if (!e && among_nodes && *ret == SUBCOMMAND_OK && (c->given & SUBCOMMAND_JSON) == 0) {
        printf("no differences: %zu %s\n", m.count, m.count == 1 ? "node" : "nodes");
    }
    members_free(&m);
    return e;
}

/* -- set --------------------------------------------------------------------------------------- */

/* Builds " NAME=VALUE..." with a NUL.  "NAME VALUE" is allowed too.  Refuses what needs a restart
 * before it is sent, because the value may be a secret. */
static err_t
changes_join(const struct subcommand_call *c, struct buf *ret, bool wanted[SETTINGS],
             struct err_detail *d)
{
    err_t e = c->argc > 1 ? ERR_OK : err_set(d, ERR_INVALID, "config set: expected NAME=VALUE");

    for (int i = 1; !e && i < c->argc; i++) {
        const char *word = c->argv[i], *sign = strchr(word, '=');
        const char *value = sign ? sign + 1 : ++i < c->argc ? c->argv[i] : "";

        e = rows_mark(word, wanted, d);
        for (size_t id = 0; !e && id < SETTINGS; id++) {
            if (wanted[id] && setting_table[id].when == SETTING_WHEN_BOOT) {
                e = err_set(d, ERR_DENIED, "%s needs a restart", setting_table[id].name);
            }
        }
        e = e ? e : server_request_check(value, "a value", d);
        if (!e && !buf_printf(ret, " %.*s=%s", (int)strcspn(word, "="), word, value)) {
            e = err_set(d, ERR_NOMEM, "out of memory");
        }
    }
    return e || buf_add(ret, "", 1) ? e : err_set(d, ERR_NOMEM, "out of memory");
}

/* Sends the changes.  For "spread", *ret_ticket is the server's number for them. */
static err_t
changes_send(struct text_client *l, const char *verb, const char *changes, uint64_t *ret_ticket,
             struct err_detail *d)
{
    static const char refused[] = "CLIENT_ERROR ";
    struct buf rows = { 0 };
    struct slice line;
    err_t e = server_request_line(l, &line, d, "config %s%s", verb, changes);

    if (!e && slice_is(line, "ERROR")) {
        return err_set(d, ERR_DENIED,
                       "the version of %s cannot change settings; it needs a restart", l->address);
    }
    if (!e && line.len >= sizeof refused && memcmp(line.ptr, refused, strlen(refused)) == 0) {
        line = slice_from(line, strlen(refused));
        return err_set(d, ERR_DENIED, "%.*s", (int)line.len, line.ptr);
    }
    if (!e) {
        text_client_unread(l, line);
        e = stat_query_read(l, "config", &rows, d);
    }
    *ret_ticket = stat_query_number(stat_query_of(&rows), "ticket");
    buf_free(&rows);
    return e;
}

/* Polls until the server has asked every other member; each has a timeout there. */
static err_t
outcome_wait(struct text_client *l, uint64_t ticket, struct buf *ret, struct err_detail *d)
{
    char line[64];

    snprintf(line, sizeof line, "config outcome %llu", (unsigned long long)ticket);
    for (;;) {
        err_t e = stat_query_ask(l, line, ret, d);

        if (e || stat_query_number(stat_query_of(ret), "pending") == 0) {
            return e;
        }
        if (interrupt_came()) {
            return err_set(d, ERR_TIMEOUT, "interrupted; see config diff --all");
        }
        ret->len = 0;
        nanosleep(&(struct timespec){ .tv_nsec = ASK_EVERY * 1000 }, NULL);
    }
}

/* Reports the members that did not take the change.  True if there are any. */
static bool
outcome_report(struct slice outcome, struct slice cluster)
{
    struct slice id, answer;
    bool failed = false;

    fflush(stdout);
    while (stat_rows_next(&outcome, &id, &answer)) {
        if (!slice_is(id, "pending") && !slice_is(answer, "OK")) {
            struct slice client = stat_rows_find_of(cluster, id, "client");
            struct slice name = stat_query_name(cluster, id, client.len > 0 ? client : id);

            fprintf(stderr, "magpiectl: %.*s: change not confirmed: %.*s\n", (int)name.len,
                    name.ptr, (int)answer.len, answer.ptr);
            failed = true;
        }
    }
    return failed;
}

err_t
cmd_config_live_set(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    bool spreads = (c->given & SUBCOMMAND_ALL) != 0, wanted[SETTINGS] = { false };
    struct buf changes = { 0 }, outcome = { 0 };
    struct members m = { .count = 0 };
    uint64_t ticket = 0;
    err_t e = changes_join(c, &changes, wanted, d);

    e = e ? e : text_client_reopen(&c->link, d);
    e = e ? e : changes_send(&c->link, spreads ? "spread" : "set", changes.ptr, &ticket, d);
    e = e || !spreads ? e : outcome_wait(&c->link, ticket, &outcome, d);
    e = e ? e : members_ask(c, &m, d);
    e = e ? e : rows_print(c, &m, wanted, ret, d);
    if (!e) { /* a member may have the change although its client port is out of reach */
        *ret = outcome_report(stat_query_of(&outcome), stat_query_of(&m.cluster))
                   ? SUBCOMMAND_FAILED
                   : SUBCOMMAND_OK;
    }
    members_free(&m);
    buf_free(&changes);
    buf_free(&outcome);
    return e;
}
