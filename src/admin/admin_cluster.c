/*
 * admin_cluster.c - serves the routes for health checks, membership, ring and cluster commands.
 */
#include "config.h"

#include "admin/admin_handler.h"
#include "encoding/member_summary.h"
#include "encoding/uri.h"

#include <jansson.h>

/* Writes the rows without a node ID, except the one named by but. */
static void
put_plain_rows(struct json *j, struct slice rows, const char *but)
{
    struct slice name, value, verdict = member_list_sync_status(rows);

    while (stat_rows_next(&rows, &name, &value)) {
        if (!memchr(name.ptr, ':', name.len) && !slice_is(name, but)) {
            stat_json_put_row(j, name, slice_is(name, "in_sync") ? verdict : value);
        }
    }
}

/* Writes one object per member. ring: the rows of "stats ring" to add shares from, or NULL. */
static void
put_nodes(struct json *j, const char *list, struct slice rows, const struct slice *ring)
{
    struct listed_member m;
    struct slice name, value;

    json_open(j, list, '[');
    while (member_list_next(&rows, &m)) {
        json_open(j, NULL, '{');
        admin_json_text(j, "node", m.id);
        if (ring) {
            struct listed_member in_ring = member_list_find(*ring, m.id);

            stat_json_put(j, "share", member_list_value(&in_ring, "share"));
            stat_json_put(j, "next_share", member_list_value(&in_ring, "next_share"));
        }
        while (stat_rows_next(&m.rows, &name, &value)) {
            stat_json_put_row(j, slice_from(name, m.id.len + 1), value);
        }
        json_close(j, '}');
    }
    json_close(j, ']');
}

/* -- health ------------------------------------------------------------------------------------ */

/* True if the node serves its keys, or resyncs in the ring while it forwards all keys to serving
 * nodes. An unreachable node may have missed the vote that ends the phase "up". */
static bool
node_serves(struct slice cluster)
{
    struct listed_member self = member_list_find(cluster, stat_rows_find(cluster, "self"));
    bool is_back = stat_rows_says(cluster, "phase", "syncing") &&
                   slice_is(member_list_value(&self, "in_ring"), "yes") &&
                   !stat_rows_says(cluster, "acting", "0");

    return (stat_rows_says(cluster, "phase", "up") || is_back) &&
           !slice_is(member_list_value(&self, "unreachable"), "yes");
}

static const char *
node_state(const struct admin *a, struct slice cluster, struct slice persist)
{
    if (stat_rows_says(persist, "state", "recovering")) {
        bool has_read = stat_rows_says(persist, "recovery_progress", "100");

        return a->clustered && has_read ? "joining" : "recovering";
    }
    if (!stat_rows_says(cluster, "cluster", "yes")) {
        return a->clustered ? "joining" : "ready";
    }
    if (stat_rows_says(cluster, "phase", "draining") ||
        stat_rows_says(cluster, "phase", "left")) {
        return "draining";
    }
    if (stat_rows_says(cluster, "ready", "yes")) {
        return "ready";
    }
    if (stat_rows_says(cluster, "gateway", "yes")) {
        return "joining";
    }
    return node_serves(cluster) ? "copying" : "joining";
}

/* Tells why a gateway cannot serve. */
static void
put_problem(struct json *j, struct slice cluster)
{
    struct slice problem = stat_rows_find(cluster, "problem");

    if (problem.len > 0) {
        admin_json_text(j, "problem", problem);
    }
}

/* A bad device costs only misses. Failing a probe for it would cost the hits in memory too. */
static void
put_flash(struct call *c, struct json *j)
{
    struct buf rows = { 0 };
    struct slice state;

    admin_ask_optional(c, "stats flash", &rows);
    state = stat_rows_find(slice_of_buf(&rows), "state");
    if (state.len > 0) {
        admin_json_text(j, "flash", state);
    }
    if (slice_is(state, "slow")) {
        json_put_text(j, "problem", "the flash device is slow");
    } else if (slice_is(state, "failing")) {
        json_put_text(j, "problem", "the flash device is failing");
    }
    buf_free(&rows);
}

