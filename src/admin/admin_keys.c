/*
 * admin_keys.c - serves /get and /where: the value and the replicas of a key.
 */
#define _GNU_SOURCE /* memmem() */
#include "admin/admin_keys.h"
#include "encoding/base64.h"
#include "encoding/uri.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define KEY_CODED_MAX (BASE64_BYTES_MAX(KEY_MAX)) /* bytes */

/* -- the key ----------------------------------------------------------------------------------- */

bool
admin_key_take(struct call *c, struct slice bytes, struct key *k)
{
    size_t len = 0;

    if (bytes.len == 0 || bytes.len > KEY_MAX) {
        admin_refuse(c->response, 400, "a key has 1 to %d bytes", KEY_MAX);
        return false;
    }
    k->bytes = k->word = bytes;
    k->coded = !uri_is_word(bytes);
    if (k->coded) {
        if (!base64_encode(bytes, k->word_room, sizeof k->word_room, &len)) {
            admin_refuse(c->response, 400,
                         "a key with blanks or control characters has 1 to %d "
                         "bytes",
                         KEY_CODED_MAX);
            return false;
        }
        k->word = slice_of(k->word_room, len);
    }
    return true;
}

bool
admin_key_read(struct call *c, struct key *k)
{
    size_t len = 0;

    if (!c->route->key || c->tail.len == 0) {
        /* An absent key is rejected below as an empty one. */
        if (admin_query(c, "key", k->room, sizeof k->room, &len) == QUERY_BAD) {
            return false;
        }
    } else if (!uri_decode(c->tail, k->room, sizeof k->room, &len)) {
        admin_refuse(c->response, 400, "a key has 1 to %d bytes, and two hex digits after each %%",
                     KEY_MAX);
        return false;
    }
    return admin_key_take(c, slice_of(k->room, len), k);
}

/* -- the key's primary ------------------------------------------------------------------------- */

#define WHERE_PARTS 4

static void
where_command(const struct key *k, struct slice ret[WHERE_PARTS])
{
    ret[0] = SLICE("cluster where ");
    ret[1] = k->word;
    ret[2] = k->coded ? SLICE(" b") : SLICE("");
    ret[3] = SLICE("\r\n");
}

void
admin_key_node(struct call *c, const struct key *k, struct admin_primary *ret)
{
    struct slice part[WHERE_PARTS], acting, id, name;
    struct buf answer = { 0 };

    *ret = (struct admin_primary){ .id = "" };
    if (!c->admin->clustered) {
        strcpy(ret->id, "0");
        return;
    }
    where_command(k, part);
    /* The main command has completed, so a failure here is ignored. */
    if (!c->admin->backend.ask(c->admin->backend.arg, part, WHERE_PARTS, &answer, NULL)) {
        acting = stat_rows_find(slice_of(answer.ptr, answer.len), "acting");
        id = slice_take(&acting, ' ');
        if (!slice_is(id, "0")) {
            name = stat_rows_find_of(slice_of(answer.ptr, answer.len), id, "name");
            snprintf(ret->id, sizeof ret->id, "%.*s", (int)id.len, id.ptr);
            snprintf(ret->name, sizeof ret->name, "%.*s", (int)name.len, name.ptr);
        }
    }
    buf_free(&answer);
}

void
admin_put_node(struct json *j, const struct admin_primary *node)
{
    admin_json_text(j, "node", slice_of(node->id, strlen(node->id)));
    if (node->name[0] != '\0') {
        admin_json_text(j, "node_name", slice_of(node->name, strlen(node->name)));
    }
}

void
admin_key_outcome(struct call *c, const struct key *k, unsigned status, const char *text)
{
    struct admin_primary node;
    struct json j;

    admin_key_node(c, k, &node);
    j = admin_json(c);
    json_put_text(&j, "error", text);
    admin_json_text(&j, "key", k->bytes);
    admin_put_node(&j, &node);
    c->response->status = status;
    admin_json_end(c, &j);
}

/* -- versions ---------------------------------------------------------------------------------- */

struct slice
admin_flag(struct slice line, char letter)
{
    while (line.len > 0) {
        struct slice word = slice_take(&line, ' ');

        if (word.len > 1 && word.ptr[0] == letter) {
            return slice_from(word, 1);
        }
    }
    return SLICE("");
}

void
admin_set_etag(struct call *c, struct slice version, const char *suffix)
{
    snprintf(c->response->etag, sizeof c->response->etag, "\"%.*s%s\"", (int)version.len,
             version.ptr, suffix);
}

/* -- get --------------------------------------------------------------------------------------- */

/* True if If-None-Match is "*" or contains the current ETag. */
static bool
is_known(const struct call *c)
{
    struct slice none = c->request->header[ADMIN_IF_NONE_MATCH];
    const char *tag = c->response->etag;

    return slice_is(none, "*") ||
           (none.len > 0 && memmem(none.ptr, none.len, tag, strlen(tag)) != NULL);
}

static bool
wants_bytes(const struct call *c)
{
    struct slice accept = c->request->header[ADMIN_ACCEPT];
    static const char raw[] = "application/octet-stream";

    return accept.len >= sizeof raw - 1 &&
           memmem(accept.ptr, accept.len, raw, sizeof raw - 1) != NULL;
}

