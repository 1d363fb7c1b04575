/*
 * cmd_cluster.c - implements nodes, ring and where.
 *
 * Tested in t/system/ctl.py and t/cluster/operators.py.
 */
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "findings/cluster_rules.h"
#include "encoding/base64.h"
#include "encoding/member_list.h"
#include "types/cluster.h"
#include "types/limits.h"
#include <stdio.h>

err_t
cmd_cluster_rows(struct text_client *l, struct buf *ret, struct err_detail *d)
{
    err_t e = stat_query_ask(l, "stats cluster", ret, d);

    /* memcached replies with an empty list or ERROR. */
    if (e == ERR_UNKNOWN ||
        (!e && !slice_is(stat_rows_find(stat_query_of(ret), "cluster"), "yes"))) {
        ret->len = 0;
        return ERR_OK;
    }
    return e;
}

err_t
cmd_cluster_self(struct text_client *l, struct buf *ret, struct err_detail *d)
{
    return stat_query_try(l, "stats node", ret, d);
}

err_t
cmd_cluster_refuse(struct err_detail *d)
{
    return err_set(d, ERR_DENIED, "this node is not in a cluster (set join or cluster=yes)");
}

/* A standalone node treats "cluster ..." as an unknown command. */
err_t
cmd_cluster_explain(err_t e, struct err_detail *d)
{
    return e == ERR_UNKNOWN ? cmd_cluster_refuse(d) : e;
}

/* -- nodes ------------------------------------------------------------------------------------- */

/* The JSON names match GET /cluster. */
static const struct text_table_column node_columns[] = {
    { "NODE", "name", .kind = TEXT_TABLE_TEXT },
    { "STATE", "state", .kind = TEXT_TABLE_STATE },
    { "SINCE", "since", TEXT_TABLE_SECONDS, .spare = 3 },
    { "PHASE", "phase", TEXT_TABLE_STATE, .spare = 1 },
    { "PLACE", "place", .kind = TEXT_TABLE_STATE },
    { "WEIGHT", "weight", TEXT_TABLE_NUMBER, .spare = 6, .usual = "1" },
    { "WITNESS", "witness", TEXT_TABLE_NUMBER, .usual = "no" },
    { "ZONE", "zone", TEXT_TABLE_TEXT, .spare = 5, .usual = "-" },
    { "SHARE", "share", .kind = TEXT_TABLE_SHARE },
    { "NEXT", "next_share", TEXT_TABLE_SHARE, .spare = 2, .repeats = "share" },
    { "VERSION", "magpie_version", TEXT_TABLE_TEXT, .usual = "" },
    { "ADDRESS", "client", TEXT_TABLE_TEXT, .spare = 4, .repeats = "name" },
    { "SUMMARY", "summary", .kind = TEXT_TABLE_STATE },
    { NULL, "node", .kind = TEXT_TABLE_TEXT },
    { NULL, "cluster", .kind = TEXT_TABLE_TEXT },
    { NULL, "in_ring", .kind = TEXT_TABLE_NUMBER },
    { NULL, "acts", .kind = TEXT_TABLE_NUMBER },
    { NULL, "voter", .kind = TEXT_TABLE_NUMBER },
    { NULL, "workers", .kind = TEXT_TABLE_NUMBER },
    { NULL, "superseded", .kind = TEXT_TABLE_NUMBER },
};

/* Returns the member's value for the column with this JSON name. */
static struct slice
member_cell(const struct listed_member *m, const char *column)
{
    if (strcmp(column, "node") == 0) {
        return m->id;
    }
    return strcmp(column, "name") == 0 ? m->name : member_list_value(m, column);
}

static void
node_add(struct text_table *t, const struct listed_member *m, const char *summary,
         struct slice ring, bool is_json)
{
    struct listed_member in_ring = member_list_find(ring, m->id);