/* A node copies again whenever another one joins or leaves. It has lost nothing then, so only its
 * first copying counts. */
static bool
node_had_copies(const struct admin *a, bool has_copies)
{
    if (a->was_ready && has_copies) {
        *a->was_ready = true;
    }
    return has_copies || (a->was_ready && *a->was_ready);
}

static void
health_answer(struct call *c, bool needs_copies)
{
    struct buf cluster = { 0 }, persist = { 0 };
    const char *state;
    struct json j;

    if (admin_ask_rows(c, "stats cluster", &cluster) &&
        admin_ask_rows(c, "stats persist", &persist)) {
        state = node_state(c->admin, slice_of_buf(&cluster), slice_of_buf(&persist));
        bool has_copies = strcmp(state, "ready") == 0;
        /* All nodes may resync at once and serve meanwhile: a load balancer must keep them. */
        bool lacks_users = c->admin->lacks_users;
        bool serves = (has_copies || strcmp(state, "copying") == 0) && !lacks_users;
        bool is_isolated = serves && stat_rows_says(slice_of_buf(&cluster), "isolated", "yes");
        bool is_ready =
            serves && (!needs_copies || (!is_isolated && node_had_copies(c->admin, has_copies)));

        state = is_isolated ? "isolated" : state;
        c->response->status = is_ready ? 200 : 503;
        j = admin_json(c);
        json_put_bool(&j, "live", true);
        json_put_bool(&j, "ready", is_ready);
        admin_json_text(&j, "state", slice_of(state, strlen(state)));
        if (stat_rows_says(slice_of_buf(&cluster), "cluster", "yes")) {
            json_put_text(&j, "summary",
                          member_summary_of_server(slice_of_buf(&cluster), slice_of_buf(&persist)));
        }
        if (strcmp(state, "recovering") == 0) {
            stat_json_put(&j, "progress",
                          stat_rows_find(slice_of_buf(&persist), "recovery_progress"));
        }
        if (lacks_users) {
            json_put_text(&j, "problem", "the setting auth_file is missing");
        } else {
            put_problem(&j, slice_of_buf(&cluster));
            put_flash(c, &j);
        }
        admin_json_end(c, &j);
    }
    buf_free(&cluster);
    buf_free(&persist);
}

void
admin_health(struct call *c)
{
    /* For a probe that may meet an older release, which refuses unknown routes and parameters. */
    health_answer(c, slice_is(c->request->header[ADMIN_PREFER], "ready"));
}

void
admin_ready(struct call *c)
{
    health_answer(c, true);
}

void
admin_live(struct call *c)
{
    struct json j = admin_json(c);

    json_put_bool(&j, "live", true);
    admin_json_end(c, &j);
}

/* -- members ----------------------------------------------------------------------------------- */

/* Describes a standalone node in the format of a cluster member. */
static void
put_alone(struct call *c, struct json *j, const char *state)
{
    bool ready = strcmp(state, "ready") == 0;
    const char *client = c->admin->client, *name = c->admin->name;

    admin_json_text(j, "self", SLICE("0"));
    json_put_bool(j, "cluster", false);
    json_put_bool(j, "ready", ready);
    json_open(j, "members", '[');
    json_open(j, NULL, '{');
    admin_json_node(j, SLICE("0"), slice_of(client, strlen(client)), slice_of(name, strlen(name)));
    admin_json_text(j, "magpie_version", SLICE(MAGPIE_VERSION));
    admin_json_text(j, "state", SLICE("alive"));
    admin_json_text(j, "phase", ready ? SLICE("up") : slice_of(state, strlen(state)));
    json_put_bool(j, "acts", ready);
    json_put_int(j, "share", 1);
    json_close(j, '}');
    json_close(j, ']');
}