static void
put_value(struct call *c, const struct key *k, struct slice line, struct slice value)
{
    struct admin_primary node;
    struct json j;

    admin_key_node(c, k, &node);
    j = admin_json(c);
    admin_json_text(&j, "key", k->bytes);
    stat_json_put_bytes(&j, "value", value);
    admin_put_node(&j, &node);
    stat_json_put(&j, "flags", admin_flag(line, 'f'));
    stat_json_put(&j, "ttl", admin_flag(line, 't'));
    admin_json_text(&j, "version", admin_flag(line, 'c'));
    admin_json_end(c, &j);
}

/* answer is "VA <bytes> f1 t-1 c2\r\n<value>\r\n". A raw response takes over its buffer. */
static void
tell_value(struct call *c, const struct key *k, struct buf *answer)
{
    char *end = memchr(answer->ptr, '\r', answer->len);
    struct slice line, value;

    if (!end || answer->len < (size_t)(end - answer->ptr) + 4) {
        admin_refuse(c->response, 502, "unterminated reply");
        return;
    }
    line = slice_of(answer->ptr, (size_t)(end - answer->ptr));
    value = slice_of(end + 2, answer->len - line.len - 4);
    admin_set_etag(c, admin_flag(line, 'c'), wants_bytes(c) ? ADMIN_TAG_BYTES : "");
    if (is_known(c)) {
        c->response->status = 304;
    } else if (wants_bytes(c)) {
        answer->len -= 2;
        buf_shift(answer, line.len + 2);
        c->response->type = "application/octet-stream";
        c->response->body = *answer;
        *answer = (struct buf){ 0 };
    } else {
        put_value(c, k, line, value);
    }
}

void
admin_get(struct call *c)
{
    struct buf answer = { 0 };
    struct key k;
    char peek[8], flags[40];
    size_t len = 0;

    c->response->varies = true;
    if (!admin_key_read(c, &k) || admin_query(c, "peek", peek, sizeof peek, &len) == QUERY_BAD) {
        return;
    }
    /* The opaque tells whether the read may wait for a missing key: node/core/refill.h. */
    snprintf(flags, sizeof flags, " v f t c MN O%d\r\n", c->request->may_wait);
    struct slice part[] = { SLICE("mg "), k.word, k.coded ? SLICE(" b") : SLICE(""),
                            slice_is(slice_of(peek, len), "1") ? SLICE(" v f t c u MB\r\n")
                                                               : slice_of(flags, strlen(flags)) };

    if (admin_ask(c, part, 4, &answer)) {
        if (answer.len > 3 && memcmp(answer.ptr, "VA ", 3) == 0) {
            tell_value(c, &k, &answer);
        } else if (answer.len >= 2 && memcmp(answer.ptr, "EN", 2) == 0) {
            admin_key_outcome(c, &k, 404, "no such key");
        } else {
            admin_complain(c, slice_of(answer.ptr, answer.len));
        }
    }
    buf_free(&answer);
}

/* -- where ------------------------------------------------------------------------------------- */

/* Converts "ID HOST:PORT PLACE" to an object, and "0 -" (no node) to null. rows have the names. */
static void
put_holder(struct json *j, struct slice value, struct slice rows)
{
    struct slice id = slice_take(&value, ' '), client = slice_take(&value, ' ');

    if (slice_is(client, "-")) {
        json_put_null(j, NULL);
        return;
    }
    json_open(j, NULL, '{');
    admin_json_node(j, id, client, member_list_find(rows, id).name);
    if (value.len > 0) {
        stat_json_put(j, "place", value);
    }
    json_close(j, '}');
}

/* A standalone node has no "cluster where", so its reply is built here. */
static bool
ask_where(struct call *c, const struct key *k, struct buf *ret)
{
    struct slice part[WHERE_PARTS];

    if (!c->admin->clustered) {
        const char *client = c->admin->client;

        if (buf_printf(ret, "STAT acting 0 %s\r\nSTAT holder 0 %s\r\nSTAT 0:name %s\r\nEND\r\n",
                       client, client, c->admin->name)) {
            return true;
        }
        admin_refuse(c->response, 500, "out of memory");
        return false;
    }
    where_command(k, part);
    if (!admin_ask(c, part, WHERE_PARTS, ret)) {
        return false;
    }
    if (ret->len < 4 || memcmp(ret->ptr, "STAT", 4) != 0) {
        admin_complain(c, slice_of(ret->ptr, ret->len));
        return false;
    }
    return true;
}

void
admin_where(struct call *c)
{
    struct slice rest, name, value;
    struct buf answer = { 0 };
    struct json j;
    struct key k;

    if (!admin_key_read(c, &k) || !ask_where(c, &k, &answer)) {
        buf_free(&answer);
        return;
    }
    rest = slice_of(answer.ptr, answer.len);
    j = admin_json(c);
    admin_json_text(&j, "key", k.bytes);
    while (stat_rows_next(&rest, &name, &value) && !slice_is(name, "holder")) {
        if (slice_is(name, "acting")) {
            json_name(&j, name);
            put_holder(&j, value, rest);
        } else {
            stat_json_put_row(&j, name, value);
        }
    }
    json_open(&j, "holders", '[');
    for (rest = slice_of(answer.ptr, answer.len); stat_rows_next(&rest, &name, &value);) {
        if (slice_is(name, "holder")) {
            put_holder(&j, value, rest);
        }
    }
    json_close(&j, ']');
    admin_json_end(c, &j);
    buf_free(&answer);
}