    for (size_t i = 0; i < t->columns; i++) {
        const char *column = t->column[i].name;

        if (strcmp(column, "summary") == 0) {
            text_table_addf(t, "%s", summary);
        } else if (!is_json && strcmp(column, "state") == 0 && member_list_is_superseded(m)) {
            text_table_add(t, SLICE("superseded"));
        } else if (strstr(column, "share") && member_list_is_down(m) &&
                   state_text_is_shown(is_json)) {
            text_table_add(t, SLICE("-")); /* it serves nothing, although the ring still has it */
        } else {
            text_table_add(t, member_cell(strstr(column, "share") ? &in_ring : m, column));
        }
    }
}

/* Adds the row of a standalone server. self: the rows of "stats node". */
static void
node_add_alone(struct text_table *t, const char *place, struct slice self, const char *summary)
{
    struct slice client = slice_of(place, strlen(place)), name = stat_rows_find(self, "name");
    const struct {
        const char  *column;
        struct slice cell;
    } known[] = {
        { "node", SLICE("0") },  { "state", SLICE("alive") },  { "phase", SLICE("up") },
        { "share", SLICE("1") }, { "next_share", SLICE("1") }, { "client", client },
        { "name", name.len == 0 || slice_is(name, "-") ? client : name },
        { "summary", slice_of(summary, strlen(summary)) },
        { "magpie_version", stat_rows_find(self, "magpie_version") },
    };

    for (size_t i = 0; i < t->columns; i++) {
        struct slice cell = SLICE("");

        for (size_t k = 0; k < sizeof known / sizeof *known; k++) {
            cell = strcmp(t->column[i].name, known[k].column) == 0 ? known[k].cell : cell;
        }
        text_table_add(t, cell);
    }
}

static err_t
nodes_say(struct subcommand_call *c, struct slice rows, const struct text_table *t,
          struct err_detail *d)
{
    struct output s;

    if ((c->given & SUBCOMMAND_JSON) == 0) {
        return output_list(t, d);
    }
    output_begin(&s);
    json_put_string(&s.json, "self", rows.len > 0 ? stat_rows_find(rows, "self") : SLICE("0"));
    json_put_bool(&s.json, "cluster", rows.len > 0);
    if (rows.len > 0) {
        stat_json_put(&s.json, "name", stat_rows_find(rows, "name"));
        stat_json_put(&s.json, "in_sync", member_list_sync_status(rows));
        stat_json_put(&s.json, "replicas", stat_rows_find(rows, "replicas"));
    }
    text_table_json(&s.json, "members", t);
    return output_end(&s, d);
}

err_t
cmd_cluster_nodes(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct buf cluster = { 0 }, ring = { 0 }, self = { 0 }, persist = { 0 };
    struct text_table t = TABLE(node_columns);
    struct text_table_column summed[sizeof node_columns / sizeof *node_columns];
    struct listed_member m;
    struct slice rest;
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    (void)ret;
    if (state_text_is_shown((c->given & SUBCOMMAND_JSON) != 0)) {
        state_text_columns(&t, summed);
    }
    if (!e && cluster.len > 0) {
        e = stat_query_ask(&c->link, "stats ring", &ring, d);
    }
    e = e ? e : stat_query_try(&c->link, "stats persist", &persist, d);
    rest = stat_query_of(&cluster);
    const char *own = member_summary_of_server(rest, stat_query_of(&persist));
    struct slice own_id = stat_rows_find(rest, "self");

    while (!e && member_list_next(&rest, &m)) {
        node_add(&t, &m, slice_eq(m.id, own_id) ? own : member_summary_of(&m), stat_query_of(&ring),
                 (c->given & SUBCOMMAND_JSON) != 0);
    }
    if (!e && cluster.len == 0) {
        e = cmd_cluster_self(&c->link, &self, d);
        node_add_alone(&t, c->link.address, stat_query_of(&self), own);
    }
    text_table_sort(&t);
    e = e ? e : nodes_say(c, stat_query_of(&cluster), &t, d);
    text_table_free(&t);
    buf_free(&cluster);
    buf_free(&ring);
    buf_free(&self);
    buf_free(&persist);
    return e;
}

