/*
 * cmd_config_live.c - shows, compares and changes the settings of running nodes: `magpiectl config
 * get`, `diff` and `set`.
 *
 * Tested in t/system/live_settings.py and t/cluster/cluster_settings.py.
 */
#define _GNU_SOURCE /* strverscmp() */
#include "ctl/cli/interrupt.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/settings_text.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "settings/settings_cluster.h"
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define ASK_EVERY (20 * USEC_PER_MSEC)
#define ADOPTION_MAX (10 * USEC_PER_SEC) /* of the wait for the cluster */
#define VALUES "stats settings all"
#define SOURCES "config sources" /* 0.1.0 lacks it */

struct members {
    struct member_poll poll;
    struct buf         cluster; /* rows of "stats cluster"; empty without --all */
    struct buf         state;   /* the same in any case, as of the end of the poll */
};

/* -- asking ------------------------------------------------------------------------------------ */

static void
members_free(struct members *m)
{
    member_poll_fini(&m->poll);
    buf_free(&m->cluster);
    buf_free(&m->state);
}

static bool
member_is_gone(const struct member_reply *one)
{
    return slice_is(one->member.state, "left") || member_list_is_replaced(&one->member);
}

static struct slice
member_sources(const struct member_reply *one)
{
    return stat_lists_find(&one->first, SOURCES);
}

/* Marks the replies of other servers as errors.  Fails if there is only one such server, or if the
 * client has no right to the sources. */
static err_t
replies_check(struct member_poll *p, struct err_detail *d)
{
    bool lacks_sources = false;

    for (struct member_reply *one = p->reply; one < p->reply + p->count; one++) {
        if (one->error || one->is_skipped) {
            continue;
        }
        if (stat_rows_find(stat_lists_find(&one->first, VALUES), "memory_limit").len == 0) {
            one->error = err_set(&one->why, ERR_DENIED, "%s is not a Magpie node", one->client);
            one->first.len = 0;
        } else if (member_sources(one).len == 0 && !member_list_is_witness(&one->member)) {
            lacks_sources = true;
        }
    }
    if (p->cluster.len == 0 && p->reply->error) {
        return err_set(d, p->reply->error, "%s", p->reply->why.text);
    }
    struct buf rows = { 0 };
    err_t e = lacks_sources ? stat_query_ask(p->link, SOURCES, &rows, d) : ERR_OK;

    buf_free(&rows);
    return e == ERR_DENIED ? e : ERR_OK;
}

static int
member_compare(const void *a, const void *b)
{
    const struct member_reply *x = a, *y = b;

    return strverscmp(x->name, y->name);
}

/* Asks the call's server, or with --all every member of its cluster. */
static err_t
members_ask(struct subcommand_call *c, struct members *m, struct err_detail *d)
{
    err_t e = (c->given & SUBCOMMAND_ALL) != 0 ? cmd_cluster_rows(&c->link, &m->cluster, d)
                                               : ERR_OK;

    m->poll = (struct member_poll){ .link = &c->link, .connector = &c->members,
                                    .timeout = c->link.timeout, .skips = member_is_gone,
                                    .commands = VALUES "," SOURCES, .is_full = true,
                                    .cluster = stat_query_of(&m->cluster) };
    if (!e && slice_is(stat_rows_find(m->poll.cluster, "phase"), "joining")) {
        return err_set(d, ERR_DENIED,
                       "the node has not joined its cluster yet, use --all on another node");
    }
    e = e ? e : member_poll_run(&m->poll, d);
    e = e ? e : replies_check(&m->poll, d);
    if (!e) {
        qsort(m->poll.reply, m->poll.count, sizeof *m->poll.reply, member_compare);
    }
    if (!e && !text_client_reopen(&c->link, NULL) && cmd_cluster_rows(&c->link, &m->state, NULL)) {
        m->state.len = 0;
    }
    return e;
}

/* Finds a member's value, also under the setting's former name.  False if it has none. */
static bool
member_value(const struct member_reply *one, const struct setting *row, struct slice *ret)
{
    struct slice rest = stat_lists_find(&one->first, VALUES), name;
    const char *alias = settings_alias(row);

    while (stat_rows_next(&rest, &name, ret)) {
        if (slice_is(name, row->name) || (alias && slice_is(name, alias))) {
            return true;
        }
    }
    return false;
}

static struct slice
member_source(const struct member_reply *one, const struct setting *row)
{
    struct slice source = stat_rows_find(member_sources(one), row->name);

    return source.len > 0 ? source : SLICE("-");
}

/* Finds the value that a member asks for. False unless the cluster has another in force. */
static bool
member_asks(const struct member_reply *one, const struct setting *row, struct slice *ret)
{
    struct slice rest = member_sources(one);
    char wanted[80];

    snprintf(wanted, sizeof wanted, "%s:asks", row->name);
    return settings_cluster_has(row) && stat_rows_seek(&rest, wanted, ret);
}

