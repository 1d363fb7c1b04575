/*
 * cluster.c - verbs that show a cluster as one of its nodes sees it, and tell that node what to do.
 */
#include "ctl/commands.h"
#include "base/base64.h"
#include "base/num.h"
#include "ctl/rows.h"
#include "ctl/say.h"
#include "ctl/table.h"
#include "ctl/talk.h"
#include "vocab/limits.h"
#include <stdio.h>

err_t
cluster_rows(struct ask *l, struct buf *ret, struct err_detail *d)
{
    err_t e = rows_ask(l, "stats cluster", ret, d);

    /* A memcached says nothing, or that it does not know the word. */
    if (e == ERR_UNKNOWN || (!e && !slice_is(stat_rows_find(rows_of(ret), "cluster"), "yes"))) {
        ret->len = 0;
        return ERR_OK;
    }
    return e;
}

static err_t
cluster_refuse(struct err_detail *d)
{
    return err_set(d, ERR_DENIED, "this node is not in a cluster (set join or cluster=yes)");
}

/* "cluster ..." is unknown to whoever is in none; say so rather than that a word is wrong. */
static err_t
cluster_explain(err_t e, struct err_detail *d)
{
    return e == ERR_UNKNOWN ? cluster_refuse(d) : e;
}

/* -- nodes ------------------------------------------------------------------------------------- */

/* As GET /cluster has them. */
static const struct table_column node_columns[] = {
    { "NODE", "client", TABLE_TEXT },     { "STATE", "state", TABLE_STATE },
    { "SINCE", "since", TABLE_SECONDS },  { "PHASE", "phase", TABLE_STATE },
    { "PLACE", "place", TABLE_STATE },    { "WEIGHT", "weight", TABLE_NUMBER },
    { "ZONE", "zone", TABLE_TEXT },       { "SHARE", "share", TABLE_SHARE },
    { "NEXT", "next_share", TABLE_SHARE }, { "ID", "node", TABLE_TEXT },
    { NULL, "cluster", TABLE_TEXT },      { NULL, "in_ring", TABLE_NUMBER },
    { NULL, "acts", TABLE_NUMBER },       { NULL, "workers", TABLE_NUMBER },
};

/* rows: those behind the one that names the node. */
static void
node_add(struct table *t, struct slice rows, struct slice ring, struct slice id,
         struct slice client)
{
    for (size_t i = 0; i < t->columns; i++) {
        const char *name = t->column[i].name;
        struct slice cell = stat_rows_find_of(rows, id, name);

        if (strcmp(name, "node") == 0) {
            cell = id;
        } else if (strcmp(name, "client") == 0) {
            cell = client;
        } else if (strstr(name, "share")) {
            cell = stat_rows_find_of(ring, id, name);
        }
        table_add(t, cell);
    }
}

/* A server that is alone, in the same columns. */
static void
node_add_alone(struct table *t, const char *place)
{
    static const char *const known[][2] = {
        { "node", "0" }, { "state", "alive" }, { "phase", "up" }, { "share", "1" },
        { "next_share", "1" },
    };

    for (size_t i = 0; i < t->columns; i++) {
        const char *cell = strcmp(t->column[i].name, "client") == 0 ? place : "";

        for (size_t k = 0; k < sizeof known / sizeof *known; k++) {
            cell = strcmp(t->column[i].name, known[k][0]) == 0 ? known[k][1] : cell;
        }
        table_add(t, slice_of(cell, strlen(cell)));
    }
}

static err_t
nodes_say(struct verbs_call *c, struct slice rows, const struct table *t, struct err_detail *d)
{
    struct say s;

    if ((c->given & VERBS_JSON) == 0) {
        return say_list(t, d);
    }
    say_begin(&s);
    say_text(&s, "self", rows.len > 0 ? stat_rows_find(rows, "self") : SLICE("0"));
    say_flag(&s, "cluster", rows.len > 0);
    if (rows.len > 0) {
        say_stat(&s, "name", stat_rows_find(rows, "name"));
        say_stat(&s, "in_sync", stat_rows_find(rows, "in_sync"));
        say_stat(&s, "replicas", stat_rows_find(rows, "replicas"));
    }
    say_table(&s, "members", t);
    return say_end(&s, d);
}