void
admin_cluster(struct call *c)
{
    struct buf cluster = { 0 }, ring = { 0 }, persist = { 0 };
    struct json j;

    if (admin_ask_rows(c, "stats cluster", &cluster) &&
        admin_ask_rows(c, "stats ring", &ring) &&
        admin_ask_rows(c, "stats persist", &persist)) {
        struct slice rows = slice_of_buf(&cluster), shares = slice_of_buf(&ring);
        const char *state = node_state(c->admin, rows, slice_of_buf(&persist));

        j = admin_json(c);
        if (stat_rows_says(rows, "cluster", "yes") && strcmp(state, "recovering") != 0) {
            put_plain_rows(&j, rows, "members");
            put_nodes(&j, "members", rows, &shares);
        } else {
            put_alone(c, &j, state);
        }
        admin_json_end(c, &j);
    }
    buf_free(&cluster);
    buf_free(&ring);
    buf_free(&persist);
}

/* -- the ring ---------------------------------------------------------------------------------- */

/* Converts the rows of "cluster ring", such as "0-11 <id>". */
static void
put_ranges(struct json *j, struct slice rows)
{
    struct slice name, value;

    json_open(j, "ranges", '[');
    while (stat_rows_next(&rows, &name, &value)) {
        struct slice last = name, first = slice_take(&last, '-');

        if (first.len < name.len) {
            json_open(j, NULL, '{');
            stat_json_put(j, "first", first);
            stat_json_put(j, "last", last);
            admin_json_text(j, "node", value);
            json_close(j, '}');
        }
    }
    json_close(j, ']');
}

void
admin_ring(struct call *c)
{
    struct buf ring = { 0 }, ranges = { 0 };
    struct slice part = SLICE("cluster ring\r\n");
    struct json j;

    if (admin_ask_rows(c, "stats ring", &ring) && admin_ask(c, &part, 1, &ranges)) {
        struct slice rows = slice_of_buf(&ring);
        bool is_member = !stat_rows_says(rows, "cluster", "no");

        j = admin_json(c);
        json_put_bool(&j, "cluster", is_member);
        put_plain_rows(&j, rows, is_member ? "nodes" : "cluster");
        if (is_member) {
            json_put_int(&j, "partitions", CLUSTER_PARTITIONS);
            put_ranges(&j, slice_of_buf(&ranges));
            put_nodes(&j, "nodes", rows, NULL);
        }
        admin_json_end(c, &j);
    }
    buf_free(&ring);
    buf_free(&ranges);
}

/* -- cluster commands -------------------------------------------------------------------------- */

/* Sends "cluster <word> [argument]" and expects "OK". */
static void
tell_node(struct call *c, const char *word, struct slice argument)
{
    struct slice part[] = { SLICE("cluster "), slice_of(word, strlen(word)),
                            argument.len > 0 ? SLICE(" ") : SLICE(""), argument, SLICE("\r\n") };
    struct buf answer = { 0 };
    struct json j;

    if (admin_ask(c, part, 5, &answer)) {
        if (slice_is(slice_of_buf(&answer), "OK\r\n")) {
            c->response->status = 202; /* completes asynchronously */
            j = admin_json(c);
            json_put_bool(&j, "ok", true);
            admin_json_end(c, &j);
        } else if (slice_is(slice_of_buf(&answer), "ERROR\r\n")) {
            admin_refuse(c->response, 409,
                         "this node is not in a cluster (set join or cluster=yes)");
        } else {
            admin_complain(c, slice_of_buf(&answer));
        }
    }
    buf_free(&answer);
}

void
admin_drain(struct call *c)
{
    tell_node(c, "drain", SLICE(""));
}

/* Uses a member of the JSON body as the argument. Rejects bytes that allow command injection. */
static void
tell_member(struct call *c, const char *word, const char *member)
{
    struct slice value = SLICE("");
    json_t *body = admin_body_object(c);
    json_t *found = json_object_get(body, member);
    bool good =
        json_is_string(found) && json_string_length(found) > 0 && json_string_length(found) <= 1024;

    if (good) {
        value = slice_of(json_string_value(found), json_string_length(found));
        good = uri_is_word(value);
    }
    if (good) {
        tell_node(c, word, value);
    } else if (body) {
        admin_refuse(c->response, 400,
                     "the body must be {\"%s\": \"...\"}, without blanks", member);
    }
    json_decref(body);
}

void
admin_join(struct call *c)
{
    tell_member(c, "join", "place");
}

void
admin_forget(struct call *c)
{
    tell_member(c, "forget", "node");
}