/* -- ring -------------------------------------------------------------------------------------- */

static const struct text_table_column ring_columns[] = {
    { "NODE", "name", .kind = TEXT_TABLE_TEXT },
    { "PLACE", "place", .kind = TEXT_TABLE_STATE },
    { "WEIGHT", "weight", TEXT_TABLE_NUMBER, .spare = 1 },
    { "RANGES", "ranges", TEXT_TABLE_NUMBER, .spare = 2 },
    { "SHARE", "share", .kind = TEXT_TABLE_SHARE },
    { "", NULL, TEXT_TABLE_BAR, .spare = 3 },
    { "NEXT", "next_share", .kind = TEXT_TABLE_SHARE },
    { NULL, "client", .kind = TEXT_TABLE_TEXT },
    { NULL, "node", .kind = TEXT_TABLE_TEXT },
    { NULL, "acts", .kind = TEXT_TABLE_NUMBER },
};

static const struct text_table_column range_columns[] = {
    { "FIRST", "first", .kind = TEXT_TABLE_NUMBER },
    { "LAST", "last", .kind = TEXT_TABLE_NUMBER },
    { "NODE", "node", .kind = TEXT_TABLE_TEXT },
};

static const struct text_table_column voter_columns[] = {
    { NULL, "name", .kind = TEXT_TABLE_TEXT },
    { NULL, "node", .kind = TEXT_TABLE_TEXT },
};

/* Counts the ranges that have this node as their primary. */
static unsigned
ranges_count(struct slice ranges, struct slice id)
{
    struct slice owner;
    uint32_t first, last;
    unsigned n = 0;

    while (stat_query_range(&ranges, &first, &last, &owner)) {
        n += slice_eq(owner, id);
    }
    return n;
}

/* Adds the state of a member, or its place if the rows of "stats cluster" lack it. */
static void
state_add(struct text_table *t, struct slice cluster, struct slice id, struct slice place)
{
    struct listed_member m = member_list_find(cluster, id);
    const char *state = member_summary_of(&m);

    text_table_add(t, m.state.len > 0 ? slice_of(state, strlen(state)) : place);
}

static void
ring_fill(struct text_table *t, struct slice ring, struct slice ranges, struct slice cluster)
{
    struct listed_member m;

    while (member_list_next(&ring, &m)) {
        for (size_t i = 0; i < t->columns; i++) {
            const char *name = t->column[i].name ? t->column[i].name : "share";

            if (strcmp(name, "summary") == 0) {
                state_add(t, cluster, m.id, member_cell(&m, "place"));
            } else if (strcmp(name, "ranges") != 0) {
                text_table_add(t, member_cell(&m, name));
            } else if (ranges.len > 0) {
                text_table_addf(t, "%u", ranges_count(ranges, m.id));
            } else {
                text_table_add(t, SLICE(""));
            }
        }
    }
}

/* Takes the next voter from the rows of "stats cluster". */
static bool
voter_next(struct slice *rest, struct listed_member *ret)
{
    while (member_list_next(rest, ret)) {
        if (slice_is(member_list_value(ret, "voter"), "yes")) {
            return true;
        }
    }
    return false;
}

/* Prints the epoch and the voters, in lines of at most 80 columns. */
static void
voters_print(struct slice cluster)
{
    struct slice rest = cluster;
    struct listed_member m;
    const char *before = "; voters:";
    int column = printf("epoch %llu of generation %llu",
                        (unsigned long long)stat_query_number(cluster, "epoch"),
                        (unsigned long long)stat_query_number(cluster, "generation"));

    for (; voter_next(&rest, &m); before = ",") {
        column += printf("%s", before);
        if (column + 2 + (int)m.name.len > 80) {
            column = printf("\n ") - 1;
        }
        column += printf(" %.*s", (int)m.name.len, m.name.ptr);
    }
    putchar('\n');
}