err_t
cluster_nodes(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    struct buf cluster = { 0 }, ring = { 0 };
    struct table t = TABLE(node_columns);
    struct slice rest, id, client;
    err_t e = cluster_rows(&c->link, &cluster, d);

    (void)ret;
    if (!e && cluster.len > 0) {
        e = rows_ask(&c->link, "stats ring", &ring, d);
    }
    rest = rows_of(&cluster);
    while (!e && rows_member(&rest, &id, &client)) {
        node_add(&t, rest, rows_of(&ring), id, client);
    }
    if (cluster.len == 0) {
        node_add_alone(&t, c->link.place);
    }
    table_sort(&t);
    e = e ? e : nodes_say(c, rows_of(&cluster), &t, d);
    table_free(&t);
    buf_free(&cluster);
    buf_free(&ring);
    return e;
}

/* -- ring -------------------------------------------------------------------------------------- */

static const struct table_column ring_columns[] = {
    { "NODE", "client", TABLE_TEXT },      { "PLACE", "place", TABLE_STATE },
    { "WEIGHT", "weight", TABLE_NUMBER },  { "RANGES", "ranges", TABLE_NUMBER },
    { "SHARE", "share", TABLE_SHARE },     { "", NULL, TABLE_BAR },
    { "NEXT", "next_share", TABLE_SHARE }, { "ID", "node", TABLE_TEXT },
    { NULL, "acts", TABLE_NUMBER },
};

static const struct table_column range_columns[] = {
    { "FIRST", "first", TABLE_NUMBER },
    { "LAST", "last", TABLE_NUMBER },
    { "NODE", "node", TABLE_TEXT },
};

/* One row "<first>-<last> <node>"; false: it is something else. */
static bool
range_read(struct slice name, struct slice *ret_first, struct slice *ret_last)
{
    const char *dash = name.len > 0 ? memchr(name.ptr, '-', name.len) : NULL;
    uint32_t n;

    if (!dash) {
        return false;
    }
    *ret_first = slice_of(name.ptr, (size_t)(dash - name.ptr));
    *ret_last = slice_from(name, ret_first->len + 1);
    return num_parse_u32(*ret_first, &n) && num_parse_u32(*ret_last, &n);
}

/* How many ranges are a node's first of all. */
static unsigned
ranges_count(struct slice ranges, struct slice id)
{
    struct slice name, value, first, last;
    unsigned n = 0;

    while (stat_rows_next(&ranges, &name, &value)) {
        n += range_read(name, &first, &last) && slice_eq(value, id);
    }
    return n;
}

static void
ring_fill(struct table *t, struct slice ring, struct slice ranges)
{
    struct slice rest = ring, id, client;

    while (rows_member(&rest, &id, &client)) {
        for (size_t i = 0; i < t->columns; i++) {
            const char *name = t->column[i].name ? t->column[i].name : "share";

            if (strcmp(name, "node") == 0) {
                table_add(t, id);
            } else if (strcmp(name, "client") == 0) {
                table_add(t, client);
            } else if (strcmp(name, "ranges") != 0) {
                table_add(t, stat_rows_find_of(ring, id, name));
            } else if (ranges.len > 0) {
                table_addf(t, "%u", ranges_count(ranges, id));
            } else {
                table_add(t, SLICE(""));
            }
        }
    }
}

static err_t
ring_say(struct slice ring, struct slice ranges, const struct table *nodes, struct err_detail *d)
{
    static const char *const plain[] = { "placement", "replicas", "changing", "points" };
    struct table t = TABLE(range_columns);
    struct slice name, value, first, last;
    struct say s;
    err_t e;

    say_begin(&s);
    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
        say_stat(&s, plain[i], stat_rows_find(ring, plain[i]));
    }
    while (stat_rows_next(&ranges, &name, &value)) {
        if (range_read(name, &first, &last)) {
            table_add(&t, first);
            table_add(&t, last);
            table_add(&t, value);
        }
    }
    say_table(&s, "ranges", &t);
    say_table(&s, "nodes", nodes);
    e = say_end(&s, d);
    table_free(&t);
    return e;
}

