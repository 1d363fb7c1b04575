/*
 * admin_stats.c - serves /stats for one node or all nodes. Tested in t/system/http_api.py.
 */
#include "admin/admin_handler.h"
#include "base/num.h"

#include <stdio.h>
#include <stdlib.h>

/* Read-only groups; excludes "reset" and similar commands. */
static const char *const lists[] = {
    "cluster", "conns",   "hotkeys", "items",    "latency", "metrics", "apps", "local", "totals",
    "peers",   "persist", "ring",    "settings", "sizes",   "slabs",
    "node",    "compression", "gateways", "flash", "clients", "slow", "prefixes", "sizing", "pools",
    "regions",
};

struct row {
    struct slice name, line;
};

/* -- nesting of names with colons -------------------------------------------------------------- */

static int
row_compare(const void *a, const void *b)
{
    return slice_compare(((const struct row *)a)->name, ((const struct row *)b)->name);
}

/* Writes the member "stats". Sorts names that nest, and skips those that are invalid in JSON. */
static void
put_stats(struct json *j, struct slice rows)
{
    struct slice rest = rows, name, value;
    struct buf sorted = { 0 };
    struct row *row;
    size_t count = 0;
    bool nests = false;

    while (stat_rows_next(&rest, &name, &value)) {
        count++;
    }
    row = calloc(count + 1, sizeof *row);
    j->failed = j->failed || !row;
    count = 0;
    for (rest = rows; row && stat_rows_next(&rest, &name, &value); rows = rest) {
        if (admin_row_name_ok(name)) {
            row[count++] = (struct row){ name, slice_of(rows.ptr, rows.len - rest.len) };
            nests = nests || memchr(name.ptr, ':', name.len);
        }
    }
    if (nests) {
        qsort(row, count, sizeof *row, row_compare);
    }
    for (size_t i = 0; i < count; i++) {
        j->failed = j->failed || !buf_add(&sorted, row[i].line.ptr, row[i].line.len);
    }
    stat_json_put_rows(j, "stats", slice_of(sorted.ptr, sorted.len));
    buf_free(&sorted);
    free(row);
}

/* -- node selection ---------------------------------------------------------------------------- */

/* A node's error goes into its object, and does not fail the request. */
static void
tell_all(struct call *c, struct slice members, const char *command)
{
    struct admin_poll poll = { .commands = command };

    if (admin_poll_run(c, members, &poll)) {
        struct json j = admin_json(c);

        json_open(&j, "nodes", '[');
        for (const struct admin_reply *r = poll.reply; r < poll.reply + poll.count; r++) {
            json_open(&j, NULL, '{');
            admin_json_node(&j, r->member.id, r->member.client, r->member.name);
            if (r->status != 0) {
                admin_json_text(&j, "error", slice_of(r->why.text, strlen(r->why.text)));
            } else {
                put_stats(&j, stat_lists_find(&r->rows, command));
            }
            json_close(&j, '}');
        }
        json_close(&j, ']');
        admin_json_end(c, &j);
    }
    admin_poll_fini(&poll);
}

/* id: a node's name, ID or client address; empty: this node. */
static void
tell_one(struct call *c, struct slice members, struct slice id, const char *command)
{
    struct listed_member target = admin_poll_self(c, members);
    struct admin_poll poll = { .commands = command, .only = &target };
    struct slice rest = members;
    struct json j;

    while (id.len > 0 && !member_list_is_called(&target, id)) {
        if (!member_list_next(&rest, &target)) {
            admin_refuse(c->response, 404, "there is no such node");
            return;
        }
    }
    bool ok = admin_poll_run(c, members, &poll);

    if (ok && poll.reply->status != 0) {
        admin_refuse(c->response, poll.reply->status, "%s", poll.reply->why.text);
    } else if (ok) {
        j = admin_json(c);
        admin_json_node(&j, target.id, target.client, target.name);
        put_stats(&j, stat_lists_find(&poll.reply->rows, command));
        admin_json_end(c, &j);
    }
    admin_poll_fini(&poll);
}

/* Builds "stats history SINCE". Returns false with an error response. */
static bool
command_of_history(struct call *c, char *out, size_t size)
{
    char text[NUM_PRINT_MAX];
    size_t len = 0;
    uint64_t since = 0;
    enum query_found found = admin_query(c, "since", text, sizeof text, &len);

    if (found == QUERY_BAD ||
        (found == QUERY_FOUND && !num_parse_u64(slice_of(text, len), &since))) {
        admin_refuse(c->response, 400, "since= must be a Unix time in seconds");
        return false;
    }
    snprintf(out, size, "stats history %llu", (unsigned long long)since);
    return true;
}

/* Builds "stats GROUP" from the parameter of=. Returns false with an error response. */
static bool
command_of(struct call *c, char *out, size_t size)
{
    char word[16];
    size_t len = 0;

    snprintf(out, size, "stats");
    switch (admin_query(c, "of", word, sizeof word, &len)) {
    case QUERY_ABSENT:
        return true;
    case QUERY_BAD:
        return false;
    case QUERY_FOUND:
        break;
    }
    if (slice_is(slice_of(word, len), "history")) {
        return command_of_history(c, out, size);
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        if (slice_is(slice_of(word, len), lists[i])) {
            snprintf(out, size, "stats %s", lists[i]);
            return true;
        }
    }
    admin_refuse(c->response, 404, "unknown statistics group");
    return false;
}

void
admin_stats(struct call *c)
{
    struct buf cluster = { 0 };
    char command[40], id[CLUSTER_NAME_MAX];
    size_t len = 0;

    if (command_of(c, command, sizeof command) &&
        admin_query(c, "node", id, sizeof id, &len) != QUERY_BAD &&
        admin_ask_rows(c, "stats cluster", &cluster)) {
        if (slice_is(slice_of(id, len), "all")) {
            tell_all(c, slice_of(cluster.ptr, cluster.len), command);
        } else {
            tell_one(c, slice_of(cluster.ptr, cluster.len), slice_of(id, len), command);
        }
    }
    buf_free(&cluster);
}