/* Returns the set of the cluster's settings that are wanted, and for which that holds. */
static unsigned
members_asks(const struct members *m, const bool wanted[SETTINGS])
{
    struct slice value;
    unsigned set = 0;

    for (unsigned k = 0; k < CLUSTER_SETTINGS; k++) {
        const struct setting *row = settings_cluster_row((enum cluster_setting)k);

        for (size_t i = 0; wanted[settings_id(row)] && i < m->poll.count; i++) {
            set |= (unsigned)member_asks(&m->poll.reply[i], row, &value) << k;
        }
    }
    return set;
}

/* -- selecting --------------------------------------------------------------------------------- */

/* True if the members disagree, except in what tells one node from another. A witness has
 * settings of its own. */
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

    for (size_t i = 0; !is_own[settings_id(row)] && i < m->poll.count; i++) {
        if (member_list_is_witness(&m->poll.reply[i].member)) {
            continue;
        }
        if (member_asks(&m->poll.reply[i], row, &value)) {
            return true;
        }
        if (!member_value(&m->poll.reply[i], row, &value)) {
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
row_is_changed(const struct member_reply *one, const struct setting *row)
{
    struct slice value;

    return member_asks(one, row, &value) ||
           (member_value(one, row, &value) && !slice_is(value, row->def) &&
            !slice_is(member_source(one, row), "default"));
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

static void
line_add(struct text_table *t, const struct member_reply *one, const struct setting *row,
         bool has_agreement)
{
    const char *when = has_agreement && settings_cluster_has(row) ? "all nodes" : "at once";
    bool is_live = row->when == SETTING_WHEN_LIVE && member_sources(one).len > 0;
    struct slice value;

    if (!member_value(one, row, &value)) {
        return;
    }
    text_table_addf(t, "%s", row->name);
    text_table_addf(t, "%s", one->name);
    text_table_add(t, value);
    text_table_add(t, member_source(one, row));
    text_table_addf(t, "%s", is_live ? when : "restart");
    if (!member_asks(one, row, &value)) {
        value = SLICE("-");
    }
    text_table_add(t, value.len > 0 ? value : SLICE("(empty)"));
}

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
        { .title = members_asks(m, wanted) != 0 ? "ASKS" : NULL, .name = "asks" },
    };
    bool has_agreement = stat_rows_find(stat_query_of(&m->state), "settings").len > 0;
    struct text_table t = TABLE(columns);
    struct output s;
    err_t e = ERR_OK;

    for (const struct setting *row = setting_table; row < setting_table + SETTINGS; row++) {
        for (size_t i = 0; wanted[settings_id(row)] && i < m->poll.count; i++) {
            line_add(&t, &m->poll.reply[i], row, has_agreement);
        }
    }
    if ((c->given & SUBCOMMAND_JSON) != 0) {
        output_begin(&s);
        text_table_json(&s.json, "settings", &t);
        if (m->state.len > 0) {
            settings_text_say(&s.json, stat_query_of(&m->state));
        }
        e = output_end(&s, d);
    } else if (t.cells > 0 || t.failed) {
        e = output_list(&t, d);
    }
    text_table_free(&t);
    for (size_t i = 0; i < m->poll.count; i++) {
        const struct member_reply *one = &m->poll.reply[i];
        const char *gone = slice_is(one->member.state, "left") ? "it is stopped" : "it is dead";

        if (one->error || (one->is_skipped && !member_list_is_superseded(&one->member))) {
            fflush(stdout);
            fprintf(stderr, "magpiectl: %s: %s\n", one->name, one->error ? one->why.text : gone);
            *ret = SUBCOMMAND_FAILED;
        }
    }
    return e;
}

/* -- get and diff ------------------------------------------------------------------------------ */

err_t
cmd_config_live_get(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct members m = { .cluster = { 0 } };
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
    struct members m = { .cluster = { 0 } };
    err_t e = c->argc > 1 ? err_set(d, ERR_INVALID, "config diff takes no setting")
                          : text_client_reopen(&c->link, d);

    e = e ? e : members_ask(c, &m, d);
    for (size_t i = 0; !e && i < SETTINGS; i++) {
        wanted[i] = among_nodes ? row_differs(&m, &setting_table[i])
                                : row_is_changed(m.poll.reply, &setting_table[i]);
        any |= wanted[i];
    }
    *ret = any && among_nodes ? SUBCOMMAND_NO : SUBCOMMAND_OK;
    e = e ? e : rows_print(c, &m, wanted, ret, d);
    if (!e && among_nodes && *ret == SUBCOMMAND_OK && (c->given & SUBCOMMAND_JSON) == 0) {
        size_t asked = 0;

        for (size_t i = 0; i < m.poll.count; i++) {
            asked += !m.poll.reply[i].is_skipped;
        }
        printf("no differences: %zu %s\n", asked, asked == 1 ? "node" : "nodes");
    }
    if (!e && (c->given & SUBCOMMAND_JSON) == 0) {
        settings_text_print(stat_query_of(&m.state));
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
        bool is_list = wanted[SETTING_write_levels] || wanted[SETTING_regions];

        if (!e && !(sign && value[0] == '\0' && is_list)) {
            e = server_request_check(value, "a value", d);
        }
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

err_t
cmd_config_live_outcome(struct text_client *l, uint64_t ticket, struct buf *ret,
                        struct err_detail *d)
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
            struct slice name = member_list_name(cluster, id, id);

            fprintf(stderr, "magpiectl: %.*s: change not confirmed: %.*s\n", (int)name.len,
                    name.ptr, (int)answer.len, answer.ptr);
            failed = true;
        }
    }
    return failed;
}