err_t
cluster_ring(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    struct buf ring = { 0 }, ranges = { 0 };
    struct table t = TABLE(ring_columns);
    err_t e = rows_ask(&c->link, "stats ring", &ring, d);

    (void)ret;
    if (!e && stat_rows_find(rows_of(&ring), "placement").len == 0) {
        e = cluster_refuse(d);
    }
    if (!e) {
        e = rows_ask(&c->link, "cluster ring", &ranges, d);
        /* Shares are known without it, and a ketama has no ranges. */
        e = e == ERR_UNKNOWN || e == ERR_DENIED ? ERR_OK : e;
    }
    if (!e) {
        ring_fill(&t, rows_of(&ring), rows_of(&ranges));
        table_sort(&t);
        e = (c->given & VERBS_JSON) != 0 ? ring_say(rows_of(&ring), rows_of(&ranges), &t, d)
                                         : say_list(&t, d);
    }
    table_free(&t);
    buf_free(&ring);
    buf_free(&ranges);
    return e;
}

/* -- where ------------------------------------------------------------------------------------- */

static const struct table_column holder_columns[] = {
    { "REPLICA", "client", TABLE_TEXT },
    { "PLACE", "place", TABLE_STATE },
    { "ID", "node", TABLE_TEXT },
};

/* "<node> <client> <place>" as a row of the table. */
static void
holder_add(struct table *t, struct slice value)
{
    table_add(t, talk_word(value, 1));
    table_add(t, talk_word(value, 2));
    table_add(t, talk_word(value, 0));
}

static err_t
where_say(struct verbs_call *c, struct slice rows, const struct table *holders,
          struct err_detail *d)
{
    struct slice acting = stat_rows_find(rows, "acting"), hash = stat_rows_find(rows, "hash");
    struct slice partition = stat_rows_find(rows, "partition"), key;
    struct say s;
    char bytes[KEY_MAX];

    if ((c->given & VERBS_JSON) == 0) {
        printf("%.*s is the primary; hash %.*s", (int)talk_word(acting, 1).len,
               talk_word(acting, 1).ptr, (int)hash.len, hash.ptr);
        printf(partition.len > 0 ? ", partition %.*s\n" : "\n", (int)partition.len, partition.ptr);
        return say_list(holders, d);
    }
    key = slice_of(c->argv[0], strlen(c->argv[0]));
    if ((c->given & VERBS_BASE64) != 0 && base64_decode(key, bytes, sizeof bytes, &key.len)) {
        key.ptr = bytes;
    }
    say_begin(&s);
    say_bytes(&s, "key", key);
    say_text(&s, "hash", hash);
    say_stat(&s, "partition", partition);
    json_name(&s.json, SLICE("acting"));
    json_open(&s.json, '{');
    say_text(&s, "node", talk_word(acting, 0));
    say_text(&s, "client", talk_word(acting, 1));
    json_close(&s.json, '}');
    say_table(&s, "holders", holders);
    return say_end(&s, d);
}

err_t
cluster_where(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    struct buf rows = { 0 };
    struct table t = TABLE(holder_columns);
    struct slice rest, name, value;
    char line[KEY_MAX + 32];
    err_t e = talk_check(c->argv[0], "a key without --base64", d);

    (void)ret;
    if (!e && strlen(c->argv[0]) > KEY_MAX) {
        e = err_set(d, ERR_INVALID, "a key has at most %d bytes", KEY_MAX);
    }
    snprintf(line, sizeof line, "cluster where %s%s", c->argv[0],
             (c->given & VERBS_BASE64) != 0 ? " b" : "");
    e = e ? e : cluster_explain(rows_ask(&c->link, line, &rows, d), d);
    rest = rows_of(&rows);
    while (!e && stat_rows_next(&rest, &name, &value)) {
        if (slice_is(name, "holder")) {
            holder_add(&t, value);
        }
    }
    e = e ? e : where_say(c, rows_of(&rows), &t, d);
    table_free(&t);
    buf_free(&rows);
    return e;
}

/* -- what the node is told --------------------------------------------------------------------- */

err_t
cluster_drain(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    (void)ret;
    return cluster_explain(talk_tell(c, d, "cluster drain"), d);
}

err_t
cluster_join(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    err_t e = talk_check(c->argv[0], "a place", d);

    (void)ret;
    e = e ? e : talk_tell(c, d, "cluster join %s", c->argv[0]);
    return cluster_explain(e, d);
}

err_t
cluster_forget(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    err_t e = talk_check(c->argv[0], "a node ID or HOST:PORT", d);

    (void)ret;
    e = e ? e : talk_tell(c, d, "cluster forget %s", c->argv[0]);
    return cluster_explain(e, d);
}