/* Prints the epoch, the voters and any trouble with quorum keys. 0.1.0 reports none of these. */
static void
epoch_print(struct slice cluster)
{
    enum finding_id trouble = cluster_rules_quorum(cluster);

    if (stat_query_number(cluster, "generation") > 0) {
        voters_print(cluster);
    } else if (stat_rows_find(cluster, "quorum").len > 0) {
        puts("no epoch until all members can vote");
    }
    if (trouble != FINDINGS) {
        puts(finding_table[trouble].cause);
    }
}

static void
epoch_output(struct output *s, struct slice cluster)
{
    static const char *const plain[] = { "quorum", "epoch", "generation", "lease", "orphaned" };
    struct text_table t = TABLE(voter_columns);
    struct slice rest = cluster;
    struct listed_member m;

    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
        stat_json_put(&s->json, plain[i], stat_rows_find(cluster, plain[i]));
    }
    while (voter_next(&rest, &m)) {
        text_table_add(&t, m.name);
        text_table_add(&t, m.id);
    }
    text_table_json(&s->json, "voters", &t);
    text_table_free(&t);
}

static err_t
ring_say(struct slice ring, struct slice ranges, struct slice cluster,
         const struct text_table *nodes, struct err_detail *d)
{
    static const char *const plain[] = { "placement", "replicas", "changing", "points" };
    struct text_table t = TABLE(range_columns);
    struct slice owner;
    uint32_t first, last;
    struct output s;
    err_t e;

    output_begin(&s);
    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
        stat_json_put(&s.json, plain[i], stat_rows_find(ring, plain[i]));
    }
    while (stat_query_range(&ranges, &first, &last, &owner)) {
        text_table_addf(&t, "%u", first);
        text_table_addf(&t, "%u", last);
        text_table_add(&t, owner);
    }
    epoch_output(&s, cluster);
    text_table_json(&s.json, "ranges", &t);
    text_table_json(&s.json, "nodes", nodes);
    e = output_end(&s, d);
    text_table_free(&t);
    return e;
}

err_t
cmd_cluster_ring(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct buf ring = { 0 }, ranges = { 0 }, cluster = { 0 };
    bool is_json = (c->given & SUBCOMMAND_JSON) != 0;
    struct text_table t = TABLE(ring_columns);
    struct text_table_column summed[sizeof ring_columns / sizeof *ring_columns];
    err_t e = stat_query_ask(&c->link, "stats ring", &ring, d);

    (void)ret;
    if (!e && stat_rows_find(stat_query_of(&ring), "placement").len == 0) {
        e = cmd_cluster_refuse(d);
    }
    if (!e) {
        /* Ranges are optional, and ketama placement has none. */
        e = stat_query_try(&c->link, "cluster ring", &ranges, d);
    }
    e = e ? e : cmd_cluster_rows(&c->link, &cluster, d);
    if (state_text_is_shown(is_json)) {
        state_text_columns(&t, summed);
    }
    if (!e) {
        ring_fill(&t, stat_query_of(&ring), stat_query_of(&ranges), stat_query_of(&cluster));
        text_table_sort(&t);
        e = is_json ? ring_say(stat_query_of(&ring), stat_query_of(&ranges),
                               stat_query_of(&cluster), &t, d)
                    : output_list(&t, d);
    }
    if (!e && !is_json) {
        epoch_print(stat_query_of(&cluster));
    }
    text_table_free(&t);
    buf_free(&cluster);
    buf_free(&ring);
    buf_free(&ranges);
    return e;
}

/* -- where ------------------------------------------------------------------------------------- */

