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
};

struct row {
    struct slice name, line;
};

/* -- nesting of names with colons -------------------------------------------------------------- */

static int
row_compare(const void *a, const void *b)
{
    const struct row *x = a, *y = b;
    size_t len = x->name.len < y->name.len ? x->name.len : y->name.len;
    int order = len > 0 ? memcmp(x->name.ptr, y->name.ptr, len) : 0;

    return order != 0 ? order : (x->name.len > y->name.len) - (x->name.len < y->name.len);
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

/* members: the reply to "stats cluster". */
static struct listed_member
member_self(const struct call *c, struct slice members)
{
    struct slice id = stat_rows_find(members, "self");
    struct listed_member self = member_list_find(members, id);

    if (id.len > 0 && self.id.len > 0) { /* a gateway is no member */
        return self;
    }
    return (struct listed_member){ .id = id.len > 0 ? id : SLICE("0"),
                                   .client = slice_of(c->admin->client, strlen(c->admin->client)),
                                   .name = slice_of(c->admin->name, strlen(c->admin->name)) };
}

/* self: the ID of this node. */
static bool
ask_of(struct call *c, const struct listed_member *target, struct slice self, const char *command,
       struct buf *ret)
{
    struct slice address = member_list_value(target, "cluster");
    char place[CLUSTER_NAME_MAX];

    if (address.len >= sizeof place) {
        admin_refuse(c->response, 502, "the node's address is too long");
        return false;
    }
    snprintf(place, sizeof place, "%.*s", (int)address.len, address.ptr);
    return admin_ask_rows(c, slice_eq(target->id, self) ? NULL : place, command, ret);
}

/* Writes one node's object. An error goes into that object and does not fail the request. */
static void
put_one(const struct call *c, struct json *j, const struct listed_member *target, struct slice self,
        const char *command)
{
    struct admin_response failure = { 0 };
    struct call one = *c;
    struct buf answer = { 0 };

    one.response = &failure;
    json_open(j, NULL, '{');
    admin_json_node(j, target->id, target->client, target->name);
    if (member_list_is_down(target)) {
        admin_json_text(j, "error", SLICE("the node is dead"));
    } else if (ask_of(&one, target, self, command, &answer)) {
        put_stats(j, slice_of(answer.ptr, answer.len));
    } else if (failure.body.len > 2) {
        /* {"error":"..."} without its brackets */
        json_put_raw(j, NULL, slice_of(failure.body.ptr + 1, failure.body.len - 2));
    }
    json_close(j, '}');
    buf_free(&failure.body);
    buf_free(&answer);
}

static void
tell_all(struct call *c, struct slice members, const char *command)
{
    struct listed_member self = member_self(c, members), target;
    struct json j = admin_json(c);

    json_open(&j, "nodes", '[');
    if (!admin_row_equals(members, "cluster", "yes")) {
        put_one(c, &j, &self, self.id, command);
    }
    while (member_list_next(&members, &target)) {
        put_one(c, &j, &target, self.id, command);
    }
    json_close(&j, ']');
    admin_json_end(c, &j);
}

/* id: a node's name, ID or client address; empty: this node. */
static void
tell_one(struct call *c, struct slice members, struct slice id, const char *command)
{
    struct listed_member self = member_self(c, members), target = self;
    struct buf answer = { 0 };
    struct json j;

    while (id.len > 0 && !member_list_is_called(&target, id)) {
        if (!member_list_next(&members, &target)) {
            admin_refuse(c->response, 404, "there is no such node");
            return;
        }
    }
    if (ask_of(c, &target, self.id, command, &answer)) {
        j = admin_json(c);
        admin_json_node(&j, target.id, target.client, target.name);
        put_stats(&j, slice_of(answer.ptr, answer.len));
        admin_json_end(c, &j);
    }
    buf_free(&answer);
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
        admin_ask_rows(c, NULL, "stats cluster", &cluster)) {
        if (slice_is(slice_of(id, len), "all")) {
            tell_all(c, slice_of(cluster.ptr, cluster.len), command);
        } else {
            tell_one(c, slice_of(cluster.ptr, cluster.len), slice_of(id, len), command);
        }
    }
    buf_free(&cluster);
}