static bool
outcome_is_good(struct slice outcome)
{
    struct slice id, answer;
    bool is_good = true;

    while (stat_rows_next(&outcome, &id, &answer)) {
        is_good &= slice_is(id, "pending") || slice_is(answer, "OK");
    }
    return is_good;
}

/* True if the cluster is about to adopt some of the values. Keys may take long to move then. */
static bool
adoption_is_near(const struct members *m, const bool wanted[SETTINGS])
{
    struct slice rows = stat_query_of(&m->state), state = stat_rows_find(rows, "settings");
    unsigned asks = members_asks(m, wanted);

    if (m->cluster.len == 0 && stat_query_number(rows, "members") > 1) {
        return false;
    }
    return slice_is(state, "moving")
               ? (asks & CLUSTER_CONFIG_RULES) != 0
               : asks != 0 && (slice_is(state, "stable") || slice_is(state, "adopting"));
}

/* Asks the members for their values, once the cluster has had the time to adopt them. */
static err_t
adoption_wait(struct subcommand_call *c, struct members *m, const bool wanted[SETTINGS],
              struct err_detail *d)
{
    usec_t until = clock_now() + ADOPTION_MAX;
    err_t e;

    while (!(e = members_ask(c, m, d)) && adoption_is_near(m, wanted) && !interrupt_came() &&
           clock_now() < until) {
        members_free(m);
        nanosleep(&(struct timespec){ .tv_nsec = 5 * ASK_EVERY * 1000 }, NULL);
    }
    return e;
}

/* Says what remains to be done, if a setting of the cluster is among the wanted ones. */
static void
adoption_print(const struct members *m, const bool wanted[SETTINGS], bool spreads)
{
    struct slice rows = stat_query_of(&m->state), state = stat_rows_find(rows, "settings");
    bool is_concerned = false, is_pending = members_asks(m, wanted) != 0;

    for (unsigned k = 0; k < CLUSTER_SETTINGS; k++) {
        is_concerned |= wanted[settings_id(settings_cluster_row((enum cluster_setting)k))];
    }
    if (!is_concerned || state.len == 0) {
        return;
    }
    if (spreads) {
        settings_text_print(rows);
    }
    if (!spreads && slice_is(stat_rows_find(rows, "gateway"), "yes")) {
        puts("a gateway has the value of its cluster; change that with --all");
    } else if (is_pending && (slice_is(state, "adopting") || slice_is(state, "moving"))) {
        puts("not in force yet; wait for it with magpiectl sync-status --wait SECONDS");
    } else if (is_pending) {
        printf("not in force%s\n", spreads ? "" : " until all nodes ask for it; see --all");
    }
}

err_t
cmd_config_live_set(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    bool spreads = (c->given & SUBCOMMAND_ALL) != 0, wanted[SETTINGS] = { false };
    struct buf changes = { 0 }, outcome = { 0 };
    struct members m = { .cluster = { 0 } };
    uint64_t ticket = 0;
    err_t e = changes_join(c, &changes, wanted, d);

    e = e ? e : text_client_reopen(&c->link, d);
    e = e ? e : changes_send(&c->link, spreads ? "spread" : "set", changes.ptr, &ticket, d);
    e = e || !spreads ? e : cmd_config_live_outcome(&c->link, ticket, &outcome, d);
    if (!e) {
        e = outcome_is_good(stat_query_of(&outcome)) ? adoption_wait(c, &m, wanted, d)
                                                     : members_ask(c, &m, d);
    }
    e = e ? e : rows_print(c, &m, wanted, ret, d);
    if (!e && (c->given & SUBCOMMAND_JSON) == 0) {
        adoption_print(&m, wanted, spreads);
    }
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