static const struct text_table_column replica_columns[] = {
    { "REPLICA", "name", .kind = TEXT_TABLE_TEXT },
    { "PLACE", "place", .kind = TEXT_TABLE_STATE },
    { "ADDRESS", "client", TEXT_TABLE_TEXT, .spare = 1, .repeats = "name" },
    { NULL, "node", .kind = TEXT_TABLE_TEXT },
};

/* Returns the name for "<node> <client> ...". */
static struct slice
replica_name(struct slice rows, struct slice value)
{
    return member_list_name(rows, server_request_word(value, 0), server_request_word(value, 1));
}

/* "<node> <client> <place>" as a row of the table. */
static void
replica_add(struct text_table *t, struct slice rows, struct slice value, struct slice cluster)
{
    text_table_add(t, replica_name(rows, value));
    state_add(t, cluster, server_request_word(value, 0), server_request_word(value, 2));
    text_table_add(t, server_request_word(value, 1));
    text_table_add(t, server_request_word(value, 0));
}

static err_t
where_say(struct subcommand_call *c, struct slice rows, const struct text_table *replicas,
          struct err_detail *d)
{
    struct slice acting = stat_rows_find(rows, "acting"), hash = stat_rows_find(rows, "hash");
    struct slice partition = stat_rows_find(rows, "partition"), key;
    struct slice primary = replica_name(rows, acting);
    struct output s;
    char bytes[KEY_MAX];

    if ((c->given & SUBCOMMAND_JSON) == 0) {
        printf("%.*s is the primary; hash %.*s", (int)primary.len, primary.ptr, (int)hash.len,
               hash.ptr);
        printf(partition.len > 0 ? ", partition %.*s\n" : "\n", (int)partition.len, partition.ptr);
        return output_list(replicas, d);
    }
    key = slice_of(c->argv[0], strlen(c->argv[0]));
    if ((c->given & SUBCOMMAND_BASE64) != 0 && base64_decode(key, bytes, sizeof bytes, &key.len)) {
        key.ptr = bytes;
    }
    output_begin(&s);
    stat_json_put_bytes(&s.json, "key", key);
    json_put_string(&s.json, "hash", hash);
    stat_json_put(&s.json, "partition", partition);
    json_open(&s.json, "acting", '{');
    json_put_string(&s.json, "node", server_request_word(acting, 0));
    json_put_string(&s.json, "client", server_request_word(acting, 1));
    json_put_string(&s.json, "name", primary);
    json_close(&s.json, '}');
    text_table_json(&s.json, "holders", replicas);
    return output_end(&s, d);
}

err_t
cmd_cluster_where(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct buf rows = { 0 }, cluster = { 0 };
    struct text_table t = TABLE(replica_columns);
    struct text_table_column summed[sizeof replica_columns / sizeof *replica_columns];
    struct slice rest, name, value;
    char line[KEY_MAX + 32];
    err_t e = server_request_check(c->argv[0], "a key without --base64", d);

    (void)ret;
    if (!e && strlen(c->argv[0]) > KEY_MAX) {
        e = err_set(d, ERR_INVALID, "a key has at most %d bytes", KEY_MAX);
    }
    snprintf(line, sizeof line, "cluster where %s%s", c->argv[0],
             (c->given & SUBCOMMAND_BASE64) != 0 ? " b" : "");
    e = e ? e : cmd_cluster_explain(stat_query_ask(&c->link, line, &rows, d), d);
    if (!e && state_text_is_shown((c->given & SUBCOMMAND_JSON) != 0) &&
        !cmd_cluster_rows(&c->link, &cluster, NULL)) {
        state_text_columns(&t, summed);
    }
    rest = stat_query_of(&rows);
    while (!e && stat_rows_next(&rest, &name, &value)) {
        if (slice_is(name, "holder")) {
            replica_add(&t, rest, value, stat_query_of(&cluster));
        }
    }
    e = e ? e : where_say(c, stat_query_of(&rows), &t, d);
    text_table_free(&t);
    buf_free(&rows);
    buf_free(&cluster);
    return e;
}
